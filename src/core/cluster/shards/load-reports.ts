/**
 * Collects the load that this node's application reports, and sends it to the leader while shards are balanced by load
 * (ownership.md PL-10). Nodes outside the Raft group send it through their voter. A lost report is not repeated.
 *
 * A report is sent when the application adds to it, rather than on a timer. Its span then covers a whole number of the
 * application's own intervals, so the rate is right however often the application reports.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import { type MemberId, nodeIdOf } from '../../../model/ids.ts';
import {
  LOAD_MAX,
  LOAD_SPAN_MS,
  LOAD_SPAN_MS_MAX,
  type LoadReport,
  type ShardLoad,
} from '../../../model/shards/shard-load.ts';
import type { PeerMessage } from '../../../wire/peer/peer-message.ts';
import type { BaseContext } from '../base-context.ts';
import type { ClusterEffect } from '../messages.ts';
import type { Replica } from '../replica/replica.ts';
import type { ShardingDriver } from './sharding-driver.ts';

type LoadMessage = Extract<PeerMessage, { kind: 'load' }>;

export interface LoadReportsContext extends Pick<BaseContext, 'config' | 'router'> {
  readonly ownMember: {
    readonly replica: Pick<Replica, 'followed' | 'isInGroup' | 'isLeader' | 'raft'>;
    readonly self: MemberId;
    readonly shardingDriver: Pick<ShardingDriver, 'sharding' | 'step'>;
  };
}

export class LoadReports {
  /** The load that has been reported to this node, whether or not shards are balanced by load. */
  total = 0;
  readonly #context: LoadReportsContext;
  #open: { readonly since: MonotonicMs; readonly shardCount: number; readonly loads: Map<number, number> } | undefined;

  constructor(context: LoadReportsContext) {
    this.#context = context;
  }

  add(loads: readonly ShardLoad[], now: MonotonicMs, effects: ClusterEffect[]): void {
    const { sharding } = this.#context.ownMember.shardingDriver;
    const shardCount = sharding.activeMap()?.shardCount ?? 0;
    const open = this.#open?.shardCount === shardCount ? this.#open : undefined;
    for (const { shard, load } of loads) {
      if (shard >= shardCount) continue;
      this.total += load;
      open?.loads.set(shard, Math.min(LOAD_MAX, (open.loads.get(shard) ?? 0) + load));
    }
    if (open !== undefined && now < open.since + LOAD_SPAN_MS) return;
    // The first call only starts the span, because it is not known how long its load took to build up.
    const isWanted = sharding.settings.balance === 'load' && this.#context.config.kind !== 'non-member';
    this.#open = isWanted ? { since: now, shardCount, loads: new Map() } : undefined;
    if (open === undefined || !isWanted) return;
    const report: LoadReport = {
      shardCount,
      spanMs: Math.min(LOAD_SPAN_MS_MAX, Math.round(now - open.since)),
      shards: Uint16Array.from(open.loads.keys()),
      loads: Float64Array.from(open.loads.values()),
    };
    this.#pass(this.#context.ownMember.self, report, now, effects);
  }

  onMessage(from: MemberId, { report, relayFor }: LoadMessage, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { replica, self } = this.#context.ownMember;
    // Only members of the Raft group relay reports, and only to the leader.
    const isExpected = relayFor === undefined ? replica.isInGroup(self) : replica.isLeader && replica.isInGroup(from);
    if (isExpected) this.#pass(relayFor ?? from, report, now, effects);
  }

  /** Hands a report to this node's sharding core if it leads, and otherwise sends it toward the leader. */
  #pass(origin: MemberId, report: LoadReport, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { replica, self, shardingDriver } = this.#context.ownMember;
    const to = replica.isInGroup(self) ? replica.raft?.leader : replica.followed;
    if (replica.isLeader) shardingDriver.step({ kind: 'load', node: nodeIdOf(origin), report }, now, effects);
    else if (to !== undefined && to !== self)
      this.#context.router.send(to, { kind: 'load', report, relayFor: origin === self ? undefined : origin }, effects);
  }
}
