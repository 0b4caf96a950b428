#!/bin/bash
# Runs a command in a sandbox, and removes the sandbox when the command ends, when the time limit expires, or when stdin
# is closed. Stdin is a pipe from the runner, so the sandbox is also removed if the runner is killed. See sandbox.ts.
set -eu

# Prints the directory of this process's cgroup in each hierarchy.
own_cgroups() {
  while IFS=: read -r _ controllers path; do
    if [ -z "$controllers" ]; then select=(-t cgroup2); else select=(-t cgroup -O "$controllers"); fi
    mount=$(findmnt -nf -o TARGET "${select[@]}") && echo "$mount${path%/}"
  done </proc/self/cgroup || true
}

supervise() {
  trap '' INT HUP PIPE
  mapfile -t cgroups < <(own_cgroups | sed "s|\$|/$(basename "$SCRATCH")|")
  trap clean_up EXIT
  mkdir "$SCRATCH" "${cgroups[@]}"
  for cgroup in "${cgroups[@]}"; do
    for file in cpuset.cpus cpuset.mems; do
      [ ! -e "$cgroup/tasks" ] || [ ! -e "$cgroup/$file" ] || cat "$cgroup/../$file" >"$cgroup/$file"
    done
    # The sandbox runs several machines, and would otherwise get the CPU time of a single process.
    [ ! -e "$cgroup/cpu.shares" ] || echo 4096 >"$cgroup/cpu.shares"
  done
  (
    for cgroup in "${cgroups[@]}"; do echo "$BASHPID" >"$cgroup/cgroup.procs"; done
    exec setpriv --pdeathsig KILL unshare --net --mount --pid --cgroup --uts --ipc --kill-child "$0" enter "$@"
  ) </dev/null &
  sandbox=$!
  while [ -e "/proc/$sandbox" ]; do
    if ((SECONDS > LIMIT_S)); then echo "the sandbox exceeded its time limit of $LIMIT_S s" >&2 && exit 124; fi
    read -rt 0.5 || (($? > 128)) || exit 130
  done
  wait "$sandbox"
}

clean_up() {
  set +e
  trap '' TERM
  # The kernel kills all other processes of a PID namespace with its first one.
  [ -z "$(jobs -rp)" ] || kill -KILL "$sandbox"
  wait 2>/dev/null
  for cgroup in "${cgroups[@]}"; do
    for _ in $(seq 300); do
      [ -e "$cgroup" ] || break
      find "$cgroup" -depth -type d -delete 2>/dev/null || sleep 0.2
    done
    [ ! -e "$cgroup" ] || echo "could not remove $cgroup" >&2
  done
  rm -rf --one-file-system "$SCRATCH"
}

# Mounts a private, writable copy of the directory $1 at $2.
overlay() {
  local layer
  layer=$(mktemp -dp "$SCRATCH")
  mkdir -p "$layer"/{upper,work} "$2"
  mount -t overlay -o "lowerdir=$1,upperdir=$layer/upper,workdir=$layer/work" overlay "$2"
}

# Mounts the directory $2 at $3 in the sandbox, with the option $1.
bind() {
  mkdir -p "$2" "$SCRATCH/new$3"
  mount --bind -o "$1" "$2" "$SCRATCH/new$3"
}

enter() {
  overlay "$TOOLS" "$SCRATCH/new"
  cd "$SCRATCH/new"
  overlay "$NPM" var/cache/npm
  bind ro "$CHECKOUT" /checkout
  bind ro "$INPUT" /input
  bind ro "$SERVER" /roots/server
  bind ro "$IMAGE" /roots/image
  bind ro "$PYTHON" /roots/python
  bind ro "$KUBERNETES" /opt/kubernetes
  bind rw "$LOGS" /logs
  # An overlay cannot be the upper layer of another, so container engines need plain directories.
  for path in /scratch /var/lib/{containers,containerd,kubelet} /var/tmp; do bind rw "$SCRATCH/plain$path" "$path"; done

  mount -t tmpfs -o mode=755 tmpfs run
  mount -t tmpfs -o mode=755 tmpfs dev
  cp -a /dev/{null,zero,full,random,urandom,tty} dev/
  mkdir dev/{pts,shm}
  mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
  ln -s pts/ptmx dev/ptmx
  ln -s /proc/self/fd dev/fd
  ln -s fd/0 dev/stdin && ln -s fd/1 dev/stdout && ln -s fd/2 dev/stderr

  # Of the kernel's settings, only those of the sandbox's own network can be changed.
  mount -t proc proc proc
  mount --bind proc/sys/net proc/sys/net
  mount --rbind proc/sys proc/sys
  mount -o remount,bind,ro proc/sys
  [ ! -e proc/sysrq-trigger ] || mount --bind -o ro proc/sysrq-trigger proc/sysrq-trigger
  mount -t sysfs -o ro sysfs sys
  if [ "$CGROUP_VERSION" = 2 ]; then
    mount -t cgroup2 cgroup2 sys/fs/cgroup
  else
    mount -t tmpfs -o mode=755 tmpfs sys/fs/cgroup
    for controllers in $(cut -d: -f2 proc/self/cgroup); do
      mkdir "sys/fs/cgroup/${controllers#name=}"
      mount -t cgroup -o "${controllers/#name=/none,name=}" cgroup "sys/fs/cgroup/${controllers#name=}"
    done
  fi

  mkdir old
  pivot_root . old
  export PATH=/usr/local/bin:/usr/sbin:/usr/bin:/opt/kubernetes/bin
  hash -r
  umount --lazy /old
  mount --make-rshared /
  hostname sandbox
  echo '127.0.0.1 localhost sandbox' >/etc/hosts
  ip link set lo up
  cd /scratch
  exec env -i PATH="$PATH" HOME=/scratch LANG=C.UTF-8 FUNK_TEST_LOGS=/logs catatonit -- "$@"
}

"$@"
