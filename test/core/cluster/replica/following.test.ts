/**
 * Tests nodes that follow a voter. A follower that becomes a member is temporarily ahead of its own log, and a voter
 * keeps a table of its followers.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { FollowClient, FollowServer } from '../../../../src/core/cluster/replica/following.ts';
import { SeededRandom } from '../../../../src/base/random.ts';
import { DEFAULT_TIMING } from '../../../../src/model/cluster/timing-steps.ts';
import type { ClusterEffect } from '../../../../src/core/cluster/messages.ts';
import { followPace } from '../../../../src/model/cluster/follow-pace.ts';
import type { ClusterId, LogIndex, MemberId, NodeId, Term } from '../../../../src/model/ids.ts';
import { EMPTY_CONFIGURATION, EMPTY_RECOVERED_LOG, type Entry } from '../../../../src/model/cluster/log.ts';
import { TIMING_PROFILES } from '../../../../src/model/cluster/timing.ts';
import { encodeKvCommand } from '../../../../src/wire/command/command.ts';
import type { PeerMessage } from '../../../../src/wire/peer/peer-message.ts';
import { encodeConfiguration } from '../../../../src/wire/raft/entry.ts';
import { encodeRaftMessage, type RaftMessage } from '../../../../src/wire/raft/rpc.ts';
import { createReplica } from '../fake-context.ts';

const SELF = 'a@0123456789abcdef' as MemberId;
const LEADER = 'b@0123456789abcdef' as MemberId;
const COUNT = 12_000;
const TERM = 1 as Term;

function entries(): Entry[] {
  const configuration = { ...EMPTY_CONFIGURATION, voters: [LEADER], learners: [SELF] };
  const first: Entry = { index: 1 as LogIndex, term: TERM, kind: 'config', data: encodeConfiguration(configuration) };
  const rest = Array.from({ length: COUNT - 1 }, (_, i): Entry => {
    return { index: (i + 2) as LogIndex, term: TERM, kind: 'noop', data: new Uint8Array() };
  });
  return [first, ...rest];
}

describe('a learner that previously followed a voter', () => {
  it('does not snapshot entries that are not yet durable in its own log', () => {
    const replica = createReplica('AAAAAAAAAAAAAAAAAAAAAA' as ClusterId);
    const log = entries();
    const effects: ClusterEffect[] = [];
    replica.follow({ known: [LEADER], possible: [LEADER], respondedAt: 0 }, 0, effects);
    const leader = 'b' as NodeId;
    const commitIndex = COUNT as LogIndex;
    replica.onPeerMessage(LEADER, { kind: 'followEntries', leader, term: TERM, commitIndex, entries: log }, 1, effects);
    assert.equal(replica.state.appliedIndex, COUNT);

    replica.open(SELF, EMPTY_RECOVERED_LOG, 2, effects);
    const append = (from: number, to: number): void => {
      const prev = { term: (from === 1 ? 0 : TERM) as Term, index: (from - 1) as LogIndex };
      const message = {
        kind: 'appendReq',
        term: TERM,
        prev,
        entries: log.slice(from - 1, to),
        commit: to as LogIndex,
      } as const;
      replica.step(
        { kind: 'message', from: LEADER, message: { ...message, readSeq: 0, cancelledTransfers: 0 } },
        3,
        effects,
      );
      replica.tick(3, effects);
    };
    const saved: number[] = [];
    const answerDisk = (): void => {
      const taken = effects.splice(0);
      for (const effect of taken) {
        if (effect.kind === 'saveSnapshot') saved.push(effect.meta.lastLog.index);
        if (effect.kind === 'persist') replica.step({ kind: 'persisted', batchSeq: effect.batch.batchSeq }, 4, effects);
      }
    };
    append(1, 9_000);
    const first = effects.splice(0);
    // The rest arrives before the first part is durable, so everything is committed but only part of it can be applied.
    append(9_001, COUNT);
    const second = effects.splice(0);
    effects.push(...first);
    answerDisk();
    replica.tick(5, effects);
    assert.deepEqual(
      effects.filter((effect) => effect.kind === 'saveSnapshot'),
      [],
    );
    effects.push(...second);
    answerDisk();
    replica.tick(6, effects);
    answerDisk();
    replica.check();
    assert.deepEqual(saved, [COUNT]);
  });
});

describe('a voter with followers', () => {
  it('pauses between pushes in proportion to their number, unless an entry is urgent', () => {
    const pauseWith = (followers: number, isUrgent = false): number => {
      const server = new FollowServer();
      for (let i = 0; i < followers; i++) server.onFollow(`n${i}@0123456789abcdef` as MemberId, 0 as LogIndex, 0);
      server.schedulePush(10);
      assert.equal(server.pushAt, 10);
      assert.equal(server.startPush(10).length, followers);
      assert.equal(server.pushAt, Number.POSITIVE_INFINITY);
      if (isUrgent) server.endPushPause();
      server.schedulePush(10);
      return server.pushAt - 10;
    };
    assert.deepEqual([pauseWith(16), pauseWith(316), pauseWith(316, true)], [0, 150, 0]);
  });

  it('holds back key-value entries during the pause, but pushes any other entry immediately', () => {
    const pushed: number[][] = [];
    const send = (to: MemberId, message: PeerMessage): void => {
      if (to.startsWith('n0@') && message.kind === 'followEntries')
        pushed.push(message.entries.map(({ index }) => index));
    };
    const replica = createReplica('c1' as ClusterId, {}, { router: { send, periodicMode: () => undefined } });
    replica.open(SELF, EMPTY_RECOVERED_LOG, 0, []);
    const commit = (entry: Entry, now: number): void => {
      const prev = { term: (entry.index === 1 ? 0 : TERM) as Term, index: (entry.index - 1) as LogIndex };
      const append = { term: TERM, prev, entries: [entry], commit: entry.index, readSeq: 0, cancelledTransfers: 0 };
      const effects: ClusterEffect[] = [];
      const bytes = encodeRaftMessage({ kind: 'appendReq', ...append });
      replica.onPeerMessage(LEADER, { kind: 'raft', bytes }, now, effects);
      replica.tick(now, effects);
      for (const effect of effects)
        if (effect.kind === 'persist') replica.step({ kind: 'persisted', batchSeq: effect.batch.batchSeq }, now, []);
      replica.tick(now, []);
      assert.equal(replica.state.appliedIndex, entry.index);
    };
    const log = entries();
    commit(log[0] as Entry, 1);
    const poll = { kind: 'follow', appliedIndex: 1 as LogIndex, reads: 0 } as const;
    for (let i = 0; i < 116; i++) replica.onPeerMessage(`n${i}@0123456789abcdef` as MemberId, poll, 2, []);
    pushed.length = 0;

    for (const entry of log.slice(1, 4)) commit({ ...entry, kind: 'command', data: encodeKvCommand(0, []) }, 10);
    assert.deepEqual(pushed, [[2]]);
    replica.tick(60, []);
    assert.deepEqual(pushed, [[2], [3, 4]]);
    commit(log[4] as Entry, 61);
    assert.deepEqual(pushed, [[2], [3, 4], [5]]);
  });

  it('stops responding to polls when the leader sends nothing but vote requests and rejected reads', () => {
    const sent: string[] = [];
    const send = (_to: MemberId, { kind }: PeerMessage): void => void sent.push(kind);
    const replica = createReplica('c1' as ClusterId, {}, { router: { send, periodicMode: () => undefined } });
    replica.open(SELF, EMPTY_RECOVERED_LOG, 0, []);
    const lastLog = { term: 0 as Term, index: 0 as LogIndex };
    const respondsAfter = (message: RaftMessage, now: number): boolean => {
      sent.length = 0;
      replica.onPeerMessage(LEADER, { kind: 'raft', bytes: encodeRaftMessage(message) }, now, []);
      const poll = { kind: 'follow', appliedIndex: 0 as LogIndex, reads: 0 } as const;
      replica.onPeerMessage('n0@0123456789abcdef' as MemberId, poll, now, []);
      return sent.includes('followEntries');
    };
    const append = { term: TERM, prev: lastLog, entries: [], commit: lastLog.index, readSeq: 0, cancelledTransfers: 0 };
    assert.equal(respondsAfter({ kind: 'appendReq', ...append }, 1), true);
    assert.equal(
      respondsAfter({ kind: 'preVoteReq', term: TERM, nextTerm: (TERM + 1) as Term, lastLog }, 5_000),
      false,
    );
    assert.equal(
      respondsAfter({ kind: 'readIndexResp', term: TERM, id: 1, index: lastLog.index, ok: false }, 5_001),
      false,
    );
    assert.equal(respondsAfter({ kind: 'appendReq', ...append }, 5_002), true);
  });

  it('accepts a new follower if its table is full of silent ones', () => {
    const server = new FollowServer();
    for (let i = 0; i < 2_048; i++) server.onFollow(`n${i}@0123456789abcdef` as MemberId, 0 as LogIndex, 0);
    assert.equal(server.onFollow(SELF, 0 as LogIndex, 500), false);
    assert.equal(server.onFollow(SELF, 0 as LogIndex, 1_500), true);
  });
});

describe('a follower with a long lease', () => {
  it('O-16: switches voters as soon as the connection breaks, but does not try dead voters in a loop', () => {
    const voters = [LEADER, 'c@0123456789abcdef' as MemberId];
    const choice = { known: voters, possible: voters, respondedAt: 1 };
    const replica = createReplica('c1' as ClusterId);
    replica.pace = followPace({ ...TIMING_PROFILES.fast, leaseMs: 4_000, clockDrift: 0.02 });
    const breakConnection = (peer: MemberId, now: number): MemberId | undefined => {
      replica.onPeerUnreachable(peer, now, []);
      replica.follow(choice, now, []);
      return replica.followed;
    };
    const heartbeat = {
      kind: 'followEntries',
      leader: undefined,
      term: TERM,
      commitIndex: 0 as LogIndex,
      entries: [],
    } as const;
    replica.follow(choice, 0, []);
    replica.onPeerMessage(LEADER, heartbeat, 1, []);
    const other = voters[1] as MemberId;
    assert.deepEqual([breakConnection(other, 2), breakConnection(LEADER, 3)], [LEADER, other]);
    assert.deepEqual([breakConnection(other, 4), replica.nextFollowDeadline()], [other, 3 + replica.pace.retryMs]);
  });
});

describe('a follower whose voter falls silent', () => {
  const voters = ['b', 'c', 'd'].map((node) => `${node}@0123456789abcdef` as MemberId);
  const [, first, second] = voters as [MemberId, MemberId, MemberId];
  const choice = { known: voters, possible: voters, respondedAt: 1, leader: 'b' as NodeId };
  const pace = followPace({ ...DEFAULT_TIMING, clockDrift: 0.02 });

  function createClient(seed: number): FollowClient {
    const client = new FollowClient(new SeededRandom(seed));
    client.pace = pace;
    client.startWith(first, 0);
    client.onHeard(first, 1);
    return client;
  }

  it('O-16: tries the leader only after two other voters', () => {
    for (let seed = 1; seed <= 20; seed++) {
      const client = createClient(seed);
      const tried = [1, 2, 3].map((seconds) => client.poll(choice, seconds * 1_000));
      assert.deepEqual(tried, [second, first, LEADER]);
    }
  });

  it('O-16: also tries the leader if the other voters respond, but cannot reach it', () => {
    const client = createClient(1);
    const tried = [2_000, 4_000, 6_000].map((now) => {
      const voter = client.poll(choice, now) as MemberId;
      client.onHeard(voter, now + 1);
      return voter;
    });
    assert.deepEqual(tried, [second, first, LEADER]);
  });

  it('O-16: does not wait for a voter that refuses the connection', () => {
    const client = createClient(1);
    assert.equal(client.poll(choice, 1_000), second);
    client.onUnreachable(second, 1_001);
    assert.equal(client.poll(choice, 1_001), first);
  });

  it('O-16: applies the entries that its previous voter still sends, but stays with the new one', () => {
    const replica = createReplica('c1' as ClusterId);
    replica.pace = pace;
    const log = entries().slice(0, 3);
    const push = (count: number, now: number): void => {
      const message = {
        leader: choice.leader,
        term: TERM,
        commitIndex: count as LogIndex,
        entries: log.slice(0, count),
      };
      replica.onPeerMessage(first, { kind: 'followEntries', ...message }, now, []);
    };
    replica.follow(choice, 0, []);
    push(1, 1);
    replica.follow(choice, 1_000, []);
    push(3, 1_001);
    assert.deepEqual([replica.followed, replica.state.appliedIndex], [second, 3]);
  });
});

describe('a follower that missed entries', () => {
  it('receives them again after 200 ms, regardless of how many new ones arrive in the meantime', () => {
    const server = new FollowServer();
    const log = entries().slice(0, 60);
    const sent: number[] = [];
    let applied = 0;
    server.onFollow(SELF, applied as LogIndex, 0);
    for (const [i, entry] of log.entries()) {
      const now = i * 20;
      server.remember(entry);
      const pushed = server.take(SELF, entry.index, now) ?? [];
      sent.push(...pushed.map(({ index }) => index));
      // The tenth push is lost, so later pushes do not continue from the follower's last entry.
      if (i !== 9 && pushed[0]?.index === applied + 1) applied = pushed.at(-1)?.index ?? applied;
      if (i % 5 === 4) server.onFollow(SELF, applied as LogIndex, now);
    }
    assert.equal(applied, 60);
    assert.equal(sent.filter((index) => index === 1).length, 1, 'what was taken in is not sent again');
    assert.equal(sent.filter((index) => index === 10).length, 2);
  });

  it('gets the entries after its snapshot even if thousands were applied since, and they are discarded later', () => {
    const server = new FollowServer();
    const log = entries();
    const snapshotIndex = 100 as LogIndex;
    server.onFollow(SELF, 0 as LogIndex, 0);
    for (const entry of log.slice(0, 9_000)) server.remember(entry);
    server.onFollow(SELF, snapshotIndex, 1);
    assert.equal(server.take(SELF, 9_000 as LogIndex, 1)?.[0]?.index, snapshotIndex + 1);
    server.onFollow(SELF, 9_000 as LogIndex, 2);
    for (const entry of log.slice(9_000, 9_200)) server.remember(entry);
    server.onFollow(LEADER, 7_000 as LogIndex, 3);
    assert.equal(server.take(LEADER, 9_200 as LogIndex, 3), undefined);
  });

  it('has more time to receive the snapshot of a large state', () => {
    const firstAfter = (stateBytes: number): number | undefined => {
      const server = new FollowServer();
      server.onFollow(SELF, 0 as LogIndex, 0);
      const entry = { ...(entries()[0] as Entry), data: new Uint8Array(1024 * 1024) };
      for (let index = 1; index <= 200; index++) server.remember({ ...entry, index: index as LogIndex }, stateBytes);
      return server.take(SELF, 200 as LogIndex, 1)?.[0]?.index;
    };
    assert.deepEqual([firstAfter(1024), firstAfter(512 * 1024 * 1024)], [undefined, 1]);
  });
});
