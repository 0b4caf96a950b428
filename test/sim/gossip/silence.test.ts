/**
 * Has one member check another, as a leader does when a lease holder falls silent. Each trial ends before a suspicion
 * can expire, so any failure in it is the check's verdict.
 */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { form, settle } from './measures.ts';
import type { GossipNode } from './node.ts';
import type { GossipWorld } from './world.ts';

/** The default lease, minus the time that the leader takes to notice the silence. */
const LEASE_LEFT_MS = 2_300;
const TRIAL_MS = 3_800;
const SEEDS = 2;

interface Roles {
  readonly world: GossipWorld;
  readonly leader: GossipNode;
  readonly silent: GossipNode;
  readonly other: GossipNode;
}

type Fault = (roles: Roles) => void;

function cut(isCut: (roles: Roles, from: GossipNode, to: GossipNode) => boolean): Fault {
  return (roles) => {
    roles.world.isCut = (from, to) => isCut(roles, from, to);
  };
}

function hold(role: 'leader' | 'silent', how: 'pause' | 'clog', ms: number): Fault {
  return ({ world, [role]: node }) => {
    world[how](node);
    world.after(ms, () => (how === 'pause' ? world.resume(node) : world.unclog(node)));
  };
}

const involves = (node: GossipNode, ...ends: readonly GossipNode[]): boolean => ends.includes(node);
const cutFromLeader = cut(({ leader, silent }, ...ends) => involves(leader, ...ends) && involves(silent, ...ends));
const reachedByOne = cut(({ silent, other }, ...ends) => involves(silent, ...ends) && !involves(other, ...ends));

/** With only one path to the member, a loss of 30% occasionally closes it, for the suspicion mechanism too. */
const HARMLESS: Readonly<Record<string, readonly [fault: Fault, lossMax: number]>> = {
  'is healthy': [() => undefined, 0.3],
  'pauses for 2 s': [hold('silent', 'pause', 1_700), 0.3],
  'is cut off from the leader': [cutFromLeader, 0.1],
  'does not hear the leader': [cut(({ leader, silent }, from, to) => from === leader && to === silent), 0.1],
  'is reached by only one member': [reachedByOne, 0.1],
  'is reached only by a member that the leader does not reach': [
    cut(({ leader, silent, other }, ...ends) =>
      involves(other, ...ends) ? involves(leader, ...ends) : involves(silent, ...ends),
    ),
    0.3,
  ],
  'has a leader that is cut off': [cut(({ leader }, ...ends) => involves(leader, ...ends)), 0.3],
  'has a leader that hears nobody': [cut(({ leader }, _from, to) => to === leader), 0.3],
  'has a leader whose network stalls': [hold('leader', 'clog', 3_000), 0.3],
  'pauses, and has a leader whose network stalls before it resumes': [
    (roles) => {
      hold('silent', 'pause', 1_700)(roles);
      roles.world.after(1_300, () => hold('leader', 'clog', 2_000)(roles));
    },
    0.3,
  ],
  'pauses together with the leader': [
    (roles) => {
      hold('silent', 'pause', 3_000)(roles);
      roles.world.after(1_000, () => hold('leader', 'pause', 1_900)(roles));
    },
    0.3,
  ],
};

/** Returns the times at which members declared anybody dead. */
function trial(world: GossipWorld, fault: Fault, leaseLeftMs: number = LEASE_LEFT_MS): number[] {
  const first = world.below(world.nodes.length);
  const [leader, silent, other] = [0, 1, 2].map((at) => world.nodes[(first + at) % world.nodes.length]);
  assert.ok(leader !== undefined && silent !== undefined && other !== undefined);
  const startedAt = world.now;
  const deaths: number[] = [];
  const end = world.watch(({ at, event }) => void (event.kind === 'memberLeft' && deaths.push(at - startedAt)));
  fault({ world, leader, silent, other });
  world.give(leader, { kind: 'silence', node: silent.name, until: world.now + leaseLeftMs });
  world.run(TRIAL_MS);
  end();
  world.heal();
  return deaths;
}

for (const count of [3, 12])
  describe(`a silent member among ${count}`, () => {
    for (const [title, [fault, lossMax]] of Object.entries(HARMLESS))
      it(`is not declared dead if it ${title}`, () => {
        for (let seed = 1; seed <= SEEDS; seed++) {
          const formed = form(count, { seed });
          for (const loss of [0, lossMax]) {
            formed.world.loss = loss;
            assert.deepEqual(trial(formed.world, fault), [], `seed ${seed}, loss ${loss}`);
            formed.world.loss = 0;
            settle(formed);
          }
        }
      });

    it('is not declared dead if it is cut off from the leader, and its lease is short', () => {
      const formed = form(count, { seed: 1 });
      for (let round = 0; round < 10; round++) {
        formed.world.loss = 0.2;
        assert.deepEqual(trial(formed.world, cutFromLeader, 700), []);
        formed.world.loss = 0;
        settle(formed);
      }
    });

    it('is dead for everyone when its lease ends, if its host is off', () => {
      for (let seed = 1; seed <= SEEDS; seed++) {
        const deaths = trial(form(count, { seed }).world, ({ world, silent }) => world.cutPower(silent));
        assert.equal(deaths.length, count - 1);
        for (const at of deaths) assert.ok(at >= LEASE_LEFT_MS - 1 && at < LEASE_LEFT_MS + 10, `${at} ms`);
      }
    });
  });
