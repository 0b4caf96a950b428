/**
 * The SWIM core's settings, which consist of memberlist's three profiles (serf-wire.md 11.4) and limits that memberlist
 * does not have.
 */
import { utf8 } from '../../base/bytes.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import { LABEL_BYTES_MAX } from '../../wire/memberlist/guard.ts';
import { type IpNetwork, isHostIn } from '../../wire/memberlist/network.ts';
import { keyProblem } from '../../wire/memberlist/sealing.ts';
import { KEYS_MAX } from './keyring.ts';

/** Memberlist's limit on node metadata (serf-wire.md 11.4). */
export const META_BYTES_MAX = 512;
/**
 * This node understands memberlist versions 1 to 5 and speaks version 2. It understands Serf versions 2 to 5, and the
 * Serf version that it speaks is appended to this list (serf-wire.md 3.1).
 */
export const OUR_VERSIONS: readonly number[] = [1, 5, 2, 2, 5];
export const DEFAULT_GOSSIP_PORT = 7946;

export interface SwimTiming {
  /** The timeout for each step of a stream. */
  readonly tcpTimeoutMs: number;
  /** The number of members that are asked to probe indirectly. */
  readonly indirectChecks: number;
  /** A broadcast is sent `retransmitMult` * ceil(log10(n + 1)) times. */
  readonly retransmitMult: number;
  readonly suspicionMult: number;
  /** The timeout for a suspicion without any confirmations, as a multiple of the minimum timeout. */
  readonly suspicionMaxTimeoutMult: number;
  /** The interval between push/pulls. A value of 0 disables periodic push/pulls. */
  readonly pushPullIntervalMs: number;
  readonly probeIntervalMs: number;
  readonly probeTimeoutMs: number;
  /** The local health score ranges from 0 to this value minus one. */
  readonly awarenessMaxMultiplier: number;
  readonly gossipIntervalMs: number;
  readonly gossipNodes: number;
  /** How long dead members still receive gossip and stay in the table. */
  readonly gossipToTheDeadMs: number;
  /**
   * A member is declared dead if its host refuses connections to its port for this long, and two members observe
   * this. A process that restarts sooner is not reported. A value of 0 disables this, so that failures are detected
   * only by timeouts, as in memberlist.
   */
  readonly refusalMs: number;
}

export interface SwimConfig extends SwimTiming {
  readonly name: string;
  /**
   * The UDP and TCP address that is advertised to peers. It must be an IP address and the port that is actually bound.
   */
  readonly advertise: Endpoint;
  /** The port to use if a peer's record has port 0. */
  readonly defaultPort: number;
  /** Whether to ping a member over TCP if it does not respond over UDP. */
  readonly tcpPing: boolean;
  /** Whether to compress messages when that makes them shorter. Compressed messages are always accepted. */
  readonly compression: boolean;
  /**
   * The maximum size of an outgoing datagram. It must be large enough for one member's name, metadata and addresses.
   */
  readonly packetBytesMax: number;
  /**
   * After this time, another address may take over a dead member's name without the delegate's consent. A value of 0
   * means never.
   */
  readonly deadNodeReclaimMs: number;
  /**
   * How long a dead member is remembered after its row has been removed, so that stale gossip does not bring it back.
   * It matches Serf's reconnect and tombstone timeouts. With 0, members are not remembered, as in memberlist.
   */
  readonly tombstoneMs: number;
  /** The time allowed for a leave to spread, which corresponds to Serf's broadcast timeout. */
  readonly leaveTimeoutMs: number;
  /**
   * If a deadline is overdue by more than this, this process is assumed to have been paused. The pause does not count
   * toward other members' timeouts.
   */
  readonly stallMs: number;
  /**
   * The maximum number of rows in the member table. It is far more than gossip can support, and limits the memory that
   * forged names can use.
   */
  readonly membersMax: number;
  /** The maximum number of concurrent incoming streams. memberlist allows 127 push/pulls in addition to its own. */
  readonly streamsAcceptedMax: number;
  /** The maximum total memory for all partially received streams. */
  readonly streamBufferedBytesMax: number;
  /**
   * The encryption keys, each 16, 24 or 32 bytes long. The first is used to encrypt. Without keys, gossip is not
   * encrypted, and that cannot change while the node is running.
   */
  readonly keys: readonly Uint8Array[];
  /** Whether to reject unencrypted messages (memberlist's GossipVerifyIncoming). It has no effect without keys. */
  readonly verifyIncoming: boolean;
  /** Whether to encrypt outgoing messages (memberlist's GossipVerifyOutgoing). */
  readonly verifyOutgoing: boolean;
  /**
   * Separates clusters that share a network (memberlist's Label). Packets with a different label or no label are
   * dropped. An empty string means no label.
   */
  readonly label: string;
  /** Skips the label check, for a transport that removes labels itself (memberlist's SkipInboundLabelCheck). */
  readonly skipInboundLabelCheck: boolean;
  /**
   * Restricts gossip to addresses in these networks (memberlist's CIDRsAllowed). An empty list allows all addresses.
   */
  readonly networksAllowed: readonly IpNetwork[];
  /** The Serf protocol version that this node speaks, either 4 or 5 (Serf's ProtocolVersion). */
  readonly serfProtocol: number;
}

export type SwimProfile = 'lan' | 'wan' | 'local';

/** Memberlist's DefaultLANConfig, DefaultWANConfig and DefaultLocalConfig. */
export const SWIM_TIMING: Readonly<Record<SwimProfile, SwimTiming>> = {
  lan: {
    tcpTimeoutMs: 10_000,
    indirectChecks: 3,
    retransmitMult: 4,
    suspicionMult: 4,
    suspicionMaxTimeoutMult: 6,
    pushPullIntervalMs: 30_000,
    probeIntervalMs: 1_000,
    probeTimeoutMs: 500,
    awarenessMaxMultiplier: 8,
    gossipIntervalMs: 200,
    gossipNodes: 3,
    gossipToTheDeadMs: 30_000,
    refusalMs: 1_000,
  },
  wan: {
    tcpTimeoutMs: 30_000,
    indirectChecks: 3,
    retransmitMult: 4,
    suspicionMult: 6,
    suspicionMaxTimeoutMult: 6,
    pushPullIntervalMs: 60_000,
    probeIntervalMs: 5_000,
    probeTimeoutMs: 3_000,
    awarenessMaxMultiplier: 8,
    gossipIntervalMs: 500,
    gossipNodes: 4,
    gossipToTheDeadMs: 60_000,
    refusalMs: 2_000,
  },
  local: {
    tcpTimeoutMs: 1_000,
    indirectChecks: 1,
    retransmitMult: 2,
    suspicionMult: 3,
    suspicionMaxTimeoutMult: 6,
    pushPullIntervalMs: 15_000,
    probeIntervalMs: 1_000,
    probeTimeoutMs: 200,
    awarenessMaxMultiplier: 8,
    gossipIntervalMs: 100,
    gossipNodes: 3,
    gossipToTheDeadMs: 15_000,
    refusalMs: 1_000,
  },
};

/** Builds a complete configuration from the profile's timing, the defaults, and the overrides in `settings`. */
export function swimConfig(
  settings: Partial<SwimConfig> & Pick<SwimConfig, 'name' | 'advertise'>,
  profile: SwimProfile = 'lan',
): SwimConfig {
  return {
    ...SWIM_TIMING[profile],
    defaultPort: DEFAULT_GOSSIP_PORT,
    tcpPing: true,
    compression: true,
    packetBytesMax: 1_400,
    deadNodeReclaimMs: 0,
    tombstoneMs: 86_400_000,
    leaveTimeoutMs: 5_000,
    stallMs: 200,
    membersMax: 4_096,
    streamsAcceptedMax: 128,
    streamBufferedBytesMax: 64 * 1024 * 1024,
    keys: [],
    verifyIncoming: true,
    verifyOutgoing: true,
    label: '',
    skipInboundLabelCheck: false,
    networksAllowed: [],
    serfProtocol: 5,
    ...settings,
  };
}

/** The inclusive lower and upper bounds of each numeric setting. */
const BOUNDS: Readonly<Record<string, readonly [low: number, high: number]>> = {
  tcpTimeoutMs: [10, 600_000],
  indirectChecks: [0, 64],
  retransmitMult: [1, 64],
  suspicionMult: [1, 64],
  suspicionMaxTimeoutMult: [1, 64],
  pushPullIntervalMs: [0, 86_400_000],
  probeIntervalMs: [10, 600_000],
  probeTimeoutMs: [1, 600_000],
  awarenessMaxMultiplier: [1, 64],
  gossipIntervalMs: [5, 60_000],
  gossipNodes: [1, 64],
  gossipToTheDeadMs: [0, 86_400_000],
  refusalMs: [0, 600_000],
  defaultPort: [1, 65_535],
  packetBytesMax: [1_024, 65_000],
  deadNodeReclaimMs: [0, 86_400_000],
  tombstoneMs: [0, 2_592_000_000],
  leaveTimeoutMs: [0, 600_000],
  stallMs: [1, 600_000],
  membersMax: [1, 1_048_576],
  streamsAcceptedMax: [1, 4_096],
  streamBufferedBytesMax: [65_536, 1_073_741_824],
  serfProtocol: [4, 5],
};

/** Memberlist's limit for names. Longer names are still accepted from members of old clusters. */
const NAME_BYTES_MAX = 128;
const IPV4 = /^\d{1,3}(\.\d{1,3}){3}$/;
const IPV6 = /^[0-9A-Fa-f:.]*:[0-9A-Fa-f:.]*$/;

/** Returns all problems with the configuration, or an empty list if it is valid. */
export function validateSwimConfig(config: SwimConfig): string[] {
  const problems: string[] = [];
  const values = config as unknown as Readonly<Record<string, unknown>>;
  for (const [setting, [low, high]] of Object.entries(BOUNDS)) {
    const value = values[setting];
    const isWholeNumber = typeof value === 'number' && Number.isSafeInteger(value);
    if (!isWholeNumber || value < low || value > high) {
      problems.push(`${setting} must be a whole number from ${low} to ${high}`);
    }
  }
  if (config.name.length === 0 || config.name.length > NAME_BYTES_MAX) {
    problems.push(`name must be 1 to ${NAME_BYTES_MAX} characters long`);
  }
  if (!IPV4.test(config.advertise.host) && !IPV6.test(config.advertise.host)) {
    problems.push('advertise must contain an IP address');
  }
  if (config.advertise.port < 1 || config.advertise.port > 65_535)
    problems.push('advertise must contain a port from 1 to 65535');
  if (config.networksAllowed.length > 0 && !isHostIn(config.advertise.host, config.networksAllowed))
    problems.push('advertise must be in one of the networks in networksAllowed');
  if (config.probeTimeoutMs >= config.probeIntervalMs)
    problems.push('probeTimeoutMs must be less than probeIntervalMs');
  for (const [at, key] of config.keys.entries()) {
    const problem = keyProblem(key);
    if (problem !== undefined) problems.push(`key ${at + 1} has ${key.length} bytes: ${problem}`);
  }
  if (config.keys.length > KEYS_MAX) problems.push(`at most ${KEYS_MAX} keys are allowed, not ${config.keys.length}`);
  if (utf8(config.label).length > LABEL_BYTES_MAX) problems.push(`label must not exceed ${LABEL_BYTES_MAX} bytes`);
  return problems;
}
