/** Formats the tables at the end of the demo, which summarize the requests from the clients' point of view. */
import Table from 'cli-table3';
import type { Sample } from './load.ts';

/** The requests that belong to one phase and category. */
export interface Group {
  readonly name: string;
  readonly samples: readonly Sample[];
}

export interface DemoTimeline {
  readonly killedAt: number;
  readonly returnedAt: number;
  readonly lost: ReadonlySet<number>;
  readonly gained: ReadonlySet<number>;
  readonly victim: string;
}

/** Requests within this time after an event are considered affected by it. */
const IMPACT_WINDOW_MS = 5_000;
/** Delays above this threshold are noticeable to a client. */
const SLOW_REQUEST_MS = 100;

/** Returns the rows of the table, and the number of failures in its rows for unaffected shards. */
export function groupRequests(
  samples: readonly Sample[],
  { killedAt, returnedAt, lost, gained, victim }: DemoTimeline,
): { readonly groups: readonly Group[]; readonly failedUnmoved: number } {
  // Requests that are in flight at the time of the event are also affected.
  const overlaps = (at: number, untilMs: number) => (sample: Sample) =>
    sample.at + sample.tookMs >= at && sample.at < at + untilMs;
  const afterKill = samples.filter(overlaps(killedAt, IMPACT_WINDOW_MS));
  const afterReturn = samples.filter(overlaps(returnedAt, Number.POSITIVE_INFINITY));
  const unmoved = afterKill.filter(({ shard }) => !lost.has(shard));
  const unmovedOnReturn = afterReturn.filter(({ shard }) => !gained.has(shard));
  const groups = [
    { name: 'before the failure', samples: samples.filter(({ at, tookMs }) => at + tookMs < killedAt) },
    { name: `${victim} killed: unaffected shards`, samples: unmoved },
    { name: `${victim} killed: its shards`, samples: afterKill.filter(({ shard }) => lost.has(shard)) },
    { name: `${victim} restarted: unaffected shards`, samples: unmovedOnReturn },
    { name: `${victim} restarted: its new shards`, samples: afterReturn.filter(({ shard }) => gained.has(shard)) },
  ];
  // A slow request can be in the rows of both events.
  const failed = new Set([...unmoved, ...unmovedOnReturn].filter(({ error }) => error !== undefined));
  return { groups, failedUnmoved: failed.size };
}

export function groupTable(groups: readonly Group[]): string {
  const table = plainTable(['', 'requests', 'median', 'p99', 'longest', `over ${SLOW_REQUEST_MS} ms`, 'failed']);
  for (const { name, samples } of groups) {
    const times = samples.map(({ tookMs }) => tookMs).sort((a, b) => a - b);
    table.push([
      name,
      String(samples.length),
      ms(quantile(times, 0.5)),
      ms(quantile(times, 0.99)),
      ms(times.at(-1)),
      String(times.filter((time) => time > SLOW_REQUEST_MS).length),
      String(samples.filter(({ error }) => error !== undefined).length),
    ]);
  }
  return table.toString();
}

export function nodeTable(samples: readonly Sample[]): string {
  const table = plainTable(['node', 'requests', 'min', 'max', 'mean', 'standard deviation']);
  const nodes = [...new Set(samples.flatMap(({ node }) => node ?? []))].sort();
  for (const node of nodes) {
    const times = samples.filter((sample) => sample.node === node).map(({ tookMs }) => tookMs);
    const mean = times.reduce((sum, time) => sum + time, 0) / times.length;
    const variance = times.reduce((sum, time) => sum + (time - mean) ** 2, 0) / times.length;
    const least = times.reduce((a, b) => Math.min(a, b), Number.POSITIVE_INFINITY);
    const most = times.reduce((a, b) => Math.max(a, b), 0);
    table.push([node, String(times.length), ms(least), ms(most), ms(mean), ms(Math.sqrt(variance))]);
  }
  return table.toString();
}

function plainTable(head: readonly string[]): Table.Table {
  const none = '';
  return new Table({
    head: [...head],
    chars: {
      top: none,
      'top-mid': none,
      'top-left': none,
      'top-right': none,
      bottom: none,
      'bottom-mid': none,
      'bottom-left': none,
      'bottom-right': none,
      left: '  ',
      'left-mid': none,
      mid: none,
      'mid-mid': none,
      right: none,
      'right-mid': none,
      middle: '  ',
    },
    style: { head: [], border: [], 'padding-left': 0, 'padding-right': 0 },
    colAligns: ['left', ...head.slice(1).map(() => 'right' as const)],
  });
}

function quantile(sorted: readonly number[], part: number): number | undefined {
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * part))];
}

function ms(value: number | undefined): string {
  return value === undefined ? '-' : `${value < 10 ? value.toFixed(1) : value.toFixed(0)} ms`;
}
