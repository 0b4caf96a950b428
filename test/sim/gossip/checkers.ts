/**
 * The invariants of every gossip history (testing.md 4, G-1 to G-4, G-10). The checkers observe the state machines from
 * outside, through their events and their public state.
 */
import { strict as assert } from 'node:assert';
import { equalBytes } from '../../../src/base/bytes.ts';
import type { SwimEvent, SwimMember } from '../../../src/core/swim/messages.ts';
import type { GossipNode } from './node.ts';
import type { GossipWorld, Observation } from './world.ts';

interface Held {
  readonly incarnation: number;
  readonly state: SwimMember['state'];
}

/** The maximum size of an outgoing datagram in bytes (memberlist's UDPBufferSize). */
const DATAGRAM_BYTES_MAX = 1_400;

/** The maximum time that a response can be in flight, including TCP retransmissions. */
const ANSWER_MS = 2_000;

/** The parts of a world that the checkers need while it runs. */
export type Watched = Pick<GossipWorld, 'nodes' | 'watch'>;

export class GossipCheckers {
  /** The state that each process last reported for each member. */
  readonly #held: WeakMap<GossipNode, Map<string, Held>> = new WeakMap();
  /** The highest incarnation that any process with a given name has assigned to itself. */
  readonly #own: Map<string, number> = new Map();
  /** The members that each process has forgotten some time after their death. */
  readonly #forgotten: WeakMap<GossipNode, Map<string, number>> = new WeakMap();
  /**
   * The number of members that returned long after their entry was dropped. They must have returned themselves, and not
   * through stale gossip from a paused node.
   */
  forgottenReturns = 0;
  /** The number of transitions from dead or left to alive, each with a new incarnation chosen by the member itself. */
  returns = 0;
  events = 0;
  mostQueued = 0;

  constructor(world: Watched) {
    world.watch((seen) => this.#onEvent(world, seen));
  }

  /** Checks G-10, and runs each state machine's self-check. */
  atRest(world: GossipWorld): void {
    const names = world.nodes.length;
    for (const { swim, name } of world.up) {
      swim.check();
      const { broadcastsQueued } = swim.stats;
      this.mostQueued = Math.max(this.mostQueued, broadcastsQueued);
      assert.ok(swim.memberCount <= names, `${name} knows ${swim.memberCount} members of ${names}`);
      assert.ok(broadcastsQueued <= 2 * names, `${name} queues ${broadcastsQueued} broadcasts about ${names} members`);
    }
    assert.ok(world.longestDatagram <= DATAGRAM_BYTES_MAX, `a datagram of ${world.longestDatagram} bytes`);
  }

  #onEvent(world: Watched, { at, observer, event }: Observation): void {
    this.events += 1;
    if (event.kind === 'refuted') this.#raise(observer.name, event.incarnation);
    if (!('member' in event) || event.kind === 'datagramsBlocked') return;
    const { member } = event;
    if (member.name === observer.name) this.#raise(member.name, member.incarnation);
    this.#ownIncarnation(world, observer, event);
    const rows = this.#held.get(observer) ?? new Map<string, Held>();
    this.#held.set(observer, rows);
    const before = rows.get(member.name);
    if (event.kind === 'memberRemoved') {
      rows.delete(member.name);
      const forgotten = this.#forgotten.get(observer) ?? new Map<string, number>();
      this.#forgotten.set(observer, forgotten.set(member.name, member.incarnation));
      return;
    }
    rows.set(member.name, member);
    if (before === undefined) {
      const old = this.#forgotten.get(observer)?.get(member.name);
      if (old === undefined || member.state !== 'alive') return;
      // The member's response may have been in flight when it exited.
      const isThere = world.nodes.some(
        ({ name, isUp, endedAt }) => name === member.name && (isUp || at - endedAt < ANSWER_MS),
      );
      assert.ok(
        isThere || member.incarnation > old,
        `${observer.name} re-added the departed member ${member.name} at ${member.incarnation}, after forgetting it at ${old}`,
      );
      this.forgottenReturns += 1;
      return;
    }
    // Check G-3.
    assert.ok(
      member.incarnation >= before.incarnation,
      `${observer.name} lowered ${member.name} from incarnation ${before.incarnation} to ${member.incarnation}`,
    );
    // Check G-2.
    if (event.kind !== 'memberJoined') return;
    assert.ok(before.state === 'dead' || before.state === 'left', `${member.name} joined while ${before.state}`);
    assert.ok(
      member.incarnation > before.incarnation,
      `${observer.name} marked the dead member ${member.name} alive without a refutation from it`,
    );
    this.returns += 1;
  }

  /**
   * Checks G-3: only a member itself creates its incarnations, so no node may hold an incarnation that the member never
   * had.
   */
  #ownIncarnation(world: Watched, observer: GossipNode, event: SwimEvent & { readonly member: SwimMember }): void {
    const { name, incarnation } = event.member;
    // A metadata update raises the incarnation without emitting a local event.
    if (incarnation > (this.#own.get(name) ?? 0)) {
      for (const node of world.nodes) if (node.name === name) this.#raise(name, node.swim.self.incarnation);
    }
    const highest = this.#own.get(name) ?? 0;
    assert.ok(
      incarnation <= highest,
      `${observer.name} has ${name} at incarnation ${incarnation}, but it never exceeded ${highest}`,
    );
  }

  #raise(name: string, incarnation: number): void {
    this.#own.set(name, Math.max(this.#own.get(name) ?? 0, incarnation));
  }
}

/**
 * Returns whether every live node considers exactly the live nodes alive, with the correct addresses and metadata.
 * Incarnations may differ.
 */
export function isAgreed(world: GossipWorld): boolean {
  const { up } = world;
  // Do the cheap check first.
  if (up.some(({ swim }) => swim.stats.membersAlive !== up.length || swim.stats.membersSuspect > 0)) return false;
  return up.every(({ swim }) =>
    up.every((node) => {
      const seen = swim.member(node.name);
      return seen?.state === 'alive' && equalBytes(seen.meta, node.swim.self.meta) && sameHost(seen, node.swim.self);
    }),
  );
}

/** Returns whether the nodes agree as in `isAgreed`, and on incarnations as well (G-1). */
export function isConverged(world: GossipWorld): boolean {
  const { up } = world;
  return (
    isAgreed(world) &&
    up.every(({ swim }) => up.every((node) => swim.member(node.name)?.incarnation === node.swim.self.incarnation))
  );
}

/** Throws with the nodes' differing views if they have not converged. */
export function assertConverged(world: GossipWorld): void {
  const faults = world.up.flatMap(({ name, swim }) =>
    world.nodes.flatMap((node) => {
      const seen = swim.member(node.name);
      const isSeen = seen?.state === 'alive' || seen?.state === 'suspect';
      const own = node.swim.self.incarnation;
      if (!node.isUp)
        return isSeen ? [`${name} sees ${node.name}, which is gone, ${seen.state} at ${seen.incarnation}`] : [];
      return seen?.state === 'alive' && seen.incarnation === own
        ? []
        : [`${name} sees ${node.name} of ${own} as ${seen?.state} at ${seen?.incarnation}`];
    }),
  );
  assert.equal(faults.length, 0, `${faults.length} differences: ${faults.slice(0, 20).join('; ')}`);
}

function sameHost(a: SwimMember, b: SwimMember): boolean {
  return a.address.port === b.address.port && equalBytes(a.addressBytes, b.addressBytes);
}
