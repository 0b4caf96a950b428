/**
 * Announces that this process is exiting, and acts on the announcements of others (ownership.md O-45). An announcement
 * gives nothing up, because the process can still work. Its shards and its leadership move once it has ended.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import type { Endpoint } from '../../../model/endpoint.ts';
import { type Boot, type MemberId, nodeIdOf } from '../../../model/ids.ts';
import { EXIT_CONNECTIONS_MAX, encodeLeaseMessage, type LeaseExit } from '../../../wire/sharding/lease.ts';
import type { ShardingInput } from '../../sharding/messages.ts';
import type { BaseContext } from '../base-context.ts';
import type { ClusterEffect, ClusterInput } from '../messages.ts';
import type { Peer } from '../peers/peer-table.ts';
import type { Peers } from '../peers/peers.ts';
import type { Replica } from '../replica/replica.ts';

/** This exceeds the number of every transfer that the leader may have canceled. */
const LAST_TRANSFER_SEQ: number = 2 ** 31;

export interface ProcessExitsContext extends Pick<BaseContext, 'config' | 'router'> {
  readonly ownMember: {
    readonly replica: Pick<Replica, 'configuration' | 'hasVoters' | 'isLeader' | 'raft' | 'raftLeader' | 'step'>;
    readonly self: MemberId;
  };
  readonly peers: Pick<Peers, 'memberIdOf' | 'peer' | 'unfit' | 'withVoterRole'>;
}

interface Shards {
  readonly boot: Boot;
  step(input: ShardingInput, now: MonotonicMs, effects: ClusterEffect[]): void;
}

export class ProcessExits {
  readonly #context: ProcessExitsContext;
  readonly #shards: Shards;

  constructor(context: ProcessExitsContext, shards: Shards) {
    this.#context = context;
    this.#shards = shards;
  }

  /** Returns the endpoints to which this process connects before it calls {@link announce}. */
  witnesses(): Endpoint[] {
    return this.#voters().map(({ raft }) => raft);
  }

  announce(connections: readonly string[], effects: ClusterEffect[]): void {
    const { config, ownMember, peers, router } = this.#context;
    const { replica } = ownMember;
    const voters = this.#voters();
    const unfit = peers.unfit();
    const [successor] = voters
      .filter(({ isAlive }) => isAlive)
      .sort((a, b) => Number(unfit.includes(a.member)) - Number(unfit.includes(b.member)) || b.priority - a.priority);
    const term = replica.isLeader && replica.hasVoters ? replica.raft?.term : undefined;
    const bytes = encodeLeaseMessage({
      kind: 'exit',
      node: config.nodeId,
      boot: this.#shards.boot,
      connections,
      ...(term !== undefined && successor !== undefined && { succession: { term, to: successor.node } }),
    });
    for (const { member } of voters) router.send(member, { kind: 'lease', bytes, relayFor: undefined }, effects);
  }

  onAnnounced({ succession, ...exit }: LeaseExit, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { raft, raftLeader } = this.#context.ownMember.replica;
    // Any lease holder can announce an exit, but only the current leader may start an election that bypasses its lease.
    const isLeader = raftLeader !== undefined && nodeIdOf(raftLeader) === exit.node && succession?.term === raft?.term;
    this.#shards.step({ kind: 'received', message: exit }, now, effects);
    effects.push({ kind: 'watchExit', exit: isLeader && succession !== undefined ? { ...exit, succession } : exit });
  }

  onWatched(
    { exit, hasEnded }: Extract<ClusterInput, { kind: 'exitWatched' }>,
    now: MonotonicMs,
    effects: ClusterEffect[],
  ): void {
    const { node, boot, succession } = exit;
    this.#shards.step(
      hasEnded ? { kind: 'processEnded', node, boot } : { kind: 'received', message: exit },
      now,
      effects,
    );
    const { ownMember, peers } = this.#context;
    const from = peers.memberIdOf(node);
    if (!hasEnded || from === undefined || succession?.to !== nodeIdOf(ownMember.self)) return;
    // The leader could not send this itself. A successor without the announcement would take its shards at once (O-15).
    const message = { kind: 'timeoutNow', term: succession.term, transferSeq: LAST_TRANSFER_SEQ } as const;
    ownMember.replica.step({ kind: 'message', from, message }, now, effects);
  }

  /** Any of them can be the next leader. With a standalone etcd, so can every node with that role. */
  #voters(): Peer[] {
    const { ownMember, peers } = this.#context;
    const { replica, self } = ownMember;
    const voters = replica.hasVoters
      ? replica.configuration.voters.flatMap((member) => peers.peer(member) ?? [])
      : peers.withVoterRole();
    return voters.filter(({ member }) => member !== self).slice(0, EXIT_CONNECTIONS_MAX);
  }
}
