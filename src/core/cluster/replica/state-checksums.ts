/**
 * Verifies that all replicas have the same state. Each replica sends the leader a digest of its state after every 64th
 * entry. A member whose digest differs from the majority of the voters has a memory, disk or software fault, and must
 * stop before it serves wrong data (raft.md 13; I-5). etcd's corruption check works the same way.
 */
import type { Configuration } from '../../../model/cluster/log.ts';
import { type LogIndex, type MemberId, type NodeId, nodeIdOf } from '../../../model/ids.ts';
import type { PeerMessage } from '../../../wire/peer/peer-message.ts';
import type { BaseContext } from '../base-context.ts';
import { warn } from '../effects.ts';
import type { ClusterEffect } from '../messages.ts';
import type { ReplicatedState } from './replicated-state.ts';

/** The number of log entries between digests. */
const DIGEST_ENTRIES = 64;
/** The number of indexes for which digests are kept. A member that lags further behind is compared at a later index. */
const KEPT_MAX = 8;
/** The maximum number of digests kept per index, which exceeds the number of members in any cluster. */
const REPORTS_MAX = 1_024;

export type DigestVerdict =
  /** A majority of the voters reported `digest` at this index, and the listed members reported a different digest. */
  | {
      readonly kind: 'differ';
      readonly index: LogIndex;
      readonly digest: number;
      readonly members: readonly MemberId[];
    }
  /** All voters have reported their digests, and none of the digests has a majority. */
  | { readonly kind: 'undecided'; readonly index: LogIndex };

interface Reports {
  readonly of: Map<MemberId, number>;
  /** The members that have already been included in a verdict. */
  readonly named: Set<MemberId>;
  wasUndecided: boolean;
}

export class StateChecksums {
  readonly #reports: Map<LogIndex, Reports> = new Map();

  /** Records the digest of `member`'s state after the entry at `index`. */
  note(member: MemberId, index: LogIndex, digest: number): void {
    const reports = this.#at(index);
    if (reports !== undefined && (reports.of.has(member) || reports.of.size < REPORTS_MAX))
      reports.of.set(member, digest);
  }

  /** Discards all digests, because they do not apply after a snapshot has replaced the state. */
  clear(): void {
    this.#reports.clear();
  }

  /** Compares the digests. The leader calls this after each report. A member is reported at most once per index. */
  judge(index: LogIndex, voters: readonly MemberId[]): DigestVerdict | undefined {
    const reports = this.#reports.get(index);
    if (reports === undefined) return undefined;
    const counts = new Map<number, number>();
    for (const voter of voters) {
      const digest = reports.of.get(voter);
      if (digest !== undefined) counts.set(digest, (counts.get(digest) ?? 0) + 1);
    }
    const [digest] = [...counts].find(([, count]) => count > voters.length / 2) ?? [];
    if (digest === undefined) {
      const isSplit = counts.size > 1 && voters.every((voter) => reports.of.has(voter));
      if (!isSplit || reports.wasUndecided) return undefined;
      reports.wasUndecided = true;
      return { kind: 'undecided', index };
    }
    const members = [...reports.of].flatMap(([member, memberDigest]) =>
      memberDigest === digest || reports.named.has(member) ? [] : [member],
    );
    for (const member of members) reports.named.add(member);
    return members.length === 0 ? undefined : { kind: 'differ', index, digest, members };
  }

  /** Returns the reports for an index, or undefined if the index is too old to be tracked. */
  #at(index: LogIndex): Reports | undefined {
    const found = this.#reports.get(index);
    if (found !== undefined) return found;
    const oldest = Math.min(...this.#reports.keys());
    if (this.#reports.size >= KEPT_MAX) {
      if (index < oldest) return undefined;
      this.#reports.delete(oldest as LogIndex);
    }
    const newReports: Reports = { of: new Map(), named: new Set(), wasUndecided: false };
    this.#reports.set(index, newReports);
    return newReports;
  }
}

type ChecksumMessage = Extract<PeerMessage, { kind: 'digest' | 'digestDiffers' }>;

export type StateChecksumsContext = Pick<BaseContext, 'config' | 'router'> & {
  readonly locations: { describe(node: NodeId): string };
};

interface CheckedReplica {
  readonly self: MemberId | undefined;
  readonly raftLeader: MemberId | undefined;
  readonly followed: MemberId | undefined;
  readonly configuration: Configuration;
  readonly state: ReplicatedState;
}

/** Sends digests to the leader, which compares them and distributes the verdicts. */
export class ChecksumExchange {
  readonly #context: StateChecksumsContext;
  readonly #replica: CheckedReplica;
  readonly #entriesPerDigest: number;
  readonly #digests: StateChecksums = new StateChecksums();
  /** This node's own digests. */
  readonly #own: Map<LogIndex, number> = new Map();

  constructor(context: StateChecksumsContext, replica: CheckedReplica) {
    this.#context = context;
    this.#replica = replica;
    this.#entriesPerDigest = context.config.snapshots?.digests ?? DIGEST_ENTRIES;
  }

  isDue(index: LogIndex): boolean {
    return index % this.#entriesPerDigest === 0;
  }

  /** Reports the digest of the state after the entry at `index`. Returns a reason if this node must stop. */
  onApplied(index: LogIndex, digest: number, effects: ClusterEffect[]): string | undefined {
    this.#own.set(index, digest);
    for (const old of this.#own.keys()) if (this.#own.size > KEPT_MAX) this.#own.delete(old);
    const { self, raftLeader: leader } = this.#replica;
    if (self !== undefined && leader === self) {
      this.#digests.note(self, index, digest);
      return this.#judge(self, index, effects);
    }
    const to = leader ?? this.#replica.followed;
    if (to !== undefined)
      this.#context.router.send(to, { kind: 'digest', index, digest, relayFor: undefined }, effects);
    return undefined;
  }

  /** Called when a snapshot has replaced the state. */
  onRestored(): void {
    this.#digests.clear();
    this.#own.clear();
  }

  /** Handles a digest report or a mismatch notification. Returns a reason if this node must stop. */
  onMessage(from: MemberId, message: ChecksumMessage, effects: ClusterEffect[]): string | undefined {
    const { self, raftLeader: leader } = this.#replica;
    if (message.kind === 'digestDiffers') {
      const isTrusted = from === leader || this.#replica.configuration.voters.includes(from);
      const own = this.#own.get(message.index);
      return isTrusted && own !== undefined && own !== message.digest ? stopReason(message.index) : undefined;
    }
    const { index, digest, relayFor } = message;
    if (leader !== self || self === undefined) {
      // A report is relayed only once, so that it cannot loop.
      if (leader !== undefined && relayFor === undefined)
        this.#context.router.send(leader, { ...message, relayFor: from }, effects);
      return undefined;
    }
    if (!this.isDue(index) || index > this.#replica.state.appliedIndex) return undefined;
    this.#digests.note(relayFor ?? from, index, digest);
    const own = this.#own.get(index);
    if (own !== undefined) this.#digests.note(self, index, own);
    return this.#judge(self, index, effects);
  }

  #judge(self: MemberId, index: LogIndex, effects: ClusterEffect[]): string | undefined {
    const verdict = this.#digests.judge(index, this.#replica.configuration.voters);
    if (verdict?.kind === 'undecided') {
      warn(
        `the voters' replicated state differs after entry ${index}, and no majority ` +
          'agrees: at least one voter has a memory, disk or software fault',
        effects,
      );
    } else if (verdict !== undefined) {
      const { members, digest } = verdict;
      const names = members.map((member) => this.#context.locations.describe(nodeIdOf(member))).join(', ');
      warn(
        `the replicated state of ${names} differs from the majority's ` +
          `after entry ${index}: each affected node will stop`,
        effects,
      );
      for (const member of members)
        if (member !== self) this.#context.router.send(member, { kind: 'digestDiffers', index, digest }, effects);
      if (members.includes(self)) return stopReason(index);
    }
    return undefined;
  }
}

function stopReason(index: LogIndex): string {
  return (
    `the state after entry ${index} differs from that of the majority of voters, because of a memory, disk ` +
    'or software fault on this node: set its data aside with "funknode recover rejoin" and restart it. ' +
    "It copies the other voters' data, so nothing is lost"
  );
}
