/**
 * Tests the transfer of application state from one shard owner to the next. It is sent in pieces, is limited in size,
 * and must never come from an earlier ownership.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { ShardStateTransfer, type StateMessage } from '../../../../src/core/cluster/shards/shard-state-transfer.ts';
import type { ClusterEffect } from '../../../../src/core/cluster/messages.ts';
import type { Boot, LogIndex, MemberId, NodeId, ShardId } from '../../../../src/model/ids.ts';
import type { OwnerPair } from '../../../../src/model/shards/shard-map.ts';
import type { PeerMessage } from '../../../../src/wire/peer/peer-message.ts';
import { LinkBacklogs } from '../../../../src/core/cluster/peers/link-backlogs.ts';
import { fakeContext } from '../fake-context.ts';

const A = { node: 'a' as NodeId, boot: 1 as Boot };
const B = { node: 'b' as NodeId, boot: 2 as Boot };
const NO_EFFECTS: ClusterEffect[] = [];
const at = (value: number): LogIndex => value as LogIndex;
const shards = (...ids: number[]): ShardId[] => ids as ShardId[];
const text = (bytes: Uint8Array | undefined): string | undefined =>
  bytes === undefined ? undefined : Buffer.from(bytes).toString();

class TransferPeer {
  readonly sent: { readonly to: NodeId; readonly message: PeerMessage }[] = [];
  readonly links: LinkBacklogs = new LinkBacklogs();
  readonly core: ShardStateTransfer;

  constructor({ node, boot }: OwnerPair, takesStates = true) {
    const router = { sendToNode: (to: NodeId, message: PeerMessage) => this.sent.push({ to, message }) };
    const config = { nodeId: node, hasAcquireHook: takesStates, sharding: { ackTimeoutMs: 500 } };
    const peers = { peer: (id: NodeId | MemberId) => ({ member: id as MemberId }) };
    const ownMember = { replica: { links: this.links } };
    this.core = new ShardStateTransfer(fakeContext({ config, router, peers, ownMember }), boot);
  }

  /** Simulates proposal `version` taking the given shards from this node, which serves them in epoch 5. */
  release(version: number, ids: readonly number[], to: OwnerPair | undefined = B): this {
    const epochs = ids.map(() => at(5));
    const next = ids.map(() => to);
    this.core.onRelease({ version: at(version), deadline: 400, shards: shards(...ids), epochs, to: next });
    return this;
  }

  begin(version: number, states: Readonly<Record<number, string>>, now = 0): boolean {
    const given = Object.entries(states).map(([shard, state]) => ({
      shard: Number(shard) as ShardId,
      bytes: Buffer.from(state),
    }));
    return this.core.begin({ version: at(version), states: given }, now, NO_EFFECTS);
  }

  takeSent(): PeerMessage[] {
    return this.sent.splice(0).map(({ message }) => message);
  }

  start(version: number, ids: readonly number[], from: OwnerPair = A, epoch = 5): this {
    const former = ids.map(() => ({ ...from, epoch: at(epoch) }));
    this.core.onStart({ shards: shards(...ids), epoch: at(9), from: former }, at(version));
    return this;
  }

  fetched(shard: number, epoch = 9): string | undefined {
    return text(this.core.fetch(shard as ShardId, at(epoch)));
  }
}

/** Delivers messages and acknowledgements until none remain, and returns the number of messages. */
function deliverAll(from: TransferPeer, to: TransferPeer, now = 1): number {
  let count = 0;
  for (let messages = from.takeSent(); messages.length > 0; messages = from.takeSent()) {
    for (const message of messages) {
      assert.ok(message.kind === 'handOver');
      count += 1;
      to.core.onPieces(A.node, message, NO_EFFECTS);
    }
    for (const ack of to.takeSent()) {
      assert.ok(ack.kind === 'handOverAck');
      from.core.onAck(B.node, ack, now, NO_EFFECTS);
    }
  }
  return count;
}

describe("the sender of a shard's state", () => {
  it('reports the release to the leader once all state has arrived', () => {
    const a = new TransferPeer(A).release(7, [1, 2]);
    const b = new TransferPeer(B);
    assert.equal(a.begin(7, { 1: 'one', 2: 'two' }), true);
    assert.equal(a.core.tick(1, NO_EFFECTS), undefined, 'nobody has answered');
    assert.equal(deliverAll(a, b), 1, 'small states travel together');
    assert.equal(a.core.tick(2, NO_EFFECTS), 7);
    assert.equal(a.core.tick(3, NO_EFFECTS), undefined, 'once');
    assert.equal(a.core.nextDeadline(), Number.POSITIVE_INFINITY);
    b.start(7, [1, 2]);
    assert.deepEqual([b.fetched(1), b.fetched(2), b.fetched(1)], ['one', 'two', undefined]);
  });

  it('reports the release to the leader 25 ms before the deadline, even if state is still missing', () => {
    const a = new TransferPeer(A).release(7, [1]);
    a.begin(7, { 1: 'one' });
    assert.equal(a.core.tick(374, NO_EFFECTS), undefined);
    assert.equal(a.core.tick(375, NO_EFFECTS), 7);
    assert.equal(a.core.stats.statesDropped, 1);
  });

  it('does not resend a message that is waiting for a slow link', () => {
    const a = new TransferPeer(A).release(7, [1]);
    a.begin(7, { 1: 'one' });
    a.links.onChange('b' as MemberId, 'started', 1);
    a.core.tick(200, NO_EFFECTS);
    assert.equal(a.takeSent().length, 1);
    a.links.onChange('b' as MemberId, 'ended', 200);
    a.core.tick(300, NO_EFFECTS);
    assert.equal(a.takeSent().length, 1);
  });

  it('resends an unacknowledged message', () => {
    const a = new TransferPeer(A).release(7, [1]);
    const b = new TransferPeer(B);
    a.begin(7, { 1: 'one' });
    const lost = a.takeSent();
    assert.equal(a.core.nextDeadline(), 50);
    a.core.tick(50, NO_EFFECTS);
    assert.deepEqual(
      a.sent.map(({ message }) => message),
      lost,
    );
    deliverAll(a, b, 51);
    assert.equal(a.core.tick(52, NO_EFFECTS), 7);
  });

  it('sends one message at a time, so that heartbeats are not delayed', () => {
    const a = new TransferPeer(A).release(7, [1, 2]);
    const b = new TransferPeer(B);
    a.begin(7, { 1: 'x'.repeat(1024 * 1024), 2: 'two' });
    assert.equal(a.sent.length, 1);
    assert.equal(deliverAll(a, b), 5);
    b.start(7, [1, 2]);
    assert.deepEqual([b.fetched(1)?.length, b.fetched(2)], [1024 * 1024, 'two']);
  });

  it('does not wait if there is no state, no next owner or no time left', () => {
    assert.equal(new TransferPeer(A).release(7, [1]).begin(7, {}), false);
    assert.equal(new TransferPeer(A).release(7, [1], A).begin(7, { 1: 'one' }), false, 'there is no other owner');
    assert.equal(new TransferPeer(A).release(7, [1]).begin(7, { 1: 'one' }, 376), false);
    assert.equal(new TransferPeer(A).release(7, [1]).begin(6, { 1: 'one' }), false, 'of an older release');
    assert.equal(new TransferPeer(A).release(7, [1]).begin(7, { 3: 'not of this release' }), false);
  });

  it('enforces the limits of 1 MiB per shard and 16 MiB in total', () => {
    const a = new TransferPeer(A).release(
      7,
      Array.from({ length: 20 }, (_, i) => i),
    );
    const big = 'x'.repeat(1024 * 1024);
    const states = Object.fromEntries(Array.from({ length: 20 }, (_, i) => [i, i === 0 ? `${big}x` : big]));
    a.begin(7, states);
    // The first state is too large but still counts towards the total, which leaves space for fourteen more.
    assert.equal(a.core.stats.statesDropped, 20 - 14);
  });

  it('O-6: restores the state of a shard that does not move after all', () => {
    const a = new TransferPeer(A).release(7, [1, 2]);
    a.begin(7, { 1: 'one' });
    a.core.onReleaseOver(at(7));
    assert.equal(a.core.tick(400, NO_EFFECTS), undefined, 'a void release is not told');
    a.core.onStart({ shards: shards(1, 2), epoch: at(5), from: [1, 2].map(() => ({ ...A, epoch: at(5) })) }, at(3));
    assert.deepEqual([a.fetched(1, 5), a.fetched(2, 5)], ['one', undefined]);
  });

  it('does not restore the state if another node owned the shard in between', () => {
    const a = new TransferPeer(A).release(7, [1]);
    a.begin(7, { 1: 'one' });
    a.core.onMaps(at(7), 0, () => false);
    a.core.onStart({ shards: shards(1), epoch: at(5), from: [{ ...A, epoch: at(5) }] }, at(3));
    assert.equal(a.fetched(1, 5), undefined);
  });
});

describe("the receiver of a shard's state", () => {
  function arrived(version = 7): TransferPeer {
    const a = new TransferPeer(A).release(version, [1]);
    const b = new TransferPeer(B);
    a.begin(version, { 1: 'one' });
    deliverAll(a, b);
    return b;
  }

  it('delivers state only from the proposal that moved the shard', () => {
    const stale = arrived(7).start(8, [1]);
    assert.equal(stale.fetched(1), undefined);
    const early = arrived(8).start(7, [1]);
    assert.equal(early.fetched(1), undefined);
  });

  it('delivers state only from the owner and epoch in the previous map', () => {
    assert.equal(
      arrived()
        .start(7, [1], { ...A, boot: 3 as Boot })
        .fetched(1),
      undefined,
    );
    assert.equal(arrived().start(7, [1], B).fetched(1), undefined);
    assert.equal(arrived().start(7, [1], A, 4).fetched(1), undefined);
    assert.equal(arrived().start(7, [1]).fetched(1, 8), undefined, 'asked for under another epoch');
  });

  it('drops state whose proposal has been superseded', () => {
    const b = arrived();
    b.core.onMaps(at(8), 0, () => true);
    assert.equal(b.core.stats.statesDropped, 1);
    assert.equal(b.start(7, [1]).fetched(1), undefined);
  });

  it('replaces state from an older proposal with newer state, but never the reverse', () => {
    const a = new TransferPeer(A);
    const b = new TransferPeer(B);
    a.release(7, [1]).begin(7, { 1: 'old' });
    const [old] = a.takeSent();
    a.release(8, [1]).begin(8, { 1: 'new' });
    deliverAll(a, b);
    b.core.onPieces(A.node, old as StateMessage, NO_EFFECTS);
    assert.equal(b.start(8, [1]).fetched(1), 'new');
  });

  it('drops state that is addressed to an earlier run of this node', () => {
    const a = new TransferPeer(A).release(7, [1]);
    const b = new TransferPeer({ ...B, boot: 3 as Boot });
    a.begin(7, { 1: 'one' });
    deliverAll(a, b);
    assert.equal(b.sent.length, 0);
    assert.equal(b.start(7, [1]).fetched(1), undefined);
  });

  it('does not deliver incomplete state', () => {
    const a = new TransferPeer(A).release(7, [1]);
    const b = new TransferPeer(B);
    a.begin(7, { 1: 'x'.repeat(300_000) });
    const [first] = a.takeSent();
    b.core.onPieces(A.node, first as StateMessage, NO_EFFECTS);
    assert.equal(b.start(7, [1]).fetched(1), undefined);
  });

  it('ignores duplicate pieces', () => {
    const a = new TransferPeer(A).release(7, [1]);
    const b = new TransferPeer(B);
    a.begin(7, { 1: 'one' });
    const [first] = a.takeSent();
    for (let i = 0; i < 3; i++) b.core.onPieces(A.node, first as StateMessage, NO_EFFECTS);
    assert.equal(b.takeSent().length, 3, 'each is answered');
    assert.equal(b.start(7, [1]).fetched(1), 'one');
  });

  it('stores nothing and acknowledges immediately if there is no acquire hook', () => {
    const a = new TransferPeer(A).release(7, [1]);
    const b = new TransferPeer(B, false);
    a.begin(7, { 1: 'one' });
    deliverAll(a, b);
    assert.equal(a.core.tick(2, NO_EFFECTS), 7);
    assert.equal(b.start(7, [1]).fetched(1), undefined);
  });

  it('buffers at most 32 MiB for shards that it does not own yet', () => {
    const b = new TransferPeer(B);
    for (let shard = 0; shard < 40; shard++) {
      const piece = { shard: shard as ShardId, epoch: at(5), offset: 0, size: 1024 * 1024, bytes: new Uint8Array(1) };
      const message = { kind: 'handOver', version: at(7), seq: shard, fromBoot: A.boot, toBoot: B.boot } as const;
      b.core.onPieces(A.node, { ...message, pieces: [piece] }, NO_EFFECTS);
    }
    assert.equal(b.core.stats.statesDropped, 8);
  });
});
