/** Renders the parts of a health finding that the overview and the outage banner share. */
import type { JSX } from 'preact';
import { formatDuration } from '../../../model/text/durations.ts';
import type { Finding } from '../../../model/health/finding.ts';
import { usePageState, useElapsedSince } from './hooks.ts';

export function Advice({
  finding: { advice, command, forMs },
}: {
  readonly finding: Pick<Finding, 'advice' | 'command' | 'forMs'>;
}): JSX.Element {
  const { heardAt } = usePageState();
  const age = useElapsedSince(heardAt);
  return (
    <span class="advice">
      {forMs !== undefined && <span class="since">Started {formatDuration(forMs + age, 'short')} ago. </span>}
      {advice.slice(0, advice.length - (command?.length ?? 0))}
      {command !== undefined && <code>{command}</code>}
    </span>
  );
}
