/** The leader's side of replicating the log to one peer (raft.md 5.1, 5.3, 5.4; Raft §5.3). */
import type { MonotonicMs } from '../../base/machine.ts';
import { type LogIndex, NO_INDEX, type Term } from '../../model/ids.ts';
import type { Entry } from '../../model/cluster/log.ts';
import { entrySize } from '../../wire/raft/entry.ts';
import type { RaftMessage } from './messages.ts';
import type { Progress } from './progress.ts';
import { isVoter } from './quorum.ts';
import type { RaftState } from './state.ts';

/**
 * The minimum interval between appends to a voter that is not needed for a majority. If a faster voter fails, one
 * commit is delayed by this much.
 */
export const BATCH_INTERVAL_MS = 10;
/** A probe is repeated with every heartbeat, so it is sent without its entries if they are larger than this. */
const PROBE_BYTES_MAX = 16 * 1024;

/** What every append reports about the leader role. */
interface Leadership {
  readonly rounds: { readonly newest: number };
  readonly transfer: { readonly cancelledSeq: number };
}

/**
 * Returns the time until which entries for this peer are batched. If that time has already passed, they are sent
 * immediately. When entries arrive in quick succession, the fastest voters commit them, and the others receive several
 * entries with one message and one disk sync (raft.md 5.4). For a peer whose clients are waiting, a batch ends as soon
 * as the peer has acknowledged the previous one.
 */
export function batchDeadline(state: RaftState, peer: Progress): MonotonicMs {
  const { log, commitIndex, clock } = state;
  const isSpare = peer.missedLastCommit && peer.state.kind === 'replicate' && log.latest.index <= commitIndex;
  if (!isSpare || peer.next > log.lastIndex || !isVoter(state.configuration, peer.id)) return Number.NEGATIVE_INFINITY;
  return clock.now < peer.waitingUntil && !peer.isAwaiting ? Number.NEGATIVE_INFINITY : peer.sentAt + BATCH_INTERVAL_MS;
}

/**
 * Sends as much as the peer's state and window allow. If `sendsCommitNotice` is true, it also sends an empty append
 * when only the commit index is new to the peer.
 */
export function replicateTo(
  state: RaftState,
  leadership: Leadership,
  peer: Progress,
  sendsCommitNotice: boolean,
): void {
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
      if (sendsCommitNotice && lacksCommit(state, peer)) sendAppend(state, leadership, peer, []);
      return;
  }
}

/** Returns true if a newer commit index could be sent to the peer now. */
export function lacksCommit(state: RaftState, peer: Progress): boolean {
  return peer.state.kind === 'replicate' && peer.sentCommit < state.commitIndex && !peer.isFull(state.config);
}

export function onAppendOk(
  state: RaftState,
  peer: Progress,
  message: Extract<RaftMessage, { kind: 'appendOk' }>,
): void {
  if (message.match > state.log.lastIndex) return state.drop();
  const hasAdvanced = peer.acknowledge(message.match, state.clock.now);
  if (peer.state.kind === 'probe' && message.match === peer.match) peer.becomeReplicate();
  // Whether or not it has installed the snapshot, the peer's log now extends to the entries that this leader retains
  // (E-28, P-28).
  if (peer.state.kind === 'snapshot' && peer.match + 1 >= state.log.firstIndex) peer.becomeReplicate();
  if (hasAdvanced) advanceCatchUp(state, peer);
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
  // In the `probe` state, only the response to the outstanding probe counts.
  if (progress.kind !== 'probe' || message.rejectedPrev !== peer.next - 1) return;
  const limit = Math.min(message.hint.index, message.rejectedPrev - 1);
  // Terms below the base of the log are unknown, so probing there results in a snapshot transfer.
  const lastMatchingIndex =
    limit < state.log.baseIndex ? limit : state.log.lastWithTermAtMost(limit, message.hint.term);
  peer.becomeProbe((lastMatchingIndex + 1) as LogIndex);
}

/** Handles a heartbeat response from the peer by resending messages that may have been lost. */
export function onContact(state: RaftState, leadership: Leadership, peer: Progress): void {
  // A learner that has the whole log does not receive any appends, so the heartbeat response completes its catch-up
  // round.
  advanceCatchUp(state, peer);
  switch (peer.state.kind) {
    case 'probe':
      // Probe even if the peer has the whole log. Otherwise, it would stay in `probe` until the next write (E-19).
      peer.state.sent = false;
      return;
    case 'replicate':
      // Allow one empty append beyond a full window. Otherwise, replication would stall if all messages in the window
      // were lost (P-22).
      if (peer.isAwaiting) sendAppend(state, leadership, peer, []);
      return;
    case 'snapshot':
  }
}

/** Sends the next entries, or a snapshot if they have been compacted. Returns false if no append was sent. */
function sendNext(state: RaftState, leadership: Leadership, peer: Progress): boolean {
  const { appendBytesMax, appendEntriesMax } = state.config;
  const entries = peer.next > state.log.lastIndex ? [] : entriesFrom(state, peer, appendBytesMax, appendEntriesMax);
  if (entries === undefined) return false;
  const bytes = entries.reduce((sum, entry) => sum + entrySize(entry), 0);
  if (peer.state.kind === 'probe' && bytes > PROBE_BYTES_MAX) {
    peer.state.sent = true;
    // A peer with a full disk would accept the empty probe, and then drop a whole window of entries.
    return state.clock.healthyMs - peer.diskWaitAt > state.config.electionMs && sendAppend(state, leadership, peer, []);
  }
  if (!sendAppend(state, leadership, peer, entries)) return false;
  const last = entries.at(-1);
  if (peer.state.kind === 'probe') {
    peer.state.sent = true;
  } else if (last !== undefined) {
    peer.sent(last.index, bytes, state.clock.now);
  }
  return true;
}

function entriesFrom(state: RaftState, peer: Progress, bytesMax: number, entriesMax: number): Entry[] | undefined {
  if (state.log.termAt(peer.next - 1) !== undefined) return state.log.sliceWithin(peer.next, { bytesMax, entriesMax });
  needSnapshot(state, peer);
  return undefined;
}

/**
 * Sends an append at `next`. Returns false if the preceding entry has been compacted, in which case a snapshot is
 * needed (P-27).
 */
function sendAppend(state: RaftState, leadership: Leadership, peer: Progress, entries: readonly Entry[]): boolean {
  const index = (peer.next - 1) as LogIndex;
  const term: Term | undefined = state.log.termAt(index);
  if (term === undefined) {
    needSnapshot(state, peer);
    return false;
  }
  // With the commit index, an empty probe at an acknowledged position would be a commit notice, and get no response.
  const isLikeNotice = peer.state.kind === 'probe' && entries.length === 0 && index === peer.match;
  peer.sentCommit = isLikeNotice ? NO_INDEX : state.commitIndex;
  state.send(peer.id, {
    kind: 'appendReq',
    term: state.term,
    prev: { term, index },
    entries,
    commit: peer.sentCommit,
    readSeq: leadership.rounds.newest,
    cancelledTransfers: leadership.transfer.cancelledSeq,
  });
  return true;
}

/**
 * Starts a snapshot transfer, unless the peer has not responded recently, in which case the transfer would only block
 * others (raft.md 10.4).
 */
function needSnapshot(state: RaftState, peer: Progress): void {
  if (state.clock.healthyMs - peer.lastHeardAt > state.config.electionMs) return;
  peer.becomeSnapshot(Math.max(state.log.snapshotIndex, state.log.baseIndex) as LogIndex, state.clock.now);
  state.effects.push({ kind: 'streamSnapshot', to: peer.id, minIndex: state.log.baseIndex });
}
