/** Tests how a leader changes the membership of its Raft group. See raft.md 9.4. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  type AutopilotInput,
  isViable,
  nextChange,
  successor,
} from '../../../../src/core/cluster/voters/autopilot-plan.ts';
import { planStops, type StoppingVoter } from '../../../../src/core/cluster/voters/stop-plan.ts';
import type { MemberId, NodeId } from '../../../../src/model/ids.ts';
import { nodeIdOf } from '../../../../src/model/ids.ts';
import { type Configuration, EMPTY_CONFIGURATION } from '../../../../src/model/cluster/log.ts';
import type { MembershipChange } from '../../../../src/core/raft/messages.ts';

const NOW = 1_000_000;

function member(name: string, dataId = '0'): MemberId {
  return `${name}@${dataId.repeat(16)}` as MemberId;
}

const [A, B, C, D, E, F] = ['a', 'b', 'c', 'd', 'e', 'f'].map((name) => member(name)) as [
  MemberId,
  MemberId,
  MemberId,
  MemberId,
  MemberId,
  MemberId,
];

interface Scenario
  extends Partial<Omit<AutopilotInput, 'configuration' | 'candidates' | 'isCaughtUp' | 'absentForMs'>> {
  readonly voters?: readonly MemberId[];
  readonly learners?: readonly MemberId[];
  /** The nodes that are alive and eligible to vote, longest uptime first. */
  readonly alive?: readonly MemberId[];
  readonly caughtUp?: readonly MemberId[];
  readonly absent?: Readonly<Record<string, number>>;
}

function facts(scenario: Scenario): AutopilotInput {
  const { voters = [A], learners = [], alive = [A], caughtUp = [], absent = {}, ...rest } = scenario;
  return {
    self: A,
    now: NOW,
    votersWanted: 5,
    votersMin: 0,
    declaredSize: 0,
    isAutoJoin: true,
    isPaused: false,
    isRestarting: false,
    zoneOf: () => '',
    priorityOf: () => 0,
    isUnfit: () => false,
    hasLeft: () => false,
    isDeparting: () => false,
    isStalled: () => false,
    isOverdue: () => false,
    isUnreachable: () => false,
    presence: (one) => (absent[one] === undefined ? 'running' : 'stopped'),
    retiring: new Set(),
    excluded: new Set(),
    wanted: new Set(),
    isNewCluster: true,
    lastChangeAt: Number.NEGATIVE_INFINITY,
    evenSince: undefined,
    configuration: { ...EMPTY_CONFIGURATION, voters: [...voters].sort(), learners: [...learners].sort() },
    candidates: alive.map((one, i) => ({ member: one, aliveSince: i })),
    isCaughtUp: (one) => caughtUp.includes(one),
    absentForMs: (one) => absent[one] ?? 0,
    ...rest,
  };
}

function change(scenario: Scenario): MembershipChange | undefined {
  return nextChange(facts(scenario));
}

function after(configuration: Configuration, change: MembershipChange): Configuration {
  if (change.kind === 'exchange') {
    const { promote, remove } = change;
    const voters = [...configuration.voters.filter((one) => !remove.includes(one)), ...promote].sort();
    return { ...configuration, voters, learners: configuration.learners.filter((one) => !promote.includes(one)) };
  }
  const { kind, member: who } = change;
  const voters = configuration.voters.filter((one) => one !== who);
  const learners = configuration.learners.filter((one) => one !== who);
  if (kind === 'promote') voters.push(who);
  if (kind === 'addLearner' || kind === 'demote') learners.push(who);
  return { ...configuration, voters: voters.sort(), learners: learners.sort() };
}

function formatChange(change: MembershipChange): string {
  if (change.kind !== 'exchange') return `${change.kind} ${nodeIdOf(change.member)}`;
  const signed = [
    ...change.promote.map((one) => `+${nodeIdOf(one)}`),
    ...change.remove.map((one) => `-${nodeIdOf(one)}`),
  ];
  return `exchange ${signed.join(' ')}`;
}

/** Runs the planner until it is stable, assuming that every change takes effect and every learner catches up. */
function settle(scenario: Scenario): { readonly configuration: Configuration; readonly steps: readonly string[] } {
  let current = facts(scenario);
  const steps: string[] = [];
  for (let i = 0; i < 40; i++) {
    const next = nextChange({ ...current, isCaughtUp: () => true });
    if (next === undefined) return { configuration: current.configuration, steps };
    steps.push(formatChange(next));
    current = { ...current, configuration: after(current.configuration, next) };
  }
  throw new Error(`it never rests: ${steps.join(', ')}`);
}

describe('growing the group', () => {
  it('goes from one voter to three and then five, adding each as a learner first, and then stops', () => {
    const { configuration, steps } = settle({ alive: [A, B, C, D, E] });
    assert.deepEqual(configuration.voters, [A, B, C, D, E]);
    assert.deepEqual(configuration.learners, []);
    assert.deepEqual(steps, [
      'addLearner b',
      'addLearner c',
      'exchange +b +c',
      'addLearner d',
      'addLearner e',
      'exchange +d +e',
    ]);
  });

  it('keeps one voter and a standby learner with two nodes', () => {
    const { configuration } = settle({ alive: [A, B] });
    assert.deepEqual([configuration.voters, configuration.learners], [[A], [B]]);
  });

  it('keeps three voters and a standby learner with four nodes', () => {
    const { configuration } = settle({ alive: [A, B, C, D] });
    assert.deepEqual([configuration.voters, configuration.learners], [[A, B, C], [D]]);
  });

  it('defers a node added by an operator while there are enough learners, without blocking their promotion', () => {
    const scenario: Scenario = { learners: [B, C, D, E], alive: [A, B, C, D, E, F], wanted: new Set(['f' as NodeId]) };
    assert.equal(change(scenario), undefined);
    assert.deepEqual(change({ ...scenario, caughtUp: [B, C, D, E] }), {
      kind: 'exchange',
      promote: [B, C, D, E],
      remove: [],
    });
    assert.deepEqual(change({ ...scenario, voters: [A, B, C, D, E], learners: [] }), { kind: 'addLearner', member: F });
  });

  it('stops at the desired number of voters', () => {
    const { configuration } = settle({ alive: [A, B, C, D, E, F], votersWanted: 3 });
    assert.deepEqual([configuration.voters, configuration.learners], [[A, B, C], []]);
  });

  it('promotes a pair in one step, and only after both have caught up', () => {
    const scenario: Scenario = { alive: [A, B, C], learners: [B, C] };
    assert.equal(change({ ...scenario, caughtUp: [B] }), undefined);
    assert.deepEqual(change({ ...scenario, caughtUp: [B, C] }), { kind: 'exchange', promote: [B, C], remove: [] });
  });

  it('promotes a single learner if the number of voters is even', () => {
    assert.deepEqual(change({ alive: [A, B, C], voters: [A, B], learners: [C], caughtUp: [C] }), {
      kind: 'exchange',
      promote: [C],
      remove: [],
    });
  });

  it('waits between changes and for learners to be stable once the cluster is a minute old', () => {
    const scenario: Scenario = {
      alive: [A, B, C, D, E],
      voters: [A, B, C],
      learners: [D, E],
      caughtUp: [D, E],
      isNewCluster: false,
    };
    assert.equal(change({ ...scenario, lastChangeAt: NOW - 29_000 }), undefined);
    assert.deepEqual(change({ ...scenario, lastChangeAt: NOW - 31_000 }), {
      kind: 'exchange',
      promote: [D, E],
      remove: [],
    });
    const young = facts({ ...scenario, lastChangeAt: NOW - 31_000 });
    const candidates = young.candidates.map((one) => ({ ...one, aliveSince: NOW - 5_000 }));
    assert.equal(nextChange({ ...young, candidates }), undefined);
  });

  it('makes no automatic changes without auto-join', () => {
    assert.equal(change({ alive: [A, B, C], isAutoJoin: false }), undefined);
  });
});

describe('a node added by an operator', () => {
  it('becomes a learner and then a voter, even without auto-join', () => {
    const scenario: Scenario = { alive: [A, B], isAutoJoin: false, wanted: new Set(['b' as NodeId]) };
    assert.deepEqual(change(scenario), { kind: 'addLearner', member: B });
    assert.equal(change({ ...scenario, learners: [B] }), undefined);
    assert.deepEqual(change({ ...scenario, learners: [B], caughtUp: [B] }), { kind: 'promote', member: B });
    assert.equal(change({ ...scenario, voters: [A, B] }), undefined);
  });
});

describe('shrinking the group', () => {
  it('removes an excluded voter even below the declared minimum, but not a voter that is merely stopping', () => {
    const scenario: Scenario = { alive: [A, B, C], voters: [A, B, C], retiring: new Set([B]), votersMin: 3 };
    assert.equal(change(scenario), undefined);
    assert.deepEqual(change({ ...scenario, excluded: new Set([B]) }), {
      kind: 'remove',
      member: B,
    });
  });

  it('keeps an excluded voter if removing it would break the quorum', () => {
    const scenario: Scenario = {
      alive: [A, B],
      voters: [A, B, C],
      retiring: new Set([B]),
      excluded: new Set([B]),
      absent: { [C]: 5_000 },
    };
    assert.notEqual(change(scenario)?.kind, 'remove');
  });

  it('immediately removes a learner that is stopping, but never the leader itself', () => {
    assert.deepEqual(change({ alive: [A, B], learners: [B], retiring: new Set([B]) }), { kind: 'remove', member: B });
    assert.notDeepEqual(change({ alive: [A, B, C], voters: [A, B, C], retiring: new Set([A]) }), {
      kind: 'remove',
      member: A,
    });
  });

  it('demotes the newest of an even number of voters after two seconds, but never the leader', () => {
    const scenario: Scenario = { alive: [B, A], voters: [A, B], learners: [] };
    assert.equal(change({ ...scenario, evenSince: NOW - 1_000 }), undefined);
    assert.deepEqual(change({ ...scenario, evenSince: NOW - 2_000 }), { kind: 'demote', member: B });
  });

  it('keeps an even number of voters at or below the declared minimum', () => {
    assert.equal(change({ alive: [B, A], voters: [A, B], evenSince: NOW - 60_000, votersMin: 3 }), undefined);
    const dead: Scenario = { alive: [A, B, C], voters: [A, B, C, D], absent: { [D]: 120_000 }, isNewCluster: false };
    assert.deepEqual(change({ ...dead, votersMin: 3 }), { kind: 'remove', member: D });
    assert.equal(change({ ...dead, votersMin: 5 }), undefined);
  });

  it('keeps an even number of voters while one is absent, because a demotion could break the quorum', () => {
    assert.equal(change({ alive: [A], voters: [A, B], evenSince: NOW - 60_000, absent: { [B]: 50_000 } }), undefined);
  });

  it('removes a learner that has been absent for 30 seconds', () => {
    assert.equal(change({ learners: [B], absent: { [B]: 29_000 } }), undefined);
    assert.deepEqual(change({ learners: [B], absent: { [B]: 30_000 } }), { kind: 'remove', member: B });
  });
});

describe('a sole voter that is stopping', () => {
  it('looks for a successor, even if no more voters are wanted', () => {
    const scenario: Scenario = { alive: [A, B], votersWanted: 1, retiring: new Set([A]) };
    assert.deepEqual(change(scenario), { kind: 'addLearner', member: B });
    assert.equal(successor(facts({ ...scenario, learners: [B] })), undefined);
    assert.equal(successor(facts({ ...scenario, learners: [B], caughtUp: [B] })), B);
  });

  it('does not choose a successor that is also stopping', () => {
    const scenario: Scenario = {
      alive: [A, B],
      votersWanted: 1,
      retiring: new Set([A, B]),
      learners: [B],
      caughtUp: [B],
    };
    assert.equal(successor(facts(scenario)), undefined);
  });
});

describe('a node that returned with an empty data directory', () => {
  const fresh = member('b', '1');

  it("becomes a learner, and then takes over its old member's vote in one step", () => {
    const scenario: Scenario = { alive: [A, fresh, C], voters: [A, B, C], absent: { [B]: 1_000 } };
    assert.deepEqual(change(scenario), { kind: 'addLearner', member: fresh });
    assert.equal(change({ ...scenario, learners: [fresh] }), undefined);
    assert.deepEqual(change({ ...scenario, learners: [fresh], caughtUp: [fresh] }), {
      kind: 'exchange',
      promote: [fresh],
      remove: [B],
    });
    assert.deepEqual(change({ ...scenario, voters: [A, B, C, fresh] }), { kind: 'remove', member: B });
  });

  it('has its old member removed first if that member is a learner', () => {
    assert.deepEqual(change({ alive: [A, fresh], learners: [B] }), { kind: 'remove', member: B });
  });
});

describe('a dead voter', () => {
  const scenario: Scenario = { alive: [A, B, D], voters: [A, B, C], isNewCluster: false, votersWanted: 3 };

  it('is replaced after two minutes by a learner that has been alive for a while', () => {
    assert.equal(change({ ...scenario, absent: { [C]: 119_000 } }), undefined);
    assert.deepEqual(change({ ...scenario, absent: { [C]: 120_000 } }), { kind: 'addLearner', member: D });
    assert.deepEqual(change({ ...scenario, learners: [D], caughtUp: [D], absent: { [C]: 120_000 } }), {
      kind: 'exchange',
      promote: [D],
      remove: [C],
    });
    assert.deepEqual(change({ ...scenario, voters: [A, B, C, D], absent: { [C]: 120_000 } }), {
      kind: 'remove',
      member: C,
    });
  });

  it('remains if no node can replace it', () => {
    assert.equal(change({ ...scenario, alive: [A, B], absent: { [C]: 900_000 } }), undefined);
  });
});

describe('a voter that has left gossip', () => {
  const scenario: Scenario = {
    alive: [A, B, D],
    voters: [A, B, C],
    absent: { [C]: 1_000 },
    hasLeft: (one) => one === C,
    votersWanted: 3,
    isNewCluster: false,
    lastChangeAt: NOW,
  };

  it('is replaced as soon as a spare node has caught up', () => {
    assert.deepEqual(change(scenario), { kind: 'addLearner', member: D });
    assert.deepEqual(change({ ...scenario, learners: [D], caughtUp: [D] }), {
      kind: 'exchange',
      promote: [D],
      remove: [C],
    });
  });

  it('keeps its vote during a pause, and when there is no spare node', () => {
    assert.equal(change({ ...scenario, learners: [D], caughtUp: [D], isPaused: true }), undefined);
    assert.equal(change({ ...scenario, alive: [A, B] }), undefined);
  });
});

describe('a voter that is stopping', () => {
  const stop = (scenario: Scenario, request: Partial<StoppingVoter> = {}): string => {
    const input = facts({ voters: [A, B, C], alive: [A, B, C], retiring: new Set([B]), ...scenario });
    const plan = planStops(input, [{ member: B, waitingForMs: 0, hasSuccessor: false, ...request }]);
    return plan.kind === 'change' ? `${formatChange(plan.change)}${plan.shrinks ? ', shrinking' : ''}` : plan.kind;
  };
  const spare: Scenario = { alive: [A, B, C, D], learners: [D] };
  const thirdDown: Scenario = { absent: { [C]: 1 } };

  it('keeps its vote as long as the other voters form a majority', () => {
    assert.equal(stop({}), 'keepVotes');
  });

  it('gives its vote to a spare node that catches up within two seconds', () => {
    assert.equal(stop({ alive: [A, B, C, D] }), 'addLearner d');
    assert.equal(stop(spare), 'wait');
    assert.equal(stop({ ...spare, caughtUp: [D] }), 'exchange +d -b');
    assert.equal(stop(spare, { waitingForMs: 2_000 }), 'keepVotes');
  });

  it('waits longer for a spare node if the quorum would depend on a voter that cannot store the log', () => {
    assert.equal(stop({ ...spare, isStalled: (one) => one === C }, { waitingForMs: 5_000 }), 'wait');
    assert.equal(stop({ isStalled: (one) => one === C }), 'keepVotes');
    const useless: Scenario = { ...spare, isStalled: (one) => one === C, isUnreachable: (one) => one === D };
    assert.equal(stop(useless, { waitingForMs: 2_000 }), 'keepVotes');
  });

  it('loses its vote in a scale-in, but only above the declared size and while the leader stays', () => {
    const five: Scenario = { voters: [A, B, C, D, E], alive: [A, B, D, E], votersMin: 3 };
    const leaving: Scenario = { ...five, ...thirdDown, isDeparting: (one) => one === B || one === C };
    const left: Scenario = { ...leaving, hasLeft: (one) => one === C };
    const late = { waitingForMs: 500 };
    assert.equal(stop(left), 'wait');
    assert.equal(stop(left, late), 'remove c');
    assert.equal(stop(leaving, late), 'wait');
    assert.equal(stop(leaving, { waitingForMs: 2_000 }), 'keepVotes');
    assert.equal(stop({ ...five, ...thirdDown, isDeparting: (one) => one === B }, late), 'keepVotes', 'a crash');
    for (const other of [{ declaredSize: 5 }, { votersMin: 4 }, { isPaused: true }, { isAutoJoin: false }])
      assert.equal(stop({ ...left, ...other }, late), 'keepVotes', JSON.stringify(other));
  });

  it('keeps its vote during a pause, unless the quorum needs the spare node', () => {
    assert.equal(stop({ ...spare, caughtUp: [D], isPaused: true }), 'keepVotes');
    assert.equal(stop({ ...spare, ...thirdDown, caughtUp: [D], isPaused: true }), 'exchange +d -b');
  });

  it('shrinks a cluster of undeclared size that would lose its quorum, starting with the voter that is down', () => {
    assert.equal(stop(thirdDown), 'remove c, shrinking');
    assert.equal(stop({ voters: [A, B], alive: [A, B] }), 'remove b, shrinking');
  });

  it('does not shrink a cluster below its minimum, or by a step that would not restore the quorum', () => {
    assert.equal(stop({ ...thirdDown, votersMin: 3 }), 'keepVotes');
    assert.equal(stop({ ...thirdDown, votersMin: 2 }), 'keepVotes');
  });

  it("waits while another voter's status is unknown, or while the leader is also stopping", () => {
    assert.equal(stop({ presence: (one) => (one === C ? 'unknown' : 'running') }), 'wait');
    assert.equal(stop({ presence: (one) => (one === A ? 'stopped' : 'running') }), 'wait');
    assert.equal(stop({ presence: () => 'stopped' }), 'keepVotes');
  });

  it('is removed if it was the sole voter and has promoted a successor', () => {
    assert.equal(stop({ voters: [A, B], alive: [A, B], votersMin: 2 }, { hasSuccessor: true }), 'remove b');
  });
});

describe('the plan for any situation', () => {
  const names = fc.subarray([A, B, C, D, E, F]);

  it('raft.md 9.4: never removes a vote if that leaves fewer healthy voters than a majority', async () => {
    await fc.assert(
      fc.property(names, names, names, names, fc.boolean(), (voters, learners, alive, retiring, isNewCluster) => {
        const absent = Object.fromEntries(
          [A, B, C, D, E, F].filter((one) => one !== A && !alive.includes(one)).map((one) => [one, 300_000]),
        );
        const situation = facts({
          voters: [...new Set([A, ...voters])],
          learners: learners.filter((one) => one !== A && !voters.includes(one)),
          alive: [...new Set([A, ...alive])],
          caughtUp: learners,
          absent,
          retiring: new Set(retiring),
          excluded: new Set(retiring),
          isNewCluster,
          evenSince: NOW - 100_000,
        });
        const next = nextChange(situation);
        if (next === undefined) return;
        const { voters: before } = situation.configuration;
        const rest = after(situation.configuration, next).voters;
        if (before.every((voter) => rest.includes(voter))) return;
        assert.ok(
          isViable(situation, rest) || rest.length === before.length,
          `${formatChange(next)} of ${before.join(' ')}`,
        );
        assert.ok(rest.includes(A), 'the leader keeps its vote');
      }),
      { numRuns: 2_000 },
    );
  });

  it('converges on an odd number of voters', async () => {
    await fc.assert(
      fc.property(names, fc.constantFrom(1, 3, 5, 7), (alive, votersWanted) => {
        const all = [...new Set([A, ...alive])];
        const { configuration } = settle({ alive: all, votersWanted });
        assert.equal(configuration.voters.length % 2, 1);
        const most = Math.min(votersWanted, all.length);
        assert.equal(configuration.voters.length, most % 2 === 1 ? most : most - 1);
      }),
    );
  });
});

describe('failed learners', () => {
  it('do not prevent live nodes from becoming learners', () => {
    const scenario = { learners: [B, D], alive: [A, B, C], absent: { [D]: 1 } };
    assert.deepEqual(change(scenario), { kind: 'addLearner', member: C });
  });

  it('are removed early only if a live node needs their slot', () => {
    const scenario = { learners: [B, C, D, E], absent: { [B]: 1, [C]: 1, [D]: 1, [E]: 1 } };
    assert.equal(change(scenario), undefined);
    assert.deepEqual(change({ ...scenario, alive: [A, F] }), { kind: 'remove', member: B });
  });
});

describe('unreachable learners', () => {
  const isUnreachable = (one: MemberId): boolean => one !== F;

  it('do not prevent another node from becoming a learner, which is preferred to them', () => {
    const scenario = { voters: [A], learners: [B], alive: [A, B, C, F], votersWanted: 2, isUnreachable };
    assert.deepEqual(change(scenario), { kind: 'addLearner', member: F });
  });

  it('give up their slot only to a node that is not known to be unreachable', () => {
    const scenario = { learners: [B, C, D, E], alive: [A, B, C, D, E, F] };
    assert.deepEqual(change({ ...scenario, isUnreachable }), { kind: 'remove', member: B });
    assert.equal(change({ ...scenario, isUnreachable: () => true }), undefined);
  });
});

describe('spare nodes', () => {
  it('become learners before any voter stops, but only in a cluster with a declared size', () => {
    const scenario = { voters: [A, B, C], alive: [A, B, C, D, E, F], votersWanted: 3, isOverdue: () => true };
    assert.deepEqual(settle({ ...scenario, votersMin: 3 }).steps, ['addLearner d', 'addLearner e']);
    assert.deepEqual(settle(scenario).steps, []);
  });

  it('take the places of learners that are unreachable', () => {
    const G = member('g');
    const H = member('h');
    const scenario = { voters: [A, B, C], alive: [A, B, C, D, E, F, G, H], votersWanted: 3, votersMin: 3 };
    const { steps } = settle({ ...scenario, learners: [D, E], isUnreachable: (one) => one === D || one === E });
    assert.deepEqual(steps, ['addLearner f', 'remove d', 'addLearner g']);
  });
});

describe('voters that have left without a decision', () => {
  const leftFor = (ms: number, declaredSize = 3): MembershipChange | undefined =>
    change({
      voters: [A, B, C, D, E],
      alive: [A, B, C],
      absent: { [D]: ms, [E]: ms },
      hasLeft: (one) => one === D || one === E,
      votersMin: 3,
      declaredSize,
    });

  it('are removed after two seconds, or after 45 if the cluster was declared with them', () => {
    const removal = { kind: 'remove', member: D };
    assert.deepEqual([leftFor(1_999), leftFor(2_000)], [undefined, removal]);
    assert.deepEqual([leftFor(44_999, 5), leftFor(45_000, 5)], [undefined, removal]);
  });
});
