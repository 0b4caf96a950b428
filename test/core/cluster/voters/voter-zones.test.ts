/** Compares the voters that the leader chooses with the best of all possible sets. See raft.md 9.4. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import * as fc from 'fast-check';
import { type AutopilotInput, nextChange } from '../../../../src/core/cluster/voters/autopilot-plan.ts';
import { planStops } from '../../../../src/core/cluster/voters/stop-plan.ts';
import type { MembershipChange } from '../../../../src/core/raft/messages.ts';
import type { MemberId } from '../../../../src/model/ids.ts';
import { EMPTY_CONFIGURATION } from '../../../../src/model/cluster/log.ts';
import { budget, TEST_SEED } from '../../../budget.ts';

/** A node's name starts with its zone, or with `-` if it has none. */
const member = (name: string): MemberId => `${name}@${'0'.repeat(16)}` as MemberId;
const members = (names: string): MemberId[] => names.split(' ').filter(Boolean).map(member);
const swap = (from: string, to: string): MembershipChange => ({
  kind: 'exchange',
  promote: [member(to)],
  remove: [member(from)],
});
const only =
  (name: string) =>
  (one: MemberId): boolean =>
    one === member(name);

/** Describes a healthy cluster, whose leader is the first voter. */
function inputOf(voters: MemberId[], learners: MemberId[], alive: MemberId[]): AutopilotInput {
  const never = (): boolean => false;
  return {
    self: voters[0] as MemberId,
    now: 1_000_000,
    configuration: { ...EMPTY_CONFIGURATION, voters, learners },
    candidates: alive.map((one) => ({ member: one, aliveSince: 0 })),
    votersWanted: voters.length,
    votersMin: 0,
    declaredSize: 0,
    isAutoJoin: true,
    isPaused: false,
    isRestarting: false,
    isNewCluster: false,
    zoneOf: (one) => one.charAt(0).replace('-', ''),
    priorityOf: () => 0,
    isCaughtUp: () => true,
    isStalled: never,
    isOverdue: never,
    isUnreachable: never,
    isUnfit: never,
    isDeparting: never,
    hasLeft: never,
    absentForMs: (one) => (alive.includes(one) ? 0 : 200_000),
    presence: (one) => (alive.includes(one) ? 'running' : 'stopped'),
    retiring: new Set(),
    excluded: new Set(),
    wanted: new Set(),
    lastChangeAt: 0,
    evenSince: 0,
  };
}

function cluster(voters: string, learners: string, spares = ''): AutopilotInput {
  return inputOf(members(voters), members(learners), members(`${voters} ${learners} ${spares}`));
}

const ZONES = [...'abcd'];
const sizes = (voters: readonly MemberId[]): number[] =>
  ZONES.map((zone) => voters.filter((one) => one[0] === zone).length);
/** Returns the voters per zone, largest first, such as `2210`. A smaller string is a better spread. */
const spread = (voters: readonly MemberId[]): string => sizes(voters).sort().reverse().join('');

function subsets(from: readonly MemberId[], size: number): MemberId[][] {
  return size === 0
    ? [[]]
    : from.flatMap((one, at) => subsets(from.slice(at + 1), size - 1).map((rest) => [one, ...rest]));
}

it('after every start, failure and stop, the voters reach the best spread without losing fault tolerance', async () => {
  const scenarios = fc.record({
    zones: fc.array(fc.constantFrom(...'aaabbcd'), { minLength: 4, maxLength: 10 }),
    votersWanted: fc.constantFrom(3, 5, 7),
    votersMin: fc.constantFrom(0, 3),
    isGraceful: fc.boolean(),
    unreachable: fc.array(fc.integer({ min: 1, max: 9 }), { maxLength: 2 }),
    toggled: fc.array(fc.integer({ min: 1, max: 9 })),
  });
  const property = fc.property(scenarios, ({ zones, votersWanted, votersMin, isGraceful, unreachable, toggled }) => {
    const nodes = zones.map((zone, at) => member(`${zone}${at}`));
    const isUnreachable = (one: MemberId): boolean => unreachable.includes(nodes.indexOf(one));
    let voters: MemberId[] = nodes.slice(0, 1);
    let learners: MemberId[] = [];
    let alive: MemberId[] = [];
    const areVotersAlive = (): boolean => voters.every((one) => alive.includes(one));
    const step = (): boolean => {
      const change = nextChange({
        ...inputOf(voters, learners, alive),
        votersWanted,
        votersMin,
        isUnreachable,
        isCaughtUp: (one) => !isUnreachable(one),
        hasLeft: (one) => isGraceful && !alive.includes(one),
      });
      if (change === undefined) return false;
      const before = voters;
      const { promote, remove } =
        change.kind === 'exchange' ? change : { promote: [] as MemberId[], remove: [change.member] };
      voters = [...voters.filter((one) => !remove.includes(one)), ...promote];
      learners = learners.filter((one) => !remove.includes(one) && !promote.includes(one));
      if (change.kind === 'addLearner' || change.kind === 'demote') learners.push(change.member);
      assert.ok(learners.length <= 4 && voters[0] === nodes[0]);
      if (change.kind !== 'exchange' || !remove.some((one) => alive.includes(one))) return true;
      assert.ok(areVotersAlive() && voters.length === before.length && spread(voters) < spread(before));
      const fatal = (group: MemberId[]): number => sizes(group).findIndex((size) => 2 * size >= group.length);
      assert.ok([-1, fatal(before)].includes(fatal(voters)), 'the quorum does not depend on another zone');
      return true;
    };
    for (const node of [...nodes, ...toggled.flatMap((at) => nodes[at] ?? [])]) {
      alive = alive.includes(node) ? alive.filter((one) => one !== node) : [...alive, node];
      for (let steps = 0; step(); steps++) assert.ok(steps < 30, 'the changes end');
      if (!areVotersAlive()) continue;
      const [best] = subsets(
        alive.filter((one) => !isUnreachable(one)),
        voters.length,
      )
        .map(spread)
        .sort();
      assert.equal(spread(voters), best);
    }
  });
  await fc.assert(property, { seed: TEST_SEED, numRuns: budget({ quick: 300, full: 5_000 }) });
});

it('a vote moves only while the cluster is healthy and otherwise idle', () => {
  const input = cluster('a1 a2 b1', 'c1');
  assert.deepEqual(nextChange(input), swap('a2', 'c1'));
  const justStarted = (name: string): Partial<AutopilotInput> => ({
    candidates: input.candidates.map((one) => (only(name)(one.member) ? { ...one, aliveSince: input.now } : one)),
  });
  const obstacles: Partial<AutopilotInput>[] = [
    { isPaused: true },
    { isRestarting: true },
    { isAutoJoin: false },
    { lastChangeAt: input.now - 29_000 },
    { isStalled: only('b1') },
    { isUnfit: only('c1') },
    { isCaughtUp: () => false },
    { presence: (one) => (only('b1')(one) ? 'unknown' : 'running') },
    { retiring: new Set(members('b1')) },
    justStarted('b1'),
    justStarted('c1'),
  ];
  for (const obstacle of obstacles)
    assert.equal(nextChange({ ...input, ...obstacle }), undefined, Object.keys(obstacle).join());
});

it('a vote does not move to a node whose zone is unknown', () => {
  assert.equal(nextChange(cluster('a1 a2 a3', '-1 a4')), undefined);
});

it('the preferred leader keeps its vote, and an unfit voter loses its vote first', () => {
  const priorityOf = (one: MemberId): number => Number(only('a3')(one));
  assert.deepEqual(nextChange({ ...cluster('a1 a2 a3', 'b1'), priorityOf }), swap('a2', 'b1'));
  assert.equal(nextChange({ ...cluster('a1 a3 b1', 'c1'), priorityOf }), undefined);
  assert.deepEqual(nextChange({ ...cluster('a1 a2 a3', 'b1'), isUnfit: only('a2') }), swap('a2', 'b1'));
});

it('an idle learner makes way for a node in a new zone', () => {
  assert.deepEqual(nextChange(cluster('a1 a2 b1', 'a3 a4 b2 b3', 'c1')), { kind: 'remove', member: member('a3') });
});

it('a replacement waits for a spare in a better zone, but not for long and not if the quorum is at stake', () => {
  const input = { ...cluster('a1 b1 c1', 'a2 c2'), isCaughtUp: only('a2') };
  const stop = (waitingForMs: number, more: Partial<AutopilotInput> = {}): unknown => {
    const plan = planStops({ ...input, ...more }, [{ member: member('c1'), waitingForMs, hasSuccessor: false }]);
    return plan.kind === 'change' ? plan.change : plan.kind;
  };
  assert.equal(stop(0), 'wait');
  assert.deepEqual(stop(0, { isCaughtUp: () => true }), swap('c1', 'c2'));
  assert.deepEqual(stop(1_000), swap('c1', 'a2'));
  assert.deepEqual(stop(0, { presence: (one) => (only('b1')(one) ? 'stopped' : 'running') }), swap('c1', 'a2'));
  const failed = { ...inputOf(members('a1 b1 c1'), members('a2 c2'), members('a1 b1 a2 c2')), isCaughtUp: only('a2') };
  assert.equal(nextChange(failed), undefined);
  assert.deepEqual(nextChange({ ...failed, isOverdue: only('c2') }), swap('c1', 'a2'));
});
