/** Renders the study as tables that compare theory with measurement. */
import type { Cell, SlownessCell } from './study.ts';
import {
  contactRate,
  DETECTION_PERIODS_LIMIT,
  expectedDetectionPeriods,
  expectedSpreadMs,
  expectedVerdictMs,
  idleDatagramsPerSecond,
  LAN,
  missedShare,
  probeFailureChance,
  serfSimulatorMs,
  suspicionBounds,
} from './theory.ts';

type Row = readonly (string | number)[];

export function mean(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0) / values.length;
}

export function percentile(values: readonly number[], share: number): number {
  const sorted = [...values].sort((a, b) => a - b);
  return sorted[Math.min(sorted.length - 1, Math.floor(share * sorted.length))] ?? Number.NaN;
}

export function table(head: readonly string[], rows: readonly Row[]): string {
  const lines = [head, head.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |`);
  return `${lines.join('\n')}\n`;
}

export function percent(share: number): string {
  return `${Math.round(share * 100)} %`;
}

/** Returns the time, from a sorted list, at which `share` of all members were informed, counting the source. */
function timeAt(times: readonly number[], nodes: number, share: number): number {
  const informed = Math.max(2, Math.round(share * nodes));
  return times[Math.min(times.length, informed - 1) - 1] ?? Number.NaN;
}

/** Returns the theoretical time at which `share` of all members are informed. */
function theoryAt({ nodes, loss }: Cell, share: number): number {
  return expectedSpreadMs(contactRate(LAN, loss), nodes, Math.max(2, Math.round(share * nodes)));
}

export function spreadTable(cells: readonly Cell[]): string {
  const rows = cells.map((cell): Row => {
    // Use medians, because a single missed update waits up to minutes for a push/pull and would dominate the mean.
    const at = (share: number): number =>
      percentile(
        cell.spreads.map((times) => timeAt(times, cell.nodes, share)),
        0.5,
      );
    const compared = (share: number): string => {
      const theory = theoryAt(cell, share);
      return `${at(share).toFixed(0)} / ${theory.toFixed(0)} (${(at(share) / theory).toFixed(2)})`;
    };
    const last = cell.spreads.map((times) => times.at(-1) as number);
    const missed = cell.spreads.filter((times) => (times.at(-1) as number) > 3_000).length;
    return [
      cell.nodes,
      percent(cell.loss),
      cell.spreads.length,
      compared(0.5),
      compared(0.9),
      compared(0.99),
      `${percentile(last, 0.5).toFixed(0)} / ${theoryAt(cell, 1).toFixed(0)}`,
      serfSimulatorMs(LAN, cell.nodes, cell.loss, 0.99).toFixed(0),
      `${missed} / ${(cell.spreads.length * (1 - (1 - missedShare(LAN, cell.nodes, cell.loss)) ** cell.nodes)).toFixed(1)}`,
    ];
  });
  const head = ['nodes', 'loss', 'changes', '50 % know (ms)', '90 %', '99 %', 'all, median', "Serf's simulator, 99 %"];
  return table([...head, 'some nodes had to wait for push/pull'], rows);
}

export function deathTable(cells: readonly Cell[]): string {
  const rows = cells.map(({ nodes, loss, deaths }): Row => {
    const seconds = (values: readonly number[], share: number): string =>
      (percentile(values, share) / 1_000).toFixed(1);
    const first = deaths.map(({ firstMs }) => firstMs);
    const all = deaths.map(({ allMs }) => allMs);
    const { minMs, maxMs } = suspicionBounds(LAN, nodes);
    return [
      nodes,
      percent(loss),
      deaths.length,
      `${mean(deaths.map(({ probedMs }) => Math.ceil(probedMs / LAN.probeIntervalMs))).toFixed(2)} / ${expectedDetectionPeriods(nodes).toFixed(2)}`,
      (mean(deaths.map(({ suspectedMs }) => suspectedMs)) / 1_000).toFixed(1),
      `${(minMs / 1_000).toFixed(1)} to ${(maxMs / 1_000).toFixed(1)}`,
      `${(mean(first) / 1_000).toFixed(1)} / ${(expectedVerdictMs(LAN, nodes) / 1_000).toFixed(1)} (${(mean(first) / expectedVerdictMs(LAN, nodes)).toFixed(2)})`,
      `${seconds(all, 0.5)}, ${seconds(all, 1)}`,
      (mean(deaths.map(({ firstMs, allMs }) => allMs - firstMs)) / 1_000).toFixed(2),
    ];
  });
  const head = ['nodes', 'loss', 'deaths', 'first probed in period', 'first suspected (s)', 'suspicion lasts (s)'];
  return table([...head, 'first verdict (s)', 'all know: median, max (s)', 'first to last verdict (s)'], rows);
}

export function alarmTable(cells: readonly Cell[]): string {
  const rows = cells.map(({ nodes, loss, alarms, formedMs }): Row => {
    const sum = (of: (one: (typeof alarms)[number]) => number): number =>
      alarms.reduce((total, one) => total + of(one), 0);
    const hours = sum(({ nodeHours }) => nodeHours);
    return [
      nodes,
      percent(loss),
      hours.toFixed(1),
      `${((100 * sum(({ probesFailed }) => probesFailed)) / sum(({ probes }) => probes)).toFixed(2)} / ${(100 * probeFailureChance(loss, LAN.indirectChecks)).toFixed(2)}`,
      (sum(({ suspicions }) => suspicions) / hours).toFixed(1),
      (sum(({ deaths }) => deaths) / hours).toFixed(2),
      mean(alarms.map(({ bytesPerSecond }) => bytesPerSecond)).toFixed(0),
      `${mean(alarms.map(({ datagramsPerSecond }) => datagramsPerSecond)).toFixed(1)} / ${idleDatagramsPerSecond(LAN, loss).toFixed(1)}`,
      percentile(formedMs, 0.5).toFixed(0),
    ];
  });
  const head = [
    'nodes',
    'loss',
    'node-hours',
    'failed probes (%) / without TCP ping',
    'suspicions per node-hour',
    'false deaths per node-hour',
  ];
  return table(
    [...head, 'bytes/s per node', 'datagrams/s per node / probes alone', 'last start to full membership (ms)'],
    rows,
  );
}

export function slownessTable(cells: readonly SlownessCell[]): string {
  const rows = cells.map(({ how, detector, slowMs, deaths, suspicions, nodeHours }): Row => {
    return [
      how,
      detector,
      slowMs,
      (deaths / nodeHours).toFixed(2),
      (suspicions / nodeHours).toFixed(1),
      nodeHours.toFixed(1),
    ];
  });
  const head = [
    '16 of 128 members are',
    'detector',
    'for (ms)',
    'false deaths per node-hour',
    'suspicions per node-hour',
  ];
  return table([...head, 'node-hours'], rows);
}

export const NOTE: string = `SWIM expects the first probe of a dead member in period ${DETECTION_PERIODS_LIMIT.toFixed(2)}, for large clusters.`;
