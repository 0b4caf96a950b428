/** Shows queues, their dead letters, and schedules. */
import type { JSX } from 'preact';
import { type JobName, NO_QUEUES_TEXT, recipePrefix } from '../../../model/workloads/recipe-keys.ts';
import { deadLetterAction } from '../view/dead-letter-actions.ts';
import { type DeadLetterRow, failedRunsText, type QueueRow, type ScheduleRow } from '../view/lists.ts';
import { clockText, countText, dayText } from '../view/times.ts';
import { ActionButton, useHasPermission } from './action-button.tsx';
import { useRoute } from './hooks.ts';
import { ValueCell } from './keys.tsx';
import { keysHref, LongText, StoreList } from './lists.tsx';
import { PlainTable } from './plain-table.tsx';

export function QueuesView(): JSX.Element {
  const { query } = useRoute();
  const name = query.get('queue');
  if (name !== null) return <DeadLetters namespace={query.get('namespace') ?? ''} name={name} />;
  return (
    <StoreList<QueueRow> list="queues" title="Queues" noun="queue" whenEmpty={NO_QUEUES_TEXT} search="Name contains">
      {(rows) => (
        <PlainTable heads={['Name', 'Waiting', 'Active', 'Delayed', 'Dead letters', 'Last error']}>
          {rows.map(({ namespace, name: queue, counts, lastError }) => (
            <tr key={JSON.stringify([namespace, queue])}>
              <NameCell namespace={namespace} name={queue} />
              <td>{countText(counts.waiting)}</td>
              <td>{countText(counts.active)}</td>
              <td>{countText(counts.delayed)}</td>
              <CountCell
                text={countText(counts.failed)}
                href={`#/queues?${new URLSearchParams({ namespace, queue })}`}
              />
              <ErrorCell error={lastError} />
            </tr>
          ))}
        </PlainTable>
      )}
    </StoreList>
  );
}

function DeadLetters(queue: JobName): JSX.Element {
  const { namespace, name } = queue;
  const mayOperate = useHasPermission('operate');
  return (
    <StoreList<DeadLetterRow>
      list="dead-letters"
      title={`Dead letters of ${name} in ${namespace}`}
      noun="dead letter"
      search="ID contains"
      under={recipePrefix(namespace, 'queue', name)}
    >
      {(rows) => (
        <>
          <p class="actions">
            <ActionButton action={deadLetterAction('retry', queue)} />
          </p>
          <PlainTable heads={['ID', 'Attempts', 'Error', 'Value', ...(mayOperate ? ['Actions'] : [])]}>
            {rows.map(({ id, exactId, attempts, error, ...key }) => (
              <tr key={key.keyBase64}>
                <th scope="row">
                  <LongText text={id} />
                </th>
                <td>{countText(attempts)}</td>
                <ErrorCell error={error} />
                <ValueCell name={id} {...key} />
                {mayOperate && (
                  <td class="acts">
                    <ActionButton action={deadLetterAction('retry', queue, exactId)} />{' '}
                    <ActionButton action={deadLetterAction('remove', queue, exactId)} />
                  </td>
                )}
              </tr>
            ))}
          </PlainTable>
        </>
      )}
    </StoreList>
  );
}

export function SchedulesView(): JSX.Element {
  return (
    <StoreList<ScheduleRow> list="schedules" title="Schedules" noun="schedule" search="Name contains">
      {(rows) => (
        <PlainTable heads={['Name', 'Last run', 'Next run', 'Failed runs', 'Last error']}>
          {rows.map(
            ({ namespace, name, isRunning, lastRunAt, nextRunAt, isOverdue, failedRuns, failedPrefix, lastError }) => (
              <tr key={JSON.stringify([namespace, name])}>
                <NameCell namespace={namespace} name={name} />
                <td class="rate">
                  {lastRunAt === undefined ? 'never' : timeText(lastRunAt)}
                  {isRunning && <span class="kind">running</span>}
                </td>
                <td class="rate">
                  {nextRunAt === undefined ? 'none' : timeText(nextRunAt)}
                  {isOverdue && <span class="kind failed">overdue</span>}
                </td>
                <CountCell text={failedRunsText(failedRuns)} href={keysHref(failedPrefix)} />
                <ErrorCell error={lastError} />
              </tr>
            ),
          )}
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

function CountCell({ text, href }: { readonly text: string; readonly href: string }): JSX.Element {
  return <td>{text === '0' ? text : <a href={href}>{text}</a>}</td>;
}

function ErrorCell({ error }: { readonly error: string }): JSX.Element {
  return (
    <td>
      <LongText text={error || 'none'} />
    </td>
  );
}
