/** Lists all members. The filter is stored in the URL, so that it can be shared. */
import type { JSX } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { factsFromTags } from '../../../model/health/member-facts.ts';
import {
  type Column,
  displayedStatus,
  filterMemberRows,
  isVitalsColumn,
  type MemberRow,
  toMemberRows,
  sortMemberRows,
} from '../view/member-rows.ts';
import { formatDuration } from '../../../model/text/durations.ts';
import { countText, msText } from '../view/times.ts';
import { bytesText, DASH, leaseText, type Vitals, VITALS_NAMES_MAX } from '../view/vitals.ts';
import { hrefWith, replaceRoute, usePageState, useRoute } from './hooks.ts';
import { LoadState } from './load-state.tsx';
import { CurrentOnlyNotice } from './current-only-notice.tsx';
import { NodeLink } from './node-name.tsx';
import { Rows } from './rows.tsx';
import { useVitals } from './use-vitals.ts';

const POLL_INTERVAL_MS = 5_000;

const TITLES: readonly (readonly [column: Column, title: string])[] = [
  ['name', 'Name'],
  ['status', 'State'],
  ['role', 'Role'],
  ['shards', 'Shards'],
  ['lease', 'Lease age'],
  ['delay', 'Loop delay'],
  ['room', 'Free disk'],
  ['version', 'Version'],
  ['zone', 'Zone'],
  ['service', 'Service'],
  ['address', 'Address'],
  ['since', 'Age'],
];

export function MembersView(): JSX.Element | null {
  const { clusterState } = usePageState();
  const route = useRoute();
  const { query } = route;
  const goTo = (changes: Readonly<Record<string, string>>): void => replaceRoute(hrefWith(route, changes));
  const find = query.get('find') ?? '';
  const by = query.get('by') ?? 'name';
  const column = TITLES.find(([name]) => name === by.replace(/^-/, ''))?.[0] ?? 'name';
  const isDescending = by.startsWith('-');
  const all = useMemo(
    () => (clusterState === undefined ? [] : toMemberRows(clusterState)),
    [clusterState?.members, clusterState?.map],
  );
  const found = useMemo(() => filterMemberRows(all, find), [all, find]);
  const [visibleNames, setVisibleNames] = useState<readonly string[]>([]);
  const isFew = found.length <= VITALS_NAMES_MAX;
  const polled = useVitals(
    isFew && isVitalsColumn(column) ? found.map(({ name }) => name) : visibleNames,
    POLL_INTERVAL_MS,
  );
  const vitals = polled.response;
  const rows = useMemo(
    () => sortMemberRows(found, { column, isDown: isDescending }, vitals),
    [found, column, isDescending, vitals],
  );
  if (clusterState === undefined) return null;
  return (
    <section class="panel" aria-labelledby="members">
      <div class="head">
        <h1 id="members">Members</h1>
        <p class="quiet" role="status">
          {rows.length === all.length
            ? `${countText(all.length)} total`
            : `${countText(rows.length)} of ${countText(all.length)}`}
        </p>
      </div>
      <div class="lookup">
        <label for="find">Filter</label>
        <input
          id="find"
          type="search"
          value={find}
          placeholder="web  zone:a  rack=7  -state:alive"
          autocomplete="off"
          spellcheck={false}
          onInput={({ currentTarget }) => goTo({ find: currentTarget.value })}
        />
        <output class="quiet">Rows must match every term. The filter is saved in the URL.</output>
      </div>
      <CurrentOnlyNotice what="The lease age, loop delay, free disk and version columns" />
      <LoadState polled={polled} what="Lease age, loop delay, free disk and version" />
      {isVitalsColumn(column) && !isFew && (
        <p class="present" role="status">
          This column is loaded only for visible rows. To sort by it, filter the table down to {VITALS_NAMES_MAX} rows
          or fewer.
        </p>
      )}
      <Rows
        label="Members"
        rows={rows}
        keyOf={({ name }) => name}
        onVisible={setVisibleNames}
        header={
          <div class="row header" role="row" aria-rowindex={1}>
            {TITLES.map(([name, title]) => (
              <div
                key={name}
                class={name}
                role="columnheader"
                aria-sort={name !== column ? 'none' : isDescending ? 'descending' : 'ascending'}
              >
                <button
                  type="button"
                  onClick={() => goTo({ by: name === column && !isDescending ? `-${name}` : name })}
                >
                  {title}
                  <span aria-hidden="true">{name !== column ? '' : isDescending ? ' ▾' : ' ▴'}</span>
                </button>
              </div>
            ))}
          </div>
        }
      >
        {(row) => (
          <MemoizedCells
            row={row}
            vitals={row.status === 'alive' ? vitals?.get(row.name) : null}
            now={clusterState.now}
          />
        )}
      </Rows>
    </section>
  );
}

interface VitalsProps {
  readonly row: MemberRow;
  /**
   * The member's vitals. The value is null if the member does not report any, and undefined if they have not been
   * requested yet.
   */
  readonly vitals: Vitals | null | undefined;
}

/** Renders the vitals, and highlights any that the member has flagged as a problem. */
function VitalsCells({ row, vitals }: VitalsProps): JSX.Element {
  const { diskSpace, unfitReason: problem } = factsFromTags((tag) =>
    row.status === 'alive' ? row.tags[tag] : undefined,
  );
  const unknown = vitals === undefined ? '…' : DASH;
  return (
    <>
      <div
        class={vitals?.holdsLease === false && displayedStatus(row) !== 'drained' ? 'lease failed' : 'lease'}
        role="cell"
      >
        {vitals ? leaseText(vitals) : unknown}
      </div>
      <div class={problem === 'loop' ? 'delay failed' : 'delay'} role="cell">
        {vitals ? msText(vitals.loopDelayMs) : unknown}
      </div>
      <div class={diskSpace === '' ? 'room' : 'room failed'} role="cell">
        {vitals?.freeBytes === undefined ? diskSpace || unknown : bytesText(vitals.freeBytes)}
      </div>
      <div class="version" role="cell">
        {vitals?.version ?? unknown}
      </div>
    </>
  );
}

function ageText({ since }: MemberRow, now: number): string {
  return since === undefined ? DASH : formatDuration(now - since, 'short');
}

/** Memoizes a row's cells, so that rows that remain visible are not re-rendered during scrolling. */
function MemoizedCells({ row, vitals, now }: VitalsProps & { readonly now: number }): JSX.Element {
  return useMemo(
    () => <Cells row={row} vitals={vitals} now={now} />,
    [...Object.values(row), vitals, ageText(row, now)],
  );
}

function Cells({ row, vitals, now }: VitalsProps & { readonly now: number }): JSX.Element {
  return (
    <>
      <div class="name" role="cell">
        <NodeLink id={row.name} label={row.label} />
      </div>
      <div class="status" role="cell">
        <span class={`state ${displayedStatus(row)}`}>{displayedStatus(row)}</span>
      </div>
      <div class="role" role="cell">
        {row.role}
      </div>
      <div class="shards" role="cell">
        {row.shards === undefined ? 'unknown' : countText(row.shards)}
      </div>
      <VitalsCells row={row} vitals={vitals} />
      <div class="zone" role="cell">
        {row.zone}
      </div>
      <div class="service" role="cell">
        {row.service}
      </div>
      <div class="address" role="cell">
        {row.address}
      </div>
      <div class="since" role="cell">
        {ageText(row, now)}
      </div>
    </>
  );
}
