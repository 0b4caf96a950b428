/** Helpers for the effects that many components emit. */
import type { MonotonicMs } from '../../base/machine.ts';
import type { NodeId, RequestId } from '../../model/ids.ts';
import type { NodeEvent } from '../../model/node/node-event.ts';
import type { RaftOutcome } from '../raft/messages.ts';
import type { ClusterEffect, ClusterOutcome, ClusterRefusal } from './messages.ts';

/** Called exactly once with the outcome of a request. */
export type Done = (outcome: ClusterOutcome, now: MonotonicMs, effects: ClusterEffect[]) => void;

export function notify(event: NodeEvent, effects: ClusterEffect[]): void {
  effects.push({ kind: 'notify', event });
}

export function warn(text: string, effects: ClusterEffect[]): void {
  notify({ kind: 'warning', text }, effects);
}

/** Reports a dropped message. `reason` must come from a small fixed set, because it becomes a metric label. */
export function drop(where: string, reason: string, effects: ClusterEffect[]): void {
  notify({ kind: 'dropped', where, reason }, effects);
}

export function reply(requestId: RequestId, outcome: ClusterOutcome, effects: ClusterEffect[]): void {
  effects.push({ kind: 'reply', requestId, outcome });
}

export function refusal(code: ClusterRefusal, reason: string, leader?: NodeId): ClusterOutcome {
  return { kind: 'refused', code, reason, leader };
}

const LEADER_CHANGED = 'the leader changed: the request may or may not have taken effect';

/** Converts the outcome of a proposal that was not committed to a refusal. */
export function toFailedOutcome(outcome: RaftOutcome): ClusterOutcome {
  return outcome.kind === 'refused' ? refusal('REFUSED', outcome.reason) : refusal('OUTCOME_UNKNOWN', LEADER_CHANGED);
}
