/**
 * The totals of several routing reports. A router reports once a second, so on a slow machine even a few requests can
 * span several reports.
 */
import type { RoutingReport } from '../../../src/model/workloads/routing-report.ts';

type Totals = Pick<RoutingReport, 'requests' | 'refusals' | 'connections'>;

export function sumReports(reports: readonly RoutingReport[]): Totals {
  return {
    requests: sumRows(reports.flatMap(({ requests }) => requests)),
    refusals: sumRows(reports.flatMap(({ refusals }) => refusals)),
    connections: reports.reduce((sum, { connections }) => sum + connections, 0),
  };
}

function sumRows<Row extends { readonly count: number }>(rows: readonly Row[]): Row[] {
  const sums = new Map<string, Row>();
  for (const row of rows) {
    const labels = JSON.stringify({ ...row, count: 0 });
    sums.set(labels, { ...row, count: row.count + (sums.get(labels)?.count ?? 0) });
  }
  return [...sums.values()];
}
