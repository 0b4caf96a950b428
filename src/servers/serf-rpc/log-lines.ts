/**
 * The log shown by `serf monitor`. It keeps recent lines and streams new ones, in the same format as a Serf agent. See
 * serf-wire.md 20.5.
 */
import { unreachable } from '../../base/assert.ts';
import type { AgentEvent } from '../../model/gossip/agent-event.ts';
import type { NodeEvent } from '../../model/node/node-event.ts';
import type { Logger, LogLevel } from '../../model/ports/logger.ts';
import { printable } from '../../model/text/printed-text.ts';
import { formatTimingChange } from '../../model/text/timing-text.ts';

/** The number of recent lines to keep, which is the same as in a Serf agent. */
const LINES_MAX = 512;
/** Longer lines are truncated. */
const LINE_LENGTH_MAX = 2_048;

/** Serf's log levels, in ascending order. */
const LEVELS = ['TRACE', 'DEBUG', 'INFO', 'WARN', 'ERR'] as const;
export type RpcLogLevel = (typeof LEVELS)[number];

const LEVEL_OF: Readonly<Record<LogLevel, RpcLogLevel>> = {
  trace: 'TRACE',
  debug: 'DEBUG',
  info: 'INFO',
  warn: 'WARN',
  error: 'ERR',
};

/** Parses an uppercase level name. Returns undefined for an unknown level. */
export function rpcLogLevel(text: string): RpcLogLevel | undefined {
  return LEVELS.find((level) => level === text);
}

interface Line {
  readonly rank: number;
  readonly text: string;
}

type LineListener = (line: string) => void;

export class LogLines {
  readonly #wall: () => number;
  readonly #lines: Line[] = [];
  readonly #listeners: Map<LineListener, number> = new Map();

  /** `wall` returns the Unix time in milliseconds. */
  constructor(wall: () => number) {
    this.#wall = wall;
  }

  note(level: RpcLogLevel, component: string, text: string): void {
    const rank = LEVELS.indexOf(level);
    const message = printable(text.slice(0, LINE_LENGTH_MAX).trimEnd());
    const line = `${timestamp(this.#wall())} [${level}] ${component}: ${message}`.slice(0, LINE_LENGTH_MAX);
    this.#lines.push({ rank, text: line });
    if (this.#lines.length > LINES_MAX) this.#lines.shift();
    for (const [listener, minLevel] of this.#listeners) if (rank >= minLevel) listener(line);
  }

  /** Returns a logger that also writes to this log. */
  tee(component: string, logger: Logger): Logger {
    return {
      log: (level, event, fields) => {
        const words = Object.entries(fields).map(([name, value]) => `${name}=${formatValue(value)}`);
        this.note(LEVEL_OF[level], component, [event, ...words].join(' '));
        logger.log(level, event, fields);
      },
      child: (childName) => this.tee(`${component}.${childName}`, logger.child(childName)),
    };
  }

  /** Logs a node event in the same format as a Serf agent. */
  logNodeEvent(event: NodeEvent): void {
    const entry = describeEvent(event);
    if (entry !== undefined) this.note(...entry);
  }

  /** Logs an event that is delivered to handlers and streams, as a Serf agent does. */
  hear(event: AgentEvent): void {
    const what =
      event.event === 'user' ? `user-event: ${event.name}` : 'name' in event ? `query: ${event.name}` : event.event;
    this.note('INFO', 'agent', `Received event: ${what}`);
  }

  /** Returns the recent lines at or above this level, oldest first. */
  recent(minLevel: RpcLogLevel): string[] {
    const rank = LEVELS.indexOf(minLevel);
    return this.#lines.filter((line) => line.rank >= rank).map(({ text }) => text);
  }

  /** Calls `listener` for each new line at or above this level. Returns a function that unsubscribes. */
  subscribe(minLevel: RpcLogLevel, listener: LineListener): () => void {
    this.#listeners.set(listener, LEVELS.indexOf(minLevel));
    return () => this.#listeners.delete(listener);
  }
}

/**
 * Returns the log entry for an event. Entries about members, events and queries use the same text as Serf, because
 * scripts search for it.
 */
function describeEvent(event: NodeEvent): readonly [RpcLogLevel, string, string] | undefined {
  switch (event.kind) {
    case 'memberJoined':
      return ['INFO', 'serf', `EventMemberJoin: ${event.member.name} ${event.member.address.host}`];
    case 'memberLeft':
      return ['INFO', 'serf', `EventMemberLeave: ${event.member.name} ${event.member.address.host}`];
    case 'memberFailed':
      return ['INFO', 'serf', `EventMemberFailed: ${event.member.name} ${event.member.address.host}`];
    case 'memberUpdated':
      return ['INFO', 'serf', `EventMemberUpdate: ${event.member.name}`];
    case 'memberReaped':
      return ['INFO', 'serf', `EventMemberReap: ${event.member.name}`];
    case 'stateChanged':
      return ['INFO', 'funknode', `state ${event.from} -> ${event.to}`];
    case 'roleChanged':
      return ['INFO', 'funknode', `role ${event.from} -> ${event.to}`];
    case 'leaderChanged':
      return ['INFO', 'funknode', `leader: ${event.leader}`];
    case 'leaderLost':
      return ['WARN', 'funknode', `no leader; the previous leader was ${event.leader}`];
    case 'clusterConflict':
      return ['WARN', 'funknode', `found another cluster with the same name: ${event.theirs}, at ${event.node}`];
    case 'keysChanged':
      return ['INFO', 'serf', `keyring changed (${event.operation}): ${event.keys} keys`];
    case 'waiting':
    case 'warning':
      return ['WARN', 'funknode', event.text];
    case 'storageRoomChanged':
      return [event.room === 'enough' ? 'INFO' : 'WARN', 'funknode', `free space for the log: ${event.room}`];
    case 'timingChanged':
      return [event.timing.cause === 'instability' ? 'WARN' : 'INFO', 'funknode', formatTimingChange(event.timing)];
    case 'ailmentChanged':
      return event.ailment === undefined
        ? ['INFO', 'funknode', 'healthy enough to be the leader again']
        : ['WARN', 'funknode', `too unhealthy to be the leader: ${event.ailment}`];
    case 'dropped':
      return ['DEBUG', 'funknode', `dropped a message from a peer: ${event.where}: ${event.reason}`];
    case 'stopped':
      return ['INFO', 'funknode', `stopped: ${event.reason}`];
    // `hear` logs user events and queries after they have been batched.
    case 'userEvent':
    case 'queryAsked':
    case 'eventsForgotten':
    case 'queryAck':
    case 'queryResponse':
    case 'queryEnded':
    case 'endpointChanged':
    case 'clusterFounded':
    case 'clusterJoined':
    case 'clusterDissolved':
    case 'configurationChanged':
    case 'shardMapProposed':
    case 'shardMapChanged':
    case 'shardsReleasing':
    case 'restartPermitChanged':
    case 'shardsReleaseOver':
    case 'shardsStarted':
    case 'leaseGained':
    case 'leaseLost':
    case 'livenessChanged':
      return undefined;
    default:
      return unreachable(event);
  }
}

/** Formats the local time like Go's logger, for example `2026/11/20 21:51:23`. */
function timestamp(wallMs: number): string {
  const at = new Date(wallMs);
  const two = (part: number): string => String(part).padStart(2, '0');
  const day = `${at.getFullYear()}/${two(at.getMonth() + 1)}/${two(at.getDate())}`;
  return `${day} ${two(at.getHours())}:${two(at.getMinutes())}:${two(at.getSeconds())}`;
}

function formatValue(value: unknown): string {
  return typeof value === 'string' ? value : (JSON.stringify(value) ?? String(value));
}
