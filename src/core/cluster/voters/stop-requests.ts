/**
 * The leader's list of Raft members that have announced a graceful stop. Each member retries its request until it gets
 * a response.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import type { MemberId } from '../../../model/ids.ts';
import type { ClusterEffect } from '../messages.ts';
import type { StoppingVoter } from './stop-plan.ts';

/** A request that has not been retried for this long is dropped, because its node has given up or was killed. */
const REQUEST_EXPIRY_MS = 1_000;
/**
 * A member is considered to be stopping for this long after its last request, by which time gossip reports that it is
 * leaving. The period must not be longer, because a node that has restarted in the meantime may be the only one that
 * can become the leader.
 */
const REMEMBERED_MS = 2_500;

export type StopDecision = 'removed' | 'voteKept';
export type RespondToStop = (decision: StopDecision, effects: ClusterEffect[]) => void;

interface StopRequest {
  readonly since: MonotonicMs;
  readonly repeatedAt: MonotonicMs;
  readonly hasSuccessor: boolean;
  /** The callback that sends the response. It is undefined once the response has been sent. */
  respond: RespondToStop | undefined;
}

export class StopRequests {
  readonly #requests: Map<MemberId, StopRequest> = new Map();

  add(member: MemberId, request: Pick<StopRequest, 'hasSuccessor' | 'respond'>, now: MonotonicMs): void {
    const before = this.#requests.get(member);
    this.#requests.set(member, { ...request, since: before?.respond ? before.since : now, repeatedAt: now });
  }

  /** Returns the members that are waiting for a response, or that were waiting until recently. */
  members(): MemberId[] {
    return [...this.#requests.keys()];
  }

  isWaiting(member: MemberId): boolean {
    return this.#requests.get(member)?.respond !== undefined;
  }

  waiting(now: MonotonicMs): StoppingVoter[] {
    return [...this.#requests]
      .filter(([, { respond }]) => respond !== undefined)
      .map(([member, { since, hasSuccessor }]) => ({ member, waitingForMs: now - since, hasSuccessor }));
  }

  respond(member: MemberId, decision: StopDecision, effects: ClusterEffect[]): void {
    const request = this.#requests.get(member);
    if (request === undefined) return;
    request.respond?.(decision, effects);
    request.respond = undefined;
  }

  /** Called when leadership is lost. The members retry their requests with the next leader. */
  dropResponses(): void {
    for (const request of this.#requests.values()) request.respond = undefined;
  }

  expire(alive: ReadonlySet<MemberId>, now: MonotonicMs): void {
    for (const [member, request] of this.#requests) {
      const silentMs = now - request.repeatedAt;
      if (silentMs >= REQUEST_EXPIRY_MS) request.respond = undefined;
      if (request.respond === undefined && (silentMs >= REMEMBERED_MS || !alive.has(member)))
        this.#requests.delete(member);
    }
  }
}
