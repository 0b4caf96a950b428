/**
 * A member with a leader derives its state only from its own log. A late response to a request that it sent while
 * following would give it entries that its log does not have yet. A leader could then commit a shard map before the
 * nodes that lose shards have acknowledged it.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { logOfNewCluster } from '../../../../src/core/cluster/identity/cluster-creation.ts';
import type { ClusterEffect } from '../../../../src/core/cluster/messages.ts';
import type { Replica } from '../../../../src/core/cluster/replica/replica.ts';
import type { ClusterId, LogIndex, MemberId, NodeId, Term } from '../../../../src/model/ids.ts';
import { EMPTY_CONFIGURATION, type Entry } from '../../../../src/model/cluster/log.ts';
import { createReplica } from '../fake-context.ts';

const SELF = 'a@0000000000000000' as MemberId;
const OTHER = 'b@0000000000000000' as MemberId;
const CLUSTER = 'AAAAAAAAAAAAAAAAAAAAAA' as ClusterId;

/** The only voter of a cluster, which requested entries from another node before its log was open. */
class Harness {
  readonly replica: Replica;
  readonly #effects: ClusterEffect[] = [];
  applied = 0;
  images = 0;

  constructor() {
    this.replica = createReplica(CLUSTER, {
      onApplied: (index: LogIndex) => {
        this.applied = index;
      },
      onSnapshot: () => {
        this.images += 1;
      },
    });
    this.replica.follow({ known: [OTHER], possible: [OTHER], respondedAt: 0 }, 0, this.#effects);
  }

  lead(): void {
    const log = logOfNewCluster(SELF, { clusterName: 'home', createdMs: 1, shardCount: 4 });
    this.replica.open(SELF, log, 1, this.#effects);
    for (let now = 2; now < 40; now++) {
      for (const effect of this.#effects.splice(0))
        if (effect.kind === 'persist')
          this.replica.step({ kind: 'persisted', batchSeq: effect.batch.batchSeq }, now, this.#effects);
      this.replica.tick(now, this.#effects);
    }
    assert.equal(this.replica.isLeader, true);
  }

  /** Delivers an entry from the other voter that is not in this node's log. */
  respond(from: number): void {
    const index = from as LogIndex;
    const entry: Entry = { index, term: 9 as Term, kind: 'noop', data: new Uint8Array() };
    const leader = 'b' as NodeId;
    const message = { kind: 'followEntries', leader, term: 9 as Term, commitIndex: index, entries: [entry] } as const;
    this.replica.onPeerMessage(OTHER, message, 41, this.#effects);
  }

  image(through: number): void {
    const configuration = { ...EMPTY_CONFIGURATION, voters: [OTHER] };
    const lastLog = { term: 9 as Term, index: through as LogIndex };
    const meta = { clusterId: CLUSTER, lastLog, configuration, configurationIndex: 1 as LogIndex };
    const bytes = this.replica.state.image(new Uint8Array());
    const chunk = {
      kind: 'snapshotChunk',
      forRaft: false,
      term: 9 as Term,
      meta,
      offset: 0,
      size: bytes.length,
      bytes,
    } as const;
    this.replica.onPeerMessage(OTHER, chunk, 42, this.#effects);
  }
}

describe('a response to a follow request', () => {
  it('has no effect on a leader', () => {
    const bench = new Harness();
    bench.lead();
    const before = bench.replica.state.appliedIndex;
    bench.respond(before + 1);
    bench.image(before + 7);
    assert.equal(bench.replica.state.appliedIndex, before);
    assert.equal(bench.images, 0);
  });

  it('is applied by a node without a leader', () => {
    const bench = new Harness();
    bench.respond(1);
    assert.equal(bench.applied, 1);
    bench.image(7);
    assert.equal(bench.replica.state.appliedIndex, 7);
    assert.equal(bench.images, 1);
  });
});
