/** Replication of the log to one peer, on the leader. raft.md 5.1, 5.3, 5.4; Raft §5.3. */
import type { MonotonicMs } from '../../base/machine.ts';
import type { LogIndex, Term } from '../../model/ids.ts';
import type { Entry } from '../../model/log.ts';
import { entrySize } from '../../wire/raft/entry.ts';
import type { Leadership } from './leader.ts';
import type { RaftMessage } from './messages.ts';
import type { Progress } from './progress.ts';
import { isVoter } from './quorum.ts';
import type { RaftState } from './state.ts';

/** A voter that the majority does without gets an append at most so often. A commit is late by so much when a faster voter fails. */
export const GATHER_MS = 10;

/**
 * Until when entries for this peer are gathered; not after now if they leave at once. While entries follow each other closely, the fastest voters
 * commit them, and the others spend one message and one sync on several (raft.md 5.4).
 */
export function gathersUntil(state: RaftState, peer: Progress): MonotonicMs {
  const { log, commitIndex } = state;
  const isSpare = peer.isOutrun && peer.state.kind === 'replicate' && log.latest.index <= commitIndex;
  if (!isSpare || peer.next > log.lastIndex || !isVoter(state.configuration, peer.id)) return Number.NEGATIVE_INFINITY;
  return peer.sentAt + GATHER_MS;
}

/** Sends what the peer's state and window allow. `tellsCommit`: also an append without entries, when only the commit index is new to the peer. */
export function replicateTo(state: RaftState, leadership: Leadership, peer: Progress, tellsCommit: boolean): void {
  switch (peer.state.kind) {
    case 'snapshot':
      return;
    case 'probe':
      if (!peer.state.sent) sendNext(state, leadership, peer);
      return;
    case 'replicate':
      while (peer.state.kind === 'replicate' && peer.next <= state.log.lastIndex && !peer.isFull(state.config)) {
        if (!sendNext(state, leadership, peer)) return;
      }
      if (tellsCommit && lacksCommit(state, peer)) sendAppend(state, leadership, peer, []);
      return;
  }
}

/** The peer could learn a newer commit index now. */
export function lacksCommit(state: RaftState, peer: Progress): boolean {
  return peer.state.kind === 'replicate' && peer.sentCommit < state.commitIndex && !peer.isFull(state.config);
}

export function onAppendOk(
  state: RaftState,
  peer: Progress,
  message: Extract<RaftMessage, { kind: 'appendOk' }>,
): void {
  if (message.match > state.log.lastIndex) return state.drop();
  const isNews = peer.acknowledge(message.match);
  if (peer.state.kind === 'probe' && message.match === peer.match) peer.becomeReplicate();
  // By any snapshot, or by none: the logs now meet within the entries of this leader (E-28, P-28).
  if (peer.state.kind === 'snapshot' && peer.match + 1 >= state.log.firstIndex) peer.becomeReplicate();
  if (isNews) advanceCatchUp(state, peer);
}

function advanceCatchUp(state: RaftState, peer: Progress): void {
  if (!peer.advanceCatchUp(state.log.lastIndex, state.clock.now, state.config.electionMs)) return;
  state.notify({ kind: 'learnerCaughtUp', member: peer.id });
}

export function onAppendRejected(
  state: RaftState,
  peer: Progress,
  message: Extract<RaftMessage, { kind: 'appendRejected' }>,
): void {
  const { state: progress } = peer;
  if (progress.kind === 'replicate') {
    if (message.rejectedPrev > peer.match) peer.becomeProbe();
    return;
  }
  // In state `probe` only the answer to the open probe counts.
  if (progress.kind !== 'probe' || message.rejectedPrev !== peer.next - 1) return;
  const limit = Math.min(message.hint.index, message.rejectedPrev - 1);
  // Below the base of our log no terms are known: probing there leads to a snapshot.
  const meeting = limit < state.log.baseIndex ? limit : state.log.lastWithTermAtMost(limit, message.hint.term);
  peer.becomeProbe((meeting + 1) as LogIndex);
}

/** The peer has answered a heartbeat: earlier messages may have been lost and are sent again. */
export function onContact(state: RaftState, leadership: Leadership, peer: Progress): void {
  // A learner with the whole log gets no appends: its round ends with this answer.
  advanceCatchUp(state, peer);
  switch (peer.state.kind) {
    case 'probe':
      // Also if it has the whole log; otherwise it would stay in `probe` until the next write (E-19).
      peer.state.sent = false;
      return;
    case 'replicate':
      // One empty append beyond a full window: otherwise replication would hang if all messages of the window were lost (P-22).
      if (peer.isAwaiting) sendAppend(state, leadership, peer, []);
      return;
    case 'snapshot':
  }
}

/** Sends the next entries, or a snapshot if they are compacted away; false if no append was sent. */
function sendNext(state: RaftState, leadership: Leadership, peer: Progress): boolean {
  const { appendBytesMax, appendEntriesMax } = state.config;
  const entries = peer.next > state.log.lastIndex ? [] : entriesFrom(state, peer, appendBytesMax, appendEntriesMax);
  if (entries === undefined || !sendAppend(state, leadership, peer, entries)) return false;
  const last = entries.at(-1);
  if (peer.state.kind === 'probe') {
    peer.state.sent = true;
  } else if (last !== undefined) {
    peer.sentAt = state.clock.now;
    peer.sent(
      last.index,
      entries.reduce((bytes, entry) => bytes + entrySize(entry), 0),
    );
  }
  return true;
}

function entriesFrom(state: RaftState, peer: Progress, bytesMax: number, entriesMax: number): Entry[] | undefined {
  if (state.log.termAt(peer.next - 1) !== undefined) return state.log.sliceWithin(peer.next, { bytesMax, entriesMax });
  needSnapshot(state, peer);
  return undefined;
}

/** Sends an append at `next`; false if the entry before it is compacted away, and a snapshot is needed (P-27). */
function sendAppend(state: RaftState, leadership: Leadership, peer: Progress, entries: readonly Entry[]): boolean {
  const index = (peer.next - 1) as LogIndex;
  const term: Term | undefined = state.log.termAt(index);
  if (term === undefined) {
    needSnapshot(state, peer);
    return false;
  }
  peer.sentCommit = state.commitIndex;
  state.send(peer.id, {
    kind: 'appendReq',
    term: state.term,
    prev: { term, index },
    entries,
    commit: state.commitIndex,
    readSeq: leadership.rounds.newest,
    cancelledTransfers: leadership.transfer.cancelledSeq,
  });
  return true;
}

/** Streams a snapshot, unless the peer has not answered lately: the stream would only block others (raft.md 10.4). */
function needSnapshot(state: RaftState, peer: Progress): void {
  if (state.clock.healthyMs - peer.lastHeardAt > state.config.electionMs) return;
  peer.becomeSnapshot(state.log.snapshotIndex, state.clock.now);
  state.effects.push({ kind: 'streamSnapshot', to: peer.id, minIndex: state.log.baseIndex });
}
