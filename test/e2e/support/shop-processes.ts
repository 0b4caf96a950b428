/** The processes of an application on loopback, and their nodes. `FUNKNODE_PACKAGE` selects another build of funknode. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import type { NodeOptions } from '../../../src/index.ts';
import { openBuild } from '../../compat/build.ts';
import { freePort } from '../../support/ports.ts';
import { SpawnedProcess } from '../../support/spawned-process.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { ROOT } from '../../tools/source-tree.ts';

export const PACKAGE: string = process.env['FUNKNODE_PACKAGE'] ?? ROOT;
export const HOSTS = ['n1', 'n2', 'n3'] as const;

export class ShopProcesses implements AsyncDisposable {
  readonly directory: string = tempDir('shop');
  /** All processes so far, including those that have ended. */
  readonly processes: SpawnedProcess[] = [];
  protected readonly isSecured: boolean;
  readonly #options: Map<string, NodeOptions> = new Map();
  #isDisposed = false;

  constructor(isSecured: boolean) {
    this.isSecured = isSecured;
  }

  get output(): string {
    return this.processes.map(({ output }) => output).join('');
  }

  process(id: string): SpawnedProcess {
    return this.processes.findLast(({ name }) => name === id) ?? assert.fail(`${id} has not been started`);
  }

  async stop(id: string): Promise<void> {
    this.process(id).signal('SIGTERM');
    assert.equal(await this.process(id).exitCode(), 0);
  }

  /** Runs funkctl, and resolves with its stdout. Each user has a separate directory for credentials. */
  async ctl(command: string, { user = 'root', at = 'n1' }: { user?: string; at?: string } = {}): Promise<string> {
    const args = ['--cluster-name', 'shop', '--endpoint', String(this.#options.get(at)?.managementEndpoint)];
    const ctl = new SpawnedProcess(process.execPath, [openBuild(PACKAGE).funkctl, ...args, ...command.split(' ')], {
      env: this.env(user),
    });
    if ((await ctl.exitCode()) !== 0) throw new Error(`exit code ${ctl.exit?.code}: ${ctl.output}`);
    return ctl.out.trim();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isDisposed = true;
    await Promise.all(this.processes.map((one) => one[Symbol.asyncDispose]()));
  }

  /** Returns a node's options, which stay the same when it restarts. */
  protected async optionsOf(id: string, extra?: NodeOptions): Promise<NodeOptions> {
    const options = this.#options.get(id) ?? (await this.#createOptions(id, extra));
    // Another start may have failed in the meantime, and then nothing would stop this process.
    assert.ok(!this.#isDisposed, 'the test has ended');
    this.#options.set(id, options);
    return options;
  }

  protected env(user: string): NodeJS.ProcessEnv {
    return { ...process.env, XDG_CONFIG_HOME: join(this.directory, user) };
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
      dataDir: join(this.directory, id),
      flapHold: '0ms',
      ...(first === undefined ? { bootstrap: true } : { join: String(first) }),
      ...(this.isSecured && (first === undefined ? { secure: true } : { token: await createToken() })),
      ...extra,
    };
  }
}
