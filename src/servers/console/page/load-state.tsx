/** Tells the user if a view's data is loading, refused or old. It shows nothing while the data is current. */
import type { JSX } from 'preact';
import { formatDuration } from '../../../model/text/durations.ts';
import { useElapsedSince } from './hooks.ts';
import type { PolledResult } from './use-polled.ts';

/** Polled data is old if its refresh is overdue by this much. */
const OVERDUE_MS = 10_000;

interface LoadStateProps {
  readonly polled: PolledResult<unknown>;
  /** Names the data in the plural, as in `Earlier events`, if it is only a part of the view. */
  readonly what?: string;
}

export function LoadState({
  polled: { response, at, problem, everyMs, again },
  what,
}: LoadStateProps): JSX.Element | null {
  const age = useElapsedSince(at);
  if (response === undefined && problem === undefined) return what === undefined ? <p class="quiet">Loading…</p> : null;
  const refresh = (
    <button type="button" class="action small" onClick={again}>
      Refresh
    </button>
  );
  if (response === undefined)
    return (
      <p class="load-state failed" role="alert">
        {what !== undefined && `${what} are unavailable: `}
        <span>{problem}</span> {refresh}
      </p>
    );
  if (problem === undefined && (everyMs === 0 || age < everyMs + OVERDUE_MS)) return null;
  return (
    <p class={problem === undefined ? 'load-state quiet' : 'load-state failed'}>
      {what === undefined ? 'This data is' : `${what} are`} {formatDuration(age, 'short')} old
      {problem !== undefined && `, because ${problem}`}. {refresh}
    </p>
  );
}
