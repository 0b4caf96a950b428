/**
 * The simulator's command line. The last line of output is a summary, and the exit code indicates success or failure.
 *
 * - `--seeds 1000 --from 1` runs a range of seeds, and `--workers 2` runs them on two cores.
 * - `--seed 42 --story` shows one run in full, and `--trace` adds every packet.
 * - `--seed 42 --shrink` minimizes a failing run, and prints how to replay the result.
 * - `--to file.json` saves the run as a schedule, which `--schedule file.json` replays.
 * - `--progress` checks progress while faults remain, instead of recovery after they have ended.
 * - `--marks` lists the code blocks in the cores that no seed reached.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { Marks } from './marks/marks.ts';
import { reportMarks } from './marks/report.ts';
import { extendFaultPeriod, type SimulationOptions } from './runs/options.ts';
import { runParallel, type SeedReport } from './runs/parallel.ts';
import {
  toOverrides,
  parseSchedule,
  type Schedule,
  ScheduleError,
  toSchedule,
  formatSchedule,
} from './runs/schedule.ts';
import { firstSeed } from './runs/seed-ranges.ts';
import { shrink } from './runs/shrink.ts';
import { type RunReport, runSeed } from './runs/swarm.ts';
import { faultsText, Tally } from './runs/tally.ts';

const OPTIONS = {
  seeds: { type: 'string', default: '50' },
  /** The first seed. `now` selects seeds that have not been run before (seed-ranges.ts). */
  from: { type: 'string', default: '1' },
  /** The number of worker processes. */
  workers: { type: 'string', default: '1' },
  /** The factor by which the amount of fault injection in each seed is multiplied. */
  longer: { type: 'string', default: '1' },
  seed: { type: 'string' },
  progress: { type: 'boolean', default: false },
  trace: { type: 'boolean', default: false },
  story: { type: 'boolean', default: false },
  shrink: { type: 'boolean', default: false },
  /** The file to which a single seed's run is saved, after any shrinking. */
  to: { type: 'string' },
  /** A saved schedule to replay instead of a seed. */
  schedule: { type: 'string' },
  /** Also reports which code blocks in the cores the seeds reached. */
  marks: { type: 'boolean', default: false },
  /** Prints only each seed and its trace hash, which must match across Node.js versions. */
  hashes: { type: 'boolean', default: false },
  /** Prints only failures and the summary line. */
  quiet: { type: 'boolean', default: false },
  /** Options that override those derived from the seed, as JSON. */
  with: { type: 'string', default: '{}' },
} as const;

function line(report: RunReport): string {
  const { options } = report;
  const size = `${options.voters}+${options.nonVoters}`;
  const times = `formed ${report.formedMs?.toFixed(0) ?? '-'} healed ${report.healedMs?.toFixed(0) ?? '-'}`;
  const seconds = (report.simulatedMs / 1_000).toFixed(0);
  return `seed ${report.seed} ${size} ${times} ${seconds} s ${report.hash} ${faultsText(report.faults)}`;
}

/** Reads a schedule, or throws an error that names the file and the position of the problem. */
export function readSchedule(path: string): Schedule {
  try {
    return parseSchedule(readFileSync(path, 'utf8'));
  } catch (error) {
    if (error instanceof ScheduleError) throw new ScheduleError(`${path}: ${error.message}`, { cause: error });
    throw error;
  }
}

interface Replay {
  readonly longer: string;
  readonly with: string;
  readonly progress?: boolean;
  readonly schedule?: string | undefined;
}

/** Returns the command that reproduces a run. */
export function replayCommand(seed: number, { longer, with: given, progress, schedule }: Replay): string {
  if (schedule !== undefined) return `npm run sim -- --schedule ${schedule} --story`;
  const longerText = longer === '1' ? '' : ` --longer ${longer}`;
  const mode = progress === true ? ' --progress' : '';
  return `npm run sim -- --seed ${seed}${mode} --story${longerText}${given === '{}' ? '' : ` --with '${given}'`}`;
}

interface Smaller {
  readonly overrides: Partial<SimulationOptions>;
  readonly to: string | undefined;
  readonly print: (text: string) => void;
}

function makeSmaller(seed: number, { overrides, to, print }: Smaller): number {
  const shrunk = shrink(seed, overrides);
  if (shrunk === undefined) {
    print(`seed ${seed} violates no invariant`);
    return 0;
  }
  const { report, runs } = shrunk;
  for (const { number, at, family, machine } of report.faultsDone)
    print(`fault ${number} at ${at.toFixed(0)} ms: ${family} at ${machine}`);
  const { voters, nonVoters, faultsForMs } = report.options;
  const size = `${report.faultsDone.length} faults in ${faultsForMs} ms, ${voters}+${nonVoters} nodes`;
  print(`after ${runs} runs: ${size}: ${report.failure}`);
  if (to !== undefined) keep(report, to);
  const again =
    to === undefined
      ? `--seed ${seed} --story --with '${JSON.stringify(shrunk.overrides)}'`
      : `--story --schedule ${to}`;
  print(`npm run sim -- ${again}`);
  return 1;
}

function keep(report: RunReport, path: string): void {
  const about = `seed ${report.seed}: ${report.failure?.split('\n')[0] ?? 'no invariant is violated'}`;
  writeFileSync(path, formatSchedule(toSchedule(report, about)));
}

/** Runs the command given by `args`, and returns the exit code. */
export async function runCommandLine(args: readonly string[], print: (text: string) => void): Promise<number> {
  try {
    return await run(args, print);
  } catch (error) {
    if (!(error instanceof ScheduleError)) throw error;
    print(error.message);
    return 2;
  }
}

async function run(args: readonly string[], print: (text: string) => void): Promise<number> {
  const { values } = parseArgs({ args: [...args], options: OPTIONS });
  const schedule = values.schedule === undefined ? undefined : readSchedule(values.schedule);
  const written = JSON.parse(values.with) as Partial<SimulationOptions>;
  const given = {
    ...(schedule && toOverrides(schedule)),
    ...(values.progress && { checksProgress: true }),
    ...written,
  };
  const isTold = values.trace || values.story;
  const seed = schedule?.options.seed ?? (values.seed === undefined ? undefined : Number(values.seed));
  const from = seed ?? firstSeed(values.from);
  const longer = Number(values.longer);
  const changed = (number: number): Partial<SimulationOptions> => ({ ...extendFaultPeriod(number, longer), ...given });
  if (values.shrink) return makeSmaller(from, { overrides: changed(from), to: values.to, print });
  const count = seed === undefined ? Number(values.seeds) : 1;
  const workers = Math.min(Number(values.workers), count);
  const tally = new Tally();
  const marks = new Marks();
  const onReport = (report: SeedReport): void => {
    const { loaded, ran, ...plain } = report;
    tally.add(plain);
    if (loaded !== undefined) marks.load(loaded);
    if (ran !== undefined) marks.add(ran);
    if (values.hashes) print(`${report.seed} ${report.hash}`);
    else if (!values.quiet) print(line(report));
    if (seed !== undefined && !values.hashes) for (const text of report.standings) print(text);
    if (report.failure !== undefined) print(`  FAILED seed ${report.seed}: ${report.failure}`);
    if (report.failure !== undefined) print(`  ${replayCommand(report.seed, values)}`);
    if (seed !== undefined && values.to !== undefined) keep(report, values.to);
  };
  // Coverage must start before the cores are loaded, so it needs a separate process.
  if (workers > 1 || values.marks) {
    const settings = { longer, overrides: given };
    const hasMarks = values.marks;
    await runParallel({ from, workers, settings, hasMarks, onReport, isEnough: (begun) => begun >= count });
  } else {
    for (let number = from; number < from + count; number++)
      onReport(runSeed(number, { overrides: changed(number), ...(isTold && { print, isVerbose: values.trace }) }));
  }
  const holes = values.marks ? reportMarks(marks, print) : 0;
  print(tally.text());
  return tally.violations.length + holes > 0 ? 1 : 0;
}

if (process.argv[1] === fileURLToPath(import.meta.url))
  process.exitCode = await runCommandLine(process.argv.slice(2), (text) => console.log(text));
