/** Reads the queues and schedules from a voter's own copy of the store, for a scrape. */
import { withTimeLimit } from '../../api/abortable.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import { type ReadRange, summarizeJobs, surveyStore } from '../../api/recipe-survey.ts';
import type { StoreAccess } from '../../api/store-access.ts';
import type { JobSummaries } from '../../model/recipe-keys.ts';

const LIMIT_MS = 2_000;

/** Resolves with undefined if the store cannot be read in time, because the other metrics matter most then. */
export async function readStoredJobs(
  handle: NodeHandle,
  store: StoreAccess,
  now: number,
): Promise<JobSummaries | undefined> {
  // A store that has never been written to is at revision 1.
  if (handle.view().kind !== 'voter' || store.revision <= 1) return undefined;
  const read: ReadRange = (query) =>
    new Promise((resolve, reject) => {
      const operation = { kind: 'range', ...query } as const;
      store.ask({ kind: 'store', operation, consistency: 'stale', mayRegress: true }, (answer) => {
        if (answer.kind === 'done' && answer.result.kind === 'range') resolve(answer.result);
        else reject(new Error('the store is unavailable'));
      });
    });
  const reading = surveyStore(read).then((survey) => summarizeJobs(read, survey, now, false));
  return await withTimeLimit(reading, LIMIT_MS, () => new Error('the store is busy')).catch(() => undefined);
}
