/** Turns the events of a node into records of its history: what an operator asks about afterwards, in sentences with their cause. */
import type { NodeHandle } from '../../api/node-handle.ts';
import type { HistoryRecord } from '../../model/history.ts';
import type { History } from '../../model/ports/history.ts';
import type { NodeEvent } from '../../model/node-event.ts';
import { TAG_APPLICATION } from '../../model/tags.ts';
import { type ShardMap, sharedShards } from '../../model/shard-map.ts';

type Note = Omit<HistoryRecord, 'at'>;

/** A refused retry repeats its warning. */
const REPEATED_MS = 60_000;
const WARNINGS_MAX = 256;
const NAMED_MAX = 5;

/** Keeps a history from now on. Returns the function that ends it. */
export function keepHistory(handle: Pick<NodeHandle, 'view' | 'now' | 'subscribe'>, history: History): () => void {
  let map = handle.view().shardMap;
  /** As this node found them while it led: gossip notices seconds later. */
  const silent = new Set<string>();
  const warned = new Map<string, number>();
  const isRepeated = (text: string): boolean => {
    const now = handle.now();
    const last = warned.get(text);
    if (warned.size >= WARNINGS_MAX) warned.clear();
    warned.set(text, now);
    return last !== undefined && now - last < REPEATED_MS;
  };
  return handle.subscribe((event) => {
    if (event.kind === 'warning' && isRepeated(event.text)) return;
    if (event.kind === 'roleChanged') silent.clear();
    if (event.kind === 'livenessChanged' && event.alive) silent.delete(event.node);
    if (event.kind === 'livenessChanged' && !event.alive) silent.add(event.node);
    const note =
      event.kind === 'shardMapChanged' ? mapNote(map, event.map, conditionIn(handle, silent)) : noteOf(event);
    if (event.kind === 'shardMapChanged') map = event.map;
    if (note !== undefined) history.note(note);
  });
}

/** `hung`: the node lives, and the application beside it fails its check. `unsure`: only a leader knows at once whether a node that has lost its shards is dead. */
type Condition = 'dead' | 'left' | 'hung' | 'alive' | 'unsure';
type ConditionOf = (node: string) => Condition;

function conditionIn(handle: Pick<NodeHandle, 'view'>, silent: ReadonlySet<string>): ConditionOf {
  const { members, role } = handle.view();
  return (node) => {
    const member = members.find(({ name }) => name === node);
    const status = member?.status;
    if (status === 'left' || status === 'leaving') return 'left';
    if (status === 'failed' || status === undefined || silent.has(node)) return 'dead';
    if (member?.tags.get(TAG_APPLICATION) === 'down') return 'hung';
    return role === 'Leader' ? 'alive' : 'unsure';
  };
}

function noteOf(event: NodeEvent): Note | undefined {
  switch (event.kind) {
    case 'memberJoined':
      return { kind: 'member', what: 'joined', node: event.member.name, text: `${event.member.name} joined` };
    case 'memberLeft':
      return { kind: 'member', what: 'left', node: event.member.name, text: `${event.member.name} left gracefully` };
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
      return { kind: 'node', what: event.kind, text: 'this node lost its lease and serves no shards' };
    case 'restartPermitChanged': {
      const { permit } = event;
      if (permit === undefined) return { kind: 'command', what: 'done', text: 'the restart permit has ended' };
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
      return { kind: 'node', what: 'disk', text: ROOM_TEXTS[event.room] };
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

const ROOM_TEXTS = {
  enough: "this node's disk has enough free space again",
  low: "this node's disk is nearly full",
  full: "this node's disk is full: it accepts no writes",
} as const;

const HEALTH_TEXTS = {
  none: 'this node is healthy again',
  disk: "writes to this node's disk are stalling",
  loop: "this node's event loop is lagging: the machine is overloaded",
} as const;

/** What has moved, and why: by who is gone from the map and who is new in it. */
function mapNote(before: ShardMap | undefined, after: ShardMap, conditionOf: ConditionOf): Note {
  const shards = after.shardCount;
  if (before === undefined) {
    const text = `first shard map seen by this node: ${shards} shards on ${after.owners.length} nodes`;
    return { kind: 'map', what: 'first', text };
  }
  const moved = movedBetween(before, after);
  const has = ({ owners }: ShardMap, node: string, boot: number): boolean =>
    owners.some((owner) => owner.node === node && owner.boot === boot);
  const gone = before.owners.filter(({ node, boot }) => !has(after, node, boot)).map(({ node }) => node);
  const come = after.owners.filter(({ node, boot }) => !has(before, node, boot)).map(({ node }) => node);
  const { what, text, node } = causeOf(gone, come, conditionOf);
  const who = node === undefined ? {} : { node };
  const resize = moved === 0 ? resizeText(before, after) : undefined;
  return {
    kind: 'map',
    what,
    ...who,
    moved,
    text: resize ?? `${moved} of ${shards} shards changed owner: ${text}`,
  };
}

function resizeText(before: ShardMap, { shardCount, nextShardCount }: ShardMap): string | undefined {
  if (nextShardCount === before.nextShardCount) return undefined;
  if (nextShardCount !== undefined) return `the number of shards is changing from ${shardCount} to ${nextShardCount}`;
  return `the number of shards ${shardCount === before.shardCount ? 'stays' : 'is now'} ${shardCount}`;
}

function causeOf(
  gone: readonly string[],
  come: readonly string[],
  conditionOf: ConditionOf,
): { readonly what: string; readonly text: string; readonly node?: string | undefined } {
  const restarted = gone.filter((node) => come.includes(node));
  const lost = (condition: Condition): string[] =>
    gone.filter((node) => !restarted.includes(node) && conditionOf(node) === condition);
  const joined = come.filter((node) => !restarted.includes(node));
  const causes = [
    { what: 'death', nodes: lost('dead'), text: 'failed' },
    { what: 'left', nodes: lost('left'), text: 'left' },
    { what: 'drain', nodes: lost('hung'), text: 'has an application that is failing its health check' },
    {
      what: 'drain',
      nodes: lost('alive'),
      text: 'is stopping, was drained or excluded, or renewed its lease too late',
    },
    { what: 'lease', nodes: lost('unsure'), text: 'failed, is stopping, or was drained or excluded' },
    { what: 'joined', nodes: joined, text: 'new' },
    { what: 'joined', nodes: restarted, text: 'restarted' },
  ].filter(({ nodes }) => nodes.length > 0);
  const [first] = causes;
  if (first === undefined) return { what: 'balance', text: 'rebalancing, or changed settings' };
  const text = causes.map((cause) => `${namesOf(cause.nodes)} ${cause.text}`).join('; ');
  return { what: first.what, text, node: first.nodes[0] };
}

function namesOf(nodes: readonly string[]): string {
  const more = nodes.length > NAMED_MAX ? ` and ${nodes.length - NAMED_MAX} more` : '';
  return nodes.slice(0, NAMED_MAX).join(', ') + more;
}

function movedBetween(before: ShardMap, after: ShardMap): number {
  let moved = 0;
  for (const shared of sharedShards(before, after))
    for (let at = 0; at < shared.count; at++) {
      const was = before.owners[before.ownerOf[shared.before + at] ?? -1];
      const is = after.owners[after.ownerOf[shared.after + at] ?? -1];
      if (was?.node !== is?.node) moved += 1;
    }
  return moved;
}
