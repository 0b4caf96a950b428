/** The parts that the paged lists share. A list's filter and page are stored in the URL, so that they can be shared. */
import type { ComponentChildren, JSX } from 'preact';
import { type ListPage, type PagePosition, positionText } from '../view/lists.ts';
import { isLeaderless } from '../view/outage.ts';
import { fetchFromNode } from './calls.ts';
import { CurrentOnlyNotice } from './current-only-notice.tsx';
import { hrefWith, replaceRoute, usePageState, useRoute } from './hooks.ts';
import { LoadState } from './load-state.tsx';
import { usePolled } from './use-polled.ts';

const POLL_INTERVAL_MS = 2_000;

export function Pager({ page, noun }: { readonly page: PagePosition; readonly noun: string }): JSX.Element {
  const route = useRoute();
  return (
    <p class="pager">
      <span class="quiet">{positionText(page, noun)}</span>
      {route.query.has('from') && <a href={hrefWith(route, { from: '' })}>First page</a>}
      {page.next !== '' && <a href={hrefWith(route, { from: page.next })}>Next page</a>}
    </p>
  );
}

interface FilterProps {
  readonly label: string;
  /** The parameter in the URL. */
  readonly name: string;
  readonly placeholder?: string;
}

export function Filter({ label, name, placeholder }: FilterProps): JSX.Element {
  const route = useRoute();
  return (
    <label>
      {label}
      <input
        type="search"
        value={route.query.get(name) ?? ''}
        placeholder={placeholder}
        autocomplete="off"
        spellcheck={false}
        onInput={({ currentTarget }) => replaceRoute(hrefWith(route, { [name]: currentTarget.value, from: '' }))}
      />
    </label>
  );
}

interface StoreListProps<Row> {
  /** The list's path below `/console/`. */
  readonly list: string;
  readonly title: string;
  /** What the list counts, in the singular. */
  readonly noun: string;
  /** The label of the search field. */
  readonly search: string;
  /** Replaces the count of an empty list, if that does not mean that there are no such items. */
  readonly whenEmpty?: string;
  /** The prefix of the list's keys. By default, the user can enter one. */
  readonly under?: string;
  /** Renders the rows, which arrived at the time `at` on the page's clock. */
  readonly children: (rows: readonly Row[], at: number) => ComponentChildren;
}

/** A list that the node derives from the keys in the store. */
export function StoreList<Row>({
  list,
  title,
  noun,
  search,
  whenEmpty,
  under,
  children,
}: StoreListProps<Row>): JSX.Element {
  const { clusterState, viewedAt } = usePageState();
  const query = new URLSearchParams(useRoute().query);
  if (under !== undefined) query.set('under', under);
  const path = `console/${list}?${query}`;
  const polled = usePolled((signal) => fetchFromNode<ListPage<Row>>(path, signal), {
    subject: path,
    everyMs: POLL_INTERVAL_MS,
  });
  const page = polled.response;
  return (
    <section class={`panel ${list}`} aria-labelledby={list}>
      <div class="head">
        <h1 id={list}>{title}</h1>
      </div>
      <CurrentOnlyNotice what="Lists" />
      {page !== undefined && viewedAt === undefined && clusterState !== undefined && isLeaderless(clusterState) && (
        <p class="present">This node has no leader, so its copy of the store may be out of date.</p>
      )}
      <div class="form filters">
        {under === undefined && <Filter label="Key prefix" name="under" placeholder="for example, shop/" />}
        <Filter label={search} name="find" />
      </div>
      <LoadState polled={polled} />
      {page !== undefined &&
        (page.count === 0 && page.isCountExact && whenEmpty ? (
          <p class="quiet">{whenEmpty}</p>
        ) : (
          <Pager page={page} noun={noun} />
        ))}
      {page?.isCountExact === false && (
        <p class="quiet">There are too many keys to search at once. Enter a key prefix, or continue page by page.</p>
      )}
      {page !== undefined && page.rows.length > 0 && children(page.rows, polled.at)}
    </section>
  );
}

/** Shows text of any length without widening its column. */
export function LongText({ text }: { readonly text: string }): JSX.Element {
  // Make a long text focusable, so that it can be scrolled with the keyboard.
  return (
    <div class="long" tabIndex={text.length > SHORT_TEXT_MAX ? 0 : undefined}>
      {text}
    </div>
  );
}

/** A text up to this length fits in its box without scrolling. */
const SHORT_TEXT_MAX = 100;

export function keysHref(prefix: string): string {
  return `#/keys?${new URLSearchParams({ under: prefix })}`;
}
