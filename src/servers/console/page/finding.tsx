/** Renders the parts of a health finding that the overview and the outage banner share. */
import type { JSX } from 'preact';
import { formatDuration } from '../../../model/text/durations.ts';
import type { Finding } from '../../../model/health/finding.ts';
import { usePageState, useElapsedSince } from './hooks.ts';

export function Advice({
  finding: { advice, forMs },
}: {
  readonly finding: Pick<Finding, 'advice' | 'forMs'>;
}): JSX.Element {
  const { heardAt } = usePageState();
  const age = useElapsedSince(heardAt);
  // Split at the first match only, because a name in the command may also contain the separator.
  const [text, command] = advice.split(/: ((?:funkctl|etcdctl) .*)/s);
  return (
    <span class="advice">
      {forMs !== undefined && <span class="since">Started {formatDuration(forMs + age, 'short')} ago. </span>}
      {text}
      {command !== undefined && (
        <>
          : <code>{command}</code>
        </>
      )}
    </span>
  );
}
