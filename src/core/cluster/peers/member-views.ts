/**
 * Builds the member list of the node's view. Callers read the view for every event and many requests, so the list is
 * cached until gossip or the configuration changes, and unchanged members are reused.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import type { MemberId, NodeId } from '../../../model/ids.ts';
import type { Configuration } from '../../../model/cluster/log.ts';
import type { Member } from '../../../model/gossip/member.ts';
import type { MemberView } from '../../../model/node/node-view.ts';
import type { BaseContext } from '../base-context.ts';
import type { Replica } from '../replica/replica.ts';
import type { Peers } from './peers.ts';
import type { RemovedMembers } from './removed-members.ts';

export interface MemberViewsContext extends Pick<BaseContext, 'serf'> {
  readonly gossip: { readonly removed: RemovedMembers };
  readonly ownMember: {
    readonly replica: Pick<Replica, 'configuration'>;
  };
  readonly peers: Pick<Peers, 'memberIdOf'>;
}

export class MemberViews {
  readonly #context: MemberViewsContext;
  /** The members and the configuration that `#views` was built from. */
  #members: readonly Member[] = [];
  #sorted: readonly Member[] = [];
  #byMember: WeakMap<Member, MemberView> = new WeakMap();
  #configuration: Configuration | undefined;
  #views: readonly MemberView[] = [];
  #isStale = true;

  constructor(context: MemberViewsContext) {
    this.#context = context;
  }

  /** Must be called whenever gossip has processed an input or a deadline. */
  onGossip(): void {
    this.#isStale = true;
  }

  /** Must be called whenever the log has removed or readmitted members. */
  onRemovals(): void {
    this.#configuration = undefined;
  }

  /** Returns the members, sorted by name. */
  list(now: MonotonicMs): readonly MemberView[] {
    const { serf, ownMember } = this.#context;
    const { configuration } = ownMember.replica;
    const isSameConfiguration = configuration === this.#configuration;
    if (isSameConfiguration && !this.#isStale) return this.#views;
    const members = serf.members();
    if (members !== this.#members) this.#sorted = members.toSorted((a, b) => (a.name < b.name ? -1 : 1));
    if (!isSameConfiguration) this.#byMember = new WeakMap();
    this.#views = this.#sorted.map((member) => {
      const lastHeard = serf.lastHeard(member.name);
      const before = this.#byMember.get(member);
      if (before !== undefined && before.lastHeard === lastHeard) return before;
      const view = this.#build(member, lastHeard, now);
      this.#byMember.set(member, view);
      return view;
    });
    this.#members = members;
    this.#configuration = configuration;
    this.#isStale = false;
    return this.#views;
  }

  #build(member: Member, lastHeard: MonotonicMs | undefined, now: MonotonicMs): MemberView {
    const { serf, peers, gossip, ownMember } = this.#context;
    const memberId = peers.memberIdOf(member.name as NodeId);
    return {
      ...member,
      ...(gossip.removed.has(member) && { status: 'left', isRemoved: true }),
      ...(gossip.removed.isGone(member) && { status: 'left' }),
      raft: memberId === undefined ? '' : raftStateOf(memberId, ownMember.replica.configuration),
      memberId,
      knownSince: serf.knownSince(member.name) ?? lastHeard ?? now,
      lastHeard,
    };
  }
}

function raftStateOf(member: MemberId, configuration: Configuration): MemberView['raft'] {
  if (configuration.voters.includes(member) || configuration.votersOutgoing.includes(member)) return 'Voter';
  return configuration.learners.includes(member) ? 'Nonvoter' : '';
}
