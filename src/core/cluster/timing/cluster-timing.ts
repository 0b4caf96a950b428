/**
 * Keeps this node's cores on the cluster's timing, and reports changes. All nodes must use the timing in the log
 * instead of their own options, or a shard could have two owners (docs/internals/ownership.md section 12).
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import { followPace } from '../../../model/cluster/follow-pace.ts';
import { NO_INDEX } from '../../../model/ids.ts';
import {
  type AppliedTiming,
  describeTiming,
  isSameTiming,
  TIMING_PROFILES,
  type Timing,
  type TimingView,
} from '../../../model/cluster/timing.ts';
import type { RaftInput } from '../../raft/messages.ts';
import type { ShardingInput } from '../../sharding/messages.ts';
import type { BaseContext } from '../base-context.ts';
import { ownTiming } from '../config.ts';
import { notify, warn } from '../effects.ts';
import type { ClusterEffect } from '../messages.ts';
import type { NumberRecords } from '../replica/number-records.ts';
import type { Replica } from '../replica/replica.ts';

export interface ClusterTimingContext extends Pick<BaseContext, 'config'> {
  readonly ownMember: {
    readonly records: Pick<NumberRecords, 'read'>;
    readonly replica: Pick<Replica, 'pace' | 'state' | 'step'>;
    readonly shardingDriver: {
      step(input: ShardingInput, now: MonotonicMs, effects: ClusterEffect[]): void;
    };
  };
}

export class ClusterTiming {
  readonly #context: ClusterTimingContext;
  readonly #own: Timing;
  /** The timing of a log that records none. Such a log is older than 0.8.0, which changed the default. */
  readonly #formerOwn: Timing;
  /** The timing that the cluster was created with. Until that is known, it is the timing in this node's options. */
  #initial: Timing;
  #record: AppliedTiming | undefined;
  /** The last record that was reported in an event. */
  #reported: AppliedTiming | undefined;
  #hasComparedOptions = false;

  constructor(context: ClusterTimingContext) {
    this.#context = context;
    this.#own = ownTiming(context.config);
    this.#formerOwn = { ...this.#own, ...(context.config.isTimingAdaptive === true && TIMING_PROFILES.fast) };
    this.#initial = this.#own;
  }

  get current(): Timing {
    return this.#record?.timing ?? this.#initial;
  }

  /** The latest applied timing entry, or undefined if the timing has never been changed. */
  get record(): AppliedTiming | undefined {
    return this.#record;
  }

  get isAdaptive(): boolean {
    return this.#record?.isAdaptive ?? this.#context.ownMember.records.read('adaptive-timing') > 0;
  }

  get view(): TimingView {
    const record = this.#record;
    return { ...this.current, isAdaptive: this.isAdaptive, cause: record?.cause, changedMs: record?.changedMs };
  }

  /** The input that passes the timing to a Raft core. */
  get raftInput(): Extract<RaftInput, { kind: 'timing' }> {
    const record = this.#record;
    if (record === undefined) return { kind: 'timing', timing: this.#initial, index: NO_INDEX };
    return { kind: 'timing', timing: { ...record.timing, electionMs: record.longestElectionMs }, index: record.index };
  }

  /** The input that passes the timing to a sharding core. */
  get shardingInput(): Extract<ShardingInput, { kind: 'timing' }> {
    return { kind: 'timing', initial: this.#initial, record: this.#record, isAdaptive: this.isAdaptive };
  }

  /**
   * Passes the timing in the replicated state to the cores. It must be called in the step that changed the state,
   * because a leader must know the timing before it becomes ready (O-25). `created` is a creation record
   * that is in the log but has not been applied yet.
   */
  adopt(now: MonotonicMs, effects: ClusterEffect[], created?: { readonly timing?: Timing }): void {
    const { replica, shardingDriver } = this.#context.ownMember;
    const creation = replica.state.creation ?? created;
    if (creation !== undefined) this.#initial = creation.timing ?? this.#formerOwn;
    this.#record = replica.state.timing;
    replica.pace = followPace(this.current);
    replica.step(this.raftInput, now, effects);
    shardingDriver.step(this.shardingInput, now, effects);
  }

  /** Reports a change. A node that replays several changes in one turn reports only the last. */
  report(effects: ClusterEffect[]): void {
    const record = this.#record;
    const before = this.#reported;
    this.#reported = record;
    if (record !== undefined && !isSameChange(record, before)) {
      const { timing, isAdaptive, cause, changedMs } = record;
      const isEarlier = changedMs < this.#context.config.startedWallMs;
      notify({ kind: 'timingChanged', timing: { ...timing, isAdaptive, cause, changedMs }, isEarlier }, effects);
    }
    this.#compareOptions(effects);
  }

  /** Warns once if the cluster overrides this node's options. The defaults are expected to be overridden. */
  #compareOptions(effects: ClusterEffect[]): void {
    const { config, ownMember } = this.#context;
    if (this.#hasComparedOptions || ownMember.replica.state.creation === undefined) return;
    this.#hasComparedOptions = true;
    const { current } = this;
    const hasChanged = this.#record !== undefined;
    const isExpected = hasChanged && config.isTimingAdaptive === true && current.clockDrift === this.#own.clockDrift;
    if (isExpected || isSameTiming(current, this.#own) || isSameTiming(current, this.#formerOwn)) return;
    warn(
      `this node uses the timing ${hasChanged ? 'of its cluster' : 'that its cluster was created with'} ` +
        `(${describeTiming(current)}), not the timing in its options (${describeTiming(this.#own)})`,
      effects,
    );
  }
}

/** The entry that completes a change (O-26) has the same values as the entry that started it. */
function isSameChange(a: AppliedTiming, b: AppliedTiming | undefined): boolean {
  return b !== undefined && a.isAdaptive === b.isAdaptive && isSameTiming(a.timing, b.timing);
}
