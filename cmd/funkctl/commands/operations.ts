/** The commands for pauses, timing, reloading and the event history. */
import type { ClusterTiming, EventFilter, NodeStatus, TimingChange } from '../../../src/client.ts';
import { userName } from '../../../src/io/platform/user.ts';
import { reloadLines } from '../../../src/model/node/reload-report.ts';
import { formatDuration } from '../../../src/model/text/durations.ts';
import { formatDurations, TIMING_CAUSE_TEXTS } from '../../../src/model/text/timing-text.ts';
import {
  type Durations,
  electionWarning,
  TIMING_PROFILES,
  type TimingCause,
} from '../../../src/model/cluster/timing.ts';
import { readClusterStatus, withTarget, withVoter } from '../any-node.ts';
import { withNode } from '../connection.ts';
import { EXIT_REFUSED, EXIT_USAGE, ExitError } from '../exit-codes.ts';
import { readNames } from '../host-names.ts';
import type { GlobalOptions } from '../options.ts';
import { printable, printJson, printLine, printNotice, printTable } from '../output.ts';

// `funkctl pause` and `resume`: suspend and resume voluntary moves. During a pause, shards are moved and voters are
// replaced only when necessary.

type Pauses = NodeStatus['pauses'];

export async function pauseMoves(
  {
    reason,
    forMs,
    holder = userName(),
  }: { readonly reason?: string; readonly forMs?: number; readonly holder?: string },
  options: GlobalOptions,
): Promise<void> {
  if (reason === undefined && forMs === undefined) return await listPauses(options);
  if (reason === undefined || forMs === undefined)
    throw new ExitError(
      EXIT_USAGE,
      'a pause requires a reason and a duration, such as: --reason "new switch" --for 2h',
    );
  const longer = await withVoter({ ...options, isIdempotent: true }, async (client) => {
    // The new pause would replace the holder's current one.
    const { pauses } = await readClusterStatus(client);
    const found = pauses.filter((pause) => pause.holder === holder && pause.endsInMs > forMs);
    if (found.length === 0) await client.operations.pause({ holder, reason, forMs });
    return found;
  });
  if (longer.length > 0)
    throw new ExitError(
      EXIT_REFUSED,
      `this would shorten an active pause (${pausesText(longer)}). End it with "funkctl resume" first, or add a separate pause with another --holder`,
    );
  if (options.json) return printJson({ holder, reason, endsInMs: forMs });
  printLine(`Voluntary moves are paused for ${formatDuration(forMs)} (held by ${printable(holder)})`);
}

export async function resumeMoves(
  { holder = userName(), all }: { readonly holder?: string; readonly all: boolean },
  options: GlobalOptions,
): Promise<void> {
  const ended = await withVoter(options, async (client) => {
    const holders = all ? (await readClusterStatus(client)).pauses.map((pause) => pause.holder) : [holder];
    for (const one of holders) await client.operations.resume(one);
    return holders;
  });
  if (options.json) return printJson({ ended });
  printLine(ended.length === 0 ? 'No pause is active' : `Ended the pause held by ${ended.map(printable).join(', ')}`);
}

async function listPauses(options: GlobalOptions): Promise<void> {
  const { pauses } = await withNode(options, readClusterStatus);
  if (options.json) return printJson({ pauses });
  if (pauses.length === 0) return printLine('No pause is active: shards and voter roles are reassigned as needed');
  printTable([
    ['HOLDER', 'EXPIRES IN', 'REASON'],
    ...pauses.map((pause) => [printable(pause.holder), formatDuration(pause.endsInMs), printable(pause.reason)]),
  ]);
}

/** Formats the pauses for `funkctl status`. */
export function pausesText(pauses: Pauses): string {
  return pauses
    .map(
      ({ holder, reason, endsInMs }) =>
        `${formatDuration(endsInMs)} left, held by ${printable(holder)}: ${printable(reason)}`,
    )
    .join('; ');
}

// `funkctl timing`: shows or changes the cluster's lease, heartbeat interval and election timeout.

export interface TimingFlags {
  readonly profile?: keyof typeof TIMING_PROFILES;
  readonly lease?: number;
  readonly heartbeat?: number;
  readonly electionTimeout?: number;
  readonly adaptive?: boolean;
  readonly fixed?: boolean;
}

const UNKNOWN = 'this node does not report a timing: it has not joined a cluster';

export async function showOrSetTiming(flags: TimingFlags, options: GlobalOptions): Promise<void> {
  const change = toChange(flags);
  const timing =
    change === undefined
      ? (await withNode(options, readClusterStatus)).timing
      : await withVoter({ ...options, isIdempotent: true }, (client) => client.operations.setTiming(change));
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
  return `${text}; ${formatDuration(Math.max(0, Date.now() - timing.changedMs))} ago, it was ${cause}`;
}

/**
 * `funkctl reload`: makes a node reload its settings, keys and certificates. Exits with code 1 if any setting was
 * rejected.
 */
export async function reloadNode(argument: string | undefined, options: GlobalOptions): Promise<void> {
  const report = await withTarget(argument, options, (client, node) => client.operations.reload(node));
  if (options.json) printJson(report);
  else for (const line of reloadLines(report)) printLine(printable(`${report.nodeId}: ${line}`));
  if (report.refused.length > 0) throw new ExitError(EXIT_REFUSED, 'some settings were rejected');
}

const KINDS: readonly string[] = ['member', 'leader', 'map', 'command', 'refusal', 'voters', 'node', 'warning'];

/** `funkctl events`: lists the cluster events that a node has observed. */
export async function showEvents(eventFilter: EventFilter, options: GlobalOptions): Promise<void> {
  const unknownKind = eventFilter.kinds?.find((kind) => !KINDS.includes(kind));
  if (unknownKind !== undefined)
    throw new ExitError(EXIT_USAGE, `--kind ${unknownKind}: expected one of ${KINDS.join(', ')}`);
  const [response, names] = await withNode(options, (client) =>
    Promise.all([client.operations.events(eventFilter), readNames(client)]),
  );
  if (options.json) return printJson(response);
  if (response.events.length === 0) return printLine(`Node ${printable(response.nodeId)} has no matching events`);
  const rows = response.events.map(({ atMs, kind, text, by }) => [
    formatLocalTime(new Date(atMs)),
    printable(kind),
    printable(names.besideIds(by === '' ? text : `${text} (by ${by})`)),
  ]);
  printTable([['TIME', 'KIND', `EVENT (SEEN BY ${printable(names.nameOf(response.nodeId))})`], ...rows]);
  if (response.more) printNotice('There are older events. Raise --limit, up to 10000, or select some with --kind');
}

/** Formats a date in local time, as in a node's text log: `2026-03-01 14:05:09`. */
function formatLocalTime(at: Date): string {
  const two = (value: number): string => String(value).padStart(2, '0');
  const day = `${at.getFullYear()}-${two(at.getMonth() + 1)}-${two(at.getDate())}`;
  return `${day} ${two(at.getHours())}:${two(at.getMinutes())}:${two(at.getSeconds())}`;
}
