/** Runs copies of `programs/shop-node.ts` on loopback. `FUNKNODE_PACKAGE` selects another build of funknode. */
import assert from 'node:assert/strict';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { NodeOptions } from '../../src/index.ts';
import { openBuild } from '../compat/build.ts';
import { freePort } from '../support/ports.ts';
import { SpawnedProcess } from '../support/spawned-process.ts';
import { tempDir } from '../support/temp-dir.ts';
import { until } from '../support/until.ts';
import { ROOT } from '../tools/source-tree.ts';
import type { ShopCommands, ShopSettings } from './programs/shop-node.ts';

const PROGRAM = fileURLToPath(new URL('./programs/shop-node.js', import.meta.url));
const PACKAGE = process.env['FUNKNODE_PACKAGE'] ?? ROOT;
export const HOSTS = ['n1', 'n2', 'n3'] as const;

export class Shop implements AsyncDisposable {
  readonly folder: string = tempDir('shop');
  /** All processes so far, including those that have ended. */
  readonly processes: SpawnedProcess[] = [];
  readonly #postgres: string | undefined;
  readonly #isSecured: boolean;
  readonly #options: Map<string, NodeOptions> = new Map();
  readonly #requests: Map<number, (reply: { value?: unknown; error?: string }) => void> = new Map();
  #lastRequest = 0;
  #isDisposed = false;

  constructor(postgres?: string, isSecured = false) {
    this.#postgres = postgres;
    this.#isSecured = isSecured;
  }

  get output(): string {
    return this.processes.map(({ output }) => output).join('');
  }

  process(id: string): SpawnedProcess {
    return this.processes.findLast(({ name }) => name === id) ?? assert.fail(`${id} has not been started`);
  }

  /** Starts three voters. */
  async form(settings: Partial<ShopSettings> = {}): Promise<void> {
    await this.start('n1', settings);
    await Promise.all(['n2', 'n3'].map((id) => this.start(id, settings)));
    await this.settled();
  }

  async settled(): Promise<void> {
    await until('three voters own shards', async () => {
      const all = await Promise.all(HOSTS.map((id) => this.ask(id, 'status')));
      return all.every(({ owners, voters }) => voters === 3 && owners === HOSTS.join()) || JSON.stringify(all);
    });
  }

  /** Starts or restarts a node, and waits until it is ready. */
  async start(id: string, settings: Partial<ShopSettings> = {}): Promise<void> {
    const node = this.#options.get(id) ?? (await this.#createOptions(id, settings.node));
    // Another start may have failed in the meantime, and then nothing would stop this process.
    assert.ok(!this.#isDisposed, 'the test has ended');
    this.#options.set(id, node);
    const all: ShopSettings = { root: PACKAGE, version: 1, postgres: this.#postgres, ...settings, node };
    const spawned = new SpawnedProcess(process.execPath, [PROGRAM, JSON.stringify(all)], {
      name: id,
      ipc: true,
      env: { ...this.#env('root'), ...this.#skewClock(settings.skewMs) },
    });
    spawned.child.on('message', (reply: { id: number; value?: unknown }) => this.#requests.get(reply.id)?.(reply));
    this.processes.push(spawned);
    await this.ask(id, 'ready');
  }

  async stop(id: string): Promise<void> {
    this.process(id).signal('SIGTERM');
    assert.equal(await this.process(id).exitCode(), 0);
  }

  ask<Name extends keyof ShopCommands>(
    id: string,
    ...command: [Name, ...Parameters<ShopCommands[Name]>]
  ): Promise<Awaited<ReturnType<ShopCommands[Name]>>> {
    const [spawned, request] = [this.process(id), ++this.#lastRequest];
    return new Promise((resolve, reject) => {
      this.#requests.set(request, ({ value, error }) => (error ? reject(new Error(error)) : resolve(value as never)));
      void spawned.ended.then(() => reject(new Error(`${id} has ended: ${spawned.err}`)));
      spawned.child.send([request, ...command], () => undefined);
    });
  }

  /** Runs funkctl, and resolves with its stdout. Each user has a separate directory for credentials. */
  async ctl(command: string, { user = 'root', at = 'n1' }: { user?: string; at?: string } = {}): Promise<string> {
    const args = ['--cluster-name', 'shop', '--endpoint', String(this.#options.get(at)?.managementEndpoint)];
    const ctl = new SpawnedProcess(process.execPath, [openBuild(PACKAGE).funkctl, ...args, ...command.split(' ')], {
      env: this.#env(user),
    });
    if ((await ctl.exitCode()) !== 0) throw new Error(`exit code ${ctl.exit?.code}: ${ctl.output}`);
    return ctl.out.trim();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isDisposed = true;
    await Promise.all(this.processes.map((one) => one[Symbol.asyncDispose]()));
  }

  /** Returns the variables that set a process's wall clock ahead. Node.js also preloads the file in worker threads. */
  #skewClock(ms: number | undefined): NodeJS.ProcessEnv {
    if (ms === undefined) return {};
    const file = join(this.folder, `skew-${ms}.cjs`);
    if (!existsSync(file)) writeFileSync(file, `const { now } = Date; Date.now = () => now() + ${ms};`);
    return { NODE_OPTIONS: `--require ${JSON.stringify(file)}` };
  }

  #env(user: string): NodeJS.ProcessEnv {
    return { ...process.env, XDG_CONFIG_HOME: join(this.folder, user) };
  }

  async #createOptions(id: string, extra: NodeOptions = {}): Promise<NodeOptions> {
    const first = this.#options.get('n1')?.serfEndpoint;
    const createToken = (): Promise<string> => this.ctl(`token create --node-role ${extra.role ?? 'voter'}`);
    return {
      nodeId: id,
      clusterName: 'shop',
      interface: '127.0.0.1',
      serfEndpoint: `127.0.0.1:${await freePort()}`,
      managementEndpoint: `127.0.0.1:${await freePort()}`,
      dataDir: join(this.folder, id),
      flapHold: '0ms',
      ...(first === undefined ? { bootstrap: true } : { join: String(first) }),
      ...(this.#isSecured && (first === undefined ? { secure: true } : { token: await createToken() })),
      ...extra,
    };
  }
}
