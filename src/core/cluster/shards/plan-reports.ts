/** Computes the reports for `funkctl shards plan`, one slice at a time, so that the node stays responsive. */
import { InvariantError } from '../../../base/assert.ts';
import type { MonotonicMs } from '../../../base/machine.ts';
import type { RequestId } from '../../../model/ids.ts';
import type { ShardPlanReport } from '../../../model/shards/shard-plan.ts';
import { runSlice, type SettingsProblem, SLICE_PAUSE_MS, type Sliced } from '../../sharding/sharding.ts';
import { refusal, reply } from '../effects.ts';
import type { ClusterEffect } from '../messages.ts';
import { errorMessage } from '../../../model/text/error-text.ts';

/** The maximum number of reports in progress. Further requests are rejected. */
const REPORTS_MAX = 16;

type ReportSteps = Sliced<ShardPlanReport | SettingsProblem>;

export class PlanReports {
  readonly #queue: { readonly requestId: RequestId; readonly steps: ReportSteps }[] = [];
  #resumeAt: MonotonicMs = Number.NEGATIVE_INFINITY;

  nextDeadline(): MonotonicMs {
    return this.#queue.length === 0 ? Number.POSITIVE_INFINITY : this.#resumeAt;
  }

  add(requestId: RequestId, steps: ReportSteps, now: MonotonicMs, effects: ClusterEffect[]): void {
    if (this.#queue.length < REPORTS_MAX) this.#queue.push({ requestId, steps });
    else reply(requestId, refusal('REFUSED', `${REPORTS_MAX} plans are being computed: try again later`), effects);
    this.tick(now, effects);
  }

  tick(now: MonotonicMs, effects: ClusterEffect[]): void {
    const first = this.#queue[0];
    if (first === undefined || now < this.#resumeAt) return;
    this.#resumeAt = now + SLICE_PAUSE_MS;
    const response = runContained(first.steps, effects);
    if (response === undefined) return;
    this.#queue.shift();
    const outcome =
      'problem' in response ? refusal('REFUSED', response.problem) : { kind: 'shardPlan' as const, report: response };
    reply(first.requestId, outcome, effects);
  }
}

/** Runs one slice. A report does not change any state, so an error fails only its request. */
function runContained(steps: ReportSteps, effects: ClusterEffect[]): ShardPlanReport | SettingsProblem | undefined {
  try {
    return runSlice(steps)?.result;
  } catch (error) {
    if (error instanceof InvariantError) throw error;
    effects.push({ kind: 'failure', entryPoint: 'other', operation: 'the request "planShards"', error });
    return { problem: `the request "planShards" failed: ${errorMessage(error)}` };
  }
}
