/**
 * Before a node opens a log from an earlier run, it checks whether another process is running from the same data. A
 * copied directory or cloned disk holds the same votes and entries, and two processes that both used them would violate
 * Raft's safety guarantees.
 *
 * The node first queries the nodes that might know: those found by the mDNS search, the `--join` addresses, and the
 * members that were known when the node last ran. A response from one cluster member is enough, because it knows where
 * a process with this name is running (core/serf/name-claim-exchange.ts).
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import { dataIdOf, type MemberId, type NodeId } from '../../../model/ids.ts';
import type { NameClaim } from '../../../model/gossip/name-claim.ts';
import type { NodeState } from '../../../model/node/node-state.ts';
import type { OwnClaim } from '../../serf/messages.ts';
import type { BaseContext } from '../base-context.ts';
import type { ClusterEffect } from '../messages.ts';
import type { Peer } from '../peers/peer-table.ts';
import type { Peers } from '../peers/peers.ts';
import type { Replica } from '../replica/replica.ts';

/**
 * The connection timeout. A running machine accepts or refuses a TCP connection within this time. Once the connection
 * is accepted, the node waits indefinitely for a response.
 */
const CONNECT_TIMEOUT_MS = 750;
/** The time allowed for DNS to resolve the `--join` names. */
const RESOLVE_TIMEOUT_MS = 2_000;
const EVALUATE_MS = 50;

interface StartCheckContext extends Pick<BaseContext, 'config' | 'recovered' | 'serf'> {
  readonly boundary: {
    readonly ownClaim: NameClaim['cluster'];
  };
  readonly clusterJoin: {
    openInitialLog(now: MonotonicMs, effects: ClusterEffect[]): void;
  };
  readonly nodeState: {
    readonly leader: NodeId | undefined;
    readonly state: NodeState;
  };
  readonly ownMember: {
    readonly replica: Pick<Replica, 'clusterId' | 'raft' | 'state'>;
    readonly self: MemberId;
  };
  readonly peers: Pick<Peers, 'alive' | 'areJoinNamesResolved' | 'hasJoined' | 'isAwaiting' | 'isSearchOver'>;
}

export class StartCheck {
  readonly #context: StartCheckContext;
  #startedAt: MonotonicMs = Number.POSITIVE_INFINITY;
  #isOver = true;
  #hasServed = false;
  #evaluatedAt: MonotonicMs = Number.NEGATIVE_INFINITY;

  constructor(context: StartCheckContext) {
    this.#context = context;
  }

  /**
   * Whether the node is prevented from starting to serve because another process may be using its name. This applies
   * only if it has not served yet.
   */
  get isHeldBack(): boolean {
    return !this.#hasServed && this.#context.serf.isNameInDoubt;
  }

  /** Whether the node has opened the log that it started with, if it has one. */
  get isOver(): boolean {
    return this.#isOver;
  }

  /**
   * Whether the node must neither send nor accept cluster messages, because its log is not open or another process may
   * be using its name.
   */
  get isWaiting(): boolean {
    return !this.#isOver || (this.#context.serf.isNameInDoubt && !this.#hasLeader());
  }

  /**
   * Whether the node has yet to apply the log that it started with, which requires a leader. Until then, its state is
   * that of its last snapshot, and must not be shown, because the previous process has shown a newer one.
   */
  get isReplaying(): boolean {
    const { recovered, ownMember, config } = this.#context;
    const { appliedIndex, appliedTerm } = ownMember.replica.state;
    const last = recovered.entries.at(-1) ?? recovered.snapshot?.meta.lastLog;
    // A later leader may have replaced the last entries.
    if (last === undefined || appliedIndex >= last.index || appliedTerm > last.term) return false;
    return config.etcd === undefined && dataIdOf(ownMember.self) === config.dataId;
  }

  /** Starts the check. The log is opened once it is clear that no other process is running from this data. */
  begin(now: MonotonicMs): void {
    this.#isOver = false;
    this.#startedAt = now;
  }

  evaluate(now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#hasServed ||= this.#context.nodeState.state === 'Operational';
    if (this.#isOver) return;
    this.#evaluatedAt = now;
    if (!this.#isAlone(now)) return;
    this.#isOver = true;
    this.#context.clusterJoin.openInitialLog(now, effects);
  }

  nextDeadline(): MonotonicMs {
    return this.#isOver ? Number.POSITIVE_INFINITY : this.#evaluatedAt + EVALUATE_MS;
  }

  /** Returns the claim that decides which of two processes with the same name keeps running. */
  ownClaim(): OwnClaim {
    const { replica, self } = this.#context.ownMember;
    const { hardState, entries, snapshot } = this.#context.recovered;
    const recovered = entries.at(-1)?.index ?? snapshot?.meta.lastLog.index ?? 0;
    const isOpen = replica.raft !== undefined;
    return {
      clusterName: this.#context.config.clusterName,
      cluster: this.#context.boundary.ownClaim,
      dataId: dataIdOf(self),
      stage: this.#hasLeader() ? 2 : isOpen ? 1 : 0,
      lastIndex: replica.raft?.lastIndex ?? recovered,
      term: replica.raft?.term ?? hardState.term,
    };
  }

  #hasLeader(): boolean {
    const { leader, state } = this.#context.nodeState;
    return leader !== undefined || state === 'Operational';
  }

  #isAlone(now: MonotonicMs): boolean {
    const { serf, peers, config, ownMember } = this.#context;
    if (serf.isNameInDoubt) return false;
    const { self, replica } = ownMember;
    const isOurs = ({ member, clusterId }: Peer): boolean => member !== self && clusterId === replica.clusterId;
    if (peers.hasJoined && peers.alive().some(isOurs)) return true;
    if (config.discovery?.zeroconf === true && !peers.isSearchOver) return false;
    if (config.discovery?.join === true && !peers.areJoinNamesResolved && now < this.#startedAt + RESOLVE_TIMEOUT_MS)
      return false;
    return !peers.isAwaiting(now - CONNECT_TIMEOUT_MS);
  }
}
