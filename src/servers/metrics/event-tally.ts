/**
 * Computes metrics from events: the time spent in each state, the number of state changes, the duration of resharding,
 * and flapping members.
 */
import type { NodeEvent } from '../../model/node/node-event.ts';
import type { NodeState } from '../../model/node/node-state.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import { Histogram } from '../../base/histogram.ts';

/** A member that fails and rejoins within this time counts as flapping. Serf uses the same value. */
const FLAP_MS = 60_000;
/** The maximum number of failed members to remember. When it is exceeded, the oldest are dropped. */
const FAILED_REMEMBERED_MAX = 1_024;
/**
 * The histogram bucket bounds. Activating a new shard map takes tens of milliseconds, or about one lease duration (0.9
 * s) if an owner has died.
 */
const RESHARD_SECONDS: readonly number[] = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 0.75, 1, 1.5, 2.5, 5, 10];

export class EventTally {
  readonly stateEntries: Record<NodeState, number> = perState();
  readonly eventCounts: Record<NodeEvent['kind'], number> = perEvent();
  readonly reshardSeconds: Histogram = new Histogram(RESHARD_SECONDS);
  memberFlaps = 0;
  /** The time at which counting started, on the node handle's clock. */
  readonly since: number;
  readonly #handle: NodeHandle;
  readonly #stateMs: Record<NodeState, number> = perState();
  readonly #failedAt: Map<string, number> = new Map();
  readonly #unsubscribe: () => void;
  #state: NodeState;
  #stateAt: number;
  #proposedAt: number | undefined;

  constructor(handle: NodeHandle) {
    this.#handle = handle;
    this.since = handle.now();
    this.#state = handle.view().state;
    this.#stateAt = this.since;
    this.stateEntries[this.#state] = 1;
    this.#unsubscribe = handle.subscribe((event) => this.#count(event));
  }

  close(): void {
    this.#unsubscribe();
  }

  /** Returns the milliseconds spent in each state since {@link since}, including the current state. */
  stateMs(now: number): Readonly<Record<NodeState, number>> {
    return { ...this.#stateMs, [this.#state]: this.#stateMs[this.#state] + Math.max(0, now - this.#stateAt) };
  }

  #count(event: NodeEvent): void {
    this.eventCounts[event.kind] += 1;
    const now = this.#handle.now();
    switch (event.kind) {
      case 'stateChanged':
        this.#stateMs[this.#state] += Math.max(0, now - this.#stateAt);
        this.#state = event.to;
        this.#stateAt = now;
        this.stateEntries[event.to] += 1;
        break;
      case 'shardMapProposed':
        this.#proposedAt ??= now;
        break;
      case 'shardMapChanged':
        if (this.#proposedAt !== undefined) this.reshardSeconds.observe((now - this.#proposedAt) / 1_000);
        this.#proposedAt = undefined;
        break;
      case 'memberFailed':
        this.#remember(event.member.name, now);
        break;
      case 'memberJoined':
        if (now - (this.#failedAt.get(event.member.name) ?? Number.NEGATIVE_INFINITY) <= FLAP_MS) this.memberFlaps += 1;
        this.#failedAt.delete(event.member.name);
        break;
      default:
        break;
    }
  }

  #remember(name: string, now: number): void {
    this.#failedAt.delete(name);
    this.#failedAt.set(name, now);
    if (this.#failedAt.size <= FAILED_REMEMBERED_MAX) return;
    for (const oldest of this.#failedAt.keys()) {
      this.#failedAt.delete(oldest);
      return;
    }
  }
}

function perState(): Record<NodeState, number> {
  return { Invalid: 0, Starting: 0, Joining: 0, Voting: 0, Resharding: 0, Operational: 0, Draining: 0, Stopping: 0 };
}

/**
 * Returns a zero count for each event kind. The kinds are listed explicitly, so that the compiler reports any that are
 * missing.
 */
function perEvent(): Record<NodeEvent['kind'], number> {
  return {
    stateChanged: 0,
    roleChanged: 0,
    leaderChanged: 0,
    leaderLost: 0,
    memberJoined: 0,
    memberLeft: 0,
    memberFailed: 0,
    memberUpdated: 0,
    memberReaped: 0,
    endpointChanged: 0,
    clusterFounded: 0,
    clusterJoined: 0,
    clusterConflict: 0,
    clusterDissolved: 0,
    configurationChanged: 0,
    shardMapProposed: 0,
    shardMapChanged: 0,
    shardsReleasing: 0,
    restartPermitChanged: 0,
    shardsReleaseOver: 0,
    shardsStarted: 0,
    leaseGained: 0,
    leaseLost: 0,
    livenessChanged: 0,
    userEvent: 0,
    queryAsked: 0,
    queryAck: 0,
    queryResponse: 0,
    queryEnded: 0,
    keysChanged: 0,
    storageRoomChanged: 0,
    ailmentChanged: 0,
    timingChanged: 0,
    waiting: 0,
    dropped: 0,
    warning: 0,
    eventsForgotten: 0,
    stopped: 0,
  };
}
