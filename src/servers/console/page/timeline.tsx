/**
 * Shows the node's event history. The user can select any moment since the page was opened, and every view then shows
 * the cluster as it was at that time.
 */
import type { JSX } from 'preact';
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { isBad, type ReportedEvent, withEvents } from '../view/events.ts';
import { clockText, dayText, isSameDay } from '../view/times.ts';
import { fetchFromNode } from './calls.ts';
import { useNodeLabels, usePageState, usePageContext } from './hooks.ts';
import { newestTimelineEvents, type HistoryEntry } from './store.ts';

/** The history is also polled, because commands and denied requests do not change the cluster state. */
const POLL_INTERVAL_MS = 15_000;
/** The delay before fetching after a change, which gives the node time to record the event. */
const REFETCH_DELAY_MS = 300;
/** The overlap between the time ranges of consecutive requests. */
const OVERLAP_MS = 20_000;
/** The kinds of event that quote a command or give advice, and therefore keep the node IDs. */
const VERBATIM: readonly string[] = ['command', 'refusal', 'warning'];
const STEPS: Readonly<Record<string, number>> = { ArrowLeft: -1, ArrowDown: -1, ArrowRight: 1, ArrowUp: 1 };

export function Timeline(): JSX.Element {
  const { store } = usePageContext();
  const { past, viewedAt } = usePageState();
  const labels = useNodeLabels();
  const { reported, problem } = useHistory(past.at(-1)?.clusterState.wall ?? 0);
  const first = past[0]?.clusterState.wall ?? 0;
  const last = past.at(-1)?.clusterState.wall ?? 0;
  const events = useMemo(
    () => (reported.length === 0 ? observedEvents(past) : [...reported].reverse()),
    [reported, reported.length === 0 && past],
  );
  // Memoize the lines, because there are hundreds and the page re-renders on every message.
  const lines = useMemo(
    () =>
      events.map((event, place) => (
        <EventLine
          key={`${events.length - place}`}
          event={event}
          text={VERBATIM.includes(event.kind) ? event.text : labels.inText(event.text)}
          isNewDay={place > 0 && !isSameDay(event.atMs, events[place - 1]?.atMs ?? 0)}
          isPressed={viewedAt === event.atMs}
          onChoose={event.atMs < first ? undefined : () => store.viewAt(event.atMs)}
        />
      )),
    [events, viewedAt, first, labels],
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
              const walls = past.map(({ clusterState }) => clusterState.wall);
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
      {problem !== undefined && <p class="quiet">Earlier events are unavailable: {problem}</p>}
      {events.length === 0 && problem === undefined && <p class="quiet">No events yet.</p>}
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
  /** Rewinds the page to the time of the event. It is undefined if the page was not open at that time. */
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
        <button type="button" aria-pressed={isPressed} title="Show the cluster at this time" onClick={onChoose}>
          {line}
        </button>
      )}
    </li>
  );
}

/**
 * Returns the node's events, oldest first, and refetches them whenever `changes` changes. The list is empty until the
 * node has reported any.
 */
function useHistory(changes: number): {
  readonly reported: readonly ReportedEvent[];
  readonly problem: string | undefined;
} {
  const [problem, setProblem] = useState<string>();
  const [events, setEvents] = useState<readonly ReportedEvent[]>([]);
  const fetchedAt = useRef<number | undefined>(undefined);
  useEffect(() => {
    const read = async (): Promise<void> => {
      if (document.hidden) return;
      const now = performance.now();
      const sinceMs = fetchedAt.current === undefined ? 0 : Math.ceil(now - fetchedAt.current) + OVERLAP_MS;
      const response = await fetchFromNode<{ events: ReportedEvent[] }>(`console/events?since=${sinceMs}&limit=500`);
      fetchedAt.current = now;
      setProblem(undefined);
      setEvents((known) => withEvents(known, response.events));
    };
    // Once the history has been read, the banner at the top is enough to report that the node is unreachable.
    const readQuietly = (): void =>
      void read().catch((error: Error) => fetchedAt.current === undefined && setProblem(error.message));
    const soon = setTimeout(readQuietly, fetchedAt.current === undefined ? 0 : REFETCH_DELAY_MS);
    const timer = setInterval(readQuietly, POLL_INTERVAL_MS);
    document.addEventListener('visibilitychange', readQuietly);
    return () => {
      document.removeEventListener('visibilitychange', readQuietly);
      clearTimeout(soon);
      clearInterval(timer);
    };
  }, [changes]);
  return { reported: events, problem };
}
