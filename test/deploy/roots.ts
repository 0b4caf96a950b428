/**
 * Builds and caches the file systems that the deployment tests run on. This is the only part of the tests that uses the
 * network. Each part is a directory that is named after a hash of its script, so a changed script builds a new one.
 */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { ROOT } from '../tools/source-tree.ts';

export const CACHE: string =
  process.env['FUNKNODE_DEPLOY_CACHE'] ??
  join(process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache'), 'funknode-deploy');

const BUILD_TIMEOUT_S = 3_600;
const SERVER_PACKAGES = 'systemd systemd-sysv dbus sudo cron iproute2 procps curl ca-certificates';
const TOOL_PACKAGES = `systemd-container podman podman-compose netavark aardvark-dns runc containerd catatonit busybox
  containernetworking-plugins iptables nftables conntrack etcd-server etcd-client docker-registry prometheus`;
const PYTHON_PACKAGES = 'python3-aiohttp python3-grpcio python3-protobuf protobuf-compiler';
const KUBERNETES_PACKAGES = 'kubernetes-server=1.34 kubernetes-node=1.34 kubernetes-client=1.34 coredns grpcurl';
const INSTALL_HINTS: Readonly<Record<string, string>> = {
  debootstrap: 'install the Debian package debootstrap',
  micromamba: 'install it from https://mamba.readthedocs.io, because Node.js and Kubernetes come from conda-forge',
};

export interface Roots {
  /** Debian 13 with systemd and Node.js, as on a user's server. */
  readonly server: string;
  /** The server, plus container engines and the parts of Kubernetes that Debian has. It is the sandbox's root. */
  readonly tools: string;
  /** The Kubernetes programs, CoreDNS and grpcurl. */
  readonly kubernetes: string;
  /** The files of a substitute for the Containerfile's base image: busybox, glibc and Node.js. */
  readonly image: string;
  /** The files of the base image for the Python service. */
  readonly python: string;
  /** An npm cache with everything that `npm ci` and an installation of the package need. */
  readonly npm: string;
}

export function buildRoots(): Roots {
  const debian = build('debian', 'debootstrap --variant=minbase trixie "$OUT"', 'debootstrap');
  const node = build('node', condaInstall('nodejs=26', '/opt/node'), 'micromamba');
  const kubernetes = build('kubernetes', condaInstall(KUBERNETES_PACKAGES, '/opt/kubernetes'), 'micromamba');
  const addNode = `mkdir -p "$OUT"/opt "$OUT"/usr/local/bin
    cp -a "${node}" "$OUT"/opt/node
    rm -rf "$OUT"/opt/node/{include,share,conda-meta}
    ln -s /opt/node/bin/{node,npm,npx} "$OUT"/usr/local/bin/
    printf '%s\\n' prefix=/usr/local cache=/var/cache/npm offline=true audit=false fund=false update-notifier=false \\
      "registry=$(npm config get registry)" >"$OUT"/opt/node/lib/node_modules/npm/npmrc`;
  const server = build('server', `${aptInstall(debian, SERVER_PACKAGES)}\n${addNode}\n: >"$OUT"/etc/machine-id`);
  const tools = build('tools', aptInstall(server, TOOL_PACKAGES));
  // Unlike Alpine's busybox, Debian's has neither `flock` nor `find -delete`.
  const image = build(
    'image',
    `mkdir -p "$OUT"/{bin,etc,root,tmp}
    chmod 1777 "$OUT"/tmp
    cd "${tools}"
    cp usr/bin/{busybox,flock,find} "$OUT"/bin/
    for file in $(chroot . ldd /usr/bin/{busybox,flock,find} | grep -o '\\s/\\S*' | sort -u) \\
        /lib/x86_64-linux-gnu/lib{dl.so.2,pthread.so.0,rt.so.1}; do
      mkdir -p "$OUT$(dirname "$file")"
      chroot . cat "$file" >"$OUT$file"
      chmod 755 "$OUT$file"
    done
    for name in $(chroot . busybox --list); do [ -e "$OUT/bin/$name" ] || ln -s busybox "$OUT/bin/$name"; done
    printf '%s\\n' root:x:0:0::/root:/bin/sh nobody:x:65534:65534::/:/bin/false >"$OUT"/etc/passwd
    printf '%s\\n' root:x:0: nobody:x:65534: >"$OUT"/etc/group
    ${addNode}
    ln -s ../bin "$OUT"/usr/bin`,
  );
  const python = build('python', aptInstall(debian, PYTHON_PACKAGES));
  return { server, tools, kubernetes, image, python, npm: buildNpmCache(node) };
}

function buildNpmCache(node: string): string {
  const lockfile = hashOf(readFileSync(join(ROOT, 'package-lock.json'), 'utf8'));
  // The second installation resolves the version ranges again, as a user's does, and adds what the examples import.
  // It runs on the roots' Node.js, because npm prefers versions that support the Node.js that it runs on.
  return build(
    'npm',
    `# ${lockfile}
    mkdir -p "$OUT"/project
    cd "$OUT"/project
    cp "$CHECKOUT"/package{,-lock}.json .
    export npm_config_cache="$OUT" npm_config_ignore_scripts=true npm_config_audit=false npm_config_fund=false
    npm ci
    "${node}/bin/node" "$(command -v npm)" install --global --prefix global "./$(npm pack --silent)" express fastify ws
    rm -rf "$OUT"/project`,
  );
}

function condaInstall(packages: string, prefix: string): string {
  return `micromamba create --yes --quiet --always-copy --prefix "$OUT" --relocate-prefix ${prefix} \\
    --override-channels --channel conda-forge ${packages}`;
}

/** Returns a script that copies a root and installs packages in it, without starting their services. */
function aptInstall(parent: string, packages: string): string {
  return `cp -a "${parent}" "$OUT"
    printf '#!/bin/sh\\nexit 101\\n' | install /dev/stdin "$OUT"/usr/sbin/policy-rc.d
    cp /etc/resolv.conf "$OUT"/etc/
    mount -t proc -o ro proc "$OUT"/proc
    DEBIAN_FRONTEND=noninteractive chroot "$OUT" sh -ec 'apt-get update
      apt-get install --yes --no-install-recommends -o Dpkg::Options::=--force-unsafe-io ${packages.replace(/\s+/gu, ' ')}
      apt-get clean'
    umount "$OUT"/proc
    rm "$OUT"/usr/sbin/policy-rc.d
    : >"$OUT"/etc/resolv.conf`;
}

const hashOf = (text: string): string => createHash('sha256').update(text).digest('hex').slice(0, 12);

/** Returns the directory that `script` creates as `$OUT`. Concurrent runs wait for each other. */
function build(name: string, script: string, program?: string): string {
  const directory = join(CACHE, `${name}-${hashOf(script)}`);
  if (existsSync(directory)) return directory;
  if (program !== undefined && spawnSync(program, ['--version']).error !== undefined)
    throw new Error(`${program} was not found: ${INSTALL_HINTS[program]}`);
  mkdirSync(CACHE, { recursive: true });
  console.error(`building ${directory}`);
  const steps = `[ ! -e "$DONE" ] || exit 0; exec >"$DONE.log" 2>&1; rm -rf "$OUT"\n${script}\nmv "$OUT" "$DONE"`;
  // The namespaces take the build's mounts and processes with them, however it ends.
  const command = [
    ...['--pdeathsig', 'KILL', 'flock', '--no-fork', `${directory}.lock`],
    ...['unshare', '--mount', '--uts', '--ipc', '--pid', '--mount-proc', '--kill-child'],
    ...['timeout', String(BUILD_TIMEOUT_S), 'bash', '-ec', steps],
  ];
  const env = { ...process.env, OUT: `${directory}.partial`, DONE: directory, CHECKOUT: ROOT };
  const { status, error } = spawnSync('setpriv', command, { env, stdio: ['ignore', 'inherit', 'inherit'] });
  if (status !== 0) throw new Error(`could not build ${directory}: ${error?.message ?? `see ${directory}.log`}`);
  return directory;
}
