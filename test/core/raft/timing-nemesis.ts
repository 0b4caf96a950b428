/**
 * Changes the timing in both directions while it threatens the leader lease (raft.md 7.5). A change is dangerous when
 * only some voters know about it, so each one is followed by a fault that separates those voters from the others.
 */
import { randomBelow, randomBetween } from '../../../src/base/random.ts';
import type { MemberId } from '../../../src/model/ids.ts';
import { encodeCommand } from '../../../src/wire/command/command.ts';
import type { Node, World } from './world.ts';

const ELECTION_TIMEOUTS_MS = [150, 150, 250, 900, 900];

/** Returns an entry that changes the election timeout in a single step, which is the hardest case for the core. */
export function timingCommand(electionMs: number, heartbeatMs = 30): Uint8Array {
  const timing = { leaseMs: 5_000, clockDrift: 0.02, heartbeatMs, electionMs };
  const longest = { longestLeaseMs: timing.leaseMs, longestElectionMs: electionMs };
  return encodeCommand({
    kind: 'timing',
    record: { timing, ...longest, isAdaptive: false, cause: 'operator', changedMs: 0 },
  });
}

export function proposeTiming(world: World, leader: Node): void {
  const electionMs = ELECTION_TIMEOUTS_MS[randomBelow(world.random, ELECTION_TIMEOUTS_MS.length)] as number;
  world.ask(leader.id, (requestId) => ({ kind: 'propose', requestId, items: [timingCommand(electionMs)] }));
}

export class TimingNemesis {
  readonly #world: World;
  readonly #untilMs: number;

  constructor(world: World, untilMs: number) {
    this.#world = world;
    this.#untilMs = untilMs;
  }

  begin(): void {
    this.#after(randomBetween(this.#world.random, 100, 400), () => {
      const leader = this.#world.leader();
      if (leader?.raft?.isReady === true) this.#change(leader);
      else this.begin();
    });
  }

  #change(leader: Node): void {
    const world = this.#world;
    const { random } = world;
    const others = world.running().filter((node) => node !== leader);
    const uninformed = this.#some(others, 0.4);
    // These voters still respond to heartbeats, but do not receive the entry.
    world.filter = (from, to, message) => !(from === leader.id && uninformed.has(to) && message.kind === 'appendReq');
    // The leader does not learn that these voters have the entry.
    if (random.next() < 0.3) for (const id of this.#some(others, 0.7)) world.cut(id, leader.id);
    proposeTiming(world, leader);
    this.#after(randomBetween(random, 5, 100), () => {
      for (const { id } of others) if (!uninformed.has(id)) this.#separate(leader.id, id);
      for (const id of this.#some(others, 0.3)) {
        world.crash(id);
        world.start(id);
      }
      this.#after(randomBetween(random, 0, 900), () => {
        world.partition([[leader.id]]);
        this.#after(randomBetween(random, 300, 1_000), () => {
          world.heal();
          world.filter = undefined;
          this.begin();
        });
      });
    });
    world.at(Math.max(0, this.#untilMs - world.now), () => {
      world.filter = undefined;
    });
  }

  #some(nodes: readonly Node[], share: number): ReadonlySet<MemberId> {
    return new Set(nodes.filter(() => this.#world.random.next() < share).map(({ id }) => id));
  }

  #separate(a: MemberId, b: MemberId): void {
    this.#world.cut(a, b);
    this.#world.cut(b, a);
  }

  #after(ms: number, act: () => void): void {
    this.#world.at(ms, () => {
      if (this.#world.now < this.#untilMs) act();
    });
  }
}
