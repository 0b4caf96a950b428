/** Tests that gracefully stopping a real voter is never less safe than a crash (raft.md 9.6, I-35). */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { connectKv, type KvClient } from '../../src/client.ts';
import { budget } from '../budget.ts';
import { Chance } from '../sim/chance.ts';
import { until } from '../support/until.ts';
import type { Ended } from '../tools/hosted-program.ts';
import { freshClusterName, type NodeProcess, E2E_TIMEOUT_MS, Scratch, settled } from './node-process.ts';
import { kill } from './program-runs.ts';
import { adminEnvironment, funkctlAsAdmin, type SecuredStart, securedStart } from './secured-start.ts';

/** The number of single-node restarts. */
const RESTARTS: number = budget({ full: 3, long: 50 });
type Security = 'plain' | 'secured';
const SECURITIES: readonly Security[] = budget({ full: ['plain'], long: ['plain', 'secured'] });
const IDS: readonly string[] = ['n1', 'n2', 'n3'];
const WRITE_MS = 500;

class ThreeVoters implements AsyncDisposable {
  readonly #scratch: Scratch = new Scratch();
  readonly #cluster: string = freshClusterName();
  readonly #args: readonly string[];
  readonly #nodes: Map<string, NodeProcess> = new Map();
  #secured: SecuredStart | undefined;
  /** Every process that has been started so far. */
  readonly started: NodeProcess[] = [];

  constructor(args: readonly string[]) {
    this.#args = ['--zeroconf', '--flap-hold=0ms', '--shards=60', ...args];
  }

  async startAll(security: Security = 'plain'): Promise<void> {
    if (security === 'plain') {
      for (const id of IDS) this.start(id);
      return;
    }
    const first = this.start('n1', '--secure');
    this.#secured = await securedStart(this.#scratch, first);
    first.credentials = this.#secured.credentials;
    for (const id of IDS.slice(1)) this.start(id, '--token', this.#secured.token);
  }

  start(id: string, ...args: readonly string[]): NodeProcess {
    const env = adminEnvironment(this.#scratch);
    const node = this.#scratch.start({ id, cluster: this.#cluster, env, args: [...this.#args, ...args] });
    node.credentials = this.#secured?.credentials;
    this.#nodes.set(id, node);
    this.started.push(node);
    return node;
  }

  funkctl(id: string, ...words: readonly string[]): Promise<Ended> {
    return funkctlAsAdmin(this.#scratch, this.node(id), ...words);
  }

  node(id: string): NodeProcess {
    return this.#nodes.get(id) as NodeProcess;
  }

  get running(): NodeProcess[] {
    return [...this.#nodes.values()].filter(({ isRunning }) => isRunning);
  }

  async stop(id: string): Promise<void> {
    const node = this.node(id);
    node.signal('SIGTERM');
    assert.deepEqual(await node.ended, { code: 0, signal: null }, node.output.slice(-4_000));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#scratch[Symbol.asyncDispose]();
  }
}

/** Writes new keys through any running node, and remembers those that were acknowledged. */
class Writer implements AsyncDisposable {
  readonly acknowledged: string[] = [];
  readonly #three: ThreeVoters;
  readonly #clients: Map<NodeProcess, KvClient> = new Map();
  readonly #loop: Promise<void>;
  #attempts = 0;
  #isStopped = false;

  constructor(three: ThreeVoters) {
    this.#three = three;
    this.#loop = this.#run();
  }

  /** Writes a new key and returns whether the write was acknowledged. */
  async write(): Promise<boolean> {
    const { running } = this.#three;
    const key = `w/${this.#attempts++}`;
    try {
      const kv = await this.#connect(running[this.#attempts % running.length] as NodeProcess);
      await kv.put(key, 'x', { timeoutMs: WRITE_MS });
    } catch {
      return false;
    }
    this.acknowledged.push(key);
    return true;
  }

  /** Asserts that the cluster acknowledges a new write and still has every write that it acknowledged earlier. */
  async assertServing(when: string): Promise<void> {
    await until(`a write ${when}`, async () => (await this.write()) || 'not acknowledged', E2E_TIMEOUT_MS);
    const expected = [...this.acknowledged];
    const kv = await this.#connect(this.#three.running[0] as NodeProcess);
    const { kvs } = await kv.range({ prefix: 'w/' }, { timeoutMs: E2E_TIMEOUT_MS });
    const stored = new Set(kvs.map(({ keyText }) => keyText));
    assert.deepEqual(
      expected.filter((key) => !stored.has(key)),
      [],
      `acknowledged writes are missing ${when}`,
    );
  }

  async #connect(node: NodeProcess): Promise<KvClient> {
    const endpoint = await node.endpoint('ep.clusterfunk.management');
    let client = this.#clients.get(node);
    if (client === undefined) {
      client = connectKv(endpoint, node.credentials && { credentials: node.credentials });
      this.#clients.set(node, client);
      void node.ended.then(() => client?.close());
    }
    return client;
  }

  async #run(): Promise<void> {
    while (!this.#isStopped) {
      await this.write();
      await sleep(20);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopped = true;
    await this.#loop;
    await Promise.all([...this.#clients.values()].map((client) => client.close()));
  }
}

async function takePermit(three: ThreeVoters, id: string): Promise<void> {
  const acquire = async (): Promise<string | true> => {
    const { code, err } = await three.funkctl(id, 'restart-permit', 'acquire', '--holder', 'test');
    return code === 0 || err;
  };
  await until(`a restart permit for ${id}`, acquire, E2E_TIMEOUT_MS);
}

/** Returns the voter counts that any process has logged since the cluster first had three voters. */
function loggedVoterCounts(three: ThreeVoters): number[] {
  const counts = three.started.flatMap(({ lines }, place) => {
    const changes = lines.filter(({ event }) => event === 'configurationChanged');
    const sizes = changes.map(({ fields }) => (fields['voters'] as string[]).length);
    return place < IDS.length ? sizes.slice(sizes.indexOf(3)) : sizes;
  });
  return [...new Set(counts)];
}

for (const security of SECURITIES)
  describe(`three declared voters, ${security}`, () => {
    it('serve whenever two are running and never acknowledge a write stored on one disk, even with a crash during each restart', async (t) => {
      await using three = new ThreeVoters([security === 'plain' ? '--bootstrap-expect=3' : '--min-voters=3']);
      await three.startAll(security);
      await settled(three.running, { voters: 3 });
      await using writer = new Writer(three);
      const chance = new Chance(1, 'restarts');
      for (let round = 0; round < RESTARTS; round++) {
        const restarted = IDS[round % IDS.length] as string;
        const crashed = chance.pick(IDS.filter((id) => id !== restarted)) as string;
        await takePermit(three, restarted);
        const stopped = three.stop(restarted);
        if (round % 2 === 0) {
          await stopped;
          await writer.assertServing(`while ${restarted} is stopped`);
        } else await sleep(chance.between(0, 1_500));
        await Promise.all([kill(three.node(crashed)), stopped]);
        assert.equal(await writer.write(), false, 'one node alone acknowledges no write');
        three.start(restarted);
        await writer.assertServing(`after ${restarted} has returned and ${crashed} has crashed`);
        three.start(crashed);
        await settled(three.running, { voters: 3 });
      }
      assert.deepEqual(loggedVoterCounts(three), [3]);
      assert.match((await three.funkctl('n1', 'status')).out, /^Min\. voters: +3$/m);
      t.diagnostic(`${RESTARTS} restarts, ${writer.acknowledged.length} acknowledged writes`);
    });

    it('re-form the cluster from any two nodes after all were stopped, together or one at a time', async () => {
      await using three = new ThreeVoters([security === 'plain' ? '--bootstrap-expect=3' : '--min-voters=3']);
      await three.startAll(security);
      const { clusterId } = await settled(three.running, { voters: 3 });
      for (const [round, absent] of IDS.entries()) {
        if (round === 1) for (const id of ['n1', 'n3', 'n2']) await three.stop(id);
        else await Promise.all(IDS.map((id) => three.stop(id)));
        for (const id of IDS) if (id !== absent) three.start(id);
        assert.equal((await settled(three.running, { voters: 3 })).clusterId, clusterId);
        const { status } = await (await (three.running[0] as NodeProcess).client()).status();
        assert.deepEqual(
          status.features.flatMap(({ lagging }) => lagging),
          [],
          `${absent} holds back no feature`,
        );
        three.start(absent);
        await settled(three.running, { voters: 3 });
      }
    });
  });

describe('three undeclared voters', () => {
  it('shrink only when a stop would otherwise lose the quorum, report it, and grow back', async () => {
    await using three = new ThreeVoters([]);
    await three.startAll();
    await settled(three.running, { voters: 3 });
    const last = three.node('n1');
    await three.stop('n3');
    await settled(three.running, { voters: 3 });
    assert.doesNotMatch((await three.funkctl('n1', 'status')).out, /Shrunk/);
    await three.stop('n2');
    await settled([last], { voters: 1 });
    await last.waitFor('the warning', ({ fields }) => /shrank from 3 voters to 1/.test(String(fields['msg'])));
    assert.match((await three.funkctl('n1', 'status')).out, /^Shrunk: +from 3 voters to 1/m);
    for (const id of ['n2', 'n3']) three.start(id);
    await settled(three.running, { voters: 3 });
    assert.doesNotMatch((await three.funkctl('n1', 'status')).out, /Shrunk/);
  });
});
