/**
 * Times every feature through each interface that has it, beside a peer or a floor, and prints a Markdown table.
 * `features/rows.ts` lists the rows. Set `BESIDE` to the directory of another build to run them on that build too.
 *
 * Usage: `node dist/bench/features.js [--rows 'lock remote,counter']`
 */
import { openBuild } from '../test/compat/build.ts';
import { ROOT } from '../test/tools/source-tree.ts';
import { label, PUBLISHED_ROWS, type Row, ROWS } from './features/rows.ts';
import { startSystems, type Worker } from './features/systems.ts';
import type { Sample } from './features/trial.ts';
import type { Side } from './features/worker.ts';
import { useDebianEtcd } from './lib/debian-etcd.ts';
import { parseOptions } from './lib/options.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { computeSpread, print, printHead, record } from './lib/report.ts';

const WORST_ROWS = 10;

const flags = parseOptions({
  rows: {
    text: '"published", or a comma-separated list of filters; a row runs if it has all the words of one filter (all)',
  },
  rounds: { fallback: 3, least: 1, most: 20 },
  'cell-ms': { fallback: 300, least: 50, most: 5_000 },
  'warm-ms': { fallback: 4_000, least: 50, most: 20_000 },
});

/** One side of a row, and the process that generates its load. */
interface Contender {
  readonly worker: Worker;
  readonly side: Side;
}

interface Result {
  readonly row: Row;
  readonly toPeer: number;
  readonly toBeside: number;
}

function isSelected(row: Row): boolean {
  if (flags.rows === 'published') return PUBLISHED_ROWS.includes(row);
  const text = `${row.name} ${row.through} ${row.callers}`.toLowerCase();
  const filters = flags.rows.toLowerCase().split(',');
  return filters.some((filter) => filter.split(' ').every((word) => text.includes(word)));
}

/** Returns each contender's samples, of which there are none if its build lacks the feature. */
async function measure(row: Row, contenders: readonly Contender[]): Promise<Sample[][]> {
  const present = new Map<Contender, Sample[]>();
  for (const one of contenders) if (await one.worker.ask('open', one.side, ROWS.indexOf(row))) present.set(one, []);
  const order = [...present];
  for (const [{ worker, side }] of order) await worker.ask('run', side, flags['warm-ms']);
  for (let round = 0; round < (row.isHeap ? 1 : flags.rounds); round++) {
    for (const [{ worker, side }, samples] of order) samples.push(await worker.ask('run', side, flags['cell-ms']));
    // A system's background work slows down the one that is measured next, so the order changes.
    order.push(...order.splice(0, 1));
  }
  for (const { worker, side } of contenders) await worker.ask('close', side);
  return contenders.map((one) => present.get(one) ?? []);
}

/** Returns the median of the rounds' ratios. Above 1, `ours` is better. */
function ratio({ isHeap }: Row, ours: readonly Sample[], theirs: readonly Sample[]): number {
  const ratios = theirs.map(({ value }, round) => (ours[round]?.value ?? Number.NaN) / value);
  return computeSpread(ratios).median ** (isHeap ? -1 : 1);
}

function formatMedian(values: readonly number[], unit: string): string {
  const { median } = computeSpread(values);
  return Number.isNaN(median) ? '-' : median.toLocaleString('en-US', { maximumSignificantDigits: 3 }) + unit;
}

function formatRatio(value: number): string {
  return Number.isNaN(value) ? '-' : value.toLocaleString('en-US', { maximumSignificantDigits: value < 1 ? 2 : 3 });
}

function printCells(cells: readonly unknown[]): void {
  print(`| ${cells.join(' | ')} |`);
}

function report(row: Row, [ours = [], peer = [], beside]: readonly Sample[][]): Result {
  const result = { row, toPeer: ratio(row, ours, peer), toBeside: ratio(row, ours, beside ?? []) };
  const values = (samples: readonly Sample[]): number[] => samples.map(({ value }) => value);
  const figure = (samples: readonly Sample[]): string => formatMedian(values(samples), row.isHeap ? ' B' : '/s');
  record(`${label(row)}, funknode`, ...values(ours));
  record(`${label(row)}, peer`, ...values(peer));
  const cpu = [ours, peer].map((samples) => samples.flatMap(({ cpuUs }) => cpuUs ?? []));
  printCells([
    ...[row.name, row.through, row.callers, figure(ours), row.peer.name, figure(peer), formatRatio(result.toPeer)],
    cpu[0]?.length && row.through !== 'funkctl' ? cpu.map((times) => formatMedian(times, '')).join(', ') : '-',
    ...(beside ? [figure(beside), formatRatio(result.toBeside)] : []),
  ]);
  return result;
}

function printWorst(title: string, results: readonly Result[], key: 'toPeer' | 'toBeside'): void {
  const worst = results.filter((result) => !Number.isNaN(result[key])).sort((a, b) => a[key] - b[key]);
  print(`\nThe lowest ratios to ${title}:\n`);
  for (const result of worst.slice(0, WORST_ROWS)) print(`- ${formatRatio(result[key])}: ${label(result.row)}`);
}

const rows = ROWS.filter(isSelected);
if (rows.length === 0) throw new Error(`--rows matches none of these:\n${ROWS.map(label).join('\n')}`);
// The other benchmarks take the path of a build's program in `BESIDE`, so that is accepted too.
const besideRoot = process.env['BESIDE']?.replace(/dist\/cmd\/funknode\/\w+\.js$/, '.');
const beside = besideRoot ? openBuild(besideRoot) : undefined;

useDebianEtcd();
await inOwnNetwork(async () => {
  printHead(`features: median of ${flags.rounds} rounds of ${flags['cell-ms']} ms, after ${flags['warm-ms']} ms`);
  const systems = await startSystems(rows, openBuild(ROOT), beside);
  const head = ['Operation', 'Through', 'Callers', 'funknode', 'Compared with', 'Its result', 'Ratio', 'CPU, µs'];
  if (beside) head.push(beside.manifest.version, 'Ratio');
  print('');
  printCells(head);
  print(`|${'---|'.repeat(head.length)}`);
  const results: Result[] = [];
  for (const row of rows) {
    const place = row.through === 'embedded' || row.through === 'follower' ? row.through : 'remote';
    const contenders: Contender[] = [
      { worker: systems.current[place], side: 'funknode' },
      { worker: row.peer.place === 'peer' ? systems.peer : systems.current[row.peer.place], side: 'peer' },
    ];
    if (systems.beside) contenders.push({ worker: systems.beside[place], side: 'funknode' });
    results.push(report(row, await measure(row, contenders)));
  }
  printWorst('a peer or floor', results, 'toPeer');
  if (beside) printWorst(beside.manifest.version, results, 'toBeside');
  print(`\nThe run took ${process.uptime().toFixed(0)} s.`);
  // Exiting kills the servers before their clients can report the loss.
  process.exit(0);
});
