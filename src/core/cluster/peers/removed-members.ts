/**
 * Tracks members that an operator has removed from the cluster. They stay in gossip as long as they run, so that they
 * can be added again, but they are reported to observers as having left.
 */
import type { NodeId } from '../../../model/ids.ts';
import { isPresent, type Member } from '../../../model/gossip/member.ts';
import type { NodeEvent } from '../../../model/node/node-event.ts';
import { TAG_REMOVED } from '../../../model/gossip/tags.ts';
import type { BaseContext } from '../base-context.ts';
import type { Replica } from '../replica/replica.ts';
import type { Peers } from './peers.ts';

type MemberEvent = Extract<NodeEvent, { readonly member: Member }>;

export interface RemovedMembersContext extends Pick<BaseContext, 'config' | 'serf'> {
  readonly ownMember: {
    readonly replica: Pick<Replica, 'state'>;
  };
  readonly peers: Pick<Peers, 'memberIdOf'>;
}

export class RemovedMembers {
  readonly #context: RemovedMembersContext;
  /** The members that have been reported as having left. */
  readonly #reportedAsLeft: Set<string> = new Set();

  constructor(context: RemovedMembersContext) {
    this.#context = context;
  }

  /** Returns true if the member has been removed but is still running. */
  has(member: Member): boolean {
    return isPresent(member) && this.#wasRemoved(member);
  }

  /** Returns true if the member has been removed and has failed, in either order. Nobody expects it to return. */
  isGone(member: Member): boolean {
    return member.status === 'failed' && this.#wasRemoved(member);
  }

  #wasRemoved({ name, tags }: Member): boolean {
    const { config, peers, ownMember } = this.#context;
    if (name === config.nodeId) return false;
    // A non-member has no copy of the log, so it relies on the member's own tag.
    if (config.kind === 'non-member') return tags.has(TAG_REMOVED);
    const { state } = ownMember.replica;
    // Looking up a member among thousands is slow, and few clusters have any exclusions.
    const member = state.hasExclusions ? peers.memberIdOf(name as NodeId) : undefined;
    return member !== undefined && state.hasRemoved(member);
  }

  /** Translates a gossip event into the event to report. Returns undefined if nothing should be reported. */
  toReportedEvent(event: MemberEvent): MemberEvent | undefined {
    const { member } = event;
    if (!this.has(member)) {
      const isBack = this.#reportedAsLeft.delete(member.name) && event.kind === 'memberUpdated';
      return isBack ? { kind: 'memberJoined', member } : event;
    }
    if (this.#reportedAsLeft.has(member.name)) return undefined;
    this.#reportedAsLeft.add(member.name);
    return { kind: 'memberLeft', member: { ...member, status: 'left' } };
  }

  /** Returns the events to report after a log entry has removed or readmitted a member. */
  changes(): MemberEvent[] {
    return this.#context.serf.members().flatMap((member) => {
      if (this.has(member) === this.#reportedAsLeft.has(member.name)) return [];
      return this.toReportedEvent({ kind: 'memberUpdated', member }) ?? [];
    });
  }
}
