/**
 * Stores small numbers in the replicated state. Each is encoded as the exclusion of a member that does not exist, such
 * as `min-voters.3@0000000000000000`. Every released version applies such entries and keeps them in snapshots, so they
 * need no feature gate and do not prevent a rollback.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import { type DataId, type LogIndex, type MemberId, memberId, type NodeId, type Term } from '../../../model/ids.ts';
import { encodeCommand } from '../../../wire/command/command.ts';
import type { ClusterEffect } from '../messages.ts';
import type { Consensus } from './consensus.ts';

/**
 * The name of a record:
 *
 * - `min-voters`: the declared minimum number of voters.
 * - `several-machines`: 1 if the cluster has had three voters on several machines, which implies a minimum of three.
 * - `declared-size`: the number of voters that the cluster was declared with, if it is above the minimum and above 3.
 * - `shrunk-from`: the number of voters before graceful stops reduced it.
 * - `all-read`: the highest feature supported by all members of the Raft group, according to their last known tags.
 * - `adaptive-timing`: 1 if the cluster was created without timing options. A timing entry takes precedence.
 * - `chosen-hash`: unused, but stored by versions 0.6.0 to 0.10.0, so it must not be mistaken for a removed node.
 */
export type RecordName =
  'min-voters' | 'several-machines' | 'declared-size' | 'shrunk-from' | 'all-read' | 'adaptive-timing' | 'chosen-hash';

/** Larger numbers are clamped to this value. */
const VALUE_MAX = 15;

const MEMBERS: Readonly<Record<RecordName, readonly MemberId[]>> = {
  'min-voters': listMembers('min-voters'),
  'several-machines': listMembers('several-machines').slice(0, 1),
  'declared-size': listMembers('declared-size'),
  'shrunk-from': listMembers('shrunk-from'),
  'all-read': listMembers('all-read'),
  'adaptive-timing': listMembers('adaptive-timing').slice(0, 1),
  'chosen-hash': listMembers('chosen-hash').slice(0, 1),
};
const ALL_MEMBERS: ReadonlySet<MemberId> = new Set(Object.values(MEMBERS).flat());

export function isNumberRecord(member: MemberId): boolean {
  return ALL_MEMBERS.has(member);
}

/** Returns the member IDs that can encode the record. */
export function recordMembers(name: RecordName): readonly MemberId[] {
  return MEMBERS[name];
}

export interface NumberRecordsContext {
  readonly ownMember: {
    readonly replica: {
      propose(items: readonly Uint8Array[], now: MonotonicMs, effects: ClusterEffect[]): void;
      readonly raft: Consensus | undefined;
      readonly state: { readonly appliedIndex: LogIndex; isExcluded(member: MemberId): boolean };
    };
  };
}

export class NumberRecords {
  readonly #context: NumberRecordsContext;
  /** The last log position after this leader's most recent write of a record. */
  #written: { readonly term: Term; readonly index: LogIndex } | undefined;

  constructor(context: NumberRecordsContext) {
    this.#context = context;
  }

  /** Whether this leader's most recent write has yet to be applied. */
  get isWriting(): boolean {
    const { raft, state } = this.#context.ownMember.replica;
    return this.#written !== undefined && this.#written.term === raft?.term && state.appliedIndex < this.#written.index;
  }

  /** Returns 0 if the record does not exist. */
  read(name: RecordName): number {
    const { state } = this.#context.ownMember.replica;
    return MEMBERS[name].findLastIndex((member) => state.isExcluded(member)) + 1;
  }

  /**
   * Writes a record on the leader. A value of 0 deletes it. The new value is added before the old one is removed, so
   * the record never appears to be missing.
   */
  write(name: RecordName, value: number, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { replica } = this.#context.ownMember;
    const wanted = MEMBERS[name][Math.min(value, VALUE_MAX) - 1];
    const outdated = MEMBERS[name].filter((member) => member !== wanted && replica.state.isExcluded(member));
    const commands = [
      ...(wanted === undefined ? [] : [encodeCommand({ kind: 'exclude', member: wanted })]),
      ...outdated.map((member) => encodeCommand({ kind: 'include', member })),
    ];
    replica.propose(commands, now, effects);
    this.#written = replica.raft && { term: replica.raft.term, index: replica.raft.lastIndex };
  }
}

function listMembers(name: RecordName): MemberId[] {
  return Array.from({ length: VALUE_MAX }, (_, i) => memberId(`${name}.${i + 1}` as NodeId, '0'.repeat(16) as DataId));
}
