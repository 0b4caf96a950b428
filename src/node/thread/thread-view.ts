/**
 * Sends a node's view to another thread as a delta. A full copy would be wasteful, because a shard map takes 100 kB,
 * and even with a thousand members, usually only the `lastHeard` times change.
 */
import { present } from '../../base/assert.ts';
import type { MemberView, NodeView } from '../../model/node/node-view.ts';
import type { ShardMap } from '../../model/shards/shard-map.ts';

export interface ViewDelta {
  /**
   * The version number of the view after this response is applied. The reader sends it back as `basis` in its next
   * request.
   */
  readonly edition: number;
  readonly rest: Omit<NodeView, 'members' | 'shardMap'>;
  /** The new shard map, or undefined if it has not changed. */
  readonly shardMap: { readonly value: ShardMap | undefined } | undefined;
  readonly members: MembersDelta;
}

type MembersDelta =
  | { readonly kind: 'all'; readonly members: readonly MemberView[] }
  /** The list has the same members in the same order. */
  | {
      readonly kind: 'changes';
      readonly changed: readonly (readonly [index: number, member: MemberView])[];
      /** The time at which each member was last heard from, or NaN if never. */
      readonly lastHeard: Float64Array;
    };

/** Produces the deltas for one reader, in the node's thread. */
export class ViewSender {
  #edition = 0;
  #sent: NodeView | undefined;

  /** Returns the delta for a view. `basis` is the version number of the reader's view, or 0 if it has none. */
  respond(view: NodeView, basis: number): ViewDelta {
    const before = basis === this.#edition ? this.#sent : undefined;
    this.#edition += 1;
    this.#sent = view;
    const { members, shardMap, ...rest } = view;
    return {
      edition: this.#edition,
      rest,
      shardMap: before !== undefined && before.shardMap === shardMap ? undefined : { value: shardMap },
      members: diffMembers(members, before?.members),
    };
  }
}

/** Applies the deltas in the application's thread. */
export class ViewReceiver {
  #edition = 0;
  #view: NodeView | undefined;

  get edition(): number {
    return this.#edition;
  }

  /** The most recently received view. */
  get view(): NodeView {
    return present(this.#view, 'the node view must not be read before the thread has sent one');
  }

  /** Called when the thread has exited without a final view. The node then neither serves nor leads. */
  markStopped(): void {
    if (this.#view === undefined) return;
    this.#view = { ...this.#view, state: 'Stopping', role: 'Unknown', leader: undefined, holdsLease: false };
  }

  take({ edition, rest, shardMap, members }: ViewDelta): NodeView {
    this.#edition = edition;
    this.#view = {
      ...rest,
      shardMap: shardMap === undefined ? this.#view?.shardMap : shardMap.value,
      members: members.kind === 'all' ? members.members : changedMembers(this.view.members, members),
    };
    return this.#view;
  }
}

function diffMembers(members: readonly MemberView[], before: readonly MemberView[] | undefined): MembersDelta {
  const isSameList =
    before?.length === members.length && members.every((member, index) => member.name === before[index]?.name);
  if (before === undefined || !isSameList) return { kind: 'all', members };
  const changed: [number, MemberView][] = [];
  const lastHeard = new Float64Array(members.length);
  for (const [index, member] of members.entries()) {
    lastHeard[index] = member.lastHeard ?? Number.NaN;
    if (!isSame(member, present(before[index], 'the old and new member lists must have the same length')))
      changed.push([index, member]);
  }
  return { kind: 'changes', changed, lastHeard };
}

/** Compares the members, ignoring `lastHeard`. */
function isSame(a: MemberView, b: MemberView): boolean {
  return (
    a.status === b.status &&
    a.tags === b.tags &&
    a.tagsComplete === b.tagsComplete &&
    a.isRemoved === b.isRemoved &&
    a.address === b.address &&
    a.versions === b.versions &&
    a.raft === b.raft &&
    a.memberId === b.memberId &&
    a.knownSince === b.knownSince
  );
}

function changedMembers(
  before: readonly MemberView[],
  { changed, lastHeard }: Extract<MembersDelta, { kind: 'changes' }>,
): MemberView[] {
  const members = [...before];
  for (const [index, member] of changed) members[index] = member;
  return members.map((member, index) => {
    const at = lastHeard[index] ?? Number.NaN;
    const heard = Number.isNaN(at) ? undefined : at;
    return member.lastHeard === heard ? member : { ...member, lastHeard: heard };
  });
}
