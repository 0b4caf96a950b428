/** Effects that many parts of a node answer with. */
import type { NodeId, RequestId } from '../../model/ids.ts';
import type { NodeEvent } from '../../model/node-event.ts';
import type { RaftOutcome } from '../raft/messages.ts';
import type { ClusterEffect, ClusterOutcome, ClusterRefusal } from './messages.ts';

export function notify(event: NodeEvent, effects: ClusterEffect[]): void {
  effects.push({ kind: 'notify', event });
}

export function warn(text: string, effects: ClusterEffect[]): void {
  notify({ kind: 'warning', text }, effects);
}

/** `reason` is one of a few fixed texts: it becomes a label of a metric. */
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

/** Of a proposal that was not committed. */
export function failureOf(outcome: RaftOutcome): ClusterOutcome {
  return outcome.kind === 'refused' ? refusal('REFUSED', outcome.reason) : refusal('OUTCOME_UNKNOWN', LEADER_CHANGED);
}
