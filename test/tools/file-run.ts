/** Runs one compiled test file in its own process, and formats its result. */
import { once } from 'node:events';
import { join } from 'node:path';
import { run } from 'node:test';
import { spec } from 'node:test/reporters';
import { ROOT } from './source-tree.ts';
import { CPU_TIME } from './test-process.ts';

/**
 * A failed test may leave processes behind that keep its file from exiting. The file is aborted after it has reported
 * nothing for this long.
 */
const SILENCE_AFTER_FAILURE_MS = 120_000;

/** The fields of Node.js test runner events that this script uses. */
interface RunnerEvent {
  readonly type: string;
  readonly data: { readonly message?: string; readonly skip?: string | boolean };
}

export const COUNTS = ['tests', 'suites', 'pass', 'fail', 'cancelled', 'skipped', 'todo'] as const;
type Counts = Record<(typeof COUNTS)[number], number>;

export interface FileResult {
  readonly name: string;
  readonly hasFailed: boolean;
  readonly seconds: number;
  readonly cpuSeconds: number;
  readonly events: readonly RunnerEvent[];
  readonly counts: Counts;
}

export async function runFile(name: string, timeoutMs: number): Promise<FileResult> {
  const startedAt = performance.now();
  const counts: Counts = { tests: 0, suites: 0, pass: 0, fail: 0, cancelled: 0, skipped: 0, todo: 0 };
  const events: RunnerEvent[] = [];
  const files = [join(ROOT, 'dist', name.replace(/\.ts$/, '.js'))];
  let cpuSeconds = 0;
  const abort = new AbortController();
  const onExit = (): void => abort.abort();
  process.once('exit', onExit);
  let silence: NodeJS.Timeout | undefined;
  const reported = run({ files, timeout: timeoutMs, signal: abort.signal }) as AsyncIterable<RunnerEvent>;
  for await (const event of reported) {
    if (event.type === 'test:fail') silence ??= setTimeout(() => abort.abort(), SILENCE_AFTER_FAILURE_MS);
    silence?.refresh();
    const cpuMs = event.type === 'test:stdout' ? CPU_TIME.exec(event.data.message ?? '')?.[1] : undefined;
    if (cpuMs !== undefined) {
      cpuSeconds = Number(cpuMs) / 1_000;
      continue;
    }
    const [, what, count] = /^([a-z]+) (\d+)$/u.exec(event.data.message ?? '') ?? [];
    const counted = event.type === 'test:diagnostic' ? COUNTS.find((each) => each === what) : undefined;
    if (counted !== undefined) counts[counted] = Number(count);
    else if (!event.data.message?.startsWith('duration_ms ')) events.push(event);
  }
  clearTimeout(silence);
  process.off('exit', onExit);
  const hasFailed = counts.fail + counts.cancelled > 0 || events.some(({ type }) => type === 'test:fail');
  return { name, hasFailed, seconds: (performance.now() - startedAt) / 1_000, cpuSeconds, events, counts };
}

/** Formats a summary such as `17 pass, 1 skipped (serf is not installed)`. */
export function formatCounts({ counts, events }: FileResult): string {
  const counted = (['pass', 'fail', 'cancelled', 'todo'] as const).filter((what) => counts[what] > 0);
  const reasons = new Set(events.map(({ data }) => data.skip).filter((skip) => typeof skip === 'string'));
  const skipped = counts.skipped > 0 || reasons.size > 0 ? [`${counts.skipped || 'all'} skipped`] : [];
  const why = reasons.size > 0 ? ` (${[...reasons].join('; ')})` : '';
  return [...counted.map((what) => `${counts[what]} ${what}`), ...skipped].join(', ') + why;
}

/**
 * Formats events with the test runner's own reporter, which lists every test and then repeats the failures in full
 * detail.
 */
export async function formatEvents({
  events,
}: FileResult): Promise<{ readonly tests: string; readonly failures: string }> {
  const reporter = new spec();
  const stderr = events.filter(({ type }) => type === 'test:stderr').map(({ data }) => data.message);
  const texts = { tests: '', failures: stderr.join('') };
  let part: keyof typeof texts = 'tests';
  reporter.on('data', (piece: Buffer | string) => {
    texts[part] += piece.toString();
  });
  // In later versions of Node.js, a summary event makes the reporter print the failures and then discard them.
  for (const event of events) if (event.type !== 'test:summary') reporter.write(event);
  await new Promise(setImmediate);
  part = 'failures';
  reporter.end();
  await once(reporter, 'end');
  return texts;
}
