/** Nodes in network namespaces, each with a small disk, and the means to break and inspect them. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { get, type IncomingMessage } from 'node:http';
import { get as getSecurely } from 'node:https';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import {
  connectKv,
  connectManagement,
  type Credential,
  type KvClient,
  type ManagementClient,
  readCredential,
} from '../../../../src/client.ts';
import { PeerProcess } from '../../../peers/peer.ts';
import { tempDir } from '../../../support/temp-dir.ts';
import { until } from '../../../support/until.ts';
import { addressOf, namespaceOf, TEST_CLIENTS } from '../../support/network-namespaces.ts';
import { SmallDisk } from '../../support/small-disk.ts';

export const PACKAGE: string =
  process.env['FUNK_TEST_PACKAGE'] ?? fileURLToPath(new URL('../../../../..', import.meta.url));
export const APPLICATION: string = fileURLToPath(new URL('../../programs/monitored-application.js', import.meta.url));
export const VOTERS: readonly number[] = [1, 2, 3];
/** The namespaces in which a node can run. */
export const PLACES: readonly number[] = [1, 2, 3, 4, 5];
const TOKEN = /fnk1-[\w-]{20,}/;
const DISK_MIB = 256;
const QUOTA_BYTES = 24 * 1024 * 1024;

export interface Variation {
  readonly options?: Readonly<Record<string, unknown>>;
  readonly hasEntities?: boolean;
  readonly memoryBytes?: number;
  readonly env?: NodeJS.ProcessEnv;
}

/** A kind of cluster. By default, it has three `funknode` programs. */
export interface Setup {
  readonly size?: number;
  readonly isEmbedded?: true;
  /** The options of a node, at every start. */
  readonly options?: (at: number) => Readonly<Record<string, unknown>>;
  /** Starts what the nodes depend on. */
  readonly prepare?: (cluster: MonitoredCluster) => unknown;
}

export class MonitoredCluster implements AsyncDisposable {
  readonly directory: string = tempDir('alerts');
  readonly nodes: Map<number, PeerProcess> = new Map();
  readonly disks: Map<number, SmallDisk> = new Map();
  /** Embedded nodes are also secured, and host entities. */
  readonly isEmbedded: boolean;
  /** A token with the `read` permission, if the cluster is secured. */
  readToken = '';
  credentials: Credential | undefined;
  readonly #prefix: string;
  readonly #env: NodeJS.ProcessEnv = { ...process.env, XDG_CONFIG_HOME: this.directory, FUNKNODE_TESTS: undefined };

  readonly #setup: Setup;
  /** The nodes that the cluster starts with. */
  readonly founders: readonly number[];
  /** These run before the nodes are stopped. */
  readonly cleanups: (() => unknown)[] = [];

  constructor(prefix: string, setup: Setup) {
    this.#prefix = prefix;
    this.#setup = setup;
    this.isEmbedded = setup.isEmbedded === true;
    this.founders = PLACES.slice(0, setup.size ?? VOTERS.length);
  }

  async form(): Promise<void> {
    await this.#setup.prepare?.(this);
    for (const at of VOTERS) this.disks.set(at, await SmallDisk.mount(join(this.directory, `n${at}`), DISK_MIB));
    this.start(1, {
      options: {
        bootstrap: true,
        join: undefined,
        token: undefined,
        secure: this.isEmbedded || undefined,
        ...this.#setup.options?.(1),
      },
    });
    if (this.isEmbedded) {
      writeFileSync(join(this.directory, 'token'), await this.#createToken(), { mode: 0o600 });
      await this.renewReadToken('8760h');
      this.credentials = readCredential(join(this.directory, 'funkctl', 'shop.json'));
    }
    for (const at of this.founders.slice(1)) this.start(at);
  }

  async renewReadToken(validity: string): Promise<void> {
    this.#useReadToken(await this.#createToken('prometheus', '--permission', 'read', '--for', validity));
  }

  /** Runs a command from an alert in a shell. If it prints a token, Prometheus gets it. */
  async follow(command: string): Promise<void> {
    const host = addressOf(Math.min(...this.nodes.keys()));
    const env = { ...this.#env, FUNKCTL_ENDPOINT: `${host}:7948`, ETCDCTL_ENDPOINTS: `http://${host}:2379` };
    const funkctl = `funkctl() { "${process.execPath}" "${join(PACKAGE, 'dist/cmd/funkctl/start.js')}" "$@"; }`;
    const run = new PeerProcess('sh', ['-c', `${funkctl}; ${command}`], { name: 'advice', env });
    assert.equal((await run.ended).code, 0, `${command}: ${run.output}`);
    const token = TOKEN.exec(run.output)?.[0];
    if (token !== undefined) this.#useReadToken(token);
  }

  /** Requests a page with the credentials that Prometheus has. */
  get(at: number, path: string): Promise<IncomingMessage> {
    const { credentials } = this;
    const target = { host: addressOf(at), port: 7950, path, signal: AbortSignal.timeout(10_000) };
    const headers = { authorization: `Bearer ${this.readToken}` };
    return new Promise((resolve, reject) => {
      const request = credentials ? getSecurely({ ...target, headers, ca: [...credentials.authorities] }) : get(target);
      request.on('response', resolve).on('error', reject);
    });
  }

  #useReadToken(token: string): void {
    this.readToken = token;
    writeFileSync(join(this.directory, 'read-token'), token);
  }

  start(at: number, { options, hasEntities = true, memoryBytes, env }: Variation = {}): void {
    const all = {
      nodeId: `n${at}`,
      clusterName: 'shop',
      interface: addressOf(at),
      dataDir: join(this.directory, `n${at}`, 'data'),
      join: VOTERS.filter((other) => other !== at).map((other) => `${addressOf(other)}:7946`),
      quotaBackendBytes: memoryBytes === undefined ? QUOTA_BYTES : undefined,
      // Otherwise, a node would get no shards for minutes after a few states.
      flapHold: '0ms',
      trustedClients: TEST_CLIENTS,
      token: this.isEmbedded ? join(this.directory, 'token') : undefined,
      ...this.#setup.options?.(at),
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
    const preload = join(this.directory, 'small.cjs');
    if (memoryBytes !== undefined) {
      writeFileSync(preload, `require('node:os').totalmem = () => ${memoryBytes};`);
      program.unshift('--require', preload);
    }
    const inside = ['netns', 'exec', namespaceOf(this.#prefix, at), ...(this.disks.get(at)?.wrap ?? [])];
    this.nodes.set(
      at,
      new PeerProcess('ip', [...inside, process.execPath, ...program], {
        name: `n${at}`,
        env: { ...this.#env, ...env },
      }),
    );
  }

  async stop(at: number, signal: NodeJS.Signals): Promise<void> {
    this.nodes.get(at)?.signal(signal);
    await this.nodes.get(at)?.ended;
    this.nodes.delete(at);
    if (!VOTERS.includes(at)) rmSync(join(this.directory, `n${at}`), { recursive: true, force: true });
  }

  /** Drops the packets that match an nftables expression. */
  block(at: number, hook: 'input' | 'output', match: string): void {
    this.#nft(at, `table ip cut { chain ${hook} { type filter hook ${hook} priority 0; ${match} drop; }; }`);
  }

  /** Undoes all faults, apart from the contents of the store. */
  async repair(): Promise<void> {
    for (const at of PLACES) this.#nft(at, 'table ip cut {}\ndelete table ip cut');
    if (!this.founders.includes(4)) await this.stop(4, 'SIGTERM');
    for (const disk of this.disks.values()) disk.free();
    for (const at of this.founders) if (!this.nodes.has(at)) this.start(at);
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
    for (const cleanup of this.cleanups) await cleanup();
    await Promise.all([...this.nodes.keys()].map((at) => this.stop(at, 'SIGKILL')));
    for (const disk of this.disks.values()) await disk[Symbol.asyncDispose]();
  }

  async #createToken(...words: readonly string[]): Promise<string> {
    let token = '';
    const create = async (): Promise<true | string> => {
      const { text } = await this.funkctl([1], 'token', 'create', ...words);
      token = TOKEN.exec(text)?.[0] ?? '';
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
