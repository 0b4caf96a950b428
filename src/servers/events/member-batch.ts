/**
 * Reduces a burst of member events to their net effect. A Serf agent keeps only the latest event for each member, so an
 * update hides a join, and a reap hides a departure. Here, a script that handles only joins and departures always ends
 * up with the live members.
 */
import type { AgentEvent, MemberEventName } from '../../model/gossip/agent-event.ts';
import { isSameMember } from '../../model/node/cluster-source.ts';
import type { Member } from '../../model/gossip/member.ts';

/** Departures come first, because a new member may have the address of one that has left. */
const DELIVERY_ORDER: readonly MemberEventName[] = [
  'member-failed',
  'member-leave',
  'member-reap',
  'member-join',
  'member-update',
];

/** The pending events of one member, each with the state to report. */
type Changes = Map<MemberEventName, Member>;

type Presence = 'member-join' | 'member-leave' | 'member-failed';

export class MemberBatch {
  readonly #pending: Map<string, Changes> = new Map();
  /** The last join or departure that was delivered for each member, and the member's last delivered state. */
  readonly #delivered: Map<string, { readonly event: Presence; readonly member: Member }> = new Map();

  add(event: MemberEventName, member: Member): void {
    const changes: Changes = this.#pending.getOrInsertComputed(member.name, () => new Map());
    if (event === 'member-leave' || event === 'member-failed') {
      // If the member has returned in between, scripts know only its earlier address.
      const earlier = changes.get('member-leave') ?? changes.get('member-failed') ?? member;
      changes.clear();
      changes.set(event, { ...earlier, status: member.status });
      return;
    }
    if (event === 'member-update' && changes.has('member-join')) changes.set('member-join', member);
    changes.set(event, member);
  }

  /** Empties the batch, and returns one event of each type that has occurred. */
  take(): AgentEvent[] {
    for (const [name, changes] of this.#pending) {
      this.#dropRepeats(name, changes);
      this.#recordDelivery(name, changes);
    }
    const all = [...this.#pending.values()];
    this.#pending.clear();
    return DELIVERY_ORDER.flatMap((event) => {
      const members = all.flatMap((changes) => changes.get(event) ?? []);
      return members.length === 0 ? [] : [{ event, members }];
    });
  }

  #dropRepeats(name: string, changes: Changes): void {
    const last = this.#delivered.get(name);
    if (last === undefined) return;
    if (last.event !== 'member-join') {
      changes.delete(last.event);
      return;
    }
    // A member that has returned unchanged needs no action. Otherwise, scripts must replace its old entry.
    const joined = changes.get('member-join');
    if (joined === undefined || changes.has('member-reap') || !isSameMember(joined, last.member)) return;
    for (const event of ['member-failed', 'member-leave', 'member-join'] as const) changes.delete(event);
  }

  #recordDelivery(name: string, changes: Changes): void {
    for (const event of DELIVERY_ORDER) {
      const member = changes.get(event);
      if (member === undefined) continue;
      if (event === 'member-reap') this.#delivered.delete(name);
      else this.#delivered.set(name, { event: event === 'member-update' ? 'member-join' : event, member });
    }
  }
}
