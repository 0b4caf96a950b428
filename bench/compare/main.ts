/** Compares how ordinary programs behave under load on released builds and on a candidate (testing.md 1). */
import { parseArgs } from 'node:util';
import { LATEST_RELEASE } from '../../test/compat/released-build.ts';
import { measureStop, STOP_CASES, type StopCase } from '../../test/compat/stop-cases.ts';
import { programPath } from '../../test/peers/peer.ts';
import { ROOT } from '../../test/tools/source-tree.ts';
import { inOwnNetwork } from '../lib/own-network.ts';
import { load, print, printHead } from '../lib/report.ts';
import { type Batch, caseName, type Stage, selectStages } from './cases.ts';
import { EtcdCluster, NodeCluster } from './clusters.ts';
import { findBuild, type NamedBuild } from './find-build.ts';
import { Side } from './side.ts';
import { printLegend, printRow, printSummary, type Row } from './table.ts';
import { judge, type Measurement } from './verdict.ts';

const USAGE = `usage: npm run compare -- [--baseline BUILD]... [--candidate BUILD] [--repeat] [--list] [FILTER]...
BUILD is a release, a commit, or the directory of a built checkout or an installed package.
The defaults are ${LATEST_RELEASE} and this checkout. A filter selects the cases whose name contains it.
With --repeat, marked cases are measured again, as failed ones always are.`;

interface Comparison {
  readonly baselines: readonly NamedBuild[];
  readonly candidate: NamedBuild;
  readonly stages: readonly Stage[];
  readonly stops: readonly StopCase[];
  readonly repeatsMarked: boolean;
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
      repeat: { type: 'boolean', default: false },
      list: { type: 'boolean' },
      help: { type: 'boolean' },
    },
  });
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
    repeatsMarked: values.repeat,
  };
}

/** Returns the measurements by side and case. */
async function measureSides(stage: Stage, batch: Batch, sides: readonly Side[]): Promise<Measurement[][]> {
  const prepared = sides.map((side) => ({ side, servers: side.prepare(batch) }));
  await Promise.allSettled(prepared.map(({ servers }) => servers));
  if (stage.mostlyWaits) return await Promise.all(prepared.map(({ side, servers }) => side.measure(batch, servers)));
  const results: Measurement[][] = [];
  for (const { side, servers } of prepared) results.push(await side.measure(batch, servers));
  return results;
}

/** The last side is the candidate's. */
async function compareBatch(
  { baselines, repeatsMarked }: Comparison,
  stage: Stage,
  batch: Batch,
  sides: Side[],
): Promise<Row[]> {
  const rounds: Measurement[][][] = [];
  const measured = (side: number, at: number): Measurement[] => rounds.flatMap((round) => round[side]?.[at] ?? []);
  for (;;) {
    rounds.push(await measureSides(stage, batch, sides));
    const rows = batch.cases.flatMap((one, at) =>
      baselines.map((baseline, side) => ({
        name: caseName(stage, batch, one),
        baseline: baseline.name,
        measurements: rounds.length,
        verdict: judge(measured(side, at), measured(baselines.length, at)),
      })),
    );
    const needsRepeat = rows.some(({ verdict }) => verdict.needsRepeat && (verdict.fails || repeatsMarked));
    if (stage.mostlyWaits || !needsRepeat) return rows;
  }
}

async function compareStage(comparison: Comparison, stage: Stage): Promise<Row[]> {
  const startedAt = performance.now();
  const etcd = stage.servers === 'etcd' ? new EtcdCluster(stage) : undefined;
  const builds = [...comparison.baselines, comparison.candidate];
  const sides = builds.map((build) => new Side(build, stage, etcd ?? new NodeCluster(build, stage)));
  const rows: Row[] = [];
  for (const batch of stage.batches) {
    const results = await compareBatch(comparison, stage, batch, sides);
    for (const row of results) printRow(row);
    rows.push(...results);
  }
  for (const side of sides) await side.close();
  print(`# These cases took ${((performance.now() - startedAt) / 1_000).toFixed(0)} s, load ${load()}`);
  return rows;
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
  const { baselines, candidate, stages } = comparison;
  printHead(`${candidate.name} compared with ${baselines.map(({ name }) => name).join(' and ')}`);
  printLegend();
  const rows: Row[] = [];
  for (const stage of stages) if (!stage.mostlyWaits) rows.push(...(await compareStage(comparison, stage)));
  const waiting = stages.filter(({ mostlyWaits }) => mostlyWaits).map((stage) => compareStage(comparison, stage));
  rows.push(...(await Promise.all(waiting)).flat());
  const hasStopFailed = await compareStops(comparison);
  for (const { name } of baselines)
    printSummary(
      name,
      rows.filter(({ baseline }) => baseline === name),
    );
  if (!comparison.repeatsMarked && rows.some(({ verdict }) => verdict.marked.length > 0))
    print('# One measurement can be noisy. To confirm a mark, pass --repeat and the name of its case.');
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
