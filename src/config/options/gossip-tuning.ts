/**
 * Exposes the tuning parameters of memberlist and Serf as options, under their original names (serf-wire.md 11.4).
 * The profile provides the default for each.
 */
import type { Complete } from '../../base/complete.ts';
import { serfConfig, type SerfConfig } from '../../core/serf/config.ts';
import type { SwimConfig, SwimProfile } from '../../core/swim/config.ts';
import { formatExactDuration } from '../../model/text/durations.ts';
import { TAG_SET_BYTES_MAX } from '../../wire/serf/tag-set.ts';
import { choice, duration, integerInRange } from '../option-values.ts';
import { countsText, durationsText, type Option, option, type OptionTable, switchOption } from '../option.ts';
import type { TuningValues } from '../option-types.ts';
import type { GossipTuning } from '../resolved-config.ts';

/** The durations and counts whose default depends on the profile. */
type GossipTunable = {
  [Key in keyof TuningValues]: number extends TuningValues[Key] ? Key : never;
}[keyof TuningValues];

interface Tunable {
  readonly of: 'swim' | 'serf';
  readonly setting: keyof SwimConfig | keyof SerfConfig;
  readonly unit: 'ms' | 'count' | 'bytes';
  readonly low: number;
  readonly high: number;
  readonly text: string;
}

const DAY_MS = 86_400_000;
const MONTH_MS = 30 * DAY_MS;
/** The space that a packet needs for headers, encryption and the label, in addition to an event or query. */
const PACKET_HEADERS_BYTES = 100;
/** Serf's hard limit on the size of a user event or query. */
const GOSSIPED_BYTES_MAX = 9_216;

function swim<Setting extends keyof SwimConfig>(
  setting: Setting,
  unit: Tunable['unit'],
  low: number,
  high: number,
  text: string,
): Tunable & { of: 'swim'; setting: Setting } {
  return { of: 'swim', setting, unit, low, high, text };
}

function serf<Setting extends keyof SerfConfig>(
  setting: Setting,
  unit: Tunable['unit'],
  low: number,
  high: number,
  text: string,
): Tunable & { of: 'serf'; setting: Setting } {
  return { of: 'serf', setting, unit, low, high, text };
}

const TUNABLES = {
  probeInterval: swim(
    'probeIntervalMs',
    'ms',
    10,
    600_000,
    "interval between gossip probes, each of which checks one member for failure; for the leader's pings, see --liveness-interval",
  ),
  probeTimeout: swim('probeTimeoutMs', 'ms', 1, 600_000, 'how long to wait for an ack before sending indirect probes'),
  indirectChecks: swim('indirectChecks', 'count', 0, 64, 'number of other members to ask for an indirect probe'),
  suspicionMult: swim(
    'suspicionMult',
    'count',
    1,
    64,
    'multiplier for the time that a suspected member has to refute the suspicion; the timeout is this value × probe interval × log10(member count)',
  ),
  suspicionMaxTimeoutMult: swim(
    'suspicionMaxTimeoutMult',
    'count',
    1,
    64,
    'factor by which the suspicion timeout is extended as long as no other member has confirmed the suspicion',
  ),
  awarenessMaxMultiplier: swim(
    'awarenessMaxMultiplier',
    'count',
    1,
    64,
    'maximum factor by which a node extends its probe interval when it detects that it is running slowly',
  ),
  gossipInterval: swim('gossipIntervalMs', 'ms', 5, 60_000, 'interval between gossip messages'),
  gossipNodes: swim('gossipNodes', 'count', 1, 64, 'number of members that each gossip message is sent to'),
  gossipToTheDeadTime: swim(
    'gossipToTheDeadMs',
    'ms',
    0,
    DAY_MS,
    'how long to keep gossiping to a failed member, so that it can refute the failure',
  ),
  refusalTime: swim(
    'refusalMs',
    'ms',
    0,
    600_000,
    'declare a member failed when its host has refused connections to its port for this long; choose a value longer than your processes take to restart. If set to 0ms, failures are detected only through timeouts',
  ),
  retransmitMult: swim(
    'retransmitMult',
    'count',
    1,
    64,
    'multiplier for retransmissions; the number of times that each message is sent is this value × log10(member count)',
  ),
  pushPullInterval: swim(
    'pushPullIntervalMs',
    'ms',
    0,
    DAY_MS,
    'interval between full state exchanges with one member over TCP; 0ms disables them',
  ),
  tcpTimeout: swim('tcpTimeoutMs', 'ms', 10, 600_000, 'timeout for each operation on a gossip TCP connection'),
  deadNodeReclaimTime: swim(
    'deadNodeReclaimMs',
    'ms',
    0,
    DAY_MS,
    'minimum time after a member fails before a node at another address can reuse the name; 0ms means never',
  ),
  reconnectInterval: serf('reconnectIntervalMs', 'ms', 10, DAY_MS, 'interval between attempts to reach failed members'),
  reconnectTimeout: serf(
    'reconnectTimeoutMs',
    'ms',
    0,
    MONTH_MS,
    'how long to keep trying to reach a failed member before removing it',
  ),
  tombstoneTimeout: serf('tombstoneTimeoutMs', 'ms', 0, MONTH_MS, 'how long to remember a member after it has left'),
  reapInterval: serf(
    'reapIntervalMs',
    'ms',
    10,
    DAY_MS,
    'how often to check members against --reconnect-timeout and --tombstone-timeout',
  ),
  recentIntentTimeout: serf(
    'recentIntentTimeoutMs',
    'ms',
    0,
    DAY_MS,
    'how long to keep join and leave messages about a member that is not yet known',
  ),
  broadcastTimeout: serf(
    'broadcastTimeoutMs',
    'ms',
    0,
    600_000,
    'how long a node keeps trying to broadcast its leave message',
  ),
  leavePropagateDelay: serf(
    'leavePropagateDelayMs',
    'ms',
    0,
    600_000,
    'how long a node keeps running after it has sent its leave message',
  ),
  userEventSizeLimit: serf(
    'userEventSendBytesMax',
    'bytes',
    1,
    GOSSIPED_BYTES_MAX,
    'maximum size in bytes of an outgoing user event',
  ),
  querySizeLimit: serf('queryBytesMax', 'bytes', 128, GOSSIPED_BYTES_MAX, 'maximum size in bytes of an outgoing query'),
  queryResponseSizeLimit: serf(
    'queryResponseBytesMax',
    'bytes',
    128,
    9_216,
    'maximum size in bytes of a query response',
  ),
  queryTimeoutMult: serf(
    'queryTimeoutMult',
    'count',
    1,
    1_024,
    'multiplier for the time that a query waits for responses; the timeout is this value × gossip interval × log10(member count)',
  ),
  tagsSizeLimit: serf(
    'tagsBytesMax',
    'bytes',
    512,
    TAG_SET_BYTES_MAX,
    "maximum total size in bytes of a node's tags. If the tags exceed 512 bytes, only a digest is gossiped, and funknode members fetch the full tags over TCP",
  ),
  queueCheckInterval: serf(
    'queueCheckIntervalMs',
    'ms',
    10,
    DAY_MS,
    'how often to check the length of the gossip queues',
  ),
  queueDepthWarning: serf(
    'queueDepthWarning',
    'count',
    1,
    1_048_576,
    'warn when a gossip queue holds more than this many messages',
  ),
  maxQueueDepth: serf('queueEntriesMax', 'count', 16, 1_048_576, 'maximum number of messages in a gossip queue'),
  minQueueDepth: serf(
    'queueEntriesMin',
    'count',
    0,
    1_048_576,
    'if greater than 0, --max-queue-depth is ignored, and each gossip queue is limited to twice the number of members or to this value, whichever is larger',
  ),
  udpBufferSize: swim('packetBytesMax', 'bytes', 1_024, 65_000, 'maximum size in bytes of an outgoing UDP packet'),
  eventBuffer: serf(
    'recentEventTimes',
    'count',
    16,
    65_536,
    'how long user events are retained, measured in Lamport clock ticks; retained events are used to detect duplicates and are replayed to joining nodes',
  ),
  queryBuffer: serf(
    'recentQueryTimes',
    'count',
    16,
    65_536,
    'how long queries are retained, measured in Lamport clock ticks; retained queries are used to detect duplicates',
  ),
  serfProtocol: swim(
    'serfProtocol',
    'count',
    4,
    5,
    'Serf protocol version; use 4 if the cluster includes Serf agents older than 0.7',
  ),
} satisfies Record<GossipTunable, Tunable>;

/** The settings that have a row in `TUNABLES`. */
type TunedSetting<Of> = Extract<(typeof TUNABLES)[GossipTunable], { of: Of }>['setting'];

/** The settings that `toClusterConfig` passes, because they are not tuning options. */
export type NodeSwimSetting =
  | 'name'
  | 'advertise'
  | 'keys'
  | 'verifyIncoming'
  | 'verifyOutgoing'
  | 'label'
  | 'skipInboundLabelCheck'
  | 'networksAllowed';
export type NodeSerfSetting = 'swim' | 'hasKeyringFile';

/** The settings that no option sets. */
type InternalSwimSetting =
  'defaultPort' | 'tombstoneMs' | 'stallMs' | 'membersMax' | 'streamsAcceptedMax' | 'streamBufferedBytesMax';
type InternalSerfSetting = 'userEventBytesMax' | 'tagsHeldBytesMax' | 'recentIntentsMax' | 'membersMax';

const PROFILES: ReadonlyMap<SwimProfile, SerfConfig> = new Map(
  (['lan', 'wan', 'local'] as const).map((profile) => [
    profile,
    serfConfig({ swim: { name: 'a', advertise: { host: '127.0.0.1', port: 1 } } }, profile),
  ]),
);

export const TUNING_OPTIONS: OptionTable<TuningValues> = {
  profile: option(choice(['lan', 'wan', 'local']).orInput('string').default('lan'), {
    group: 'Gossip',
    text: 'gossip timing profile: "lan" for a single site, "wan" for geographically distant sites, or "local" for a single machine',
    expected: 'lan, wan or local',
    valueName: 'profile',
    fallback: 'lan',
  }),
  disableCoordinates: tuningSwitch(false, 'do not compute or send network coordinates'),
  disableTcpPings: tuningSwitch(false, 'do not fall back to a TCP probe when a member does not respond over UDP'),
  disableNameResolution: tuningSwitch(
    false,
    'only warn about a duplicate node name, instead of letting the members vote on which node keeps the name',
  ),
  validateNodeNames: tuningSwitch(
    false,
    'reject members whose names contain characters other than letters, digits, dashes and dots',
  ),
  gossipCompression: tuningSwitch(true, 'compress gossip messages when that makes them smaller'),
  ...(Object.fromEntries(Object.entries(TUNABLES).map(([key, tunable]) => [key, numeric(tunable)])) as unknown as Pick<
    OptionTable<TuningValues>,
    GossipTunable
  >),
};

function tuningSwitch(isOn: boolean, text: string): Option<boolean> {
  const { schema, meta } = switchOption(isOn, { group: 'Gossip', isAdvanced: true, text });
  return option(schema.orInput('string'), meta);
}

function numeric(tunable: Tunable): Option<number | undefined> {
  const { low, high, text, unit } = tunable;
  const isTime = unit === 'ms';
  const schema = isTime
    ? duration(low, high).refine(Number.isSafeInteger, 'it must be a whole number of milliseconds')
    : integerInRange(low, high).orInput('string');
  return option(schema.optional(), {
    group: 'Gossip',
    isAdvanced: true,
    text,
    expected: isTime ? durationsText([low, high]) : countsText([low, high]),
    valueName: isTime ? 'duration' : unit,
    fallback: fallbackText(tunable),
  });
}

function fallbackText(tunable: Tunable): string {
  const [lan, wan, local] = [...PROFILES.keys()].map((profile) => {
    const value = profileValue(tunable, profile);
    return tunable.unit === 'ms' ? formatExactDuration(value) : String(value);
  });
  return lan === wan && lan === local
    ? (lan as string)
    : `${lan} with --profile lan, ${wan} with "wan", or ${local} with "local"`;
}

function profileValue({ of, setting }: Tunable, profile: SwimProfile): number {
  const config = PROFILES.get(profile) as SerfConfig;
  const values = (of === 'swim' ? config.swim : config) as unknown as Readonly<Record<string, number>>;
  return values[setting] as number;
}

/** Converts the option values to arguments for `serfConfig`. */
export function gossipTuning(values: TuningValues): GossipTuning {
  const set = (of: Tunable['of']): Readonly<Record<string, number>> => {
    const entries = Object.entries(TUNABLES).flatMap(([key, tunable]) => {
      const value = values[key as GossipTunable];
      return tunable.of === of && value !== undefined ? [[tunable.setting, value] as const] : [];
    });
    return Object.fromEntries(entries);
  };
  const { broadcastTimeout } = values;
  return {
    profile: values.profile,
    swim: {
      ...set('swim'),
      ...(broadcastTimeout === undefined ? {} : { leaveTimeoutMs: broadcastTimeout }),
      tcpPing: !values.disableTcpPings,
      compression: values.gossipCompression,
    } satisfies Complete<SwimConfig, TunedSetting<'swim'> | 'leaveTimeoutMs' | NodeSwimSetting | InternalSwimSetting>,
    serf: {
      ...set('serf'),
      hasCoordinates: !values.disableCoordinates,
      resolvesNameConflicts: !values.disableNameResolution,
      validatesNames: values.validateNodeNames,
    } satisfies Complete<SerfConfig, TunedSetting<'serf'> | NodeSerfSetting | InternalSerfSetting>,
  };
}

/** Reports invalid combinations of tuning options, including values that come from the profile. */
export function tuningProblems(values: TuningValues, placeOf: (key: GossipTunable) => string): string[] {
  const of = (key: GossipTunable): number => values[key] ?? profileValue(TUNABLES[key], values.profile);
  const shown = (key: GossipTunable): string => {
    const value = TUNABLES[key].unit === 'ms' ? formatExactDuration(of(key)) : String(of(key));
    return `${placeOf(key)} (${value}${values[key] === undefined ? `, from profile ${values.profile}` : ''})`;
  };
  const problems: string[] = [];
  if (of('probeTimeout') >= of('probeInterval'))
    problems.push(`${shown('probeTimeout')} must be shorter than ${shown('probeInterval')}`);
  if (of('minQueueDepth') === 0 && of('queueDepthWarning') > of('maxQueueDepth'))
    problems.push(
      `${shown('queueDepthWarning')} must be at most ${shown('maxQueueDepth')}: a queue never grows longer than that`,
    );
  if (of('pushPullInterval') > 0 && of('pushPullInterval') < of('gossipInterval'))
    problems.push(`${shown('pushPullInterval')} must be at least ${shown('gossipInterval')}, or 0ms to disable it`);
  for (const key of ['userEventSizeLimit', 'querySizeLimit'] as const)
    if (of(key) > of('udpBufferSize') - PACKET_HEADERS_BYTES)
      problems.push(`${shown(key)} must be at least ${PACKET_HEADERS_BYTES} below ${shown('udpBufferSize')}`);
  return problems;
}
