/**
 * Pauses voluntary moves, for example during a deployment or a repair. While a pause is active, the leader does not
 * take shards or votes away from healthy nodes. Shards still move off nodes that have died, are stopping or are
 * drained, and an unhealthy leader still transfers leadership.
 */
import { startsWithByteOrderMark, utf8 } from '../../../base/bytes.ts';
import type { MonotonicMs } from '../../../base/machine.ts';
import {
  type Pause,
  PAUSE_HOLDER_BYTES_MAX,
  PAUSE_MS_MAX,
  PAUSE_MS_MIN,
  PAUSE_REASON_BYTES_MAX,
  PAUSES_MAX,
} from '../../../model/cluster/pause.ts';
import type { Command } from '../../../wire/command/command.ts';
import type { BaseContext } from '../base-context.ts';
import { type Done, refusal } from '../effects.ts';
import type { ClusterEffect, ClusterRequest } from '../messages.ts';
import type { Features } from '../replica/features.ts';
import type { Proposals } from '../replica/proposals.ts';
import type { Replica } from '../replica/replica.ts';
import type { ShardingDriver } from '../shards/sharding-driver.ts';

const VOTERS_MIN = 3;

export interface PausesContext extends Pick<BaseContext, 'wallMs'> {
  readonly ownMember: {
    readonly features: Pick<Features, 'enable'>;
    readonly proposals: Pick<Proposals, 'submit'>;
    readonly replica: Pick<Replica, 'configuration' | 'state'>;
    readonly shardingDriver: Pick<ShardingDriver, 'step'>;
  };
}

export class Pauses {
  readonly #context: PausesContext;
  #isActive = false;
  #endAt: MonotonicMs = Number.POSITIVE_INFINITY;

  constructor(context: PausesContext) {
    this.#context = context;
  }

  /** Returns the time at which the next pause expires. */
  nextDeadline(): MonotonicMs {
    return this.#endAt;
  }

  active(now: MonotonicMs): readonly Pause[] {
    const { pauses } = this.#context.ownMember.replica.state;
    if (pauses.length === 0) return pauses;
    const wallMs = this.#context.wallMs(now);
    return pauses.filter(({ endsAt }) => endsAt > wallMs);
  }

  /**
   * Returns the maximum number of voters allowed while a pause is active, or undefined if there is no active pause.
   * Three voters are always allowed, so that the cluster can survive the loss of one.
   */
  votersKept(now: MonotonicMs): number | undefined {
    const kept = this.active(now).map(({ voters }) => voters);
    return kept.length === 0 ? undefined : Math.max(VOTERS_MIN, ...kept);
  }

  /** Handles a request on the leader. `done` is called once this node has applied the change. */
  request(
    request: Extract<ClusterRequest, { kind: 'pause' | 'resume' }>,
    done: Done,
    now: MonotonicMs,
    effects: ClusterEffect[],
  ): void {
    const { replica, features, proposals } = this.#context.ownMember;
    const problem = this.#validate(request, now);
    if (problem !== undefined) {
      done(refusal('REFUSED', problem), now, effects);
      return;
    }
    features.enable('pause', now, effects);
    const timeMs = Math.floor(this.#context.wallMs(now));
    const { holder } = request;
    const command: Command =
      request.kind === 'resume'
        ? { kind: 'resume', holder, timeMs }
        : {
            kind: 'pause',
            holder,
            timeMs,
            reason: request.reason,
            endsAt: timeMs + request.forMs,
            voters: Math.max(this.votersKept(now) ?? 0, replica.configuration.voters.length),
          };
    proposals.submit(command, done, now, effects);
  }

  /** Notifies the sharding core when the first pause starts or the last one ends. */
  evaluate(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { replica, shardingDriver } = this.#context.ownMember;
    if (!this.#isActive && replica.state.pauses.length === 0) return;
    const active = this.active(now);
    const endsAt = Math.min(...active.map((pause) => pause.endsAt));
    this.#endAt =
      active.length === 0 ? Number.POSITIVE_INFINITY : now + Math.max(1, endsAt - this.#context.wallMs(now));
    const isActive = active.length > 0;
    if (this.#isActive === isActive) return;
    this.#isActive = isActive;
    shardingDriver.step({ kind: 'paused', active: this.#isActive }, now, effects);
  }

  #validate(request: Extract<ClusterRequest, { kind: 'pause' | 'resume' }>, now: MonotonicMs): string | undefined {
    const { holder } = request;
    const size = utf8(holder).length;
    if (size === 0 || size > PAUSE_HOLDER_BYTES_MAX)
      return `the holder's name must be 1 to ${PAUSE_HOLDER_BYTES_MAX} bytes long`;
    const active = this.active(now);
    if (request.kind === 'resume') {
      if (active.some((pause) => pause.holder === holder)) return undefined;
      const others = active.map((pause) => pause.holder).join(', ');
      return `${holder} does not hold a pause${others === '' ? '' : `; current holders: ${others}`}`;
    }
    const { reason, forMs } = request;
    if ([holder, reason].some(startsWithByteOrderMark))
      return 'the holder and the reason must not start with a byte order mark (U+FEFF)';
    const length = utf8(reason).length;
    if (length === 0 || length > PAUSE_REASON_BYTES_MAX)
      return `a pause requires a reason of 1 to ${PAUSE_REASON_BYTES_MAX} bytes, which is shown to other operators`;
    if (!Number.isInteger(forMs) || forMs < PAUSE_MS_MIN || forMs > PAUSE_MS_MAX)
      return 'a pause must last between one second and seven days';
    const isFull = active.length >= PAUSES_MAX && !active.some((pause) => pause.holder === holder);
    return isFull ? `there are already ${PAUSES_MAX} pauses` : undefined;
  }
}
