/**
 * The Serf core's settings. They combine serf's DefaultConfig, a memberlist profile, and limits that Serf does not
 * have.
 */
import { type SwimConfig, type SwimProfile, swimConfig, validateSwimConfig } from '../swim/config.ts';
import { TAG_SET_BYTES_MAX } from '../../wire/serf/tag-set.ts';

export interface SerfConfig {
  readonly swim: SwimConfig;
  /** How long to remember a failed member and keep trying to reconnect to it (Serf's ReconnectTimeout). */
  readonly reconnectTimeoutMs: number;
  /** How long a member that has left is remembered (Serf's TombstoneTimeout). */
  readonly tombstoneTimeoutMs: number;
  /** How often to remove former members that have timed out (Serf's ReapInterval). */
  readonly reapIntervalMs: number;
  /** The interval between attempts to reconnect to a failed member (Serf's ReconnectInterval). */
  readonly reconnectIntervalMs: number;
  /** How long an intent for an unknown member is buffered in case the member appears (Serf's RecentIntentTimeout). */
  readonly recentIntentTimeoutMs: number;
  /** How long to wait for one of this node's intents to be fully retransmitted (Serf's BroadcastTimeout). */
  readonly broadcastTimeoutMs: number;
  /**
   * How long this node keeps gossiping after it has sent its leave, so that the leave propagates (Serf's
   * LeavePropagateDelay, which is 1 s).
   */
  readonly leavePropagateDelayMs: number;
  /** The maximum number of entries in each of the three broadcast queues (Serf's MaxQueueDepth). */
  readonly queueEntriesMax: number;
  /**
   * If this is above 0, each queue is instead limited to two entries per member, with this value as the minimum (Serf's
   * MinQueueDepth).
   */
  readonly queueEntriesMin: number;
  /** The queue length that triggers a warning (Serf's QueueDepthWarning). */
  readonly queueDepthWarning: number;
  /** How often the queue lengths are checked (Serf's QueueCheckInterval). */
  readonly queueCheckIntervalMs: number;
  /** The number of recent Lamport times to remember user events for (Serf's EventBuffer). */
  readonly recentEventTimes: number;
  /** The number of recent Lamport times to remember queries for (Serf's QueryBuffer). */
  readonly recentQueryTimes: number;
  /** The maximum combined size of an incoming user event's name and payload (Serf's hard UserEventSizeLimit). */
  readonly userEventBytesMax: number;
  /**
   * The maximum size of an outgoing user event, which applies both to its name and payload and to its encoding (Serf's
   * UserEventSizeLimit).
   */
  readonly userEventSendBytesMax: number;
  /** The maximum encoded size of an outgoing query (Serf's QuerySizeLimit). */
  readonly queryBytesMax: number;
  /**
   * An outgoing query stays open for this many gossip intervals, multiplied by ceil(log10(n + 1)) (Serf's
   * QueryTimeoutMult).
   */
  readonly queryTimeoutMult: number;
  /** The maximum encoded size of an outgoing response, including the relay wrapper (Serf's QueryResponseSizeLimit). */
  readonly queryResponseBytesMax: number;
  /**
   * The maximum encoded size of any node's tags. Serf's limit is 512 bytes, which is the most that gossip can carry.
   */
  readonly tagsBytesMax: number;
  /**
   * The maximum total size of the tag sets that this node stores for other nodes because they are too large for gossip.
   */
  readonly tagsHeldBytesMax: number;
  /** The maximum number of buffered intents for unknown members. Beyond this, the oldest is dropped. */
  readonly recentIntentsMax: number;
  /**
   * Whether to hold a vote when another live process has this node's name, and to stop if the vote is lost (Serf's
   * EnableNameConflictResolution).
   */
  readonly resolvesNameConflicts: boolean;
  /**
   * Whether to reject members whose names contain anything other than letters, digits, dashes and dots (Serf's
   * ValidateNodeNames).
   */
  readonly validatesNames: boolean;
  /**
   * The maximum number of members of any status. Beyond this, former members are removed early, starting with those
   * that left and then those that failed.
   */
  readonly membersMax: number;
  /**
   * Whether this node includes its network coordinate in acks, and updates it from other nodes' acks (the inverse of
   * Serf's DisableCoordinates).
   */
  readonly hasCoordinates: boolean;
  /** Whether keyring changes are written to disk through the `saveKeyring` effect. */
  readonly hasKeyringFile: boolean;
}

const DAY_MS = 86_400_000;

/** Builds a complete configuration from the profile's timing, the defaults, and the overrides in `settings`. */
export function serfConfig(
  settings: Partial<Omit<SerfConfig, 'swim'>> & {
    readonly swim: Partial<SwimConfig> & Pick<SwimConfig, 'name' | 'advertise'>;
  },
  profile: SwimProfile = 'lan',
): SerfConfig {
  const swim = swimConfig(settings.swim, profile);
  return {
    reconnectTimeoutMs: DAY_MS,
    tombstoneTimeoutMs: DAY_MS,
    reapIntervalMs: 15_000,
    reconnectIntervalMs: 30_000,
    recentIntentTimeoutMs: 300_000,
    broadcastTimeoutMs: 5_000,
    leavePropagateDelayMs: 100,
    queueEntriesMax: 4_096,
    queueEntriesMin: 0,
    queueDepthWarning: 128,
    queueCheckIntervalMs: 30_000,
    recentEventTimes: 512,
    recentQueryTimes: 512,
    userEventBytesMax: 9_216,
    userEventSendBytesMax: 512,
    queryBytesMax: 1_024,
    queryTimeoutMult: 16,
    queryResponseBytesMax: 1_024,
    tagsBytesMax: 65_536,
    tagsHeldBytesMax: 67_108_864,
    recentIntentsMax: 4_096,
    resolvesNameConflicts: true,
    validatesNames: false,
    membersMax: 2 * swim.membersMax,
    hasCoordinates: true,
    hasKeyringFile: false,
    ...settings,
    swim,
  };
}

/** The inclusive lower and upper bounds of each numeric setting. */
const BOUNDS: Readonly<
  Record<
    Exclude<
      keyof SerfConfig,
      'swim' | 'hasKeyringFile' | 'hasCoordinates' | 'resolvesNameConflicts' | 'validatesNames'
    >,
    readonly [low: number, high: number]
  >
> = {
  reconnectTimeoutMs: [0, 30 * DAY_MS],
  tombstoneTimeoutMs: [0, 30 * DAY_MS],
  reapIntervalMs: [10, DAY_MS],
  reconnectIntervalMs: [10, DAY_MS],
  recentIntentTimeoutMs: [0, DAY_MS],
  broadcastTimeoutMs: [0, 600_000],
  leavePropagateDelayMs: [0, 600_000],
  queueEntriesMax: [16, 1_048_576],
  queueEntriesMin: [0, 1_048_576],
  queueDepthWarning: [1, 1_048_576],
  queueCheckIntervalMs: [10, DAY_MS],
  recentEventTimes: [1, 65_536],
  recentQueryTimes: [1, 65_536],
  userEventBytesMax: [1, 9_216],
  userEventSendBytesMax: [1, 9_216],
  queryBytesMax: [128, 9_216],
  queryTimeoutMult: [1, 1_024],
  queryResponseBytesMax: [128, 9_216],
  tagsBytesMax: [512, TAG_SET_BYTES_MAX],
  tagsHeldBytesMax: [0, 1_073_741_824],
  recentIntentsMax: [1, 1_048_576],
  membersMax: [1, 2_097_152],
};

/** Returns all problems with the configuration, or an empty list if it is valid. */
export function validateSerfConfig(config: SerfConfig): string[] {
  const problems = validateSwimConfig(config.swim);
  for (const [setting, [low, high]] of Object.entries(BOUNDS)) {
    const value = config[setting as keyof typeof BOUNDS];
    if (!Number.isSafeInteger(value) || value < low || value > high) {
      problems.push(`${setting} must be a whole number from ${low} to ${high}`);
    }
  }
  if (config.membersMax < config.swim.membersMax) {
    problems.push('membersMax must be at least swim.membersMax: every current member needs a record');
  }
  return problems;
}
