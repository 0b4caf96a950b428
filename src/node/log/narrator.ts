/** Logs the node's events: changes of state, leader, members and shard map, and what the node is waiting for. */
import { SYSTEM_TIMERS } from '../../io/system-timers.ts';
import { formatEndpoint } from '../../model/endpoint.ts';
import type { NodeEvent } from '../../model/node/node-event.ts';
import { formatWhere, parseHostName } from '../../model/node/node-location.ts';
import type { NodeView } from '../../model/node/node-view.ts';
import { TAG_EP_SERF, TAG_HOST } from '../../model/gossip/tags.ts';
import type { ShardMap } from '../../model/shards/shard-map.ts';
import { ShardMoves } from '../../model/shards/shard-moves.ts';
import type { DiskSpace } from '../../model/cluster/disk-space.ts';
import type { UnfitReason } from '../../model/cluster/unfit-reason.ts';
import type { LogLevel } from '../../model/ports/logger.ts';
import type { Timer, Timers } from '../../model/ports/timers.ts';
import { formatList } from '../../model/text/lists.ts';
import { waitingText } from '../../model/text/waiting-text.ts';
import { formatTimingChange } from '../../model/text/timing-text.ts';
import { toDetail } from './details.ts';

/** The part of a node handle that the narrator uses. */
export interface NarratedNode {
  /** The data directory, or undefined if the node keeps its data in memory. */
  readonly dataDir?: string | undefined;
  view(): NodeView;
  now(): number;
  subscribe(listener: (event: NodeEvent) => void): () => void;
}

export interface EventLog {
  /** Logs a message. Structured output also includes `event` and `fields`. */
  say(level: LogLevel, event: string, text: string, fields?: Readonly<Record<string, unknown>>): void;
}

interface Line {
  readonly level: LogLevel;
  readonly text: string;
}

/** How often to repeat the log message while the node is still waiting. */
const WAIT_LOG_INTERVAL_MS = 10_000;
const POLL_INTERVAL_MS = 500;
/**
 * How many times to poll after each event. The node may not start waiting until several seconds after the event that
 * caused it. Polling stops when there are no events, so that an idle node can sleep.
 */
const POLLS_AFTER_EVENT = 20;
/** How long the node must be waiting for a leader before this is logged, so that normal elections are not reported. */
const LEADER_WAIT_LOG_DELAY_MS = 1_000;
/** The poll covers the events that come in bursts, because a view is rebuilt, or read from another thread. */
const FREQUENT_EVENTS = /^(?:member|query|endpointChanged|userEvent|dropped)/;
const BUFFERED_MAX = 256;
/** The minimum interval between log lines about messages dropped for the same reason. Each line includes a count. */
const DROP_LOG_INTERVAL_MS = 10_000;
const WARNING_LOG_INTERVAL_MS = 60_000;
/** The maximum number of owners listed by name in a shard map log line. The rest are shown as a count. */
const OWNERS_SHOWN = 8;

export class Narrator implements Disposable {
  readonly #node: NarratedNode;
  readonly #log: EventLog;
  readonly #timers: () => Timers;
  readonly #moves: ShardMoves = new ShardMoves(() => this.#node.view());
  readonly #cleanups: (() => void)[] = [];
  readonly #dropped: Map<string, { count: number; loggedAt: number }> = new Map();
  /** The time at which each warning was last logged. */
  readonly #warned: Map<string, number> = new Map();
  #waitLogged: string | undefined;
  #waitLoggedAt = 0;
  #waitSeen: string | undefined;
  #waitSeenAt = 0;
  #pollTimer: Timer | undefined;
  #pollsLeft = 0;
  #hasStarted = false;
  /** Set once a stop has been requested. From then on, losing the lease is a warning only if it interrupts shards. */
  isStopping = false;
  hasStopped = false;
  #hasLoggedLeaseLoss = false;
  /** Follows the events, because the view may already show a later shard map. */
  #ownsShards = false;
  /** The events that are buffered until `startLogging`, or undefined from then on. */
  #buffered: (() => void)[] | undefined = [];

  constructor(node: NarratedNode, log: EventLog, timers: () => Timers = () => SYSTEM_TIMERS) {
    this.#node = node;
    this.#log = log;
    this.#timers = timers;
  }

  /** Subscribes to the node's events, and buffers them until `startLogging` is called. */
  start(): void {
    this.#cleanups.push(this.#node.subscribe((event) => this.onEvent(event)));
  }

  /** Logs the buffered events. Later events are logged immediately. */
  startLogging(): void {
    this.#flush();
    this.#logNewWait();
    this.#cleanups.push(() => this.#pollTimer?.cancel());
    this.#hasStarted = true;
    this.#keepPolling();
  }

  /** Polls the view, because the node can start waiting without emitting an event. */
  #keepPolling(): void {
    this.#pollsLeft = POLLS_AFTER_EVENT;
    if (this.hasStopped) this.#pollTimer?.cancel();
    else if (this.#pollTimer === undefined && this.#hasStarted) this.#pollLater();
  }

  #pollLater(): void {
    this.#pollTimer = this.#timers().after(POLL_INTERVAL_MS, () => {
      this.#logNewWait();
      this.#logMoves(this.#node.now());
      this.#pollsLeft -= 1;
      this.#pollTimer = undefined;
      const isActive = this.#waitSeen !== undefined || Number.isFinite(this.#moves.nextDeadline());
      if (isActive || this.#pollsLeft > 0) this.#pollLater();
    });
    this.#pollTimer.keepAlive(false);
  }

  #flush(): void {
    for (const logBuffered of this.#buffered ?? []) logBuffered();
    this.#buffered = undefined;
  }

  [Symbol.dispose](): void {
    this.#flush();
    this.#hasStarted = false;
    for (const end of this.#cleanups.splice(0)) end();
  }

  onEvent(event: NodeEvent): void {
    if (this.#buffered !== undefined) {
      if (this.#buffered.length < BUFFERED_MAX) this.#buffered.push(() => this.#processEvent(event));
      return;
    }
    this.#processEvent(event);
    if (!FREQUENT_EVENTS.test(event.kind)) this.#logNewWait();
    this.#keepPolling();
  }

  #processEvent(event: NodeEvent): void {
    this.hasStopped ||= event.kind === 'stopped';
    if (event.kind === 'stopped') this.#logMoves(Number.POSITIVE_INFINITY);
    if (event.kind === 'shardMapChanged') {
      const { id } = this.#node.view();
      this.#ownsShards = event.map.owners.some(({ node }) => node === id);
    }
    this.#logEvent(event);
    const now = this.#node.now();
    this.#moves.onEvent(event, now);
    this.#logMoves(now);
  }

  #logMoves(until: number): void {
    for (const { version, moved, cause, node, text } of this.#moves.take(until))
      this.#log.say('info', 'shardsMoved', `shard map ${version}: ${text}`, { version, moved, cause, node });
  }

  #logEvent(event: NodeEvent): void {
    if (event.kind === 'dropped') this.#logDropped(event);
    const line = this.#addressChangeLine(event) ?? toLogLine(event, this.#node);
    if (line === undefined) {
      const detail = toDetail(event);
      if (detail !== undefined) this.#log.say('debug', event.kind, detail.text, detail.fields);
      return;
    }
    if (event.kind === 'warning' && this.#isRepeated(event.text)) return;
    const isLease = event.kind === 'leaseLost' || event.kind === 'leaseGained';
    if (isLease && this.isStopping) this.#logLeaseDuringStop(event);
    else this.#log.say(line.level, event.kind, line.text, toLogFields(event));
  }

  /** Logs only the first loss, even if the node regains the lease. */
  #logLeaseDuringStop(event: Extract<NodeEvent, { kind: 'leaseGained' | 'leaseLost' }>): void {
    if (event.kind === 'leaseGained' || this.#hasLoggedLeaseLoss) return;
    this.#hasLoggedLeaseLoss = true;
    const isInterrupted = this.#ownsShards && event.isReleased !== true;
    if (isInterrupted) this.#log.say('warn', event.kind, LEASE_EXPIRED_DURING_STOP, toLogFields(event));
    else this.#log.say('info', event.kind, 'lease lost: this node serves no shards', toLogFields(event));
  }

  /**
   * Returns a line if another member's address has changed. This node's own address changes are logged elsewhere, with
   * their cause.
   */
  #addressChangeLine(event: NodeEvent): Line | undefined {
    if (event.kind !== 'endpointChanged' || event.change !== 'changed' || event.name !== TAG_EP_SERF) return undefined;
    if (event.node === this.#node.view().id) return undefined;
    return info(`member ${event.node} has moved to ${formatEndpoint(event.endpoint)}`);
  }

  /**
   * Logs what the node is waiting for whenever the reason changes, and then every ten seconds while it is still
   * waiting.
   */
  #logNewWait(): void {
    if (this.hasStopped) return;
    const { waiting } = this.#node.view();
    const reason = waiting === undefined ? undefined : `${waiting.reason} ${waiting.nodes.join(',')}`;
    if (reason !== this.#waitSeen) this.#waitSeenAt = this.#node.now();
    this.#waitSeen = reason;
    if (reason === this.#waitLogged) {
      if (reason !== undefined && this.#node.now() - this.#waitLoggedAt >= WAIT_LOG_INTERVAL_MS) this.#logWait();
      return;
    }
    if (waiting?.reason === 'leader' && this.#node.now() - this.#waitSeenAt < LEADER_WAIT_LOG_DELAY_MS) return;
    this.#waitLogged = reason;
    if (reason !== undefined) this.#logWait();
  }

  #logWait(): void {
    const { waiting, isRemoved = false } = this.#node.view();
    if (waiting === undefined) return;
    this.#waitLoggedAt = this.#node.now();
    const { reason, nodes } = waiting;
    const forMs = Math.max(0, this.#node.now() - waiting.since);
    const seconds = Math.round(forMs / 1_000);
    if (isRemoved) this.#log.say('warn', 'removed', waiting.advice);
    else this.#log.say('info', 'waiting', waitingText(waiting, forMs), { reason, nodes, seconds });
  }

  /** Returns true if the same warning was logged within the last minute, as happens with retries. */
  #isRepeated(warning: string): boolean {
    const now = this.#node.now();
    const isRepeated = now - (this.#warned.get(warning) ?? Number.NEGATIVE_INFINITY) < WARNING_LOG_INTERVAL_MS;
    if (isRepeated) return true;
    if (this.#warned.size >= BUFFERED_MAX) this.#warned.clear();
    this.#warned.set(warning, now);
    return false;
  }

  #logDropped({ where, reason }: Extract<NodeEvent, { kind: 'dropped' }>): void {
    const now = this.#node.now();
    const key = `${where} ${reason}`;
    const held = this.#dropped.get(key) ?? { count: 0, loggedAt: Number.NEGATIVE_INFINITY };
    held.count++;
    // Reasons come from fixed sets, so the limit is only a safeguard.
    if (this.#dropped.size < 256 || this.#dropped.has(key)) this.#dropped.set(key, held);
    if (now - held.loggedAt < DROP_LOG_INTERVAL_MS) return;
    const words = DROP_MESSAGES[reason] ?? `dropped a ${where} message (reason: ${reason})`;
    const times = held.count === 1 ? '' : ` (${held.count} times)`;
    this.#log.say(HARMLESS.includes(reason) ? 'debug' : 'warn', 'dropped', `${words}${times}`, {
      where,
      reason,
      count: held.count,
    });
    held.count = 0;
    held.loggedAt = now;
  }
}

/**
 * The log text for dropped messages whose cause an operator can fix, keyed by the `reason` label of the
 * `funknode_swim_dropped_total` metric.
 */
const DROP_MESSAGES: Readonly<Record<string, string>> = {
  noKeyFits:
    "dropped gossip encrypted with a key that this node does not have; compare the nodes' secrets, or their keys with funkctl keys list",
  notEncrypted:
    'dropped unencrypted gossip because this node requires encryption; start all nodes with the secret, with --token, or with the same gossip key',
  encrypted:
    'dropped encrypted gossip because this node has no key; join a secured cluster with its secret or --token, and any other cluster with its gossip key',
  labelled: 'dropped gossip with a different --label',
  unlabelled: "dropped gossip without this node's --label",
  'addressed to another member': 'dropped a message for the node that previously had this address',
  'of another cluster': 'dropped a message from a node that belongs to another cluster',
  'before joining': 'dropped a message that arrived before this node or its sender had joined the cluster',
  'malformed frame': 'dropped a malformed message on the Raft port',
};

/** Drop reasons that are normal while members are discovering each other, or after a restart or a pause. */
const HARMLESS: readonly string[] = [
  'indirectPingForStranger',
  'before joining',
  'an echo from an unknown address',
  'an echo that does not match any probe',
];

/** Explains why the node cannot serve shards. Returns undefined if the view does not show a cause. */
function describeOutage({
  id,
  waiting,
  shardMap,
  leader,
  holdsLease,
  isRemoved = false,
}: NodeView): string | undefined {
  if (isRemoved) return WAS_REMOVED;
  if (waiting?.reason === 'conflict' && shardMap === undefined) return HAS_STOPPED;
  if (leader === undefined) return 'no leader is known';
  if (holdsLease) return undefined;
  if (leader === id) return 'this node is the leader, but a majority of the voters did not respond in time';
  return `the leader ${leader} did not renew this node's lease in time`;
}

/** A healthy node releases its lease to raise its fencing tokens, or to move to another cluster. */
function leaseLostLine(isReleased: boolean, view: NodeView | undefined): Line {
  const cause = view && describeOutage(view);
  if (!isReleased || cause === WAS_REMOVED || cause === HAS_STOPPED)
    return { level: 'warn', text: leaseLostText(view) };
  return info('lease released: this node serves no shards until it has a new one');
}

const WAS_REMOVED = 'this node was removed from the cluster';
const HAS_STOPPED = 'this cluster has stopped, and another cluster with the same name is still running';
const LEASE_EXPIRED_DURING_STOP =
  'lease lost during the stop: it expired before this node had handed over its shards, so entity calls in progress may fail with FUNK_OUTCOME_UNKNOWN; if this repeats, check CPU load and the network';

function leaseLostText(view: NodeView | undefined): string {
  const outage = view && describeOutage(view);
  const why = outage === undefined ? '' : ` (${outage})`;
  if (outage === HAS_STOPPED || outage === WAS_REMOVED) return `lease lost${why}: this node serves no shards`;
  return `lease lost${why}: this node serves no shards until it regains the lease; if this repeats, check CPU load and the network`;
}

/**
 * Returns the log line for an event, or undefined if the event is logged only with `--verbose` or not at all. `node`
 * supplies details such as causes and paths.
 */
export function toLogLine(event: NodeEvent, node?: Pick<NarratedNode, 'view' | 'dataDir'>): Line | undefined {
  switch (event.kind) {
    case 'stateChanged': {
      const view = event.to === 'Voting' && event.from === 'Operational' ? node?.view() : undefined;
      // The view may already reflect a later state.
      const outage = view?.state === event.to ? describeOutage(view) : undefined;
      return info(`state ${event.to} (was ${event.from})${outage === undefined ? '' : `: ${outage}`}`);
    }
    case 'roleChanged':
      return info(`role ${event.to}${event.term === 0 ? '' : ` in term ${event.term}`} (was ${event.from})`);
    case 'leaderChanged':
      return info(`leader ${event.leader} in term ${event.term}`);
    case 'leaderLost':
      return info(
        node?.view().isRemoved === true
          ? `no leader: ${WAS_REMOVED}`
          : `no leader: ${event.leader} is no longer the leader`,
      );
    case 'memberJoined':
      return info(`member ${event.member.name} joined at ${formatEndpoint(event.member.address)}`);
    case 'memberLeft':
      return info(`member ${event.member.name} left`);
    case 'memberFailed':
      return {
        level: 'warn',
        text: `member ${event.member.name} has failed: it is not responding ${formatWhere(formatEndpoint(event.member.address), parseHostName(event.member.tags.get(TAG_HOST)))}. The leader will move its shards to other nodes and readmit it when it responds again`,
      };
    case 'memberReaped':
      return info(`member ${event.member.name} removed from gossip`);
    case 'clusterFounded':
      return info(`cluster ${event.clusterId} created`);
    case 'clusterJoined':
      return info(`cluster ${event.clusterId} joined`);
    case 'clusterConflict': {
      const advice = event.advice ?? `${event.node} belongs to another cluster with the same name: ${event.theirs}`;
      return { level: event.goesOn === 'ours' ? 'warn' : 'error', text: advice };
    }
    case 'clusterDissolved':
      return { level: 'warn', text: `cluster ${event.ours} is empty and is merging into cluster ${event.into}` };
    case 'configurationChanged': {
      const learners = event.learners.length === 0 ? '' : `, learners ${event.learners.join(' ')}`;
      return info(`voters ${event.voters.join(' ') || 'none'}${learners}`);
    }
    case 'shardMapChanged':
      return info(`shard map ${event.map.version}: ${formatShares(event.map)}`);
    case 'leaseGained':
      return info('lease acquired: this node may serve shards');
    case 'leaseLost':
      return event.isReplaced ? undefined : leaseLostLine(event.isReleased === true, node?.view());
    case 'livenessChanged':
      return info(
        event.alive
          ? `${event.node} is responding to liveness pings again`
          : `${event.node} is not responding to liveness pings`,
      );
    case 'keysChanged':
      return info(`${KEY_MESSAGES[event.operation]}; the keyring has ${event.keys} keys`);
    case 'storageRoomChanged':
      return diskLine(event.room, node?.dataDir);
    case 'timingChanged':
      return { level: event.timing.cause === 'instability' ? 'warn' : 'info', text: formatTimingChange(event.timing) };
    case 'ailmentChanged':
      return healthLine(event.ailment, node?.dataDir);
    case 'warning':
      return { level: 'warn', text: event.text };
    case 'eventsForgotten':
      return { level: 'warn', text: `${event.count} events were dropped: the program was too busy to read them` };
    case 'stopped':
      return event.exitCode === 0
        ? info(`stopped: ${event.reason}`)
        : { level: 'error', text: `stopped: ${event.reason}` };
    default:
      return undefined;
  }
}

function diskLine(room: DiskSpace, dataDir = 'the log'): Line {
  switch (room) {
    case 'enough':
      return info(`the disk containing ${dataDir} has enough free space again`);
    case 'low':
      return {
        level: 'error',
        text: `the disk containing ${dataDir} is nearly full: there is no space for the next log segment, and this node should not be the leader; free disk space`,
      };
    case 'full':
      return {
        level: 'error',
        text: `the disk containing ${dataDir} is full: this node accepts no writes; writes resume automatically once you free disk space`,
      };
  }
}

function healthLine(problem: UnfitReason | undefined, dataDir = 'the log'): Line {
  switch (problem) {
    case undefined:
      return info('this node is healthy again and may be the leader');
    case 'disk':
      return {
        level: 'error',
        text: `a write to the disk containing ${dataDir} has been stalled for 5s: this node is not ready and should not be the leader; check the disk`,
      };
    case 'loop':
      return {
        level: 'warn',
        text: 'the event loop is delayed because the machine is overloaded: this node should not be the leader',
      };
  }
}

const KEY_MESSAGES: Readonly<Record<'install' | 'use' | 'remove', string>> = {
  install: 'a gossip key was installed',
  use: 'the primary gossip key was changed',
  remove: 'a gossip key was removed',
};

/** Formats the number of shards per owner, as in `n1 3334, n2 3333, n3 3333 (10000 shards)`. */
export function formatShares(map: ShardMap): string {
  const counts = new Array<number>(map.owners.length).fill(0);
  for (let shard = 0; shard < map.ownerOf.length; shard++) {
    const owner = map.ownerOf[shard] as number;
    counts[owner] = (counts[owner] ?? 0) + 1;
  }
  const shares = map.owners.map(({ node }, index) => `${node} ${counts[index]}`);
  return `${formatList(shares, OWNERS_SHOWN) || 'no owners'} (${map.shardCount} shards)`;
}

function info(text: string): Line {
  return { level: 'info', text };
}

/** Returns the event's fields for JSON output, without long lists. */
function toLogFields(event: NodeEvent): Readonly<Record<string, unknown>> {
  const { kind: _, ...fields } = event;
  if (event.kind === 'shardMapChanged') return { version: event.map.version, owners: event.map.owners.length };
  if (event.kind === 'clusterConflict') {
    const { ours, theirs, node, goesOn } = event;
    return { ours, theirs, node, goesOn };
  }
  if ('member' in fields) return { member: fields.member.name, address: formatEndpoint(fields.member.address) };
  return fields;
}
