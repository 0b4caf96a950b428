/**
 * A simulated machine for one example. It has an isolated network namespace, an empty home directory, the packed
 * package and the cell's Node.js version.
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { readCredential } from '../../src/client.ts';
import { programPath } from '../peers/peer.ts';
import { SpawnedProcess } from '../support/spawned-process.ts';
import { tempDir } from '../support/temp-dir.ts';
import { nodeBinary } from '../tools/node-releases.ts';
import { ROOT } from '../tools/source-tree.ts';
import type { Cell } from './cells.ts';

const TIMEOUT_MS = 120_000;

export interface Outcome {
  readonly code: number | null;
  readonly out: string;
  readonly errors: string;
}

export interface ClusterOptions {
  /** The number of nodes. They are named n1, n2, … and have the addresses 10.0.0.1, 10.0.0.2, … */
  readonly nodes: number;
  /**
   * The script in the project's `variant/` directory that runs each node. By default, the `funknode` program runs them.
   */
  readonly application?: string | undefined;
  /** The nodes' settings, in the format of a settings file. */
  readonly settings?: Readonly<Record<string, unknown>> | undefined;
}

export class Machine implements Disposable {
  readonly home: string;
  readonly env: Record<string, string>;
  readonly #project: string;
  readonly #cell: Cell;
  readonly #namespace: string;

  constructor(project: string, cell: Cell) {
    this.#project = project;
    this.#cell = cell;
    this.home = tempDir('home', project);
    this.#namespace = `fnex${process.pid}-${basename(this.home)}`;
    for (const name of ['node_modules', 'package.json']) symlinkSync(join(project, name), join(this.home, name));
    symlinkSync(join(project, 'node_modules/funknode/proto'), join(this.home, 'proto'));
    for (const path of ['etc/systemd/system', 'var/lib/funknode'])
      mkdirSync(join(this.home, path), { recursive: true });
    const node = cell.node === process.versions.node ? process.execPath : nodeBinary(cell.node);
    const path = [
      join(ROOT, 'test/examples/bin'),
      join(project, 'node_modules/.bin'),
      dirname(node),
      process.env['PATH'],
    ];
    this.env = {
      HOME: this.home,
      PATH: path.join(':'),
      // etcdctl logs in within its dial timeout, and hashing a password can take longer than the default 2 s on a busy
      // machine.
      ETCDCTL_DIAL_TIMEOUT: '30s',
      EXAMPLE_SECURITY: cell.security,
      EXAMPLE_PLACEMENT: cell.placement,
      EXAMPLE_NPX: `${process.execPath} ${programPath('npx')}`,
    };
    execFileSync('ip', ['netns', 'add', this.#namespace]);
    const commands = [
      ...['link set lo up', 'link add eth0 type veth peer name cable', 'link set cable up'],
      ...[1, 2, 3, 4].map((host) => `address add 10.0.0.${host}/24 dev eth0`),
      ...['link set eth0 up multicast on', 'route add default dev eth0'],
    ];
    execFileSync('ip', ['-n', this.#namespace, '-batch', '-'], { input: commands.join('\n') });
  }

  /** Runs a shell script in the home directory. The script stops at the first command that fails. */
  async run(script: string): Promise<Outcome> {
    const child = new SpawnedProcess('ip', ['netns', 'exec', this.#namespace, 'bash', '-ec', script], {
      cwd: this.home,
      env: this.env,
      name: 'script',
    });
    const timer = setTimeout(() => {
      child.err += `\nkilled after ${TIMEOUT_MS / 1_000} s`;
      this.#killAll();
    }, TIMEOUT_MS);
    const { code } = await child.ended;
    clearTimeout(timer);
    return { code, out: child.out, errors: child.err };
  }

  /** Like `run`, but fails unless the script succeeds. Returns its output. */
  async succeed(script: string): Promise<string> {
    const outcome = await this.run(script);
    if (outcome.code !== 0) assert.fail(await this.report(script, outcome));
    return outcome.out;
  }

  /** Formats a failure message that includes the last lines of all logs. */
  async report(script: string, { code, out, errors }: Outcome): Promise<string> {
    const logs = await this.run('tail -v -n 8 ./*.log');
    return `${script}\nexit code ${code}\n${out}${errors}\n${logs.out}`;
  }

  /** Starts nodes that `systemctl` and `background` know as n1, n2, …, and waits until all are Operational. */
  async startCluster({ nodes, application, settings }: ClusterOptions): Promise<void> {
    const isSecured = this.#cell.security === 'secured';
    const command =
      application === undefined ? 'funknode --config' : `node ${join(this.#project, 'variant', application)}`;
    const addresses = Array.from({ length: nodes }, (_, index) => `10.0.0.${index + 1}`);
    const configure = (index: number, own: object): string => {
      const name = `n${index + 1}`;
      const dataDir = join(this.home, index === 0 ? 'var/lib/funknode/data' : name);
      const common = { 'node-id': name, interface: addresses[index], 'data-dir': dataDir, 'log-format': 'json' };
      writeFileSync(join(this.home, `${name}.yaml`), JSON.stringify({ ...common, ...own, ...settings }));
      writeFileSync(join(this.home, `${name}.command`), `exec ${command} ${join(this.home, `${name}.yaml`)}\n`);
      return name;
    };
    const creation = settings?.['zeroconf'] === true ? {} : { bootstrap: true };
    configure(0, isSecured ? { secure: true, ...creation } : creation);
    // A cluster in which no node may own shards has no shard map, and is not Operational.
    const state = settings?.['no-shards'] === true ? 'Resharding' : 'Operational';
    await this.succeed(`background start n1; background await n1 '"to":"${state}"'`);
    if (isSecured) await this.succeed('until [ -e .config/funkctl/clusterfunk.json ]; do sleep 0.1; done');
    if (isSecured) this.#useCertificate();
    if (nodes === 1) return;
    const entry = { join: addresses, ...(isSecured && { token: await this.createToken() }) };
    const others = addresses.slice(1).map((_, index) => configure(index + 1, entry));
    await this.succeed(`systemctl start ${others.join(' ')}`);
    // From here on, n1 is an ordinary member, even if it loses its data.
    configure(0, entry);
    await this.succeed(`until funkctl status | grep -q 'Voters: *${nodes}'; do sleep 0.5; done`);
  }

  async createToken(): Promise<string> {
    return (await this.succeed('funkctl --endpoint 10.0.0.1 token create')).trim();
  }

  /**
   * Provides root's certificate to `etcdctl`, `curl` and the example programs, as security.md does with options.
   */
  #useCertificate(): void {
    const {
      authorities,
      certificate = '',
      key = '',
    } = readCredential(join(this.home, '.config/funkctl/clusterfunk.json'));
    const files = { CACERT: authorities.join('\n'), CERT: certificate, KEY: key };
    const curl = ['proto-default = https'];
    for (const [option, content] of Object.entries(files)) {
      const file = join(this.home, `${option}.pem`);
      writeFileSync(file, content, { mode: 0o600 });
      this.env[`ETCDCTL_${option}`] = file;
      curl.push(`${option.toLowerCase()} = ${file}`);
    }
    writeFileSync(join(this.home, '.curlrc'), `${curl.join('\n')}\n`);
  }

  #killAll(): void {
    const pids = execFileSync('ip', ['netns', 'pids', this.#namespace], { encoding: 'utf8' }).match(/\d+/gu) ?? [];
    for (const pid of pids) {
      try {
        process.kill(Number(pid), 'SIGKILL');
      } catch {
        // The process has exited since it was listed.
      }
    }
  }

  [Symbol.dispose](): void {
    this.#killAll();
    execFileSync('ip', ['netns', 'delete', this.#namespace]);
  }
}
