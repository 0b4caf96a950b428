/** Shows locks, elections and jobs, with their holders, remaining time and waiters. */
import type { JSX } from 'preact';
import type { ReportedWaiter, ReportedResource } from '../view/lock-resources.ts';
import { releaseAction } from '../view/placement-actions.ts';
import { countText } from '../view/times.ts';
import { ActionCell, useHasPermission } from './action-button.tsx';
import { useElapsedSince } from './hooks.ts';
import { keysHref, LongText, StoreList } from './lists.tsx';
import { GroupedTable } from './plain-table.tsx';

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

export function LocksView(): JSX.Element {
  return (
    <StoreList<ReportedResource>
      list="locks"
      title="Locks, elections and running jobs"
      noun="lock"
      search="Name contains"
    >
      {(resources, at) => <LockTable resources={resources} at={at} />}
    </StoreList>
  );
}

function LockTable({
  resources,
  at,
}: {
  readonly resources: readonly ReportedResource[];
  readonly at: number;
}): JSX.Element {
  const age = useElapsedSince(at);
  const mayRelease = useHasPermission('operate');
  return (
    <>
      <GroupedTable
        heads={['Name', 'Holder', 'Fencing token', 'Lease remaining', 'Waiters', ...(mayRelease ? ['Action'] : [])]}
      >
        {resources.map((resource) => (
          <ResourceRows key={resource.prefix} resource={resource} age={age} />
        ))}
      </GroupedTable>
      <p class="quiet why">
        A holder loses its lock when its lease expires. A running process renews its lease after a third of the lease
        time.
      </p>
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
  const { kind, namespace, name, prefix, places, more } = resource;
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
              <LongText text={name} />
              <span class="kind">
                {title}
                {namespace !== '' && ` in ${namespace}`}
              </span>
            </th>
          )}
          <td>
            <LongText text={waiter === undefined ? 'none' : waiter.by || 'unnamed process'} />
            {waiter?.standing === 'perhaps' && (
              <span class="kind">may be waiting, depending on the number of permits</span>
            )}
          </td>
          <td>{waiter?.token}</td>
          <td class="rate">{waiter !== undefined && formatTimeLeft(waiter, age)}</td>
          {at === 0 && (
            <td rowSpan={rows.length}>
              <LongText text={waiting.length + more === 0 ? 'none' : waiting.join(', ')} />
              {more > 0 && (
                <a href={keysHref(prefix)}>
                  {countText(more)} more {waiting.length === 0 ? 'holding or waiting' : 'waiting'}
                </a>
              )}
            </td>
          )}
          <ActionCell action={waiter && releaseAction(`${word} ${name}`, waiter, resource)} />
        </tr>
      ))}
    </tbody>
  );
}

function formatTimeLeft({ leftSeconds, ttlSeconds }: ReportedWaiter, age: number): string {
  if (leftSeconds === undefined) return 'unknown';
  return `${Math.max(0, Math.round(leftSeconds - age / 1_000))}s of ${ttlSeconds}s`;
}
