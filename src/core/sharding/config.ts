/** The settings of the shard ownership protocol. ownership.md section 6 explains how they depend on each other. */
import { followLagMs, followPace } from '../../model/cluster/follow-pace.ts';
import { electionWarning, type Timing, type TimingRecord } from '../../model/cluster/timing.ts';
import { DEFAULT_TIMING } from '../../model/cluster/timing-steps.ts';
import { SHARD_COUNT_MAX } from '../../model/shards/shard-functions.ts';

export { LEASE_MARGIN_MS } from '../../model/cluster/timing.ts';

export interface ShardingConfig {
  /** The number of shards in a cluster's first map, which later maps inherit. Defaults to 10000, as in clusterfunk. */
  readonly shardCount: number;
  /**
   * Whether the node accepts shards. It is false with `--no-shards`, in which case the node still renews its lease so
   * that it can become the leader.
   */
  readonly wantsShards: boolean;
  /** The lease duration `L`, measured from when the renewal request was sent. Defaults to 900 ms. */
  readonly leaseMs: number;
  /** The longest lease that a holder may be relying on (O-25). It exceeds `leaseMs` just after a decrease. */
  readonly longestLeaseMs: number;
  /** The lease that the cluster was created with, which applies to grants that do not state a duration (O-24). */
  readonly initialLeaseMs: number;
  /** Whether the timing has been changed since the cluster was created. Defaults to false. */
  readonly hasTimingChanged: boolean;
  /** Whether failover is delayed when many owners fall silent at once (O-27). Defaults to false. */
  readonly delaysMassFailover: boolean;
  /**
   * If true, a shard that a commit assigns to this process is served only after the `acquired` input. Defaults to
   * false.
   */
  readonly startsLoading: boolean;
  /** The interval between renewals. Defaults to a ninth of the lease, but at most 100 ms. */
  readonly renewIntervalMs: number;
  /** The assumed maximum rate error `d` of any clock. Defaults to 0.02. */
  readonly clockDrift: number;
  /**
   * How long an owner that loses shards has to acknowledge the proposal before it is left out of the next map
   * (`--ack-timeout`, O-20). Defaults to 500 ms.
   */
  readonly ackTimeoutMs: number;
  /** The extra time that a non-voter has to acknowledge a proposal, because it follows slowly (O-20). Defaults to 0. */
  readonly followLagMs: number;
  /**
   * How long the application may take to release shards (`--release-timeout`, O-30). It always has 80% of
   * `ackTimeoutMs`. Defaults to 0 here, and to 30 s in a node's options.
   */
  readonly releaseTimeoutMs: number;
  /**
   * A holder that has not renewed its lease for this long is considered silent (O-19). Defaults to a third of the
   * lease.
   */
  readonly silentAfterMs: number;
  /**
   * How long a new leader waits to hear from its predecessor before considering it silent (O-19). Defaults to a sixth
   * of the lease.
   */
  readonly predecessorGraceMs: number;
  /** The minimum interval between plans (O-22). Defaults to 20 ms. */
  readonly planSpacingMs: number;
  /**
   * The rate limit for new maps, enforced with a token bucket. It does not apply to maps that are caused by a failure
   * or a drain (O-22). Defaults to 5.
   */
  readonly mapsPerSecond: number;
  /** An `append` that has not been applied is retried after this time. Defaults to 50 ms. */
  readonly appendRetryMs: number;
  /** A cluster's first map is delayed until no new holder has appeared for this long. Defaults to 150 ms. */
  readonly formationQuietMs: number;
  /** The maximum time by which a cluster's first map is delayed. Defaults to 500 ms. */
  readonly formationMaxMs: number;
  /**
   * How long shards are withheld from a node after its second failure in five minutes (`--flap-hold`). The time doubles
   * with each further failure, and 0 disables the hold. Defaults to 5000 ms.
   */
  readonly flapHoldMs: number;
  /**
   * How long a gracefully stopped node keeps its shards, which are not served in the meantime (`--restart-grace`).
   * Defaults to 0, which disables this.
   */
  readonly restartGraceMs: number;
  /**
   * If the leader's own application does not release its shards in time, the leader keeps them and retries after this
   * delay. Defaults to 5000 ms.
   */
  readonly ownReleaseRetryMs: number;
}

export function shardingConfig(settings: Partial<ShardingConfig> = {}): ShardingConfig {
  return {
    shardCount: 10_000,
    wantsShards: true,
    ...leaseTiming(settings.leaseMs ?? 900),
    longestLeaseMs: settings.leaseMs ?? 900,
    initialLeaseMs: settings.leaseMs ?? 900,
    hasTimingChanged: false,
    delaysMassFailover: false,
    startsLoading: false,
    clockDrift: 0.02,
    ackTimeoutMs: 500,
    followLagMs: 0,
    releaseTimeoutMs: 0,
    planSpacingMs: 20,
    mapsPerSecond: 5,
    appendRetryMs: 50,
    formationQuietMs: 150,
    formationMaxMs: 500,
    flapHoldMs: 5_000,
    restartGraceMs: 0,
    ownReleaseRetryMs: 5_000,
    ...settings,
  };
}

/**
 * Derives the intervals that depend on the lease duration: a renewal interval that tolerates two lost renewals, and the
 * timeouts after which a holder that has not renewed is considered silent.
 */
function leaseTiming(
  leaseMs: number,
): Pick<ShardingConfig, 'leaseMs' | 'renewIntervalMs' | 'silentAfterMs' | 'predecessorGraceMs'> {
  return {
    leaseMs,
    renewIntervalMs: Math.min(100, Math.floor(leaseMs / 9)),
    silentAfterMs: Math.floor(leaseMs / 3),
    predecessorGraceMs: Math.floor(leaseMs / 6),
  };
}

/** The voters of an adaptive cluster renew their leases with every other heartbeat, which saves an idle node CPU time. */
const ADAPTIVE_RENEW_MS_MAX = 2 * DEFAULT_TIMING.heartbeatMs;

/** The limit for extending the acknowledgement timeout, which also determines how long a graceful stop can take. */
const EXTENDED_ACK_MS_MAX = 3_000;

/** The cluster's timing, as the sharding core needs it. */
export interface ShardingTiming {
  /** The timing that the cluster was created with. */
  readonly initial: Timing;
  /** The latest applied timing entry, if there is one. */
  readonly record: TimingRecord | undefined;
  readonly isAdaptive: boolean;
}

/** Returns a node's own settings, overridden with the cluster's timing. */
export function withClusterTiming(
  own: ShardingConfig,
  { initial, record, isAdaptive }: ShardingTiming,
): ShardingConfig {
  const timing = record?.timing ?? initial;
  const { leaseMs, clockDrift } = timing;
  const longestLeaseMs = record?.longestLeaseMs ?? leaseMs;
  // A cluster that has moved to the default timing behaves like one that was created with it.
  const usualLeaseMs = isAdaptive ? DEFAULT_TIMING.leaseMs : initial.leaseMs;
  return {
    ...own,
    ...(leaseMs !== own.leaseMs && leaseTiming(leaseMs)),
    ...(isAdaptive && { renewIntervalMs: Math.min(ADAPTIVE_RENEW_MS_MAX, Math.floor(leaseMs / 9)) }),
    clockDrift,
    longestLeaseMs,
    initialLeaseMs: initial.leaseMs,
    hasTimingChanged: record !== undefined,
    delaysMassFailover: isAdaptive,
    ackTimeoutMs: extendAckTimeout(own.ackTimeoutMs, leaseMs, Math.max(usualLeaseMs, initial.leaseMs)),
    followLagMs: Math.max(
      ...[leaseMs, longestLeaseMs].map((ms) => followLagMs(followPace({ ...timing, leaseMs: ms }))),
    ),
  };
}

/** The delays that call for a longer lease also delay acknowledgements, and a missed one costs the lease (O-20). */
function extendAckTimeout(ackTimeoutMs: number, leaseMs: number, initialLeaseMs: number): number {
  return leaseMs > initialLeaseMs ? Math.max(ackTimeoutMs, Math.min(leaseMs / 2, EXTENDED_ACK_MS_MAX)) : ackTimeoutMs;
}

/**
 * Returns how long the leader waits for a voter's acknowledgement (O-20). It depends on the longest lease, because a
 * loser may have started its release before the lease was shortened, possibly under another leader.
 * Unless the timeout also limits the release, a lease that has been long from the start extends the wait too.
 */
export function ackWaitMs({ ackTimeoutMs, longestLeaseMs, initialLeaseMs, releaseTimeoutMs }: ShardingConfig): number {
  const limitsRelease = releaseTimeoutMs <= RELEASE_SHARE * ackTimeoutMs;
  return extendAckTimeout(ackTimeoutMs, longestLeaseMs, limitsRelease ? initialLeaseMs : 0);
}

/**
 * The longest gap between renewals, as a multiple of the renewal interval. A Raft member that hears from the leader
 * piggybacks its renewals on its responses, which wake up the leader anyway. It sends a separate renewal only after
 * this gap. Two 50 ms heartbeat intervals take slightly more than 100 ms, and the defaults allow 107 ms.
 */
export const RENEWAL_LATEST = 1.05;
/** The fraction of the acknowledgement timeout that the application has for releasing shards (O-5). */
export const RELEASE_SHARE = 0.8;
/** The fraction of the acknowledgement timeout after which a release is reported as slow (O-30). */
export const SLOW_AFTER_SHARE = 0.4;

/** Returns the time that the application has for releasing shards (O-5). */
export function releaseTimeMs({ ackTimeoutMs, releaseTimeoutMs }: ShardingConfig): number {
  return Math.max(releaseTimeoutMs, RELEASE_SHARE * ackTimeoutMs);
}

/**
 * Returns `W`, the time that the leader must wait for a lease to expire. After this time on the leader's clock, the
 * lease has definitely expired on its holder's clock (docs/internals/ownership.md section 1).
 */
export function leaderWaitMs(config: ShardingConfig): number {
  return (config.longestLeaseMs * (1 + config.clockDrift)) / (1 - config.clockDrift);
}

/** The inclusive lower and upper bounds of each numeric setting. */
const BOUNDS: Readonly<Record<string, readonly [low: number, high: number]>> = {
  shardCount: [1, SHARD_COUNT_MAX],
  leaseMs: [100, 600_000],
  renewIntervalMs: [10, 60_000],
  clockDrift: [0, 0.2],
  ackTimeoutMs: [10, 600_000],
  releaseTimeoutMs: [0, 600_000],
  silentAfterMs: [20, 600_000],
  predecessorGraceMs: [0, 600_000],
  planSpacingMs: [0, 60_000],
  mapsPerSecond: [0.1, 1_000],
  appendRetryMs: [5, 60_000],
  formationQuietMs: [0, 60_000],
  formationMaxMs: [0, 60_000],
  flapHoldMs: [0, 600_000],
  restartGraceMs: [0, 600_000],
  ownReleaseRetryMs: [10, 600_000],
};

/** Returns all problems with the configuration, or an empty list if it is valid. */
export function validateShardingConfig(config: ShardingConfig): string[] {
  const problems: string[] = [];
  const values = config as unknown as Readonly<Record<string, unknown>>;
  for (const [setting, [low, high]] of Object.entries(BOUNDS)) {
    const value = values[setting];
    if (typeof value !== 'number' || !(value >= low && value <= high)) {
      problems.push(`${setting} must be a number from ${low} to ${high}`);
    }
  }
  if (!Number.isInteger(config.shardCount)) problems.push('shardCount must be a whole number');
  if (config.renewIntervalMs * 3 > config.leaseMs) {
    problems.push('renewIntervalMs must be at most a third of leaseMs, so that the lease survives a lost renewal');
  }
  if (config.silentAfterMs <= config.renewIntervalMs)
    problems.push('silentAfterMs must be greater than renewIntervalMs');
  if (config.silentAfterMs > config.leaseMs) problems.push('silentAfterMs must not exceed leaseMs');
  if (config.formationQuietMs > config.formationMaxMs) {
    problems.push('formationQuietMs must not exceed formationMaxMs');
  }
  return problems;
}

/** Returns warnings about settings that are safe but reduce availability. */
export function warnShardingConfig(config: ShardingConfig, electionMs: number): string[] {
  const warning = electionWarning({ ...config, electionMs }, RENEWAL_LATEST * config.renewIntervalMs);
  return warning === undefined ? [] : [warning];
}
