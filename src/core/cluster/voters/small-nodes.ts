/** Finds nodes that have too little memory for the stored data. As voters, they would stop all writes. */
import { isTooSmallToVote } from '../../../model/health/store-problem.ts';
import type { MemberId, NodeId } from '../../../model/ids.ts';
import { warn } from '../effects.ts';
import type { KvService } from '../kv/kv-service.ts';
import type { ClusterEffect } from '../messages.ts';
import type { Peer } from '../peers/peer-table.ts';
import type { Peers } from '../peers/peers.ts';
import type { Replica } from '../replica/replica.ts';

export interface SmallNodesContext {
  readonly locations: { describe(node: NodeId): string };
  readonly ownMember: {
    readonly kv: Pick<KvService, 'quotaBytes' | 'stats'>;
    readonly replica: Pick<Replica, 'configuration'>;
  };
  readonly peers: Pick<Peers, 'withVoterRole'>;
}

export class SmallNodes {
  readonly #context: SmallNodesContext;
  #reported: readonly MemberId[] = [];

  constructor(context: SmallNodesContext) {
    this.#context = context;
  }

  /** Returns the reason why the node must not be promoted, if there is one. */
  problemOf({ node, member, capacityBytes }: Peer): string | undefined {
    const { replica, kv } = this.#context.ownMember;
    if (capacityBytes === undefined || replica.configuration.voters.includes(member)) return undefined;
    const { chargedBytes = 0 } = kv.stats;
    if (!isTooSmallToVote(capacityBytes, kv.quotaBytes, chargedBytes)) return undefined;
    return (
      `node ${this.#context.locations.describe(node)} cannot become a voter, because it has memory for only ` +
      `${capacityBytes} bytes and the store holds ${chargedBytes}: ` +
      'raise its memory limit, or set --quota-backend-bytes on it'
    );
  }

  /** Warns once about each such node. */
  report(effects: ClusterEffect[]): void {
    const small: MemberId[] = [];
    for (const peer of this.#context.peers.withVoterRole()) {
      const problem = peer.isAlive ? this.problemOf(peer) : undefined;
      if (problem === undefined) continue;
      if (!this.#reported.includes(peer.member)) warn(problem, effects);
      small.push(peer.member);
    }
    this.#reported = small;
  }
}
