/** The commands that monitor a whole cluster. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { ManagementClient, WatchChange } from '../../../src/client.ts';
import { allFindings } from '../../../src/model/health/verdict.ts';
import { errorMessage } from '../../../src/model/text/error-text.ts';
import { abbreviated } from '../../../src/model/text/printed-text.ts';
import { withAffectedTasks } from '../affected-tasks.ts';
import { type CheckReport, type Grade, GRADES, worstGrade } from '../check-report.ts';
import { type CheckOptions, runChecks } from '../checks.ts';
import { ClusterSurvey, REQUEST_TIMEOUT_MS } from '../cluster-survey.ts';
import { isLeaderless, withNode } from '../connection.ts';
import { EXIT_TIMED_OUT, EXIT_UNREACHABLE, ExitError, exitCodeOf } from '../exit-codes.ts';
import type { GlobalOptions } from '../options.ts';
import { printJson, printLine } from '../output.ts';
import { settledCheck } from '../settled-check.ts';
import { TopState } from '../top-screen.ts';
import { WatchNarrator } from '../watch-narrator.ts';

// `funkctl check`: queries every node and reports the health of the cluster to a monitoring system.

export type CheckFormat = 'text' | 'json' | 'prometheus';

/** Runs the checks. The exit code is 0 (OK), 1 (warning), 2 (critical) or 3 (unknown). */
export async function checkCluster(
  thresholds: CheckOptions,
  format: CheckFormat,
  options: GlobalOptions,
): Promise<void> {
  const report = await collectFindings(thresholds, options).catch((error: unknown) =>
    failure(isLeaderless(error) ? 'critical' : 'unknown', errorMessage(error)),
  );
  const { findings, problems } = report;
  const grade = worstGrade(findings);
  if (format === 'json') printJson({ grade, findings, problems });
  else for (const line of (format === 'prometheus' ? prometheusLines : plainLines)(grade, report)) printLine(line);
  if (grade !== 'ok') throw new ExitError(GRADES.indexOf(grade), '');
}

function failure(grade: Grade, text: string): CheckReport {
  const findings = [{ name: 'cluster', grade, text: abbreviated(text) }];
  return { findings, causes: findings, problems: [] };
}

/**
 * Reads the cluster through the first of the listed endpoints that responds. One unreachable node says nothing about
 * the others, so the cluster is reported as down only if several were listed.
 */
async function collectFindings(thresholds: CheckOptions, options: GlobalOptions): Promise<CheckReport> {
  const check = async (client: ManagementClient): Promise<CheckReport> => {
    const survey = new ClusterSurvey(client);
    const { reading, ...report } = await settledCheck(async (isFirst) => {
      const current = await survey.read({ probe: isFirst });
      return { ...runChecks(current, thresholds), reading: current };
    });
    return await withAffectedTasks(report, reading, client);
  };
  const endpoints = options.endpoint?.split(',').map((endpoint) => endpoint.trim()) ?? [];
  if (endpoints.length < 2) return await withNode(options, check);
  const timeoutMs = Math.min(options.timeoutMs, REQUEST_TIMEOUT_MS);
  const reasons: string[] = [];
  for (const endpoint of endpoints)
    try {
      return await withNode({ ...options, endpoint, timeoutMs }, check);
    } catch (error) {
      const isSilent = exitCodeOf(error) === EXIT_UNREACHABLE || exitCodeOf(error) === EXIT_TIMED_OUT;
      if (!isSilent && !isLeaderless(error)) throw error;
      reasons.push(errorMessage(error));
    }
  return failure('critical', `none of the ${endpoints.length} nodes responds: ${reasons.join('; ')}`);
}

/**
 * Formats a summary line for a monitoring system, with performance data after the `|`, followed by one line per
 * finding.
 */
export function plainLines(grade: Grade, { findings, causes }: CheckReport): readonly string[] {
  // The `voters` value in the performance data is the number of voter failures that the cluster can tolerate. This is
  // not obvious, so the summary always explains it.
  const voters = findings.find(({ name }) => name === 'voters');
  const healthy = voters === undefined ? 'healthy' : `healthy; ${voters.text}`;
  const summary = causes.length === 0 ? healthy : causes.map(({ name, text }) => `${name}: ${text}`).join('; ');
  const numbers = findings.flatMap(({ name, value }) => (value === undefined ? [] : [`${name}=${value}`]));
  const lines = findings.map((finding) => `${finding.grade.toUpperCase().padEnd(8)} ${finding.name}: ${finding.text}`);
  const data = numbers.length === 0 ? '' : ` | ${numbers.join(' ')}`;
  // Monitoring systems parse everything after a `|` as performance data, so a `|` in a member's name must be escaped.
  const escapeBars = (text: string): string => text.replaceAll('|', '\\x7c');
  return [`FUNKNODE ${grade.toUpperCase()} - ${escapeBars(summary)}${data}`, ...lines.map(escapeBars)];
}

function prometheusLines(grade: Grade, { findings }: CheckReport): readonly string[] {
  const all = [{ name: 'all', grade }, ...findings];
  const values = findings.flatMap(({ name, value }) => (value === undefined ? [] : [{ name, value }]));
  return [
    '# HELP funknode_check Result of the check: 0 OK, 1 warning, 2 critical, 3 unknown.',
    '# TYPE funknode_check gauge',
    ...all.map((finding) => `funknode_check{check="${finding.name}"} ${GRADES.indexOf(finding.grade)}`),
    '# HELP funknode_check_value The value that the check measured: a count, or milliseconds.',
    '# TYPE funknode_check_value gauge',
    ...values.map(({ name, value }) => `funknode_check_value{check="${name}"} ${value}`),
  ];
}

/** The redraw interval. Periodic redraws keep the displayed ages up to date even when nothing changes. */
const DRAW_MS = 1_000;
/** The delay between a change and the redraw, so that a burst of changes is drawn once. */
const DRAW_DEBOUNCE_MS = 100;
const RECONNECT_DELAY_MS = 500;
/** Escape sequences that switch to the alternate screen and hide the cursor, and then restore both. */
const BEGIN_SCREEN = '\u001b[?1049h\u001b[?25l';
const END_SCREEN = '\u001b[?25h\u001b[?1049l';
const HOME = '\u001b[H';
const CLEAR_LINE = '\u001b[K';
const CLEAR_BELOW = '\u001b[J';

/**
 * `funkctl top`: shows the console's overview in a terminal until the user presses Ctrl-C or q. If stdout is not a
 * terminal, it prints the current state once.
 */
export async function showTop(options: GlobalOptions): Promise<void> {
  if (process.stdout.isTTY === true && !options.json) return await new TopScreen(options).run();
  const state = new TopState();
  await withNode(options, async (client) => {
    for await (const change of client.watch()) {
      state.applyChange(change, Date.now());
      if (change.kind === 'synced') return;
    }
  });
  const facts = state.facts(Date.now());
  if (options.json) return printJson(facts === undefined ? {} : { findings: allFindings(facts), facts });
  // The lines are already escaped and may contain color codes.
  process.stdout.write(`${state.lines(Date.now(), { rows: Number.POSITIVE_INFINITY, columns: 100 }).join('\n')}\n`);
}

class TopScreen {
  readonly #options: GlobalOptions;
  readonly #state: TopState = new TopState();
  readonly #aborter: AbortController = new AbortController();
  #problem: string | undefined;
  #drawTimer: NodeJS.Timeout | undefined;

  constructor(options: GlobalOptions) {
    this.#options = options;
  }

  async run(): Promise<void> {
    const end = (): void => this.#aborter.abort();
    const onKey = (key: Buffer): void => {
      // In raw mode, the terminal does not turn Ctrl-C into a signal.
      if (['q', '\u0003', '\u001b'].includes(key.toString())) end();
    };
    const redraw = (): void => this.#draw();
    process.once('SIGINT', end).once('SIGTERM', end);
    process.stdout.on('resize', redraw);
    if (process.stdin.isTTY) process.stdin.setRawMode(true).on('data', onKey);
    const timer = setInterval(redraw, DRAW_MS);
    process.stdout.write(BEGIN_SCREEN);
    try {
      redraw();
      await this.#follow();
    } finally {
      clearInterval(timer);
      clearTimeout(this.#drawTimer);
      process.stdout.off('resize', redraw);
      if (process.stdin.isTTY) process.stdin.setRawMode(false).off('data', onKey).pause();
      process.stdout.write(END_SCREEN);
      process.off('SIGINT', end).off('SIGTERM', end);
    }
  }

  /** Watches the cluster, and switches to another node when the current one becomes unavailable. */
  async #follow(): Promise<void> {
    const { signal } = this.#aborter;
    const given = this.#options;
    for (let tries = 0; !signal.aborted; tries++) {
      // The first endpoint keeps its turn, because through a tunnel it is the only one that can respond.
      const endpoints = [undefined, ...this.#state.others];
      const endpoint = endpoints[tries % endpoints.length];
      try {
        await this.#watch(endpoint === undefined ? given : { ...given, endpoint, timeoutMs: 2_000 }, () => {
          tries = 0;
        });
        this.#problem = 'the node closed the connection';
      } catch (error) {
        if (signal.aborted) return;
        // Other nodes are not known until the initial state has arrived, so there is nothing to fall back to.
        if (this.#state.facts(Date.now()) === undefined) throw error;
        this.#problem = errorMessage(error);
      }
      this.#draw();
      await sleep(RECONNECT_DELAY_MS, undefined, { signal }).catch(() => undefined); // The wait was aborted.
    }
  }

  async #watch(options: GlobalOptions, onResponse: () => void): Promise<void> {
    await withNode(options, async (client) => {
      this.#state.begin();
      for await (const change of client.watch({ signal: this.#aborter.signal })) {
        onResponse();
        this.#problem = undefined;
        this.#state.applyChange(change, Date.now());
        this.#drawTimer ??= setTimeout(() => this.#draw(), DRAW_DEBOUNCE_MS);
      }
    });
  }

  #draw(): void {
    clearTimeout(this.#drawTimer);
    this.#drawTimer = undefined;
    const { rows = 24, columns = 80 } = process.stdout;
    const lines = this.#state.lines(Date.now(), { rows, columns }, this.#problem).slice(0, rows - 1);
    // Overwrite the old lines one by one, because clearing the screen first would cause flicker.
    process.stdout.write(`${HOME}${lines.map((line) => `${line}${CLEAR_LINE}`).join('\r\n')}${CLEAR_BELOW}`);
  }
}

export interface WatchOptions extends GlobalOptions {
  /** Whether the JSON output includes the owner and epoch of every shard. */
  readonly full?: boolean;
}

/** `funkctl watch`: prints one line per change until interrupted. */
export async function watchNode(options: WatchOptions): Promise<void> {
  const aborter = new AbortController();
  const onInterrupt = (): void => aborter.abort();
  process.once('SIGINT', onInterrupt).once('SIGTERM', onInterrupt);
  const narrator = new WatchNarrator();
  try {
    await withNode(options, async (client) => {
      for await (const change of client.watch({ signal: aborter.signal })) {
        const at = new Date();
        if (options.json) printJson({ at: at.toISOString(), ...withoutShards(change, options) }, 'line');
        else for (const line of narrator.linesFor(change)) printLine(`${at.toTimeString().slice(0, 8)} ${line}`);
      }
    });
  } catch (error) {
    // An interrupt is the normal way to stop watching.
    if (!aborter.signal.aborted) throw error;
  } finally {
    process.off('SIGINT', onInterrupt).off('SIGTERM', onInterrupt);
  }
}

/** Omits the per-shard lists unless `--full` is given. */
function withoutShards(change: WatchChange, options: WatchOptions): object {
  if (change.kind !== 'shardMap') return change;
  const { ownerOf, epochs, standbys, packed: _, ...rest } = change.shardMap;
  return { kind: change.kind, shardMap: options.full === true ? { ...rest, ownerOf, epochs, standbys } : rest };
}
