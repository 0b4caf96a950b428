/**
 * Explains why shards moved, for the event history and the log. The log entries for a shard map do not record a cause,
 * so it is inferred from gossip, the shard settings and the leader's liveness checks. Gossip may report a stop or a
 * failure several seconds after the map changes, so a move is not reported until its cause is known.
 */
import { type Boot, isSameProcess } from '../ids.ts';
import type { NodeEvent } from '../node/node-event.ts';
import type { NodeView } from '../node/node-view.ts';
import { type Owner, type ShardMap, sharedShards } from './shard-map.ts';
import { applicationState, TAG_ATTACHMENT, TAG_DRAINED } from '../gossip/tags.ts';
import { formatList } from '../text/lists.ts';

/** The maximum time to wait for the cause of a move. Gossip normally confirms a failure well within this time. */
export const CAUSE_WAIT_MS = 15_000;
/**
 * The maximum number of moves that wait for a cause. Beyond this, the oldest is reported with the information
 * available.
 */
const WAITING_MAX = 64;
/**
 * The maximum number of nodes without shards that are tracked. Beyond this, the oldest is forgotten, and is reported as
 * having joined if it returns.
 */
const ABSENT_MAX = 4_096;
const NAMED_MAX = 5;

/**
 * Maps each node-related cause to the `what` value in `funk.v1.ClusterEvent`, and to the singular and plural forms of
 * its message.
 */
const NODE_CAUSES = {
  failed: ['death', 'failed', 'failed'],
  removed: ['left', 'was removed from the cluster', 'were removed from the cluster'],
  stopped: ['left', 'was stopped', 'were stopped'],
  drained: ['drain', 'was drained', 'were drained'],
  excluded: ['drain', 'was excluded in the shard settings', 'were excluded in the shard settings'],
  applicationFailed: ['drain', 'failed its application check', 'failed their application checks'],
  detached: ['drain', 'was detached from its application', 'were detached from their applications'],
  leaseExpired: ['lease', 'did not renew its lease in time', 'did not renew their leases in time'],
  unknown: ['lease', 'lost its shards without reporting a cause', 'lost their shards without reporting a cause'],
  joined: ['joined', 'joined', 'joined'],
  restarted: ['joined', 'restarted', 'restarted'],
  attached: ['joined', 'has a newly attached application', 'have newly attached applications'],
  undrained: ['joined', 'was undrained', 'were undrained'],
  included: ['joined', 'is no longer excluded', 'are no longer excluded'],
  applicationRecovered: ['joined', 'passes its application check again', 'pass their application checks again'],
  returned: ['joined', 'is back', 'are back'],
} as const;

type NodeCause = keyof typeof NODE_CAUSES;
type Nodes = ReadonlySet<string | undefined>;

/** Maps the reason why a process lost its shards to the cause that is reported when it gets shards back. */
const RETURN_CAUSES: Readonly<Partial<Record<NodeCause, NodeCause>>> = {
  drained: 'undrained',
  excluded: 'included',
  applicationFailed: 'applicationRecovered',
};

/**
 * The causes that can remove only some of a node's shards. With any other cause, the node loses all of its shards at
 * the same time.
 */
const VOLUNTARY: readonly NodeCause[] = ['drained', 'stopped', 'excluded', 'applicationFailed', 'detached'];

export interface ShardMove {
  readonly version: number;
  /** The time at which the map became active on this node, in monotonic milliseconds. */
  readonly at: number;
  readonly moved: number;
  /** The cause of the move. If there are several, this is the first. */
  readonly cause: NodeCause | 'rebalanced' | 'settingsChanged' | 'resized';
  readonly what: string;
  /** The node that `cause` refers to. */
  readonly node: string | undefined;
  readonly text: string;
}

interface WaitingMove {
  readonly at: number;
  readonly version: number;
  readonly moved: number;
  readonly shardCount: number;
  readonly resizeText: string | undefined;
  readonly hasNewSettings: boolean;
  readonly causes: Map<string, NodeCause>;
  /** The owners that are missing from the new map for a reason that is not known yet. */
  readonly unexplained: Map<string, Owner>;
  /** The owners that lost some of their shards while a move cap was in effect. They may have started to stop. */
  readonly shrinking: Set<string>;
}

export class ShardMoves {
  readonly #view: () => NodeView;
  readonly #waiting: WaitingMove[] = [];
  /** Nodes that failed this node's liveness checks while it was the leader. */
  readonly #unresponsive: Set<string> = new Set();
  /** The reason why each of these nodes has no shards. `boot` is undefined if this node never saw the node own any. */
  readonly #absent: Map<string, { readonly cause: NodeCause; readonly boot: Boot | undefined }> = new Map();
  #map: ShardMap | undefined;
  #isCaughtUp: boolean;

  constructor(view: () => NodeView, start?: NodeView) {
    this.#view = view;
    this.#map = start?.shardMap;
    this.#isCaughtUp = start?.holdsLease === true;
  }

  /**
   * False while a newly started node is still applying old log entries. Its first lease proves that it has the current
   * shard map. A non-member does not get a lease, and counts as caught up once it has found the cluster.
   */
  get isCaughtUp(): boolean {
    return this.#isCaughtUp;
  }

  /** Returns the deadline for the next call to {@link take}, or Infinity if no moves are pending. */
  nextDeadline(): number {
    return (this.#waiting[0]?.at ?? Number.POSITIVE_INFINITY) + CAUSE_WAIT_MS;
  }

  onEvent(event: NodeEvent, now: number): void {
    switch (event.kind) {
      case 'leaseGained':
        this.#isCaughtUp = true;
        this.#noteExcluded();
        return;
      case 'stateChanged':
        this.#isCaughtUp ||= event.to === 'Operational' && this.#view().kind === 'non-member';
        return;
      case 'roleChanged':
        this.#unresponsive.clear();
        return;
      case 'livenessChanged':
        if (event.alive) this.#unresponsive.delete(event.node);
        else this.#unresponsive.add(event.node);
        break;
      case 'shardMapChanged':
        if (this.#map !== undefined && this.#isCaughtUp) this.#onMap(this.#map, event.map, now);
        this.#map = event.map;
        this.#noteExcluded();
        break;
      case 'memberJoined':
      case 'memberUpdated':
        if (event.kind === 'memberJoined' && this.#isCaughtUp) this.#noteExcluded();
        if (event.member.tags.has(TAG_DRAINED)) this.#explain(event.member.name, 'drained');
        break;
      case 'memberLeft':
      case 'memberFailed':
        break;
      default:
        return;
    }
    this.#resolveCauses();
  }

  /**
   * Returns the moves whose cause is known or whose wait has timed out, oldest first. Pass Infinity to get all pending
   * moves.
   */
  take(now: number): ShardMove[] {
    const moves: ShardMove[] = [];
    for (let [move] = this.#waiting; move !== undefined; [move] = this.#waiting) {
      const isOpen = move.unexplained.size > 0 || (move.causes.size === 0 && move.shrinking.size > 0);
      if (isOpen && now < this.nextDeadline() && this.#waiting.length <= WAITING_MAX) break;
      for (const node of move.unexplained.keys()) move.causes.set(node, 'unknown');
      this.#waiting.shift();
      const described = describeMove(move);
      // A new map may not move any shards, for example after an election.
      if (described.moved > 0 || described.cause !== 'rebalanced') moves.push(described);
    }
    return moves;
  }

  #onMap(before: ShardMap, after: ShardMap, now: number): void {
    const view = this.#view();
    const { version: settingsVersion = 0, moveCap = 0 } = view.shardSettings ?? {};
    const { moved, losers, gainers } = compareMaps(before, after);
    const move: WaitingMove = {
      at: now,
      version: after.version,
      moved,
      shardCount: after.shardCount,
      resizeText: moved === 0 ? resizeText(before, after) : undefined,
      hasNewSettings: settingsVersion > before.version && settingsVersion < after.version,
      causes: new Map(),
      unexplained: new Map(),
      shrinking: new Set(),
    };
    const formerBoots = new Map(before.owners.map(({ node, boot }) => [node, boot]));
    for (const { node, boot } of after.owners) {
      const formerBoot = formerBoots.get(node);
      if (formerBoot === undefined) move.causes.set(node, this.#causeOfArrival(node, boot));
      else if (formerBoot !== boot) move.causes.set(node, causeOfNewBoot(formerBoot, boot));
    }
    const remaining = new Set(after.owners.map(({ node }) => node));
    const causeOfLoss = this.#causesOfLoss(view);
    for (const owner of before.owners) {
      const { node, boot } = owner;
      if (!remaining.has(node)) {
        move.unexplained.set(node, owner);
        this.#noteAbsent(node, 'unknown', boot);
      } else if (losers.has(node) && !move.causes.has(node)) {
        const cause = causeOfLoss(node);
        if (cause !== undefined && VOLUNTARY.includes(cause)) move.causes.set(node, cause);
        // A node that is stopping stays in the map if moves are capped, or while it holds some shards (O-33).
        else if (moveCap > 0 || (losers.size === 1 && isLeftShort(after, node, gainers))) move.shrinking.add(node);
      } else if (moveCap === 0 && moved > 0) {
        // The node has stopped losing shards, so its earlier loss must not delay the report of this move.
        for (const { shrinking } of this.#waiting) shrinking.delete(node);
      }
    }
    this.#waiting.push(move);
  }

  /**
   * Returns the reason why a node has gained shards. The node's return also explains an earlier loss that gossip never
   * reported.
   */
  #causeOfArrival(node: string, boot: Boot): NodeCause {
    for (const { unexplained, causes } of this.#waiting) {
      const owner = unexplained.get(node);
      if (owner === undefined) continue;
      unexplained.delete(node);
      causes.set(node, owner.boot === boot ? 'leaseExpired' : isSameProcess(owner.boot, boot) ? 'detached' : 'failed');
    }
    const absent = this.#absent.get(node);
    this.#absent.delete(node);
    if (absent === undefined) return 'joined';
    const formerBoot = absent.boot ?? boot;
    return formerBoot === boot ? (RETURN_CAUSES[absent.cause] ?? 'returned') : causeOfNewBoot(formerBoot, boot);
  }

  #resolveCauses(): void {
    const nodes = this.#waiting.flatMap(({ unexplained, shrinking }) => [...unexplained.keys(), ...shrinking]);
    if (nodes.length === 0) return;
    const causeOfLoss = this.#causesOfLoss(this.#view());
    for (const node of new Set(nodes)) {
      const cause = causeOfLoss(node);
      if (cause !== undefined) this.#explain(node, cause);
    }
  }

  #explain(node: string, cause: NodeCause): void {
    for (const { unexplained, shrinking, causes } of this.#waiting) {
      const wasUnexplained = unexplained.delete(node);
      const wasShrinking = !wasUnexplained && shrinking.delete(node);
      if (wasUnexplained || (wasShrinking && VOLUNTARY.includes(cause))) causes.set(node, cause);
    }
    if (this.#map?.owners.some((owner) => owner.node === node) !== true)
      this.#noteAbsent(node, cause, this.#absent.get(node)?.boot);
  }

  /**
   * A node may have been excluded before it joined, or before this node started, so no move has revealed it. Its boot
   * does not matter, because a restart would not have given it shards.
   */
  #noteExcluded(): void {
    for (const node of this.#view().shardSettings?.excluded ?? []) this.#noteAbsent(node, 'excluded', undefined);
  }

  #noteAbsent(node: string, cause: NodeCause, boot: Boot | undefined): void {
    this.#absent.set(node, { cause, boot });
    const [oldest = ''] = this.#absent.keys();
    if (this.#absent.size > ABSENT_MAX) this.#absent.delete(oldest);
  }

  #causesOfLoss(view: NodeView): (node: string) => NodeCause | undefined {
    const members = new Map(view.members.map((member) => [member.name, member]));
    const excluded = new Set<string>(view.shardSettings?.excluded);
    return (node) => {
      const member = members.get(node);
      const isSelf = node === view.id;
      if ((isSelf ? view : member)?.isRemoved === true) return 'removed';
      if (member?.status === 'left' || member?.status === 'leaving') return 'stopped';
      if (member?.status === 'failed' || this.#unresponsive.has(node)) return 'failed';
      if (member?.tags.has(TAG_DRAINED) === true) return 'drained';
      if (isSelf && (view.state === 'Draining' || view.state === 'Stopping')) return 'stopped';
      if (excluded.has(node)) return 'excluded';
      if (member?.tags.has(TAG_ATTACHMENT) === true) return 'detached';
      if (applicationState((name) => member?.tags.get(name)) === 'down') return 'applicationFailed';
      return isSelf && !view.holdsLease ? 'leaseExpired' : undefined;
    };
  }
}

function causeOfNewBoot(before: Boot, after: Boot): NodeCause {
  return isSameProcess(before, after) ? 'attached' : 'restarted';
}

function describeMove({ at, version, moved, shardCount, causes, ...move }: WaitingMove): ShardMove {
  const groups = (Object.keys(NODE_CAUSES) as NodeCause[])
    .map((cause) => ({ cause, nodes: [...causes.keys()].filter((node) => causes.get(node) === cause) }))
    .filter(({ nodes }) => nodes.length > 0);
  const describe = (reason: string): string =>
    move.resizeText ?? `${moved} of ${shardCount} shards changed owner: ${reason}`;
  const [first] = groups;
  if (first === undefined) {
    const other = move.hasNewSettings ? 'settingsChanged' : 'rebalanced';
    const text = describe(move.hasNewSettings ? 'the shard settings changed' : 'the shards were rebalanced');
    const cause = move.resizeText === undefined ? other : 'resized';
    return { at, version, moved, cause, what: 'balance', node: undefined, text };
  }
  const reasons = groups.map(
    ({ cause, nodes }) => `${formatList(nodes, NAMED_MAX)} ${NODE_CAUSES[cause][nodes.length > 1 ? 2 : 1]}`,
  );
  const { cause, nodes } = first;
  return { at, version, moved, cause, what: NODE_CAUSES[cause][0], node: nodes[0], text: describe(reasons.join('; ')) };
}

function resizeText(before: ShardMap, { shardCount, nextShardCount }: ShardMap): string | undefined {
  if (nextShardCount === before.nextShardCount) return undefined;
  if (nextShardCount !== undefined) return `the number of shards is changing from ${shardCount} to ${nextShardCount}`;
  return `the number of shards ${shardCount === before.shardCount ? 'remains' : 'is now'} ${shardCount}`;
}

/** Returns true if `node` has clearly fewer shards than a node that gained some, so the move did not even them out. */
function isLeftShort({ owners, ownerOf }: ShardMap, node: string, gainers: Nodes): boolean {
  const counts = new Map<string | undefined, number>();
  for (const owner of ownerOf) counts.set(owners[owner]?.node, (counts.get(owners[owner]?.node) ?? 0) + 1);
  return [...gainers].some((gainer) => (counts.get(gainer) ?? 0) > (counts.get(node) ?? 0) + 1);
}

/** Counts the shards that moved to another node, and collects their previous and new owners. */
function compareMaps(before: ShardMap, after: ShardMap): { moved: number; losers: Nodes; gainers: Nodes } {
  let moved = 0;
  const losers = new Set<string | undefined>();
  const gainers = new Set<string | undefined>();
  for (const shared of sharedShards(before, after))
    for (let at = 0; at < shared.count; at++) {
      const was = before.owners[before.ownerOf[shared.before + at] ?? -1];
      const is = after.owners[after.ownerOf[shared.after + at] ?? -1];
      if (was?.node === is?.node) continue;
      moved += 1;
      losers.add(was?.node);
      gainers.add(is?.node);
    }
  return { moved, losers, gainers };
}
