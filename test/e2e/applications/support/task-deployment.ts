/** Runs processes with task sets, and checks their runs. `FUNKNODE_PACKAGE` selects another build of funknode. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { fileURLToPath } from 'node:url';
import { type Build, openBuild } from '../../../compat/build.ts';
import { SpawnedProcess } from '../../../support/spawned-process.ts';
import { tempDir } from '../../../support/temp-dir.ts';
import { until } from '../../../support/until.ts';
import { ROOT } from '../../../tools/source-tree.ts';
import type { TaskEvent, TaskPlan } from '../../programs/task-sets.ts';

export const BUILD: Build = openBuild(process.env['FUNKNODE_PACKAGE'] ?? ROOT);
export const NAMES: readonly string[] = Array.from({ length: 60 }, (_, at) => `site-${at}`);
const WAIT_MS = 90_000;

interface Started {
  readonly process: SpawnedProcess;
  readonly gossip: string;
  readonly management: string;
}

export class TaskDeployment {
  readonly events: (TaskEvent & { readonly node: number; readonly pid: number })[] = [];
  leader = '';
  readonly #test: TestContext;
  readonly #options: object;
  readonly #program: string;
  readonly #directory: string = tempDir('task-placement');
  readonly #env: NodeJS.ProcessEnv = { ...process.env, XDG_CONFIG_HOME: this.#directory, FUNKNODE_TESTS: undefined };
  readonly #nodes: Map<number, Started> = new Map();

  constructor(test: TestContext, options: object = {}, program = 'task-sets') {
    this.#program = fileURLToPath(new URL(`../../programs/${program}.js`, import.meta.url));
    this.#test = test;
    this.#options = options;
  }

  async start(node: number, plan: TaskPlan, more: object = {}, build: Build = BUILD): Promise<void> {
    this.#nodes.delete(node);
    const peers = [...this.#nodes.values()].map(({ gossip }) => gossip);
    const own = { clusterName: 'shop', nodeId: `n${node}`, dataDir: join(this.#directory, `n${node}`) };
    const joining = 'etcdEndpoints' in this.#options ? {} : peers.length > 0 ? { join: peers } : { bootstrap: true };
    const options = { ...own, interface: '127.0.0.1', ...joining, ...this.#options, ...more };
    const args = [this.#program, build.root, JSON.stringify(options), JSON.stringify(plan)];
    const child = new SpawnedProcess(process.execPath, args, { name: own.nodeId, env: this.#env });
    this.#test.after(() => child[Symbol.asyncDispose]());
    child.onLine((line) => {
      if (line.startsWith('{')) this.events.push({ ...(JSON.parse(line) as TaskEvent), node, pid: child.pid });
      else if (line.startsWith('leader n')) this.leader = line.slice('leader '.length);
    });
    const find = (): RegExpExecArray | undefined => /^started (\S+) (\S+)\n/m.exec(child.out) ?? undefined;
    const [, gossip = '', management = ''] = await child.waitUntil('the start', find, WAIT_MS);
    this.#nodes.set(node, { process: child, gossip, management });
  }

  has(node: number): boolean {
    return this.#nodes.has(node);
  }

  signal(node: number, signal: NodeJS.Signals): void {
    this.#nodes.get(node)?.process.signal(signal);
  }

  async end(node: number, signal: NodeJS.Signals): Promise<number | null> {
    const child = this.#nodes.get(node)?.process ?? assert.fail();
    this.#nodes.delete(node);
    child.signal(signal);
    return await child.exitCode(WAIT_MS);
  }

  /** Returns the output of a command, after retrying it until it succeeds, or until its output is as `expected`. */
  async funkctl(args: readonly string[], expected?: RegExp, build: Build = BUILD): Promise<string> {
    const [{ management } = assert.fail()] = this.#nodes.values();
    const words = [build.funkctl, '--cluster-name', 'shop', '--endpoint', management, ...args];
    let out = '';
    const succeeds = async (): Promise<boolean | string> => {
      const command = new SpawnedProcess(process.execPath, words, { env: this.#env });
      const code = await command.exitCode();
      out = command.out;
      return (expected?.test(out) ?? code === 0) || command.output;
    };
    await until(`funkctl ${args.join(' ')}`, succeeds, WAIT_MS);
    return out;
  }

  /** Returns how many tasks whose names start with `prefix` are running on each of the first `size` nodes. */
  counts(size: number, prefix = ''): number[] {
    const latest = new Map(this.#inOrder().map((event) => [event.task, event]));
    const running = [...latest.values()].filter(({ kind, task }) => kind === 'start' && task.startsWith(prefix));
    return Array.from({ length: size }, (_, at) => running.filter(({ node }) => node === at).length);
  }

  async whenSpread(expected: readonly number[], prefix = ''): Promise<void> {
    const found = (): string => String(this.counts(expected.length, prefix));
    await until(`${prefix} tasks spread as ${expected}`, () => found() === String(expected) || found(), WAIT_MS);
  }

  async whenRunning(total: number, prefix = ''): Promise<void> {
    const sum = (): number => this.counts(10, prefix).reduce((a, b) => a + b);
    await until(`${total} tasks`, () => sum() === total || String(sum()), WAIT_MS);
  }

  /** Asserts that the runs of each task have never overlapped, and that its token has risen with each move. */
  assertExclusive(): void {
    const latest = new Map<string, (typeof this.events)[number]>();
    for (const event of this.#inOrder()) {
      const before = latest.get(event.task);
      latest.set(event.task, event);
      if (before === undefined || event.kind === 'end') continue;
      const isRight = before.kind === 'end' && event.token >= before.token + Number(event.pid !== before.pid);
      assert.ok(isRight, JSON.stringify([before, event]));
    }
  }

  #inOrder(): typeof this.events {
    return this.events.toSorted((a, b) => a.at - b.at);
  }
}
