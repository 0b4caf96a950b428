/**
 * Shows the node's event history. The user can select any moment since the page was opened, and every view then shows
 * the cluster as it was at that time.
 */
import type { JSX } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import { isBad, type ReportedEvent, timeAfterEvent } from '../view/events.ts';
import type { ListPage } from '../view/lists.ts';
import { clockText, dayText, isSameDay } from '../view/times.ts';
import { fetchFromNode } from './calls.ts';
import { useNodeLabels, usePageState, usePageContext, useRoute } from './hooks.ts';
import { Pager } from './lists.tsx';
import { LoadState } from './load-state.tsx';
import { newestTimelineEvents, type HistoryEntry } from './store.ts';
import { type PolledResult, usePolled } from './use-polled.ts';

/** The history is also polled, because commands and denied requests do not change the cluster state. */
const POLL_INTERVAL_MS = 15_000;
/** The delay before fetching after a change, which gives the node time to record the event. */
const REFETCH_DELAY_MS = 300;
/** The kinds of event that quote a command or give advice, and therefore keep the node IDs. */
const VERBATIM: readonly string[] = ['command', 'refusal', 'warning'];
const STEPS: Readonly<Record<string, number>> = { ArrowLeft: -1, ArrowDown: -1, ArrowRight: 1, ArrowUp: 1 };

export function Timeline(): JSX.Element {
  const { store } = usePageContext();
  const { past, viewedAt } = usePageState();
  const labels = useNodeLabels();
  const first = past[0]?.wall ?? 0;
  const last = past.at(-1)?.wall ?? 0;
  const polled = useHistory(last);
  const page = polled.response;
  const isObserved = page === undefined || page.count === 0;
  // Memoize the lines, because there can be hundreds and the page re-renders on every message.
  const events = useMemo(() => (isObserved ? observedEvents(past) : page.rows), [page, past]);
  const lines = useMemo(
    () =>
      events.map((event, place) => {
        const after = timeAfterEvent(past, event.atMs);
        return (
          <EventLine
            key={`${(isObserved ? events.length : page.count) - place}`}
            event={event}
            text={VERBATIM.includes(event.kind) ? event.text : labels.inText(event.text)}
            isNewDay={!isSameDay(event.atMs, events[place - 1]?.atMs ?? last)}
            isPressed={viewedAt === after}
            onChoose={event.atMs < first ? undefined : () => store.viewAt(after)}
          />
        );
      }),
    [events, viewedAt, past, labels],
  );
  return (
    <section class="panel timeline" aria-labelledby="timeline">
      <h2 id="timeline">Timeline</h2>
      {past.length > 1 && (
        <label class="drag">
          <span>Rewind</span>
          <input
            type="range"
            min={first}
            max={last}
            value={viewedAt ?? last}
            aria-valuetext={viewedAt === undefined ? 'now' : clockText(viewedAt)}
            onKeyDown={(event) => {
              // Step from one change to the next, because the slider's default step is only one millisecond.
              const step = STEPS[event.key];
              if (step === undefined) return;
              event.preventDefault();
              const walls = past.map(({ wall }) => wall);
              const at = viewedAt ?? last;
              const to = step < 0 ? (walls.findLast((wall) => wall < at) ?? first) : walls.find((wall) => wall > at);
              store.viewAt(to === last ? undefined : to);
            }}
            onInput={({ currentTarget }) => {
              const at = Number(currentTarget.value);
              store.viewAt(at >= last ? undefined : at);
            }}
          />
          <output>{viewedAt === undefined ? 'now' : clockText(viewedAt)}</output>
        </label>
      )}
      <LoadState polled={polled} what={page === undefined ? 'Earlier events' : 'These events'} />
      {page !== undefined && !isObserved && <Pager page={page} noun="event" />}
      {page !== undefined && events.length === 0 && <p class="quiet">No events yet.</p>}
      <ol tabIndex={0} aria-labelledby="timeline">
        {lines}
      </ol>
    </section>
  );
}

/** Returns the events that the page has observed itself, as a fallback for nodes that do not keep a history. */
function observedEvents(past: readonly HistoryEntry[]): readonly ReportedEvent[] {
  return newestTimelineEvents(past).map(({ at, kind, text, isBad: isWorse }) => ({
    atMs: at,
    kind,
    text,
    by: '',
    what: isWorse ? 'failed' : '',
  }));
}

interface LineProps {
  readonly event: ReportedEvent;
  readonly text: string;
  readonly isNewDay: boolean;
  readonly isPressed: boolean;
  /** Rewinds the page to just after the event. It is undefined if the page was not open at that time. */
  readonly onChoose: (() => void) | undefined;
}

function EventLine({ event, text, isNewDay, isPressed, onChoose }: LineProps): JSX.Element {
  const { atMs, kind, by } = event;
  const line = (
    <>
      <time dateTime={new Date(atMs).toISOString()}>{clockText(atMs)}</time> {text}
      {by !== '' && <span class="quiet"> (by {by})</span>}
    </>
  );
  return (
    <li class={isBad(event) ? 'bad' : kind}>
      {isNewDay && <p class="day">{dayText(atMs)}</p>}
      {onChoose === undefined ? (
        <p>{line}</p>
      ) : (
        <button type="button" aria-pressed={isPressed} title="Show the cluster after this event" onClick={onChoose}>
          {line}
        </button>
      )}
    </li>
  );
}

/** Polls a page of the node's events, and refetches it shortly after `changedAt` has changed. */
function useHistory(changedAt: number): PolledResult<ListPage<ReportedEvent>> {
  const [refreshOn, setRefreshOn] = useState(changedAt);
  useEffect(() => {
    const timer = setTimeout(() => setRefreshOn(changedAt), REFETCH_DELAY_MS);
    return () => clearTimeout(timer);
  }, [changedAt]);
  const path = `console/events?${useRoute().query}`;
  return usePolled((signal) => fetchFromNode(path, signal), { subject: path, refreshOn, everyMs: POLL_INTERVAL_MS });
}
