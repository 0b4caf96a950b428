/**
 * Tracks the declared size, the declared or implied minimum number of voters, and the number that the cluster had before graceful stops
 * shrank it. The leader records them in the log, and every node warns when the cluster has shrunk (raft.md 9.6).
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import { isLoopback } from '../../../model/endpoint.ts';
import type { BaseContext } from '../base-context.ts';
import { warn } from '../effects.ts';
import type { ClusterEffect } from '../messages.ts';
import type { Peer } from '../peers/peer-table.ts';
import type { Peers } from '../peers/peers.ts';
import type { NumberRecords } from '../replica/number-records.ts';
import type { Replica } from '../replica/replica.ts';
import { SCALED_IN_VOTERS_MIN } from './autopilot-plan.ts';

export interface ClusterSizeContext extends Pick<BaseContext, 'config'> {
  readonly ownMember: {
    readonly records: Pick<NumberRecords, 'read' | 'write'>;
    readonly replica: Pick<Replica, 'clusterId' | 'configuration' | 'state'>;
  };
  readonly peers: Pick<Peers, 'peer' | 'withVoterRole'>;
}

export class ClusterSize {
  readonly #context: ClusterSizeContext;
  /** The number of voters that was reported in the last warning. */
  #reported: number | undefined;

  constructor(context: ClusterSizeContext) {
    this.#context = context;
  }

  /**
   * The minimum number of voters, or 0 if there is none. Only an operator can shrink the group below it. It takes effect
   * even before it is committed.
   */
  get votersMin(): number {
    const isSpread = this.#records().read('several-machines') > 0 || this.#areVotersSpread();
    return Math.max(this.declaredVotersMin, this.#impliedVotersMin(isSpread));
  }

  /** The same, but only as far as the nodes' options declare it. */
  get declaredVotersMin(): number {
    return Math.max(this.#records().read('min-voters'), this.#highestDeclared());
  }

  /** The minimum that is recorded in the log, or 0 if there is none. */
  get replicatedVotersMin(): number {
    const isSpread = this.#records().read('several-machines') > 0;
    return Math.max(this.#records().read('min-voters'), this.#impliedVotersMin(isSpread));
  }

  /** The size that this node's options declare, or else the one that an earlier leader has recorded, or else 0. */
  get declaredSize(): number {
    return this.#context.config.declaredSize ?? this.#records().read('declared-size');
  }

  /** The number of voters before the cluster shrank, or 0 if it has not shrunk or has grown back. */
  get shrunkFrom(): number {
    const before = this.#records().read('shrunk-from');
    return before > this.#context.ownMember.replica.configuration.voters.length ? before : 0;
  }

  /** Updates the records. Only the leader calls this. */
  updateRecords(now: MonotonicMs, effects: ClusterEffect[]): void {
    const declared = this.#highestDeclared();
    const replicated = this.#records().read('min-voters');
    if (declared > replicated || (declared < replicated && this.#haveAllVotersDeclared()))
      this.#records().write('min-voters', declared, now, effects);
    const size = this.declaredSize > Math.max(declared, replicated, SCALED_IN_VOTERS_MIN) ? this.declaredSize : 0;
    if (size !== this.#records().read('declared-size')) this.#records().write('declared-size', size, now, effects);
    if (this.shrunkFrom === 0 && this.#records().read('shrunk-from') > 0)
      this.#records().write('shrunk-from', 0, now, effects);
    if (this.#records().read('several-machines') === 0) {
      if (this.#areVotersSpread()) this.#records().write('several-machines', 1, now, effects);
    } else if (this.#haveAllVotersDeclared() || this.#isOnOneMachine())
      this.#records().write('several-machines', 0, now, effects);
  }

  /** Records the current size. The leader calls this before it removes a voter to preserve the quorum. */
  recordShrink(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { voters } = this.#context.ownMember.replica.state.configuration;
    if (voters.length > this.#records().read('shrunk-from'))
      this.#records().write('shrunk-from', voters.length, now, effects);
  }

  /**
   * Rewrites the lasting records, or they could be evicted. The leader calls this before it excludes a member,
   * because the list of exclusions is bounded and drops its oldest entry.
   */
  refreshRecords(now: MonotonicMs, effects: ClusterEffect[]): void {
    for (const name of ['min-voters', 'declared-size', 'several-machines'] as const) {
      const value = this.#records().read(name);
      if (value > 0) this.#records().write(name, value, now, effects);
    }
  }

  /** Warns once each time that the cluster shrinks, after the change is complete. */
  evaluate(effects: ClusterEffect[]): void {
    const { shrunkFrom } = this;
    if (shrunkFrom === 0) this.#reported = undefined;
    const { configuration, state } = this.#context.ownMember.replica;
    const count = state.configuration.voters.length;
    const isComplete = count % 2 === 1 && count === configuration.voters.length;
    if (shrunkFrom === 0 || !isComplete || count >= (this.#reported ?? shrunkFrom)) return;
    this.#reported = count;
    const risk = count === 1 ? ', so writes are now stored on one disk only' : '';
    warn(
      `the cluster shrank from ${shrunkFrom} voters to ${count} to keep its quorum while nodes were stopped${risk}. It will grow again when the nodes return; set --min-voters to prevent this`,
      effects,
    );
  }

  /**
   * A cluster on several machines that shrank to one voter could not restart without that machine. Once an operator has
   * removed the third voter, there is no redundancy left to keep.
   */
  #impliedVotersMin(isSpread: boolean): number {
    const { voters } = this.#context.ownMember.replica.configuration;
    return isSpread && voters.length >= SCALED_IN_VOTERS_MIN ? SCALED_IN_VOTERS_MIN : 0;
  }

  /**
   * Returns true if there are three or more voters on several machines, and one of them leaves the minimum to the
   * default. Only live voters count, because the machine's address may have changed since another one stopped.
   */
  #areVotersSpread(): boolean {
    const { peers, ownMember } = this.#context;
    const { voters } = ownMember.replica.configuration;
    if (voters.length < SCALED_IN_VOTERS_MIN) return false;
    const alive = voters.map((voter) => peers.peer(voter)).filter((peer): peer is Peer => peer?.isAlive === true);
    return alive.some(({ votersMin }) => votersMin === 0) && countMachines(alive) > 1;
  }

  /** The nodes on a laptop have different addresses for a moment when it changes networks. This corrects the record. */
  #isOnOneMachine(): boolean {
    const { peers, ownMember } = this.#context;
    const { configuration, state } = ownMember.replica;
    if (!configuration.voters.every((voter) => peers.peer(voter)?.isAlive === true)) return false;
    return countMachines(peers.withVoterRole().filter(({ member }) => !state.isExcluded(member))) === 1;
  }

  #highestDeclared(): number {
    const { peers, ownMember, config } = this.#context;
    let highest = config.votersMin ?? 0;
    for (const { isAlive, clusterId, member, votersMin } of peers.withVoterRole()) {
      if (votersMin <= highest || !isAlive || clusterId !== ownMember.replica.clusterId) continue;
      if (!ownMember.replica.state.isExcluded(member)) highest = votersMin;
    }
    return highest;
  }

  /**
   * Returns true if every voter is alive and sets the option. The minimum can be lowered only if all voters agree, and
   * a voter that is down or does not set the option is not considered to agree.
   */
  #haveAllVotersDeclared(): boolean {
    const { peers, ownMember } = this.#context;
    return ownMember.replica.configuration.voters.every((voter) => {
      const peer = peers.peer(voter);
      return peer?.isAlive === true && peer.votersMin > 0;
    });
  }

  #records(): Pick<NumberRecords, 'read' | 'write'> {
    return this.#context.ownMember.records;
  }
}

function countMachines(peers: readonly Peer[]): number {
  return new Set(peers.map(({ raft: { host } }) => (isLoopback(host) ? 'loopback' : host))).size;
}
