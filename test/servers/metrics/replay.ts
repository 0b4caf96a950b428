/** Replays what a cluster's nodes have served, with `promtool` and unmodified rules, in many Prometheus setups. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ScrapeTarget } from '../../../src/servers/metrics/service-discovery.ts';
import { PeerProcess } from '../../peers/peer.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { budget } from '../../budget.ts';

type Labels = Readonly<Record<string, string>>;
export type Scrape = readonly (readonly [name: string, labels: Labels, value: number])[];

export interface Frame {
  /** The Unix time in seconds. */
  readonly at: number;
  /** The metrics of the nodes that respond, by address. */
  readonly scrapes: ReadonlyMap<string, Scrape>;
  /** The last list from each `/sd` address, which Prometheus keeps while that address does not respond. */
  readonly discovered: readonly ScrapeTarget[];
}

export interface Expectation {
  readonly grade: 'ok' | 'warning' | 'critical';
  /** The alerts that must fire, without their common prefix. No others may. */
  readonly alerts: readonly string[];
  /** The maximum number of alerts, counting each label set. Default: 2. */
  readonly alertsMax?: number;
}

/** A phase lasts five minutes. Its last frame is repeated for the rest of that time. */
export interface Phase extends Expectation {
  readonly frames: readonly Frame[];
}

interface Cell {
  readonly intervalS: number;
  readonly offsetS: number;
  readonly isStatic: boolean;
  /** The label that tells a healthy cluster with the same name apart, if there is one. */
  readonly twinBy: string | undefined;
}

const STEP_S = 5;
const EVALUATION_S = 15;
const LEAD_S = 120;
const PHASE_S = 300;
/** These alerts correctly report a machine that other tests keep busy. */
const OVERLOAD = ['Late', 'LeaseLost'];

/** Every setup has its own offset, and the largest budget tries three more in each. */
export const CELLS: readonly Cell[] = [15, 60]
  .flatMap((intervalS) =>
    [false, true].flatMap((isStatic) =>
      [undefined, 'job', 'namespace'].map((twinBy) => ({ intervalS, isStatic, twinBy })),
    ),
  )
  .flatMap((setup, index) =>
    budget({ full: [0], long: [0, 5, 25, 40] }).map((shiftS) => ({
      ...setup,
      offsetS: (10 * index + shiftS) % setup.intervalS,
    })),
  );

/** Parses the metrics that the rules mention. */
export function parseScrape(body: string, rules: string): Scrape {
  const used = new Set(rules.match(/\w+/g));
  return [...body.matchAll(/^(\w+)(?:\{(.*)\})? (\S+)$/gm)].flatMap(([, name = '', text = '', value]) => {
    // Zeros for every role and reason would only slow the replay down.
    if (!used.has(name) || (value === '0' && /^(role|reason)=/.test(text))) return [];
    const pairs = [...text.matchAll(/(\w+)=("(?:[^"\\]|\\.)*")/g)].map(([, key, quoted = '']) => [
      key,
      JSON.parse(quoted),
    ]);
    return [[name, Object.fromEntries(pairs) as Labels, Number(value)] as const];
  });
}

/** All cells share one run, in which each has its own job and cluster name. */
export async function replay(
  rulesPath: string,
  healthy: Frame,
  phases: readonly Phase[],
  cells: readonly Cell[] = CELLS,
): Promise<void> {
  const timeline = [...stretch([healthy], LEAD_S), ...phases.flatMap(({ frames }) => stretch(frames, PHASE_S))];
  const series = cells.flatMap((cell, index) => {
    const { twinBy } = cell;
    const own = { job: `production-${index}`, ...(twinBy === 'namespace' && { namespace: 'production' }) };
    const name = `shop-${index}`;
    const twin = twinBy
      ? seriesOf(
          timeline.map(() => healthy),
          cell,
          name,
          { ...own, [twinBy]: `staging-${index}` },
        )
      : [];
    return [...seriesOf(timeline, cell, name, own), ...twin];
  });
  const queries = phases.flatMap((phase, index) =>
    queriesFor(phase, phases[index - 1], cells.length).map(([expr, samples]) => ({
      expr,
      eval_time: `${LEAD_S + (index + 1) * PHASE_S - STEP_S}s`,
      exp_samples: samples,
    })),
  );
  const file = join(tempDir('replay'), 'replay.yml');
  const tests = [{ interval: `${STEP_S}s`, input_series: series, promql_expr_test: queries }];
  writeFileSync(file, JSON.stringify({ rule_files: [rulesPath], evaluation_interval: `${EVALUATION_S}s`, tests }));
  const run = new PeerProcess('promtool', ['test', 'rules', file], { env: { ...process.env, GOGC: '400' } });
  assert.equal((await run.ended).code, 0, run.lines.join('\n'));
}

function stretch(frames: readonly Frame[], seconds: number): Frame[] {
  const [first = assert.fail('a phase must have a frame')] = frames;
  return Array.from(
    { length: seconds / STEP_S },
    (_, step) => frames.findLast(({ at }) => at <= first.at + step * STEP_S) ?? first,
  );
}

/** Scrapes the timeline as Prometheus does, including its staleness markers. */
function seriesOf(timeline: readonly Frame[], cell: Cell, cluster: string, jobLabels: Labels): object[] {
  const addresses = [...new Set(timeline.flatMap(({ scrapes }) => [...scrapes.keys()]))];
  const originS = (timeline[0]?.at ?? 0) - LEAD_S;
  const values = new Map<string, string[]>();
  for (const [index, address] of addresses.entries()) {
    let previous = new Map<string, number>();
    for (const [step, { scrapes, discovered }] of timeline.entries()) {
      // Prometheus spreads its targets over the interval.
      if ((step * STEP_S + 25 * index) % cell.intervalS !== cell.offsetS) continue;
      const scrape = scrapes.get(address);
      const listed = discovered.filter(({ targets }) => targets.includes(address)).map(({ labels }) => labels);
      const current = new Map<string, number>();
      const instance = `${Object.values(jobLabels).join('.')}.${address}`;
      for (const target of cell.isStatic ? [{}] : listed)
        for (const [name, labels, value] of [['up', {}, Number(scrape !== undefined)] as const, ...(scrape ?? [])]) {
          const key = seriesName(name, { ...jobLabels, instance, ...target, ...labels }, cluster);
          current.set(key, name.endsWith('_timestamp_seconds') ? value - originS : value);
        }
      for (const key of new Set([...previous.keys(), ...current.keys()])) {
        const row = values.get(key) ?? timeline.map(() => '_');
        row[step] = String(current.get(key) ?? 'stale');
        values.set(key, row);
      }
      previous = current;
    }
  }
  return [...values].map(([series, row]) => ({ series, values: row.join(' ') }));
}

function seriesName(name: string, labels: Labels, cluster: string): string {
  const pairs = Object.entries(labels).filter(([key, value]) => value !== '' && !key.startsWith('__'));
  return `${name}{${pairs.map(([key, value]) => `${key}=${JSON.stringify(key === 'cluster' ? cluster : value)}`).sort()}}`;
}

/** Returns queries for the end of a phase, with their expected samples. Most of them count cells. */
function queriesFor(
  { grade, alerts, alertsMax = 2 }: Phase,
  before: Phase | undefined,
  cells: number,
): (readonly [string, object[]])[] {
  const except = (names: readonly string[], more = ''): string =>
    `ALERTS{alertstate="firing",alertname!~"Funknode(${[...OVERLOAD, ...names].join('|')})"${more}}`;
  const ever = (selector: string): string => `count by (alertname) (last_over_time(${selector}[${PHASE_S}s]))`;
  const earlier = before?.alerts ?? [];
  const everywhere = [{ labels: '{}', value: cells }];
  const uninterrupted = (name: string): string =>
    `count(count_over_time(ALERTS{alertstate="firing",alertname="Funknode${name}"}[${PHASE_S}s]) >= ${PHASE_S / EVALUATION_S})`;
  return [
    [
      `count by (alertname) (group by (cluster, alertname) (${except([])}))`,
      alerts.map((name) => ({ labels: `{alertname="Funknode${name}"}`, value: cells })),
    ],
    [`count(group by (cluster) (${except([], ',severity="critical"')}))`, grade === 'critical' ? everywhere : []],
    [`max(count by (cluster) (${except([])})) > ${alertsMax}`, []],
    [ever(except([...alerts, ...earlier])), []],
    [`${ever(except([], ',job=~"staging.*"'))} or ${ever(except([], ',namespace=~"staging.*"'))}`, []],
    ...alerts.filter((name) => earlier.includes(name)).map((name) => [uninterrupted(name), everywhere] as const),
  ];
}
