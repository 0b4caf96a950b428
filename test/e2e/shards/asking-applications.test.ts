/**
 * Tests SO-1 from the applications' point of view. Their threads query shared memory while nodes in other threads move
 * shards. No application is reported as a shard's owner after another one has owned it under a later fencing token,
 * even if applications are busy, paused or dead.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { NodeOptions } from '../../../src/index.ts';
import { budget } from '../../budget.ts';
import { SpawnedProcess } from '../../support/spawned-process.ts';
import { freshClusterName, Scratch, settled } from '../support/node-process.ts';
import type { OwnershipRecord } from '../programs/asking-application.ts';

const PROGRAM: string = fileURLToPath(new URL('../programs/asking-application.js', import.meta.url));
/** A sample of the 10,000 shards that is large enough for every node to own some of them. */
const ASKED_SHARDS: readonly number[] = Array.from({ length: 30 }, (_, i) => i * 333);
const ROUNDS = budget({ full: 1, long: 40 });

class Application extends SpawnedProcess {
  readonly id: string;

  constructor(id: string, clusterName: string) {
    const settings: NodeOptions = {
      clusterName,
      nodeId: id,
      interface: '127.0.0.1',
      zeroconf: true,
      inMemory: true,
      thread: 'own',
    };
    const args = [PROGRAM, JSON.stringify(settings), JSON.stringify(ASKED_SHARDS)];
    super(process.execPath, args, { name: id, stdin: 'pipe', showsErrors: true });
    this.id = id;
  }

  async says(word: 'started' | 'serves'): Promise<void> {
    assert.equal(await this.nextLine(), word);
  }

  block(ms: number): void {
    this.write(`block ${ms}\n`);
  }

  /** Suspends the application and its node with SIGSTOP for `ms`. */
  async pause(ms: number): Promise<void> {
    this.signal('SIGSTOP');
    await sleep(ms);
    this.signal('SIGCONT');
  }

  /** Stops the node gracefully and returns the results that the application recorded. */
  async end(): Promise<OwnershipRecord[]> {
    this.write('end\n');
    return JSON.parse(await this.nextLine()) as OwnershipRecord[];
  }
}

interface NodeClaim extends OwnershipRecord {
  readonly node: string;
}

/** Returns every pair of results that contradict each other. */
function contradictions(said: readonly NodeClaim[]): string[] {
  return said.flatMap((one) =>
    said
      .filter((other) => other.shard === one.shard && other.node !== one.node)
      .flatMap((other) => {
        const pair = `shard ${one.shard}: ${one.node} under ${one.epoch}, ${other.node} under ${other.epoch}`;
        if (one.epoch === other.epoch) return [`${pair}: one token for two`];
        const isLate = one.epoch < other.epoch && one.lastBefore > other.firstAfter;
        return isLate ? [`${pair}, ${(one.lastBefore - other.firstAfter).toFixed(3)} ms later`] : [];
      }),
  );
}

describe('applications that check ownership while shards move', {
  timeout: budget({ full: 400_000, long: 3_600_000 }),
}, () => {
  it('never see two owners of a shard, even when they are busy, paused or stopping', async (t) => {
    await using scratch = new Scratch();
    const cluster = freshClusterName();
    // The pauses below must outlast the lease.
    const daemon = scratch.start({ id: 'n1', cluster, args: ['--zeroconf', '--raft-profile', 'fast'] });
    await settled([daemon]);
    await using a = new Application('a', cluster);
    await using b = new Application('b', cluster);
    for (const word of ['started', 'serves'] as const) await Promise.all([a.says(word), b.says(word)]);
    const said: NodeClaim[] = [];
    const hear = (node: string, told: readonly OwnershipRecord[]): void => {
      said.push(...told.map((one) => ({ ...one, node })));
    };
    for (let round = 0; round < ROUNDS; round++) {
      // Shards move as nodes join and leave. Application a is blocked and cannot release its shards, and b is paused
      // during the move.
      await using guest = new Application(`g${round}`, cluster);
      a.block(3_000);
      await guest.says('started');
      await sleep(700 + 150 * (round % 3));
      await b.pause(1_500);
      await guest.says('serves');
      b.block(1_000);
      const from = daemon.lines.length;
      hear(guest.id, await guest.end());
      await daemon.operationalUnder({ owners: 3, from });
    }
    hear('a', await a.end());
    hear('b', await b.end());
    assert.deepEqual(contradictions(said), []);
    const answers = said.reduce((sum, { count }) => sum + count, 0);
    const moved = ASKED_SHARDS.filter((shard) => {
      const owners = said.filter((one) => one.shard === shard).map(({ node }) => node);
      return new Set(owners).size > 1;
    });
    t.diagnostic(`${answers} times yes; ${moved.length} of ${ASKED_SHARDS.length} shards had several owners`);
    assert.ok(moved.length > 0, 'a shard has moved from one application to another');
  });

  it('are verified by a checker that detects a stale ownership claim and two owners with the same token', () => {
    const base = { shard: 1, count: 1 };
    const late: NodeClaim[] = [
      { ...base, node: 'a', epoch: 5, firstAfter: 100, lastBefore: 201 },
      { ...base, node: 'b', epoch: 9, firstAfter: 200, lastBefore: 300 },
    ];
    assert.equal(contradictions(late).length, 1);
    assert.equal(contradictions(late.map((one) => ({ ...one, epoch: 5 }))).length, 2);
    assert.deepEqual(contradictions([{ ...(late[0] as NodeClaim), lastBefore: 199 }, late[1] as NodeClaim]), []);
  });
});
