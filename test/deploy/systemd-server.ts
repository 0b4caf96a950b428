/** Servers that boot Debian with systemd, under systemd-nspawn, and share a network inside the sandbox. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { SpawnedProcess } from '../support/spawned-process.ts';
import { until } from '../support/until.ts';
import { attempt, sh } from './scenario.ts';

const BOOT_TIMEOUT_MS = 180_000;
/** systemd-nspawn exits with this code when the machine asks to be rebooted. */
const EXIT_REBOOT = 133;
const HOME = '/srv/admin';

const quote = (text: string): string => `'${text.replaceAll("'", `'\\''`)}'`;

export class SystemdServer {
  readonly name: string;
  readonly address: string;
  readonly #root: string;
  #machine: SpawnedProcess | undefined;

  private constructor(network: string, number: number) {
    this.name = `${network}${number}`;
    this.address = `10.0.0.${number}`;
    this.#root = `/scratch/${this.name}/root`;
  }

  /**
   * Boots new servers at 10.0.0.1 and up, on a network of their own. Each has the user `admin`, who may use `sudo` and
   * has the tarball in the home directory.
   */
  static async create(network: string, count: number): Promise<SystemdServer[]> {
    // A cgroup that has processes cannot delegate controllers to its children.
    await sh(`mkdir -p /sys/fs/cgroup/tests
      for pid in $(cat /sys/fs/cgroup/cgroup.procs); do echo $pid >/sys/fs/cgroup/tests/cgroup.procs || true; done
      ip link add ${network} up type bridge`);
    const servers = Array.from({ length: count }, (_, index) => new SystemdServer(network, index + 1));
    for (const server of servers) await server.#prepare(network);
    await Promise.all(servers.map((server) => server.#boot()));
    return servers;
  }

  /** Runs a script in a login shell of the user `admin`. Returns its stdout, or throws with its output. */
  run(script: string): Promise<string> {
    return sh(this.#inside(script));
  }

  attempt(script: string): ReturnType<typeof attempt> {
    return attempt(this.#inside(script));
  }

  async write(path: string, text: string, mode = '644'): Promise<void> {
    await this.run(`printf '%s\\n' ${quote(text.trimEnd())} | sudo install -m ${mode} /dev/stdin ${path}`);
  }

  /** Copies a file to another server, keeping its mode, as `scp -p` does. */
  async copyTo(other: SystemdServer, path: string, to: string = path): Promise<void> {
    await sh(`cp --preserve=mode ${this.#root}${path} ${other.#root}${to.replace('~', HOME)}`);
  }

  async reboot(): Promise<void> {
    // The shutdown may kill the command.
    await this.attempt('sudo systemctl reboot');
    const code = await this.#machine?.exitCode(BOOT_TIMEOUT_MS);
    if (code !== EXIT_REBOOT) throw new Error(`${this.name} did not reboot:\n${this.#machine?.output}`);
    await this.#boot();
  }

  /** Saves the journal in the log directory, and cuts the power. */
  async destroy(): Promise<void> {
    await attempt(`journalctl --root ${this.#root} --merge --output short-precise >/logs/${this.name}.journal`);
    const init = this.#init;
    if (init !== undefined) process.kill(init, 'SIGKILL');
    await this.#machine?.endedOrKilled();
  }

  /** The ID of the server's first process. */
  get #init(): number | undefined {
    const pid = this.#machine?.pid;
    const children = `/proc/${pid}/task/${pid}/children`;
    return existsSync(children) ? Number.parseInt(readFileSync(children, 'utf8'), 10) || undefined : undefined;
  }

  #inside(script: string): string {
    return `nsenter --all --target ${this.#init} runuser --login admin --command ${quote(`set -e\n${script}`)}`;
  }

  async #prepare(network: string): Promise<void> {
    const { name } = this;
    for (const part of ['root', 'upper', 'work']) mkdirSync(`/scratch/${name}/${part}`, { recursive: true });
    await sh(`cd /scratch/${name}
      mount -t overlay -o lowerdir=/roots/server,upperdir=upper,workdir=work overlay root
      systemd-machine-id-setup --root root
      useradd --root $PWD/root --create-home --home-dir ${HOME} --shell /bin/bash --groups systemd-journal admin
      cp /input/*.tgz root${HOME}/
      ip netns add ${name}
      ip link add ${name} up master ${network} type veth peer name eth0 netns ${name}
      ip -n ${name} address add ${this.address}/24 dev eth0
      ip -n ${name} link set eth0 up`);
    writeFileSync(`${this.#root}/etc/hostname`, `${name}\n`);
    writeFileSync(`${this.#root}/etc/hosts`, `127.0.0.1 localhost\n127.0.1.1 ${name}\n`);
    writeFileSync(`${this.#root}/etc/sudoers.d/admin`, 'admin ALL=(ALL) NOPASSWD: ALL\n', { mode: 0o440 });
  }

  async #boot(): Promise<void> {
    const cgroup = `/sys/fs/cgroup/${this.name}`;
    const script = `[ ! -e ${cgroup} ] || find ${cgroup} -depth -type d -delete
      mkdir ${cgroup}
      echo $$ >${cgroup}/cgroup.procs
      exec nsenter --net=/run/netns/${this.name} systemd-nspawn --boot --directory ${this.#root} --machine ${this.name} \\
        --register=no --keep-unit --capability=CAP_NET_ADMIN --resolv-conf=off --link-journal=no --console=read-only \\
        --bind /var/cache/npm`;
    const machine = new SpawnedProcess('bash', ['-ec', script], { name: this.name });
    this.#machine = machine;
    const hasBooted = async (): Promise<boolean | string> => {
      if (!machine.isRunning) throw new Error(`${this.name} did not boot:\n${machine.output}`);
      const { out, output } = await this.attempt('systemctl is-system-running');
      return /^(running|degraded)/u.test(out) || output;
    };
    await until(`${this.name} has booted`, hasBooted, BOOT_TIMEOUT_MS);
  }
}
