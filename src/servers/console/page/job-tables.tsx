/** Shows the backlog, the dead letters and the last error of queues and schedules. */
import type { JSX } from 'preact';
import type { JobName, JobSummaries } from '../../../model/workloads/recipe-keys.ts';
import { countText } from '../view/times.ts';
import { PlainTable } from './plain-table.tsx';

export function JobTables({ queues, schedules }: JobSummaries): JSX.Element {
  return (
    <>
      <JobTable
        title="Queues"
        heads={['Waiting', 'Active', 'Delayed', 'Dead letters']}
        rows={queues.map(({ counts: { waiting, active, delayed, failed }, ...queue }) => ({
          ...queue,
          cells: [waiting, active, delayed, failed].map((count) => countText(count)),
        }))}
      />
      <JobTable
        title="Schedules"
        heads={['Last run', 'Failed runs']}
        rows={schedules.map(({ lastRunAt, failedRuns, ...schedule }) => ({
          ...schedule,
          cells: [lastRunAt === undefined ? 'never' : new Date(lastRunAt).toLocaleString(), countText(failedRuns)],
        }))}
      />
    </>
  );
}

interface JobTableProps {
  readonly title: string;
  readonly heads: readonly string[];
  readonly rows: readonly (JobName & { readonly cells: readonly string[]; readonly lastError: string })[];
}

function JobTable({ title, heads, rows }: JobTableProps): JSX.Element | null {
  if (rows.length === 0) return null;
  return (
    <section class="panel" aria-label={title}>
      <div class="head">
        <h2>{title}</h2>
      </div>
      <PlainTable heads={['Name', ...heads, 'Last error']}>
        {rows.map(({ namespace, name, cells, lastError }) => (
          <tr key={JSON.stringify([namespace, name])}>
            <th scope="row">
              {name}
              <span class="kind">in {namespace}</span>
            </th>
            {heads.map((head, at) => (
              <td key={head}>{cells[at]}</td>
            ))}
            <td>{lastError || 'none'}</td>
          </tr>
        ))}
      </PlainTable>
    </section>
  );
}
