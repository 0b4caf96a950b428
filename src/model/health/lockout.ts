/** Explains why a running node has no leader although the network works, based on its own health report. */
import { formatDuration } from '../text/durations.ts';
import { formatList } from '../text/lists.ts';
import { parseHealthReport } from './health-report.ts';

const NAMES_MAX = 4;

export function clockOffsetText(aheadMs: number): string {
  return `${formatDuration(Math.abs(aheadMs))} ${aheadMs > 0 ? 'ahead of' : 'behind'} the other nodes' clocks`;
}

/** `tag` is the node's `fn.health`. `voters` is empty if the node does not know them yet. */
export function lockoutAdvice(tag: string | undefined, voters: readonly string[]): string | undefined {
  if (tag === undefined) return undefined;
  const { untimely, minutesAhead, otherSecret } = parseHealthReport(tag);
  if (untimely.length > 0)
    return (
      `this node's clock is ${clockOffsetText(minutesAhead * 60_000)}, so certificates are rejected between them: ` +
      'synchronize the clocks with NTP'
    );
  const peers = otherSecret.filter((node) => voters.length === 0 || voters.includes(node));
  if (peers.length === 0) return undefined;
  return (
    `this node cannot communicate with ${formatList(peers, NAMES_MAX)}, because their secrets differ: ` +
    'restart the nodes that have missed a step of the change, or have a wrong secret'
  );
}
