import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SeededRandom } from '../../../src/base/random.ts';
import { serfConfig, validateSerfConfig } from '../../../src/core/serf/config.ts';
import { type ExchangeDependencies, localState, mergeState } from '../../../src/core/serf/exchange.ts';
import { KeyQueryHandler } from '../../../src/core/serf/key-query-handler.ts';
import { MemberRecords } from '../../../src/core/serf/member-records.ts';
import type { SerfEvent } from '../../../src/core/serf/messages.ts';
import type { TagReading } from '../../../src/core/serf/tag-store.ts';
import { QueryHandler } from '../../../src/core/serf/query-handler.ts';
import { UserEvents } from '../../../src/core/serf/user-events.ts';
import type { SwimMember } from '../../../src/core/swim/messages.ts';
import { Keyring } from '../../../src/core/swim/swim.ts';
import type { UserEvent } from '../../../src/wire/serf/messages.ts';
import type { PushPullState } from '../../../src/wire/serf/push-pull.ts';
import { encodeTags } from '../../../src/wire/serf/tags.ts';

const SELF = { name: 'me', advertise: { host: '10.0.0.1', port: 7946 } };

function swimMember(name: string, host = '10.0.0.9'): SwimMember {
  return {
    name,
    addressBytes: Uint8Array.from(host.split('.').map(Number)),
    address: { host, port: 7946 },
    meta: encodeTags(new Map([['n', name]])),
    versions: Uint8Array.of(1, 5, 2, 2, 5, 5),
    incarnation: 1,
    state: 'alive',
    changedAt: 0,
  };
}

interface Side extends ExchangeDependencies {
  readonly events: SerfEvent[];
  readonly told: readonly string[];
  readonly refuted: () => number;
  readonly merge: (
    state: Partial<PushPullState>,
    options?: { readonly skipOldEvents?: boolean; readonly isStaying?: boolean },
  ) => void;
}

/** A stub for tests in which all tags fit into gossip. */
const TAGS = {
  read: (_node: string, tags: ReadonlyMap<string, string>): TagReading => ({ tags, isComplete: true }),
  onGone: () => undefined,
  forget: () => undefined,
};

function side(membersMax = 100): Side {
  const config = { ...serfConfig({ swim: SELF }), membersMax };
  const events: SerfEvent[] = [];
  const memberRecords = new MemberRecords(config, TAGS, (event) => events.push(event));
  const parts = {
    memberRecords,
    queries: new QueryHandler({
      config,
      memberRecords,
      random: new SeededRandom(1),
      keys: new KeyQueryHandler({
        config,
        keyring: () => new Keyring([]),
        save: () => undefined,
        notify: () => undefined,
      }),
      sendLater: () => undefined,
      respondToSelf: () => undefined,
      isClaimant: () => false,
      deliver: () => undefined,
      onTooCostly: () => undefined,
    }),
    userEvents: new UserEvents(config),
  };
  memberRecords.onJoined(swimMember('me', '10.0.0.1'), 0);
  let refuted = 0;
  const told: string[] = [];
  const merge: Side['merge'] = (state, { skipOldEvents = false, isStaying = true } = {}) => {
    const whole: PushPullState = {
      kind: 'pushPull',
      memberTime: 1,
      eventTime: 1,
      queryTime: 1,
      events: undefined,
      leftMembers: [],
      statusTimes: new Map(),
      ...state,
    };
    const deliverEvent = (event: UserEvent): void => {
      told.push(`${event.name}@${event.lamportTime}`);
    };
    mergeState(
      parts,
      whole,
      { selfName: 'me', isStaying, skipOldEvents, refute: () => (refuted += 1), deliverEvent },
      0,
    );
    memberRecords.check();
  };
  return { ...parts, events, told, refuted: () => refuted, merge };
}

describe('a Serf push/pull', () => {
  it("14.8: adopts the peer's clocks, treating zero as unset", () => {
    const { memberRecords, userEvents, queries, merge } = side();
    merge({ memberTime: 10, eventTime: 0, queryTime: 7 });
    assert.deepEqual([memberRecords.clock.time, userEvents.clock.time, queries.clock.time], [10, 1, 7]);
  });

  it('14.8: marks the listed members as left, and treats the others as joined at their status times', () => {
    const { memberRecords, merge } = side();
    memberRecords.onJoined(swimMember('a'), 0);
    memberRecords.onJoined(swimMember('b'), 0);
    memberRecords.onGone('a', false, 0);
    merge({
      leftMembers: ['a', 'b'],
      statusTimes: new Map([
        ['a', 5],
        ['b', 5],
      ]),
    });
    assert.deepEqual([memberRecords.get('a')?.status, memberRecords.get('b')?.status], ['left', 'leaving']);
    assert.equal(memberRecords.get('a')?.statusTime, 6);
    merge({ statusTimes: new Map([['b', 7]]) });
    assert.equal(memberRecords.get('b')?.status, 'alive');
  });

  it('14.8: triggers a refutation if it says that the local node left, or has a later status time for it', () => {
    const { memberRecords, merge, refuted } = side();
    merge({ leftMembers: ['me'], statusTimes: new Map([['me', 4]]) });
    assert.equal(refuted(), 1);
    merge({ statusTimes: new Map([['me', 0]]) });
    assert.equal(refuted(), 1);
    memberRecords.onJoinIntent('me', 8, 0);
    merge({ statusTimes: new Map([['me', 8]]) });
    assert.equal(refuted(), 1);
    merge({ statusTimes: new Map([['me', 9]]) });
    assert.equal(refuted(), 2);
    merge({ leftMembers: ['me'], statusTimes: new Map([['me', 20]]) }, { isStaying: false });
    assert.equal(refuted(), 2);
  });

  it('does not list a returning member as left, because the peer would then consider it leaving indefinitely', () => {
    const ours = side();
    const theirs = side();
    ours.memberRecords.onJoined(swimMember('a'), 0);
    ours.memberRecords.onLeaveIntent({ node: 'a', lamportTime: 3, prune: false }, false, 0);
    ours.memberRecords.onGone('a', false, 0);
    assert.deepEqual(localState(ours).leftMembers, ['a']);
    ours.memberRecords.onJoinIntent('a', 5, 0);
    theirs.merge(localState(ours));
    theirs.memberRecords.onJoined(swimMember('a'), 0);
    assert.equal(theirs.memberRecords.get('a')?.status, 'alive');
    ours.memberRecords.onLeaveIntent({ node: 'a', lamportTime: 6, prune: false }, false, 0);
    assert.deepEqual(localState(ours).leftMembers, ['a']);
  });

  it('15.4: delivers recent events once, and none from before a join that ignores old events', () => {
    const ours = side();
    ours.userEvents.onEvent(3, { name: 'deploy', payload: undefined });
    ours.userEvents.onEvent(4, { name: 'deploy', payload: undefined });
    const state = localState(ours);
    assert.equal(state.events?.length, 2);
    const eager = side();
    eager.merge(state);
    assert.equal(eager.userEvents.slots().length, 2);
    eager.merge(state);
    assert.deepEqual(eager.told, ['deploy@3', 'deploy@4'], 'the application hears of each, once');
    assert.equal(eager.userEvents.onEvent(4, { name: 'deploy', payload: undefined }), 'seen');
    const late = side();
    late.merge(state, { skipOldEvents: true });
    assert.equal(late.userEvents.slots().length, 0);
    assert.deepEqual(late.told, []);
    assert.equal(late.userEvents.onEvent(5, { name: 'deploy', payload: undefined }), 'new');
  });
});

describe('the member table', () => {
  it('evicts departed members before failed ones, oldest first, and never live ones', () => {
    const { memberRecords, events } = side(4);
    for (const [i, name] of ['a', 'b', 'c'].entries()) {
      memberRecords.onJoined(swimMember(name, `10.0.0.${i + 2}`), i);
      if (name !== 'a') memberRecords.onLeaveIntent({ node: name, lamportTime: 10 + i, prune: false }, false, i);
      memberRecords.onGone(name, false, i);
    }
    for (const [i, name] of ['d', 'e', 'f'].entries()) memberRecords.onJoined(swimMember(name, `10.0.1.${i}`), 10);
    const reaped = events.flatMap((event) => (event.kind === 'memberReaped' ? [event.member.name] : []));
    assert.deepEqual(reaped, ['b', 'c', 'a']);
    memberRecords.check();
    assert.throws(() => memberRecords.onJoined(swimMember('g'), 11), /must contain a former member to evict/);
  });

  it('treats metadata that is not a map as empty tags, and indexes live members by address', () => {
    const { memberRecords } = side();
    memberRecords.onJoined({ ...swimMember('a'), meta: Uint8Array.of(0xff, 0x01) }, 0);
    assert.equal(memberRecords.get('a')?.tags.size, 0);
    assert.equal(memberRecords.at({ host: '10.0.0.9', port: 7946 })?.name, 'a');
    memberRecords.onUpdated(swimMember('a', '10.0.0.8'));
    assert.equal(memberRecords.at({ host: '10.0.0.9', port: 7946 }), undefined);
    memberRecords.onGone('a', false, 1);
    assert.equal(memberRecords.at({ host: '10.0.0.8', port: 7946 }), undefined);
  });
});

describe('the Serf settings', () => {
  it('are complete and valid by default, and all errors are reported together', () => {
    assert.deepEqual(validateSerfConfig(serfConfig({ swim: SELF })), []);
    const wrong = serfConfig({ reapIntervalMs: 0, recentEventTimes: 1.5, membersMax: 5, swim: { ...SELF, name: '' } });
    assert.deepEqual(
      validateSerfConfig(wrong).map((problem) => problem.split(' ')[0]),
      ['name', 'reapIntervalMs', 'recentEventTimes', 'membersMax'],
    );
  });
});
