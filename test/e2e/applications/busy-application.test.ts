/**
 * Tests that event loop stalls do not kill a node. A program that embeds a node blocks its main thread for ten seconds,
 * and the peers notice nothing. They do notice if the node runs in the application's thread.
 */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { connectManagement, type ManagementClient } from '../../../src/client.ts';
import type { NodeOptions } from '../../../src/index.ts';
import { budget } from '../../budget.ts';
import { SpawnedProcess } from '../../support/spawned-process.ts';
import { freshClusterName, type LogLine, type NodeProcess, Scratch, settled } from '../support/node-process.ts';
import type { Blocked, Ready } from '../programs/busy-application.ts';

const PROGRAM: string = fileURLToPath(new URL('../programs/busy-application.js', import.meta.url));
const BUSY = 'busy';
/** On a busy machine, a node can lose its lease or a probe can time out through no fault of the application. */
const ATTEMPTS = 3;
const WAIT_TIMEOUT_MS = 60_000;
/** The timeout for a request to the busy node, after which the request is retried. */
const ANSWER_MS = 2_000;
/** The margin for other threads that run between the last ownership check and the end of the block. */
const NOISE_MS = 250;

class Application extends SpawnedProcess {
  constructor(settings: NodeOptions) {
    super(process.execPath, [PROGRAM, JSON.stringify(settings)], { stdin: 'pipe', showsErrors: true });
  }

  async next<T>(): Promise<T> {
    return JSON.parse(await this.nextLine()) as T;
  }

  block(ms: number): Promise<Blocked> {
    this.write(`block ${ms}\n`);
    return this.next<Blocked>();
  }
}

/** A summary of a peer's log lines and responses while the application is busy. */
interface PeerObservations {
  readonly statuses: Set<string>;
  readonly mapVersions: Set<number>;
  readonly failures: number;
  /**
   * The number of problems on the peer itself. Two of three voters form a quorum without the third, so these indicate a
   * busy machine.
   */
  readonly troubles: number;
  readonly suspicions: number;
}

interface TrialResult {
  readonly ready: Ready;
  readonly blocked: Blocked;
  readonly peers: readonly PeerObservations[];
  /** The busy node's own responses over gRPC. */
  readonly answers: readonly boolean[];
}

async function suspicionsOf(peer: NodeProcess): Promise<number> {
  const text = await (await fetch(`http://${await peer.endpoint('ep.http')}/metrics`)).text();
  return Number(/^funknode_swim_suspicions_total(?:\{[^}]*\})? (\d+)/m.exec(text)?.[1] ?? Number.NaN);
}

async function watch(peer: NodeProcess, isOver: () => boolean): Promise<PeerObservations> {
  const client = await peer.client();
  const before = await suspicionsOf(peer);
  const statuses = new Set<string>();
  const mapVersions = new Set<number>();
  const from = peer.lines.length;
  while (!isOver()) {
    const { members } = await client.members({}, { timeoutMs: WAIT_TIMEOUT_MS });
    statuses.add(members.find(({ name }) => name === BUSY)?.serfState ?? 'unknown');
    mapVersions.add(
      Number((await client.shardMap({ ownersOnly: true }, { timeoutMs: WAIT_TIMEOUT_MS })).map?.version ?? 0),
    );
    await sleep(100);
  }
  const failures = peer.lines.slice(from).filter(({ event }) => event === 'memberFailed').length;
  const troubles = peer.lines.slice(from).filter(({ event }) => event === 'leaseLost' || event === 'leaderLost').length;
  return { statuses, mapVersions, failures, troubles, suspicions: (await suspicionsOf(peer)) - before };
}

/**
 * Repeatedly queries the busy node over gRPC for whether it serves its shard. Requests that get no response are
 * ignored.
 */
async function ask(client: ManagementClient, shard: number, isOver: () => boolean): Promise<boolean[]> {
  const answers: boolean[] = [];
  while (!isOver()) {
    const owned = await client.owns(shard, { timeoutMs: ANSWER_MS }).then(
      (answer) => answer.owned,
      () => undefined,
    );
    if (owned !== undefined && !isOver()) answers.push(owned);
    await sleep(100);
  }
  client.close();
  return answers;
}

async function run(thread: 'own' | 'caller', ms: number): Promise<TrialResult> {
  await using scratch = new Scratch();
  const cluster = freshClusterName();
  // The limits below are for a lease of 900 ms.
  const peers = ['n1', 'n2'].map((id) => scratch.start({ id, cluster, args: ['--zeroconf', '--raft-profile=fast'] }));
  await settled(peers);
  const settings: NodeOptions = {
    clusterName: cluster,
    nodeId: BUSY,
    interface: '127.0.0.1',
    zeroconf: true,
    inMemory: true,
    thread,
  };
  await using application = new Application(settings);
  const ready = await application.next<Ready>();
  let isOver = false;
  // Connect before the block, because the node loads its request handlers on the first connection.
  const client = await connectManagement(ready.management, {
    timeoutMs: WAIT_TIMEOUT_MS,
    connectTimeoutMs: WAIT_TIMEOUT_MS,
  });
  const block = async (): Promise<Blocked> => {
    // Give the watchers time to poll once.
    await sleep(300);
    try {
      return await application.block(ms);
    } finally {
      isOver = true;
    }
  };
  const watching = Promise.all(peers.map((peer) => watch(peer, () => isOver)));
  const [blocked, answers, seen] = await Promise.all([block(), ask(client, ready.shard, () => isOver), watching]);
  const isLater = ({ event, fields }: LogLine): boolean =>
    event === 'shardMapChanged' && Number(fields['version']) > ready.mapVersion;
  if (thread === 'caller')
    await Promise.all(peers.map((peer) => peer.waitFor('a map in which its shards have moved', isLater)));
  return { ready, blocked, peers: seen, answers };
}

function reportTrial(t: TestContext, { blocked, peers, answers }: TrialResult): void {
  const suspicions = peers.map((peer) => peer.suspicions).join(' and ');
  t.diagnostic(
    `blocked for ${Math.round(blocked.blockedMs)} ms; served for ${Math.round(blocked.ownedMs)} ms of it, asked ${blocked.asked} times; ` +
      `afterwards ${blocked.state}, ${blocked.owned} shards; answered ${answers.length} times by gRPC meanwhile; ` +
      `peers saw it ${[...new Set(peers.flatMap(({ statuses }) => [...statuses]))].join(', ')}; suspicions ${suspicions}`,
  );
}

/** Returns whether no peer suspected the node and its shards did not move. */
function isClean({ ready, blocked, peers, answers }: TrialResult): boolean {
  const isKept = blocked.ownedMs > blocked.blockedMs - NOISE_MS && blocked.mapVersion === ready.mapVersion;
  const isSeenAlive = peers.every(
    ({ statuses, mapVersions, failures, suspicions }) =>
      [...statuses].join() === 'alive' && mapVersions.size === 1 && failures === 0 && suspicions === 0,
  );
  return isKept && isSeenAlive && answers.length > 0 && answers.every((owned) => owned);
}

describe('an application that blocks its main thread', { timeout: 400_000 }, () => {
  it('stays alive in every member list and keeps its lease and shards during a 10 s block', async (t) => {
    let isMachineAtFault = true;
    for (let attempt = 1; ; attempt++) {
      const course = await run('own', 10_000);
      reportTrial(t, course);
      if (!isClean(course)) {
        isMachineAtFault &&= course.peers.some(({ troubles }) => troubles > 0);
        if (attempt < ATTEMPTS) continue;
        if (isMachineAtFault)
          return t.skip('the machine is too busy: in each attempt nodes without an application were in trouble');
      }
      const { ready, blocked, peers, answers } = course;
      for (const { statuses, mapVersions, failures, suspicions } of peers) {
        assert.deepEqual([...statuses], ['alive']);
        assert.deepEqual([...mapVersions], [ready.mapVersion]);
        assert.deepEqual({ failures, suspicions }, { failures: 0, suspicions: 0 });
      }
      assert.ok(blocked.blockedMs >= 10_000 && blocked.asked > 1_000);
      assert.ok(
        blocked.ownedMs > blocked.blockedMs - NOISE_MS,
        `served for ${blocked.ownedMs} of ${blocked.blockedMs} ms`,
      );
      // In the first instant after, before a single message was taken in.
      assert.deepEqual(
        [blocked.state, blocked.holdsLease, blocked.mapVersion],
        ['Operational', true, ready.mapVersion],
      );
      assert.ok(blocked.owned >= 3_333 && blocked.owned <= 3_334, `${blocked.owned} shards`);
      assert.deepEqual(blocked.members.toSorted(), ['busy alive', 'n1 alive', 'n2 alive']);
      assert.ok(answers.length > 10 && answers.every((owned) => owned), `answers by gRPC: ${answers.join()}`);
      return;
    }
  });

  it("loses its shards and is suspected when its node shares the thread (thread: 'caller')", async (t) => {
    const course = await run('caller', budget({ full: 4_000, long: 10_000 }));
    reportTrial(t, course);
    // The lease still expires on time, because it is checked against the caller's clock.
    assert.ok(course.blocked.ownedMs < 1_000, `served for ${course.blocked.ownedMs} ms`);
  });
});
