/**
 * Serf's part of a push/pull, which builds the local state and merges the remote state (serf-wire.md 13.3, 14.8, 15.4).
 */
import type { MonotonicMs } from '../../base/machine.ts';
import type { UserEvent } from '../../wire/serf/messages.ts';
import type { PushPullState } from '../../wire/serf/push-pull.ts';
import type { LamportTimes } from '../../wire/serf/snapshot-file.ts';
import type { MemberRecords } from './member-records.ts';
import type { QueryHandler } from './query-handler.ts';
import type { UserEvents } from './user-events.ts';

export interface ExchangeDependencies {
  readonly memberRecords: MemberRecords;
  readonly queries: QueryHandler;
  readonly userEvents: UserEvents;
}

export interface MergeOptions {
  readonly selfName: string;
  /**
   * True unless this node is leaving. If true, any leave intent for this node is wrong, and `refute` is called to
   * correct it.
   */
  readonly isStaying: boolean;
  /** Whether this node is joining and should ignore older user events. */
  readonly skipOldEvents: boolean;
  readonly refute: () => void;
  /** Delivers an event that was missed in gossip to the application. */
  readonly deliverEvent: (event: UserEvent) => void;
}

/**
 * Restores the clocks from an earlier run of this node, so that the events and queries it has already seen are not
 * handled again (serf-wire.md 19.1).
 */
export function restoreTimes(
  { memberRecords, queries, userEvents }: ExchangeDependencies,
  times: LamportTimes | undefined,
): void {
  if (times === undefined) return;
  memberRecords.clock.witness(times.member);
  userEvents.clock.witness(times.event);
  queries.clock.witness(times.query);
  userEvents.forgetBefore(times.event + 1);
  queries.forgetBefore(times.query + 1);
}

export function localState({ memberRecords, queries, userEvents }: ExchangeDependencies): PushPullState {
  const statusTimes = new Map<string, number>();
  const leftMembers: string[] = [];
  for (const { name, status, statusTime, isReturning } of memberRecords.records()) {
    statusTimes.set(name, statusTime);
    // The peer treats each name in this list as a leave intent that is one tick later than the member's status time. A
    // returning member's status time is the time of its join, so the peer would wrongly conclude that it is leaving.
    // Serf agents list such members regardless.
    if (status === 'left' && !isReturning) leftMembers.push(name);
  }
  return {
    kind: 'pushPull',
    memberTime: memberRecords.clock.time,
    eventTime: userEvents.clock.time,
    queryTime: queries.clock.time,
    events: userEvents.slots(),
    leftMembers,
    statusTimes,
  };
}

/** Merges a peer's state. None of it is broadcast, because it spreads through further push/pulls. */
export function mergeState(
  deps: ExchangeDependencies,
  state: PushPullState,
  options: MergeOptions,
  now: MonotonicMs,
): void {
  const { memberRecords, queries, userEvents } = deps;
  // A clock is one tick ahead of the latest time that it has witnessed.
  if (state.memberTime > 0) memberRecords.clock.witness(state.memberTime - 1);
  if (state.eventTime > 0) userEvents.clock.witness(state.eventTime - 1);
  if (state.queryTime > 0) queries.clock.witness(state.queryTime - 1);
  const left = new Set(state.leftMembers);
  const ownTime = memberRecords.get(options.selfName)?.statusTime ?? 0;
  for (const node of left) {
    const lamportTime = (state.statusTimes.get(node) ?? 0) + 1;
    const isStaying = node === options.selfName && options.isStaying;
    if (memberRecords.onLeaveIntent({ node, lamportTime, prune: false }, isStaying, now) === 'refute') options.refute();
  }
  for (const [node, lamportTime] of state.statusTimes) {
    if (!left.has(node)) memberRecords.onJoinIntent(node, lamportTime, now);
  }
  // If the peer has a newer intent for this node than this node has, the intent is either wrong or from before a
  // restart. Peers would ignore this node's older intent, so send a new one.
  if (options.isStaying && !left.has(options.selfName)) {
    if ((state.statusTimes.get(options.selfName) ?? 0) > ownTime) options.refute();
  }
  if (options.skipOldEvents) userEvents.forgetBefore(state.eventTime);
  for (const slot of state.events ?? []) {
    const lamportTime = slot?.lamportTime ?? 0;
    for (const event of slot?.events ?? []) {
      // A push/pull does not carry the coalesce flag, and Serf assumes false.
      if (userEvents.onEvent(lamportTime, event) === 'new')
        options.deliverEvent({ kind: 'userEvent', lamportTime, ...event, coalesce: false });
    }
  }
}
