/** Prints the results of the comparison. */
import { print } from '../lib/report.ts';
import { FIGURES, type Figure, type Counts, RATIO_MAX, type Verdict } from './verdict.ts';

const NAME_WIDTH = 47;
const CELL_WIDTH = 21;

export interface Row {
  readonly name: string;
  /** The arguments that run this case again, with the rest of its batch. */
  readonly filters: readonly string[];
  readonly baseline: string;
  readonly measurements: number;
  readonly verdict: Verdict;
}

function printColumns(name: string, cells: readonly string[], rest: string): void {
  print(`${name.padEnd(NAME_WIDTH)}${cells.map((cell) => `${cell} `.padEnd(CELL_WIDTH)).join('')}${rest}`);
}

export function printLegend(): void {
  print(`# Each cell is "ratio (baseline>candidate)", the median of its runs, and * marks a ratio above ${RATIO_MAX}.`);
  print('# The tail is the p90, or the p99 during a join or a stop. CPU time is in ms per second of load.');
  print("# Cases that run together share the servers, whose CPU time is in the first case's row.");
  printColumns('case', ['median ms', 'tail ms', 'client CPU', 'server CPU'], 'result');
}

function formatCell({ ratios, marked }: Verdict, figure: Figure): string {
  const ratio = ratios[figure];
  if (ratio === undefined) return '-';
  const shown = [ratio.before, ratio.after].map((value) => value.toFixed(value < 10 ? 1 : 0)).join('>');
  return `${ratio.value.toFixed(2)}${marked.includes(figure) ? '*' : ' '}(${shown})`;
}

function printErrors(side: string, { errors, sent }: Counts): void {
  for (const [kind, count] of Object.entries(errors)) print(`    ${side}, ${count} in ${sent} requests: ${kind}`);
}

export function printRow({ name, baseline, measurements, verdict }: Row): void {
  const cells = FIGURES.map((figure) => formatCell(verdict, figure));
  const mark = verdict.isSlower ? 'slower' : 'undecided';
  const result = verdict.outcome === 'ok' && verdict.marked.length > 0 ? mark : verdict.outcome;
  printColumns(name, cells, `${result} (vs ${baseline}${measurements > 1 ? `, ${measurements} runs` : ''})`);
  printErrors('baseline', verdict.baseline);
  printErrors('candidate', verdict.candidate);
}

export function printSummary(baseline: string, rows: readonly Row[]): void {
  const failed = rows.filter(({ verdict }) => verdict.fails);
  const passed = rows.filter(({ verdict }) => !verdict.fails);
  const slower = passed.filter(({ verdict }) => verdict.isSlower);
  const undecided = passed.filter(({ verdict }) => verdict.marked.length > 0 && !verdict.isSlower);
  const known = passed.filter(({ verdict }) => verdict.outcome !== 'ok');
  const counts = `${failed.length} failed, ${slower.length} slower, ${undecided.length} undecided`;
  print(`\n## Against ${baseline}: ${rows.length} cases, ${counts}, ${known.length} with errors in the baseline`);
  for (const row of new Set([...failed, ...slower, ...known])) printRow(row);
  const filters = [...new Set(undecided.flatMap((row) => row.filters))];
  if (filters.length > 0) print(`# The time for repeats ran out. To decide the rest, pass: ${filters.join(' ')}`);
}
