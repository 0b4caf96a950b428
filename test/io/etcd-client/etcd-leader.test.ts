/** Tests which of three real nodes get a client's requests, by counting the bytes on a proxy in front of each. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { FunkNode } from '../../../src/index.ts';
import { type Coordination, coordination } from '../../../src/recipes.ts';
import { freePort } from '../../support/ports.ts';
import { until } from '../../support/until.ts';
import { SlowLink } from '../../recipes/slow-link.ts';

const WAIT_MS = 60_000;
const WRITES = 10;
const VALUE = 'x'.repeat(4_000);
const SYNCED_BYTES = 300_000;
const nodes: FunkNode[] = [];

const leaderIndex = (): number => nodes.findIndex((node, at) => node.view().leader === `n${at}`);

class ProxiedClient implements AsyncDisposable {
  readonly links: readonly SlowLink[];
  readonly shared: Coordination;

  static async connect(namespace: string): Promise<ProxiedClient> {
    const ports = nodes.map((node) => node.view().endpoints.get('ep.client')?.port ?? assert.fail());
    return new ProxiedClient(await Promise.all(ports.map((port) => SlowLink.to(port, 1_000))), namespace);
  }

  /** Returns a client whose small writes go to the leader, and whose other requests go to a follower. */
  static async behindFollower(namespace: string): Promise<ProxiedClient> {
    const client = await ProxiedClient.connect(namespace);
    await client.put('large', 'x'.repeat(SYNCED_BYTES));
    await demote(client.links.findIndex(({ bytes }) => bytes.up > SYNCED_BYTES));
    await client.untilWritesGoToLeader();
    return client;
  }

  private constructor(links: readonly SlowLink[], namespace: string) {
    this.links = links;
    // With this lease, no renewal detects a failure.
    this.shared = coordination(
      links.map(({ address }) => address),
      { namespace, ttlMs: 600_000 },
    );
  }

  put(key: string, value: string): Promise<void> {
    return this.shared.transaction((tx) => tx.put(key, value));
  }

  untilWritesGoToLeader(): Promise<void> {
    const check = async (): Promise<true | string> => {
      const before = this.links.map(({ bytes }) => bytes.up);
      for (let count = 0; count < WRITES; count++) await this.put('key', VALUE);
      const sent = this.links.map(({ bytes }, at) => bytes.up - (before[at] ?? 0));
      return (sent[leaderIndex()] ?? 0) > 0.6 * WRITES * VALUE.length || `bytes sent: ${sent.join(', ')}`;
    };
    return until('most writes go to the leader', check, WAIT_MS);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.shared.close();
    for (const link of this.links) await link[Symbol.asyncDispose]();
  }
}

/** Moves the leadership away from a node, if it has it. */
function demote(at: number): Promise<void> {
  const check = async (): Promise<boolean> => {
    if (leaderIndex() === at) await nodes[at]?.handle.stepDown();
    return ![-1, at].includes(leaderIndex());
  };
  return until('another node leads', check, WAIT_MS);
}

describe('a client with the endpoints of all nodes', { timeout: 5 * WAIT_MS }, () => {
  before(async () => {
    const join = [await freePort(), await freePort(), await freePort()].map((port) => `127.0.0.1:${port}`);
    const common = { clusterName: `leader-${process.pid}`, interface: '127.0.0.1', inMemory: true, bootstrapExpect: 3 };
    nodes.push(...join.map((serfEndpoint, at) => new FunkNode({ ...common, nodeId: `n${at}`, serfEndpoint, join })));
    await Promise.all(nodes.map((node) => node.start().then(() => node.ready())));
  });

  after(() => Promise.all(nodes.map((node) => node.stop())));

  it('sends its writes to each new leader', async () => {
    await using client = await ProxiedClient.connect('elections');
    for (let round = 0; round < 3; round++) {
      await client.untilWritesGoToLeader();
      await demote(leaderIndex());
    }
  });

  it('applies each write once when only its link to the leader freezes', async () => {
    await using client = await ProxiedClient.behindFollower('frozen-leader');
    (client.links[leaderIndex()] ?? assert.fail()).isFrozen = true;
    const counters = Array.from({ length: 200 }, (_, at) => client.shared.counter(`counter-${at}`));
    await Promise.all(counters.map((counter) => counter.add()));
    assert.deepEqual(new Set(await Promise.all(counters.map((counter) => counter.get()))), new Set([1]));
  });

  it('sends nothing to a former leader once a read has shown the new term', async () => {
    await using client = await ProxiedClient.behindFollower('former-leader');
    const former = leaderIndex();
    await demote(former);
    await client.shared.counter('unused').get();
    const { bytes } = client.links[former] ?? assert.fail();
    const before = bytes.up;
    await client.put('key', VALUE);
    assert.ok(bytes.up - before < VALUE.length);
  });

  it('moves a large write off a frozen follower, although small writes continue', async () => {
    await using client = await ProxiedClient.behindFollower('frozen-upload');
    (client.links.find(({ bytes }) => bytes.up > SYNCED_BYTES) ?? assert.fail()).isFrozen = true;
    // The upload may take 22 s.
    const options = { signal: AbortSignal.timeout(20_000) };
    const upload = client.shared.transaction((tx) => tx.put('large', 'x'.repeat(1_400_000)), options).then(() => true);
    for (let isDone = false; !isDone;) isDone = await Promise.race([upload, client.put('key', '').then(() => false)]);
    assert.equal(await client.shared.transaction(async (tx) => (await tx.get('large'))?.value.length), 1_400_000);
  });

  it('waits for a lock at the leader, and gets it although its link to the leader freezes', async () => {
    await using client = await ProxiedClient.behindFollower('waiting');
    await using holder = await ProxiedClient.connect('waiting');
    const leader = client.links[leaderIndex()] ?? assert.fail();
    const name = 'x'.repeat(VALUE.length);
    const lock = await holder.shared.lock(name);
    const before = leader.bytes.down;
    const waiting = client.shared.lock(name, { timeoutMs: WAIT_MS });
    const check = async (): Promise<boolean> => {
      await client.put('key', '');
      await holder.shared.lock(name, { timeoutMs: 1 }).catch(() => undefined);
      return leader.bytes.down - before > 5 * name.length;
    };
    await until('the leader reports the deleted keys', check, WAIT_MS);
    leader.isFrozen = true;
    await client.put('key', '');
    await lock.release();
    await waiting;
  });

  it('keeps its watches on a follower, and moves them when a write finds it frozen', async () => {
    await using client = await ProxiedClient.connect('frozen-follower');
    await client.put('synced/large', 'x'.repeat(SYNCED_BYTES));
    const first = client.links.findIndex(({ bytes }) => bytes.up > SYNCED_BYTES);
    await demote(first);
    const received = (): number[] => client.links.map(({ bytes }) => Math.floor(bytes.down / SYNCED_BYTES));
    const synced = await client.shared.sync('synced/');
    const downloads = received();
    await client.untilWritesGoToLeader();
    assert.deepEqual(received(), downloads);
    (client.links[downloads.indexOf(1)] ?? assert.fail()).isFrozen = true;
    // gRPC's own pings would need more than 10 s.
    const check = (): Promise<boolean> =>
      client.put('synced/small', '1').then(() => synced.get('synced/small') !== undefined);
    await until('the copy has the new key', check, 8_000);
  });
});
