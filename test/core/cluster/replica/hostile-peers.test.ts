/** Tests that messages from foreign and faulty peers are bounded and counted, and have no effect. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { DecodeError } from '../../../../src/base/errors.ts';
import type { ClusterEffect } from '../../../../src/core/cluster/messages.ts';
import type { Replica } from '../../../../src/core/cluster/replica/replica.ts';
import { SnapshotReceiver } from '../../../../src/core/cluster/replica/snapshot-transfer.ts';
import type { ClusterId, LogIndex, MemberId, Term } from '../../../../src/model/ids.ts';
import { EMPTY_CONFIGURATION, EMPTY_RECOVERED_LOG, type Entry } from '../../../../src/model/cluster/log.ts';
import { decodePeerFrame, encodePeerFrame } from '../../../../src/wire/peer/peer-message.ts';
import { createReplica } from '../fake-context.ts';

const SELF = 'a@0123456789abcdef' as MemberId;
const LEADER = 'b@0123456789abcdef' as MemberId;
const OTHER_MEMBER = 'c@0123456789abcdef' as MemberId;
const CLUSTER = 'AAAAAAAAAAAAAAAAAAAAAA' as ClusterId;
const TERM = 4 as Term;

function learner(effects: ClusterEffect[]): Replica {
  const replica = createReplica(CLUSTER);
  replica.open(SELF, EMPTY_RECOVERED_LOG, 0, effects);
  const heartbeat = {
    kind: 'heartbeat',
    term: TERM,
    commit: 0 as LogIndex,
    readSeq: 1,
    cancelledTransfers: 0,
  } as const;
  replica.step({ kind: 'message', from: LEADER, message: heartbeat }, 1, effects);
  replica.tick(1, effects);
  return replica;
}

function sendGarbage(replica: Replica, from: MemberId, effects: ClusterEffect[]): void {
  const configuration = { ...EMPTY_CONFIGURATION, voters: [LEADER] };
  const lastLog = { term: TERM, index: 50 as LogIndex };
  const meta = { clusterId: CLUSTER, lastLog, configuration, configurationIndex: 1 as LogIndex };
  const bytes = Uint8Array.of(250, 1, 2, 3);
  replica.onPeerMessage(
    from,
    { kind: 'snapshotChunk', forRaft: true, term: TERM, meta, offset: 0, size: bytes.length, bytes },
    2,
    effects,
  );
  replica.tick(2, effects);
}

describe('an unreadable snapshot', () => {
  it('stops the node without being installed if it comes from the leader', () => {
    const effects: ClusterEffect[] = [];
    const replica = learner(effects);
    sendGarbage(replica, LEADER, effects);
    assert.match(replica.stopReason ?? '', /at index 50 cannot be read/);
    assert.equal(
      effects.some((effect) => effect.kind === 'installSnapshot'),
      false,
    );
  });

  it('is dropped if it comes from any other node', () => {
    const effects: ClusterEffect[] = [];
    const replica = learner(effects);
    sendGarbage(replica, OTHER_MEMBER, effects);
    assert.equal(replica.stopReason, undefined);
    assert.equal(replica.messagesDropped, 1);
  });

  it('cannot be extended with empty chunks', () => {
    const receiver = new SnapshotReceiver();
    const meta = {
      clusterId: CLUSTER,
      lastLog: { term: TERM, index: 50 as LogIndex },
      configuration: EMPTY_CONFIGURATION,
      configurationIndex: 1 as LogIndex,
    };
    const chunk = { kind: 'snapshotChunk', forRaft: true, term: TERM, meta, offset: 0, size: 0 } as const;
    assert.equal(receiver.onChunk(LEADER, { ...chunk, bytes: new Uint8Array() }).complete, undefined);
  });
});

describe('entries sent to a follower', () => {
  it('are rejected if they have a gap', () => {
    const entry = (index: number): Entry => ({
      index: index as LogIndex,
      term: TERM,
      kind: 'noop',
      data: new Uint8Array(),
    });
    const frame = (...indexes: number[]): Uint8Array =>
      encodePeerFrame({
        clusterId: CLUSTER,
        from: LEADER,
        to: SELF,
        message: {
          kind: 'followEntries',
          leader: undefined,
          term: TERM,
          commitIndex: 9 as LogIndex,
          entries: indexes.map(entry),
        },
      });
    assert.doesNotThrow(() => decodePeerFrame(frame(3, 4, 5)));
    assert.throws(() => decodePeerFrame(frame(3, 5)), DecodeError);
    assert.throws(() => decodePeerFrame(frame(3, 3)), DecodeError);
  });
});
