/** Tests that five real processes keep every in-memory counter through rolling restarts. */
import assert from 'node:assert/strict';
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { it } from 'node:test';
import { budget } from '../../budget.ts';
import { until } from '../../support/until.ts';
import { E2E_TIMEOUT_MS, freshClusterName, type NodeProcess, Scratch } from '../support/node-process.ts';
import type { CounterSettings, Increments } from '../programs/counter-application.ts';
import { adminEnvironment, funkctlAsAdmin, type SecuredStart, securedStart } from '../support/secured-start.ts';

const PROGRAM = new URL('../programs/counter-application.js', import.meta.url);
const IDS = ['n1', 'n2', 'n3', 'n4', 'n5'];
const SHARDS = 1_000;
const ROUNDS = budget({ quick: 1, full: 2, long: 10 });

/** Five applications, and one node without shards that creates the cluster and takes the operator's commands. */
class Service implements AsyncDisposable {
  readonly #scratch: Scratch = new Scratch();
  readonly #cluster: string = freshClusterName();
  readonly #seed: NodeProcess;
  readonly #applications: Map<string, ChildProcess> = new Map();
  readonly #nodes: Map<string, NodeProcess> = new Map();
  readonly #last: Map<number, { readonly value: number; readonly epoch: number }> = new Map();
  readonly #isAttached: boolean;
  #security: SecuredStart | undefined;

  constructor(isAttached: boolean, isSecured: boolean) {
    this.#isAttached = isAttached;
    const args = [isSecured ? '--secure' : '--bootstrap', '--no-shards', '--shards', String(SHARDS)];
    const cluster = this.#cluster;
    const env = adminEnvironment(this.#scratch);
    this.#seed = this.#scratch.start({ id: 'seed', cluster, env, args: [...args, '--raft-profile', 'steady'] });
  }

  async secure(): Promise<void> {
    this.#security = await securedStart(this.#scratch, this.#seed);
  }

  async funkctl(...words: readonly string[]): Promise<void> {
    const { code, err } = await funkctlAsAdmin(this.#scratch, this.#seed, ...words);
    assert.equal(code, 0, err);
  }

  async start(id: string): Promise<void> {
    const env = { ...process.env, SETTINGS: JSON.stringify(await this.#settings(id)) };
    const application = fork(PROGRAM, { env, execArgv: [] });
    this.#applications.set(id, application);
    await once(application, 'message', { signal: AbortSignal.timeout(E2E_TIMEOUT_MS) });
  }

  async #settings(id: string): Promise<CounterSettings> {
    const seed = await this.#seed.endpoint('ep.serf');
    const cluster = this.#cluster;
    const { token, credentials } = this.#security ?? {};
    const dataDir = join(this.#scratch.directory, id);
    if (!this.#isAttached)
      return {
        node: {
          nodeId: id,
          clusterName: cluster,
          interface: '127.0.0.1',
          join: seed,
          dataDir,
          token,
          raftProfile: 'steady',
        },
      };
    const args = ['--join', seed, '--wait-for-app', ...(token ? ['--token', token] : [])];
    const node = this.#nodes.get(id) ?? this.#scratch.start({ id, cluster, args });
    this.#nodes.set(id, node);
    const address = await node.endpoint('ep.clusterfunk.management');
    return { address, timeoutMs: E2E_TIMEOUT_MS, ...(credentials && { credentials }) };
  }

  /** Signals an application and, as in a pod, optionally its node at the same time. */
  async stop(id: string, withNode: boolean): Promise<void> {
    const application = this.#applications.get(id) as ChildProcess;
    const node = withNode && this.#nodes.get(id);
    application.kill('SIGTERM');
    if (node) node.signal('SIGTERM');
    assert.deepEqual(await once(application, 'exit', { signal: AbortSignal.timeout(E2E_TIMEOUT_MS) }), [0, null]);
    this.#applications.delete(id);
    if (!node) return;
    assert.equal(await node.exitCode(E2E_TIMEOUT_MS), 0);
    this.#nodes.delete(id);
  }

  /** Increments and checks the counters until every application serves its share. */
  async workUntilBalanced(): Promise<void> {
    const wrong: string[] = [];
    const work = async (): Promise<true | string> => {
      const shares: number[] = [];
      for (const [id, application] of this.#applications) {
        application.send('work');
        const [increments] = await once(application, 'message', { signal: AbortSignal.timeout(E2E_TIMEOUT_MS) });
        for (const [shard, value, epoch] of increments as Increments) {
          const last = this.#last.get(shard) ?? { value: 0, epoch };
          if (value !== last.value + 1 || epoch < last.epoch) wrong.push(`${id}: shard ${shard} is ${value}`);
          this.#last.set(shard, { value, epoch });
        }
        shares.push(increments.length);
      }
      return shares.every((share) => share === SHARDS / IDS.length) || shares.join();
    };
    await until('equal shares', work, E2E_TIMEOUT_MS);
    assert.equal(wrong.length, 0, `${wrong.length} counters are wrong, such as ${wrong[0]}`);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const application of this.#applications.values()) application.kill('SIGKILL');
    await this.#scratch[Symbol.asyncDispose]();
  }
}

// These cases cover every pair of settings.
for (const [kind, security, cap] of [
  ['embedded', 'plain', '50'],
  ['embedded', 'secured', '0'],
  ['attached', 'plain', '0'],
  ['attached', 'secured', '50'],
] as const)
  it(`${kind}, ${security}, with --move-cap ${cap}: ${ROUNDS} rolling restarts lose no counter`, async () => {
    await using service = new Service(kind === 'attached', security === 'secured');
    if (security === 'secured') await service.secure();
    for (const id of IDS) await service.start(id);
    await service.workUntilBalanced();
    await service.funkctl('shards', 'set', '--move-cap', cap);
    for (let round = 0; round < ROUNDS; round++)
      for (const [i, id] of IDS.entries()) {
        await service.stop(id, (round + i) % 2 === 0);
        await service.start(id);
        await service.workUntilBalanced();
      }
  });
