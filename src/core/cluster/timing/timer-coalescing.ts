/**
 * Lets a voter's periodic timers run on the wake-up of the next heartbeat (raft.md 12.6). Waking up costs an idle
 * process more than the work itself, and Node.js wakes up even for a timer that has been postponed in the meantime.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import type { BaseContext } from '../base-context.ts';
import type { Replica } from '../replica/replica.ts';
import type { ShardingDriver } from '../shards/sharding-driver.ts';

/** Timers do not wait for heartbeats that are further apart than this. */
const HEARTBEAT_MS_MAX = 150;
/** Timers are exact for this long after a change, because the components are probably still reacting to it. */
const EXACT_MS = 1_000;
/** A timer that is due this soon is exact, because it usually continues work that is in progress. */
const SOON_MS = 25;
/** Nothing waits for a heartbeat that is overdue by more than this. */
const OVERDUE_MS = 25;
/** If the heartbeats stop, the deferred timers run at most this long after the last one. */
const SILENCE_MS = 500;

interface TimerCoalescingContext extends Pick<BaseContext, 'timing'> {
  readonly ownMember: {
    readonly replica: Pick<Replica, 'hasVoters' | 'isLeader' | 'leaderHeardAt'>;
    readonly shardingDriver: Pick<ShardingDriver, 'relay' | 'sharding'>;
  };
}

export class TimerCoalescing {
  readonly #context: TimerCoalescingContext;
  #exactUntil: MonotonicMs = Number.POSITIVE_INFINITY;

  constructor(context: TimerCoalescingContext) {
    this.#context = context;
  }

  /** Makes the timers exact until the node has been steady for a while. */
  suspend(): void {
    this.#exactUntil = Number.POSITIVE_INFINITY;
  }

  /** Called after the components have been updated. `isSteady` is true if nothing had changed. */
  onUpdated(isSteady: boolean, now: MonotonicMs): void {
    const { ownMember, timing } = this.#context;
    const { replica } = ownMember;
    const hasHeartbeats = replica.hasVoters && timing.heartbeatMs <= HEARTBEAT_MS_MAX;
    if (!isSteady || !hasHeartbeats) this.suspend();
    else this.#exactUntil = Math.min(this.#exactUntil, now + EXACT_MS);
  }

  /** Returns when to wake up for a periodic timer that is due at `dueAt`, unless a heartbeat comes first. */
  wakeAt(dueAt: MonotonicMs, now: MonotonicMs): MonotonicMs {
    if (now < this.#exactUntil || dueAt <= now + SOON_MS) return dueAt;
    const { replica, shardingDriver } = this.#context.ownMember;
    const heartbeatAt = replica.isLeader ? now : replica.leaderHeardAt;
    if (now - heartbeatAt > this.#context.timing.heartbeatMs + OVERDUE_MS) return dueAt;
    // The end of the lease must be reported on time, and other nodes' leases depend on the relay.
    const { sharding, relay } = shardingDriver;
    return Math.max(dueAt, Math.min(heartbeatAt + SILENCE_MS, sharding.leaseUntil, relay.nextDeadline()));
  }
}
