/** Compares how ordinary programs behave under load on released builds and on a candidate (testing.md 1). */
import { parseArgs } from 'node:util';
import { LATEST_RELEASE } from '../../test/compat/released-build.ts';
import { measureStop, STOP_CASES, type StopCase } from '../../test/compat/stop-cases.ts';
import { programPath } from '../../test/peers/peer.ts';
import { ROOT } from '../../test/tools/source-tree.ts';
import { inOwnNetwork } from '../lib/own-network.ts';
import { load, print, printHead } from '../lib/report.ts';
import { caseName, type Stage, selectStages } from './cases.ts';
import { EtcdCluster, NodeCluster } from './clusters.ts';
import { ComparedBatch } from './compared-batch.ts';
import { findBuild, type NamedBuild } from './find-build.ts';
import { nextRepeat } from './repeats.ts';
import { Side } from './side.ts';
import { printLegend, printRow, printSummary, type Row } from './table.ts';

const REPEAT_MINUTES = 6;
const USAGE = `usage: npm run compare -- [--baseline BUILD]... [--candidate BUILD] [--repeat-minutes N] [--list] [FILTER]...
BUILD is a release, a commit, or the directory of a built checkout or an installed package.
The defaults are ${LATEST_RELEASE} and this checkout. A filter selects the cases whose name contains it.
Marked cases are measured again for about N minutes in total (default: ${REPEAT_MINUTES}).`;

interface Comparison {
  readonly baselines: readonly NamedBuild[];
  readonly candidate: NamedBuild;
  readonly stages: readonly Stage[];
  readonly stops: readonly StopCase[];
  readonly repeatMs: number;
}

interface StageResult {
  readonly rows: readonly Row[];
  /** The time for repeats that is left. It is negative if the last repeat has exceeded it. */
  readonly unusedMs: number;
}

function selectStops(filters: readonly string[]): StopCase[] {
  const names = Object.keys(STOP_CASES) as StopCase[];
  return names.filter((name) => filters.length === 0 || filters.some((part) => `sigterm/${name}`.includes(part)));
}

/** Returns undefined if there is nothing to run. */
function parseCommandLine(): Comparison | undefined {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      baseline: { type: 'string', multiple: true, default: [LATEST_RELEASE] },
      candidate: { type: 'string', default: ROOT },
      'repeat-minutes': { type: 'string', default: String(REPEAT_MINUTES) },
      list: { type: 'boolean' },
      help: { type: 'boolean' },
    },
  });
  const repeatMs = Number(values['repeat-minutes']) * 60_000;
  if (!(repeatMs >= 0)) throw new Error(`--repeat-minutes must be 0 or more, but is "${values['repeat-minutes']}"`);
  for (const filter of positionals)
    if (selectStages([filter]).length + selectStops([filter]).length === 0)
      throw new Error(`no case has ${filter} in its name`);
  const stages = selectStages(positionals);
  const names = stages.flatMap((stage) =>
    stage.batches.flatMap((batch) => batch.cases.map((one) => caseName(stage, batch, one))),
  );
  const stops = selectStops(positionals);
  names.push(...stops.map((name) => `sigterm/${name}`));
  if (values.help || values.list) {
    print(values.help ? USAGE : names.join('\n'));
    return undefined;
  }
  if (process.getuid?.() !== 0) throw new Error('the comparison needs root, to create its own network namespace');
  for (const peer of ['etcd', 'nginx', 'haproxy'])
    if (names.some((name) => name.includes(peer)) && programPath(peer) === undefined)
      throw new Error(`${peer} is not installed: install it, or select cases that do not use it`);
  return {
    baselines: values.baseline.map(findBuild),
    candidate: findBuild(values.candidate),
    stages,
    stops,
    repeatMs,
  };
}

async function compareStage(comparison: Comparison, stage: Stage, repeatMs: number): Promise<StageResult> {
  const startedAt = performance.now();
  const etcd = stage.servers === 'etcd' ? new EtcdCluster(stage) : undefined;
  const builds = [...comparison.baselines, comparison.candidate];
  const sides = builds.map((build) => new Side(build, stage, etcd ?? new NodeCluster(build, stage)));
  const baselines = comparison.baselines.map(({ name }) => name);
  const batches = stage.batches.map((batch) => new ComparedBatch(stage, batch, baselines));
  for (const batch of batches) await batch.measure(sides);

  const endsAt = performance.now() + repeatMs;
  const next = (): ComparedBatch | undefined => nextRepeat(batches, performance.now() < endsAt);
  for (let batch = next(); batch !== undefined; batch = next()) await batch.measure(sides);
  const unusedMs = endsAt - performance.now();

  for (const side of sides) await side.close();
  const rows = batches.flatMap((batch) => batch.rows);
  for (const row of rows) printRow(row);
  print(`# These cases took ${((performance.now() - startedAt) / 1_000).toFixed(0)} s, load ${load()}`);
  return { rows, unusedMs };
}

function countCases(stages: readonly Stage[]): number {
  return stages.flatMap(({ batches }) => batches).flatMap(({ cases }) => cases).length;
}

/** Each stage gets time for repeats in proportion to its cases, and passes on what it does not use. */
async function compareStages(comparison: Comparison): Promise<Row[]> {
  const busy = comparison.stages.filter(({ mostlyWaits }) => !mostlyWaits);
  const waiting = comparison.stages.filter(({ mostlyWaits }) => mostlyWaits);
  const results: StageResult[] = [];
  for (const stage of busy) {
    const shareMs = (comparison.repeatMs * countCases([stage])) / countCases(busy);
    results.push(await compareStage(comparison, stage, shareMs + (results.at(-1)?.unusedMs ?? 0)));
  }
  results.push(...(await Promise.all(waiting.map((stage) => compareStage(comparison, stage, 0)))));
  return results.flatMap(({ rows }) => rows);
}

/** Each of these programs has worked with some release, so any failure of the candidate counts. */
async function compareStops({ baselines, candidate, stops }: Comparison): Promise<boolean> {
  const builds = [...baselines, candidate];
  let hasFailed = false;
  for (const name of stops) {
    const outcomes = await Promise.all(builds.map((build) => measureStop(build, name).catch(() => 'did not start')));
    const texts = outcomes.map((one) => (typeof one === 'number' ? `${STOP_CASES[name]} after ${one} ms` : one));
    print(`sigterm/${name}: ${builds.map((build, at) => `${build.name} ${texts[at]}`).join('; ')}`);
    hasFailed ||= typeof outcomes.at(-1) !== 'number';
  }
  return hasFailed;
}

async function compare(comparison: Comparison): Promise<void> {
  const { baselines, candidate } = comparison;
  printHead(`${candidate.name} compared with ${baselines.map(({ name }) => name).join(' and ')}`);
  printLegend();
  const rows = await compareStages(comparison);
  const hasStopFailed = await compareStops(comparison);
  for (const { name } of baselines)
    printSummary(
      name,
      rows.filter(({ baseline }) => baseline === name),
    );
  print(`# The comparison took ${(performance.now() / 1_000).toFixed(0)} s.`);
  process.exitCode = hasStopFailed || rows.some(({ verdict }) => verdict.fails) ? 1 : 0;
}

function parseOrExit(): Comparison | undefined {
  try {
    return parseCommandLine();
  } catch (error) {
    process.stderr.write(`${(error as Error).message}\n${USAGE}\n`);
    return process.exit(2);
  }
}

// Building a release needs the package registry, so it happens before the process enters its own network.
const requested: Comparison | undefined = parseOrExit();
if (requested) await inOwnNetwork(() => compare(requested));
