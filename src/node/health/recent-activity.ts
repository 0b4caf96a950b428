/** Detects the problems that show only over time: slow syncs and commits, failing requests, and repeated crashes. */
import { IS_FAILURE } from '../../routing/shared/route-failures.ts';
import type { HealthReport, NodePort } from '../../model/health/health-report.ts';
import type { NodeStats } from '../../model/node/node-stats.ts';
import type { NodeView } from '../../model/node/node-view.ts';
import { RepeatedFailures } from './repeated-failures.ts';

const SLOW_MS = 500;
/** The number of consecutive slow or fast samples that change the verdict. Samples without operations do not count. */
const SLOW_SAMPLES = 3;
/** How long the verdict is kept without another slow operation. */
const SLOW_MEMORY_MS = 300_000;
const ERRORS_WINDOW_MS = 60_000;
/** Failures must be spread over this time, and the last one must be this recent. A failover is shorter. */
const ERRORS_SPAN_MS = 20_000;
const ERRORS_SHARE = 0.05;
const ERRORS_MIN = 5;

type ActivityReport = Pick<HealthReport, 'flapping' | 'slowDisk' | 'slowWrites' | 'routingErrors' | 'storeErrors'>;

export class RecentActivity {
  readonly failures: RepeatedFailures = new RepeatedFailures();
  readonly #syncs: Latency = new Latency();
  readonly #commits: Latency = new Latency();
  readonly #routed: ErrorRate = new ErrorRate();
  readonly #stored: ErrorRate = new ErrorRate();

  /** `unreachable` has the ports of other nodes that this node cannot reach. */
  observe(
    { id, role, leader, holdsLease, shardMap }: NodeView,
    { storage, kv, routing }: NodeStats,
    now: number,
    unreachable: readonly NodePort[] = [],
  ): ActivityReport {
    const isLeader = role === 'Leader';
    const isDiskSlow = this.#syncs.observe(storage?.syncMsSum ?? 0, storage?.syncCount ?? 0, now);
    const { sum = 0, count = 0 } = kv.commitSeconds ?? {};
    const areWritesSlow = this.#commits.observe(sum * 1_000, count, now);
    const undelivered = total(routing.refusals.filter(({ reason }) => IS_FAILURE[reason]));
    const isRoutingFailing = this.#routed.observe(undelivered, total(routing.requests), now, leader !== undefined);
    // Stale reads are left out, because monitoring makes many of them.
    const handled = kv.proposed + kv.forwarded + kv.quorumReads + kv.leaseReads;
    const isStoreFailing = this.#stored.observe((kv.unavailable ?? 0) + kv.unknown, handled, now, leader !== undefined);
    // A node that cannot reach a leader is not ready for requests, and is reported for that.
    const isCutOff = !holdsLease && unreachable.some(({ node, service }) => node === leader && service === 'raft');
    const reachesLeader = leader !== undefined && !isCutOff;
    // Until it has a lease, a starting node may be replaying old maps.
    if (holdsLease) this.failures.onOwners(shardMap?.owners ?? [], now);
    return {
      flapping: isLeader ? this.failures.flapping(now) : [],
      slowDisk: isDiskSlow ? [id] : [],
      slowWrites: areWritesSlow && isLeader ? [id] : [],
      routingErrors: isRoutingFailing && reachesLeader ? [id] : [],
      storeErrors: isStoreFailing && reachesLeader ? [id] : [],
    };
  }
}

class Latency {
  #sumMs = 0;
  #count = 0;
  #isSlow = false;
  /** The number of consecutive samples that contradict the verdict. */
  #contrary = 0;
  #slowAt = 0;

  /** Takes the totals so far, and returns whether recent operations were slow. */
  observe(sumMs: number, count: number, now: number): boolean {
    if (count > this.#count) {
      const isSlow = (sumMs - this.#sumMs) / (count - this.#count) >= SLOW_MS;
      if (isSlow) this.#slowAt = now;
      this.#contrary = isSlow === this.#isSlow ? 0 : this.#contrary + 1;
    }
    if (this.#contrary >= SLOW_SAMPLES) {
      this.#isSlow = !this.#isSlow;
      this.#contrary = 0;
    }
    this.#sumMs = sumMs;
    this.#count = count;
    return this.#isSlow && now - this.#slowAt < SLOW_MEMORY_MS;
  }
}

class ErrorRate {
  #failed = 0;
  #handled = 0;
  #steps: { readonly at: number; readonly failed: number; readonly handled: number }[] = [];

  /**
   * Takes the totals so far, which drop when a row is deleted, and returns whether requests keep failing. Failures
   * without a leader do not count, or they would be reported as a new problem once the cluster has recovered.
   */
  observe(failed: number, handled: number, now: number, hasLeader: boolean): boolean {
    const step = { at: now, failed: Math.max(0, failed - this.#failed), handled: Math.max(0, handled - this.#handled) };
    this.#failed = failed;
    this.#handled = handled;
    this.#steps = this.#steps.filter(({ at }) => now - at < ERRORS_WINDOW_MS);
    if (hasLeader && step.failed + step.handled > 0) this.#steps.push(step);
    const failing = this.#steps.filter((one) => one.failed > 0);
    if (failing.reduce((sum, one) => sum + one.failed, 0) < ERRORS_MIN) return false;
    const firstAt = failing[0]?.at ?? now;
    const lastAt = failing.at(-1)?.at ?? now;
    if (lastAt - firstAt < ERRORS_SPAN_MS || now - lastAt > ERRORS_SPAN_MS) return false;
    return this.#steps.reduce((excess, one) => excess + one.failed - ERRORS_SHARE * one.handled, 0) >= 0;
  }
}

function total(rows: readonly { readonly count: number }[]): number {
  return rows.reduce((sum, { count }) => sum + count, 0);
}
