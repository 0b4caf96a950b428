# The installation steps that .ci/run and .ci/soak share.

# Installs Debian packages that are missing.
install_peers() (
  if [[ $(id -u) != 0 ]] || ! command -v apt-get >/dev/null; then
    echo "not running as root on a Debian system, so these must already be installed: $*"
    return
  fi
  local missing=() peer
  for peer in "$@"; do
    dpkg-query -W -f='${db:Status-Status}' "$peer" 2>/dev/null | grep -qx installed || missing+=("$peer")
  done
  if ((${#missing[@]} == 0)); then return; fi
  echo "installing ${missing[*]}"
  # Installing a package must not start its service. The tests start what they need, on loopback or in their own
  # namespace.
  local policy=/usr/sbin/policy-rc.d
  if [[ ! -e $policy ]]; then
    printf '#!/bin/sh\nexit 101\n' >"$policy"
    chmod 755 "$policy"
    trap 'rm -f /usr/sbin/policy-rc.d' EXIT
  fi
  export DEBIAN_FRONTEND=noninteractive
  apt-get update -qq
  apt-get install -y -qq --no-install-recommends -o Dpkg::Use-Pty=0 "${missing[@]}" >/dev/null
)

# Installs the real programs that the gate's tests interact with.
install_gate_peers() {
  install_peers serf etcd-server etcd-client prometheus postgresql nftables iproute2 util-linux openssl gcc libc6-dev \
    busybox curl nginx python3-aiohttp python3-grpcio python3-protobuf protobuf-compiler zsh
}

install_packages() {
  npm ci --strict-allow-scripts
}

# A missing program fails its test instead of skipping it.
export FUNKNODE_PEERS=required
