/** `funkctl timing`: shows or changes the cluster's lease, heartbeat interval and election timeout. */
import type { ClusterTiming, TimingChange } from '../../../src/client.ts';
import { formatLongDuration } from '../../../src/model/text/durations.ts';
import { formatDurations, TIMING_CAUSE_TEXTS } from '../../../src/model/text/timing-text.ts';
import { type Durations, electionWarning, TIMING_PROFILES, type TimingCause } from '../../../src/model/timing.ts';
import { withNode } from '../connection.ts';
import { EXIT_REFUSED, EXIT_USAGE, ExitError } from '../exit-codes.ts';
import type { GlobalOptions } from '../options.ts';
import { printable, printJson, printLine } from '../output.ts';

export interface TimingFlags {
  readonly profile?: keyof typeof TIMING_PROFILES;
  readonly lease?: number;
  readonly heartbeat?: number;
  readonly electionTimeout?: number;
  readonly adaptive?: boolean;
  readonly fixed?: boolean;
}

const UNKNOWN = 'this node does not report a timing: it has not joined a cluster, or runs a version before 0.3.0';

export async function showOrSetTiming(flags: TimingFlags, options: GlobalOptions): Promise<void> {
  const change = toChange(flags);
  const timing = await withNode(options, async (client) =>
    change === undefined ? (await client.status()).status.timing : await client.operations.setTiming(change),
  );
  if (timing === null) throw new ExitError(EXIT_REFUSED, UNKNOWN);
  if (options.json) return printJson(timing);
  printLine(`Timing: ${timingText(timing)}`);
  const warning = change === undefined ? undefined : electionWarning(timing);
  if (warning !== undefined) printLine(`Warning: ${warning}`);
}

function toChange({
  profile,
  lease,
  heartbeat,
  electionTimeout,
  adaptive,
  fixed,
}: TimingFlags): TimingChange | undefined {
  if (adaptive === true && fixed === true)
    throw new ExitError(EXIT_USAGE, 'use either --adaptive or --fixed, not both');
  const base: Partial<Durations> = profile === undefined ? {} : TIMING_PROFILES[profile];
  const durations = {
    leaseMs: lease ?? base.leaseMs,
    heartbeatMs: heartbeat ?? base.heartbeatMs,
    electionMs: electionTimeout ?? base.electionMs,
  };
  const isChange = adaptive === true || fixed === true || Object.values(durations).some((ms) => ms !== undefined);
  return isChange ? { ...durations, isAdaptive: adaptive === true } : undefined;
}

/** Formats the timing, which `funkctl status` also shows. */
export function timingText(timing: ClusterTiming): string {
  const text = `${formatDurations(timing)} (${timing.isAdaptive ? 'adaptive' : 'fixed'})`;
  if (timing.cause === '') return text;
  const cause = Object.hasOwn(TIMING_CAUSE_TEXTS, timing.cause)
    ? TIMING_CAUSE_TEXTS[timing.cause as TimingCause]
    : printable(timing.cause);
  return `${text}; ${formatLongDuration(Math.max(0, Date.now() - timing.changedMs))} ago, it was ${cause}`;
}
