/** Describes the progress of a node that is receiving a snapshot or a long part of the log. */
import type { MonotonicMs } from '../../../base/machine.ts';
import type { Waiting } from '../../../model/node/node-view.ts';
import type { CatchUpProgress } from '../replica/catch-up.ts';

/** Shorter transfers are not reported. A node that is serving may lag for longer, as it does after a large write. */
const REPORT_AFTER_MS = 1_000;
const REPORT_WHILE_SERVING_AFTER_MS = 10_000;

export function waitingForData(progress: CatchUpProgress, isServing: boolean, now: MonotonicMs): Waiting | undefined {
  const { from, since, unit, done, total } = progress;
  if (now - since < (isServing && unit === 'entries' ? REPORT_WHILE_SERVING_AFTER_MS : REPORT_AFTER_MS))
    return undefined;
  const percent = `${Math.floor((100 * done) / Math.max(1, total))} %`;
  const advice =
    unit === 'entries'
      ? `receiving the log from ${from}: ${done} of ${total} entries (${percent})`
      : `receiving a snapshot from ${from}: ${mebibytes(done)} of ${mebibytes(total)} MiB (${percent}) ` +
        `at ${mebibytes((1_000 * done) / (now - since))} MiB/s`;
  return { reason: 'data', nodes: [from], since, advice };
}

function mebibytes(bytes: number): string {
  return (bytes / 2 ** 20).toFixed(1);
}
