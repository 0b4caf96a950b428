/**
 * Converts a node's events to history records. Each record describes in plain language what happened and why, for
 * operators to review later.
 */
import type { NodeHandle } from '../../api/node-handle.ts';
import type { HistoryRecord } from '../../model/node/history.ts';
import type { History } from '../../model/ports/history.ts';
import type { NodeEvent } from '../../model/node/node-event.ts';
import type { NodeView } from '../../model/node/node-view.ts';
import { ShardMoves } from '../../model/shards/shard-moves.ts';
import { formatTimingChange } from '../../model/text/timing-text.ts';

type Note = Omit<HistoryRecord, 'at'>;

/**
 * How long duplicate warnings are suppressed. Without this, every rejected retry would record the same warning again.
 */
const DUPLICATE_WINDOW_MS = 60_000;
const WARNINGS_MAX = 256;

/** Starts recording the history. Returns a function that stops it. */
export function recordHistory(handle: Pick<NodeHandle, 'view' | 'now' | 'subscribe'>, history: History): () => void {
  const start = handle.view();
  const moves = new ShardMoves(() => handle.view(), start);
  let hasMap = start.shardMap !== undefined;
  /**
   * The latest record of each kind that describes the replicated state. These records are held back while the node
   * catches up.
   */
  const latest = new Map<NodeEvent['kind'], Note>();
  let timer: NodeJS.Timeout | undefined;
  const noteMoves = (until: number): void => {
    clearTimeout(timer);
    for (const { at, what, node, moved, text } of moves.take(until))
      history.note({ kind: 'map', what, ...(node !== undefined && { node }), moved, text }, handle.now() - at);
    const waitMs = moves.nextDeadline() - handle.now();
    if (Number.isFinite(waitMs)) timer = setTimeout(() => noteMoves(handle.now()), waitMs).unref();
  };
  const warned = new Map<string, number>();
  const isRepeated = (text: string): boolean => {
    const now = handle.now();
    const last = warned.get(text);
    if (warned.size >= WARNINGS_MAX) warned.clear();
    warned.set(text, now);
    return last !== undefined && now - last < DUPLICATE_WINDOW_MS;
  };
  const unsubscribe = handle.subscribe((event) => {
    if (event.kind === 'warning' && isRepeated(event.text)) return;
    moves.onEvent(event, handle.now());
    let note = toHistoryNote(event, handle);
    if (event.kind === 'shardMapChanged' && (!hasMap || !moves.isCaughtUp)) {
      const { shardCount, owners } = event.map;
      const text = `first shard map seen by this node: ${shardCount} shards on ${owners.length} ${owners.length === 1 ? 'node' : 'nodes'}`;
      note = { kind: 'map', what: 'first', text };
      hasMap = true;
    }
    if (moves.isCaughtUp) {
      for (const held of latest.values()) history.note(held);
      latest.clear();
    } else if (note !== undefined && (event.kind === 'shardMapChanged' || event.kind === 'configurationChanged')) {
      latest.set(event.kind, note);
      return;
    } else if (event.kind === 'restartPermitChanged') return;
    else note = discoveryNote(event, start) ?? note;
    noteMoves(event.kind === 'stopped' ? Number.POSITIVE_INFINITY : handle.now());
    if (note !== undefined) history.note(note);
  });
  return () => {
    unsubscribe();
    noteMoves(Number.POSITIVE_INFINITY);
  };
}

/**
 * Returns a "found" record for a member or leader that a starting node discovers, because the member may have joined,
 * or the leader been elected, long before.
 */
function discoveryNote(event: NodeEvent, { id }: NodeView): Note | undefined {
  if (event.kind === 'memberJoined' && event.member.name !== id) {
    const node = event.member.name;
    return { kind: 'member', what: 'found', node, text: `this node discovered member ${node}` };
  }
  if (event.kind !== 'leaderChanged' || event.leader === id) return undefined;
  const { leader: node, term } = event;
  return { kind: 'leader', what: 'found', node, text: `this node learned that ${node} is the leader in term ${term}` };
}

function toHistoryNote(event: NodeEvent, handle: Pick<NodeHandle, 'view'>): Note | undefined {
  switch (event.kind) {
    case 'memberJoined':
      return { kind: 'member', what: 'joined', node: event.member.name, text: `${event.member.name} joined` };
    case 'memberLeft': {
      const node = event.member.name;
      const isRemoved = handle.view().members.some((member) => member.name === node && member.isRemoved);
      const text = `${node} ${isRemoved ? 'was removed from the cluster' : 'left gracefully'}`;
      return { kind: 'member', what: 'left', node, text };
    }
    case 'memberFailed':
      return {
        kind: 'member',
        what: 'failed',
        node: event.member.name,
        text: `${event.member.name} is not responding`,
      };
    case 'leaderChanged': {
      const { leader: node, term } = event;
      return { kind: 'leader', what: 'elected', node, text: `${node} became the leader in term ${term}` };
    }
    case 'leaderLost':
      return { kind: 'leader', what: 'lost', node: event.leader, text: `${event.leader} is no longer the leader` };
    case 'configurationChanged': {
      const { voters, learners } = event;
      const more = learners.length === 0 ? '' : `; learners: ${learners.join(', ')}`;
      return { kind: 'voters', text: `voters are ${voters.join(', ') || 'nobody'}${more}` };
    }
    case 'clusterFounded':
      return { kind: 'node', what: 'started', text: `this node created cluster ${event.clusterId}` };
    case 'clusterJoined':
      return { kind: 'node', what: 'started', text: `this node joined cluster ${event.clusterId}` };
    case 'clusterConflict':
      return { kind: 'warning', node: event.node, text: event.advice ?? `${event.node} belongs to another cluster` };
    case 'leaseGained':
      return { kind: 'node', what: event.kind, text: 'this node acquired its lease and can serve shards' };
    case 'leaseLost':
      return { kind: 'node', what: event.kind, text: 'this node lost its lease and is not serving shards' };
    case 'restartPermitChanged': {
      const { permit } = event;
      if (permit === undefined) return { kind: 'command', what: 'done', text: 'the restart permit is no longer held' };
      const text = `${permit.holder} may restart ${permit.node}`;
      return { kind: 'command', what: 'done', node: permit.node, text };
    }
    case 'keysChanged':
      return {
        kind: 'command',
        what: 'done',
        text: `gossip key ${event.operation}: the key count is now ${event.keys}`,
      };
    case 'storageRoomChanged':
      return { kind: 'node', what: 'disk', text: DISK_SPACE_TEXTS[event.room] };
    case 'timingChanged':
      return event.isEarlier ? undefined : { kind: 'node', what: 'timing', text: formatTimingChange(event.timing) };
    case 'ailmentChanged':
      return { kind: 'node', what: 'health', text: HEALTH_TEXTS[event.ailment ?? 'none'] };
    case 'warning':
      return { kind: 'warning', text: event.text };
    case 'stopped':
      return { kind: 'node', what: 'stopped', text: `this node has stopped: ${event.reason}` };
    default:
      return undefined;
  }
}

const DISK_SPACE_TEXTS = {
  enough: "this node's disk has enough free space again",
  low: "this node's disk is nearly full",
  full: "this node's disk is full, so the node is rejecting writes",
} as const;

const HEALTH_TEXTS = {
  none: 'this node is healthy again',
  disk: "writes to this node's disk are stalling",
  loop: "this node's event loop is lagging: the machine is overloaded",
} as const;
