/** Shows locks, elections and jobs, with their holders, remaining time and waiters. */
import type { JSX } from 'preact';
import type { ResourcesMessage, ReportedWaiter, ReportedResource } from '../view/lock-resources.ts';
import { releaseAction } from '../view/placement-actions.ts';
import { clockText, countText } from '../view/times.ts';
import { ActionCell, useHasPermission } from './action-button.tsx';
import { usePolled } from './use-polled.ts';
import { fetchFromNode } from './calls.ts';
import { usePageState, useElapsedSince } from './hooks.ts';
import { JobTables } from './job-tables.tsx';
import { GroupedTable } from './plain-table.tsx';
import { CurrentOnlyNotice } from './current-only-notice.tsx';

const POLL_INTERVAL_MS = 5_000;

const KINDS: Readonly<Record<string, readonly [title: string, word: string]>> = {
  lock: ['Lock', 'lock'],
  election: ['Election', 'leadership of'],
  singleton: ['Singleton job', 'job'],
  semaphore: ['Semaphore', 'permit of semaphore'],
  'read-write-lock': ['Read-write lock', 'lock'],
  schedule: ['Scheduled job', 'job'],
  once: ['One-time job', 'job'],
  etcd: ['etcd lock or election', 'lock'],
};

interface LocksSnapshot extends ResourcesMessage {
  readonly at: number;
}

async function fetchLocks(): Promise<LocksSnapshot> {
  return { ...(await fetchFromNode<ResourcesMessage>('console/rooms')), at: performance.now() };
}

export function LocksView(): JSX.Element {
  const { performed } = usePageState();
  const { response, problem } = usePolled(fetchLocks, { inputs: [performed], everyMs: POLL_INTERVAL_MS });
  const age = useElapsedSince(response?.at ?? 0);
  const mayRelease = useHasPermission('operate');
  return (
    <>
      <section class="panel" aria-labelledby="locks">
        <div class="head">
          <h1 id="locks">Locks, elections and jobs</h1>
          {response !== undefined && response.firstKeys > 0 && (
            <p class="quiet">The store is too large to search completely, so some entries may be missing.</p>
          )}
        </div>
        <CurrentOnlyNotice what="Locks" />
        {problem !== undefined && <p role="alert">{problem}</p>}
        {response === undefined && problem === undefined && <p class="quiet">Loading…</p>}
        {response?.rooms.length === 0 && <p class="quiet">There are no active locks, elections or jobs.</p>}
        {response !== undefined && response.rooms.length > 0 && (
          <GroupedTable
            heads={['Name', 'Holder', 'Fencing token', 'Lease remaining', 'Waiters', ...(mayRelease ? ['Action'] : [])]}
          >
            {response.rooms.map((resource) => (
              <ResourceRows
                key={`${resource.kind} ${resource.namespace}/${resource.name}`}
                resource={resource}
                age={age}
              />
            ))}
          </GroupedTable>
        )}
        {response !== undefined && response.rooms.length > 0 && (
          <p class="quiet why">
            A holder loses its lock when its lease expires. A running process renews its lease after a third of the
            lease time.
          </p>
        )}
      </section>
      {response !== undefined && <JobTables queues={response.queues} schedules={response.schedules} />}
    </>
  );
}

interface ResourceProps {
  readonly resource: ReportedResource;
  /** The time in milliseconds since the data was fetched. */
  readonly age: number;
}

/** Renders one row for each holder. */
function ResourceRows({ resource, age }: ResourceProps): JSX.Element {
  const { kind, namespace, name, places, more, lastRun } = resource;
  const [title, word] = KINDS[kind] ?? [kind, kind];
  const holders = places.filter(({ standing }) => standing !== 'waits');
  const waiting = places.filter(({ standing }) => standing === 'waits').map(({ by }) => by || 'unnamed process');
  const rows = holders.length === 0 ? [undefined] : holders;
  return (
    <tbody class="group">
      {rows.map((waiter, at) => (
        <tr key={waiter?.key ?? ''}>
          {at === 0 && (
            <th scope="rowgroup" rowSpan={rows.length}>
              {name}
              <span class="kind">
                {title}
                {namespace !== '' && ` in ${namespace}`}
              </span>
            </th>
          )}
          <td>
            {waiter === undefined ? 'none' : waiter.by || 'unnamed process'}
            {waiter?.standing === 'perhaps' && (
              <span class="kind">may be waiting, depending on the number of permits</span>
            )}
            {lastRun !== '' && <span class="kind">{lastRunText(lastRun, waiter !== undefined)}</span>}
          </td>
          <td>{waiter?.token}</td>
          <td class="rate">{waiter !== undefined && formatTimeLeft(waiter, age)}</td>
          {at === 0 && (
            <td rowSpan={rows.length}>
              {waiting.length + more === 0 ? 'none' : waiting.join(', ')}
              {more > 0 && ` and ${countText(more)} more`}
            </td>
          )}
          <ActionCell action={waiter && releaseAction(`${word} ${name}`, waiter)} />
        </tr>
      ))}
    </tbody>
  );
}

function formatTimeLeft({ leftSeconds, ttlSeconds }: ReportedWaiter, age: number): string {
  if (leftSeconds === undefined) return 'unknown';
  return `${Math.max(0, Math.round(leftSeconds - age / 1_000))}s of ${ttlSeconds}s`;
}

/** Formats the record of a job's last run, such as `2026-01-31T05:00:00.000Z done`. */
function lastRunText(text: string, isRunning: boolean): string {
  const [at = '', state] = text.split(' ');
  const time = Date.parse(at);
  if (Number.isNaN(time)) return '';
  return isRunning
    ? `running, scheduled for ${clockText(time)}`
    : `last run at ${clockText(time)}, ${state === 'done' ? 'completed' : 'not completed'}`;
}
