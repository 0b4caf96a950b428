/** Three voters in network namespaces, each with a small disk, and the means to break and inspect them. */
import { execFileSync } from 'node:child_process';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import {
  connectKv,
  connectManagement,
  type Credential,
  type KvClient,
  type ManagementClient,
  readCredential,
} from '../../../src/client.ts';
import { PeerProcess } from '../../peers/peer.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { until } from '../../support/until.ts';
import { addressOf, namespaceOf } from '../network-namespaces.ts';
import { SmallDisk } from '../small-disk.ts';

export const PACKAGE: string =
  process.env['FUNK_TEST_PACKAGE'] ?? fileURLToPath(new URL('../../../..', import.meta.url));
export const APPLICATION: string = fileURLToPath(new URL('../programs/monitored-application.js', import.meta.url));
export const VOTERS: readonly number[] = [1, 2, 3];
const DISK_MIB = 256;
const QUOTA_BYTES = 24 * 1024 * 1024;

interface Variation {
  readonly options?: Readonly<Record<string, unknown>>;
  readonly hasEntities?: boolean;
  readonly memoryBytes?: number;
}

export class MonitoredCluster implements AsyncDisposable {
  readonly folder: string = tempDir('alerts');
  readonly nodes: Map<number, PeerProcess> = new Map();
  readonly disks: Map<number, SmallDisk> = new Map();
  /** Embedded nodes are also secured, and host entities. */
  readonly isEmbedded: boolean;
  /** A token with the `read` permission, if the cluster is secured. */
  readToken = '';
  credentials: Credential | undefined;
  readonly #prefix: string;
  readonly #env: NodeJS.ProcessEnv = { ...process.env, XDG_CONFIG_HOME: this.folder, FUNKNODE_TESTS: undefined };

  constructor(prefix: string, isEmbedded: boolean) {
    this.#prefix = prefix;
    this.isEmbedded = isEmbedded;
  }

  async form(): Promise<void> {
    for (const at of VOTERS) this.disks.set(at, await SmallDisk.mount(join(this.folder, `n${at}`), DISK_MIB));
    this.start(1, {
      options: { bootstrap: true, join: undefined, token: undefined, secure: this.isEmbedded || undefined },
    });
    if (this.isEmbedded) {
      writeFileSync(join(this.folder, 'token'), await this.#createToken(), { mode: 0o600 });
      this.readToken = await this.#createToken('prometheus', '--permission', 'read');
      this.credentials = readCredential(join(this.folder, 'funkctl', 'shop.json'));
    }
    for (const at of [2, 3]) this.start(at);
  }

  start(at: number, { options, hasEntities = true, memoryBytes }: Variation = {}): void {
    const all = {
      nodeId: `n${at}`,
      clusterName: 'shop',
      interface: addressOf(at),
      dataDir: join(this.folder, `n${at}`, 'data'),
      join: VOTERS.filter((other) => other !== at).map((other) => `${addressOf(other)}:7946`),
      quotaBackendBytes: memoryBytes === undefined ? QUOTA_BYTES : undefined,
      // Otherwise, a node would get no shards for minutes after a few states.
      flapHold: '0ms',
      token: this.isEmbedded ? join(this.folder, 'token') : undefined,
      ...options,
    };
    const flags = Object.entries(all)
      .filter(([, value]) => value !== undefined)
      .map(
        ([name, value]) =>
          `--${name.replace(/[A-Z]/g, '-$&').toLowerCase()}${String(value) === 'true' ? '' : `=${value}`}`,
      );
    const program = this.isEmbedded
      ? [APPLICATION, PACKAGE, JSON.stringify(all), hasEntities ? 'entities' : '']
      : [join(PACKAGE, 'dist/cmd/funknode/start.js'), ...flags];
    const preload = join(this.folder, 'small.cjs');
    if (memoryBytes !== undefined) {
      writeFileSync(preload, `require('node:os').totalmem = () => ${memoryBytes};`);
      program.unshift('--require', preload);
    }
    const inside = ['netns', 'exec', namespaceOf(this.#prefix, at), ...(this.disks.get(at)?.wrap ?? [])];
    this.nodes.set(
      at,
      new PeerProcess('ip', [...inside, process.execPath, ...program], { name: `n${at}`, env: this.#env }),
    );
  }

  async stop(at: number, signal: NodeJS.Signals): Promise<void> {
    this.nodes.get(at)?.signal(signal);
    await this.nodes.get(at)?.ended;
    this.nodes.delete(at);
    if (!VOTERS.includes(at)) rmSync(join(this.folder, `n${at}`), { recursive: true, force: true });
  }

  /** Drops the packets that match an nftables expression. */
  block(at: number, hook: 'input' | 'output', match: string): void {
    this.#nft(at, `table ip cut { chain ${hook} { type filter hook ${hook} priority 0; ${match} drop; }; }`);
  }

  /** Undoes all faults, apart from the contents of the store. */
  async repair(): Promise<void> {
    for (const at of [...VOTERS, 4]) this.#nft(at, 'table ip cut {}\ndelete table ip cut');
    await this.stop(4, 'SIGTERM');
    for (const disk of this.disks.values()) disk.free();
    for (const at of VOTERS) if (!this.nodes.has(at)) this.start(at);
  }

  async funkctl(
    through: readonly number[],
    ...words: readonly string[]
  ): Promise<{ code: number | null; text: string }> {
    const endpoints = through.map((at) => `${addressOf(at)}:7948`).join();
    const args = [join(PACKAGE, 'dist/cmd/funkctl/start.js'), '--endpoint', endpoints, ...words];
    const run = new PeerProcess(process.execPath, args, { name: 'funkctl', env: this.#env });
    return { code: (await run.ended).code, text: run.lines.join('\n') };
  }

  /** The threshold for event loop delay is raised, because other tests may keep the machine busy. */
  check(through: readonly number[]): Promise<{ code: number | null; text: string }> {
    return this.funkctl(through, 'check', '--loop-delay', '1m:1m');
  }

  async call<T>(at: number, work: (client: ManagementClient) => Promise<T>): Promise<T> {
    const { credentials } = this;
    const options = { timeoutMs: 5_000, connectTimeoutMs: 5_000, ...(credentials && { credentials }) };
    using client = await connectManagement(`${addressOf(at)}:7948`, options);
    return await work(client);
  }

  async withKv<T>(at: number, work: (kv: KvClient) => Promise<T>): Promise<T> {
    const { credentials } = this;
    await using kv = connectKv(`${addressOf(at)}:7948`, { ...(credentials && { credentials }) });
    return await work(kv);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.nodes.keys()].map((at) => this.stop(at, 'SIGKILL')));
    for (const disk of this.disks.values()) await disk[Symbol.asyncDispose]();
  }

  async #createToken(...words: readonly string[]): Promise<string> {
    let token = '';
    const create = async (): Promise<true | string> => {
      const { text } = await this.funkctl([1], 'token', 'create', ...words);
      token = /fnk1-[\w-]{20,}/.exec(text)?.[0] ?? '';
      return token !== '' || `${text}\n${this.nodes.get(1)?.output}`;
    };
    await until('a token', create, 60_000);
    return token;
  }

  #nft(at: number, input: string): void {
    execFileSync('ip', ['netns', 'exec', namespaceOf(this.#prefix, at), 'nft', '-f', '-'], { input });
  }
}

export function readShipped(path: string): string {
  return readFileSync(join(PACKAGE, path), 'utf8');
}
