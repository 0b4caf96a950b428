/** Shows queues, their dead letters, and schedules. */
import type { JSX } from 'preact';
import { type JobName, recipePrefix } from '../../../model/workloads/recipe-keys.ts';
import type { DeadLetterRow, QueueRow, ScheduleRow } from '../view/lists.ts';
import { clockText, countText, dayText } from '../view/times.ts';
import { usePageState, useRoute } from './hooks.ts';
import { ValueCell } from './keys.tsx';
import { keysHref, LongText, StoreList } from './lists.tsx';
import { PlainTable } from './plain-table.tsx';

/** A run that has not started this long after its time is shown as overdue. */
const OVERDUE_MS = 10_000;

export function QueuesView(): JSX.Element {
  const { query } = useRoute();
  const name = query.get('queue');
  if (name !== null) return <DeadLetters namespace={query.get('namespace') ?? ''} name={name} />;
  return (
    <StoreList<QueueRow> list="queues" title="Queues" noun="queue" search="Name contains">
      {(rows) => (
        <PlainTable heads={['Name', 'Waiting', 'Active', 'Delayed', 'Dead letters', 'Last error']}>
          {rows.map(({ namespace, name: queue, counts, lastError }) => (
            <tr key={JSON.stringify([namespace, queue])}>
              <NameCell namespace={namespace} name={queue} />
              <td>{countText(counts.waiting)}</td>
              <td>{countText(counts.active)}</td>
              <td>{countText(counts.delayed)}</td>
              <CountCell count={counts.failed} href={`#/queues?${new URLSearchParams({ namespace, queue })}`} />
              <ErrorCell error={lastError} />
            </tr>
          ))}
        </PlainTable>
      )}
    </StoreList>
  );
}

function DeadLetters({ namespace, name }: JobName): JSX.Element {
  return (
    <StoreList<DeadLetterRow>
      list="dead-letters"
      title={`Dead letters of ${name} in ${namespace}`}
      noun="dead letter"
      search="ID contains"
      under={recipePrefix(namespace, 'queue', name)}
    >
      {(rows) => (
        <PlainTable heads={['ID', 'Attempts', 'Error', 'Value']}>
          {rows.map(({ id, attempts, error, ...key }) => (
            <tr key={key.keyBase64}>
              <th scope="row">
                <LongText text={id} />
              </th>
              <td>{countText(attempts)}</td>
              <ErrorCell error={error} />
              <ValueCell name={id} {...key} />
            </tr>
          ))}
        </PlainTable>
      )}
    </StoreList>
  );
}

export function SchedulesView(): JSX.Element {
  const { clusterState } = usePageState();
  const isOverdue = (at: number): boolean => at < (clusterState?.wall ?? 0) - OVERDUE_MS;
  return (
    <StoreList<ScheduleRow> list="schedules" title="Schedules" noun="schedule" search="Name contains">
      {(rows) => (
        <PlainTable heads={['Name', 'Last run', 'Next run', 'Failed runs', 'Last error']}>
          {rows.map(({ namespace, name, isRunning, lastRunAt, nextRunAt, failedRuns, failedPrefix, lastError }) => (
            <tr key={JSON.stringify([namespace, name])}>
              <NameCell namespace={namespace} name={name} />
              <td class="rate">
                {lastRunAt === undefined ? 'never' : timeText(lastRunAt)}
                {isRunning && <span class="kind">running</span>}
              </td>
              <td class="rate">
                {nextRunAt === undefined ? 'none' : timeText(nextRunAt)}
                {nextRunAt !== undefined && !isRunning && isOverdue(nextRunAt) && (
                  <span class="kind failed">overdue</span>
                )}
              </td>
              <CountCell count={failedRuns} href={keysHref(failedPrefix)} />
              <ErrorCell error={lastError} />
            </tr>
          ))}
        </PlainTable>
      )}
    </StoreList>
  );
}

function timeText(at: number): string {
  return `${dayText(at)}, ${clockText(at)}`;
}

function NameCell({ namespace, name }: JobName): JSX.Element {
  return (
    <th scope="row">
      <LongText text={name} />
      <span class="kind">in {namespace}</span>
    </th>
  );
}

function CountCell({ count, href }: { readonly count: number; readonly href: string }): JSX.Element {
  return <td>{count === 0 ? '0' : <a href={href}>{countText(count)}</a>}</td>;
}

function ErrorCell({ error }: { readonly error: string }): JSX.Element {
  return (
    <td>
      <LongText text={error || 'none'} />
    </td>
  );
}
