/** Groups the members by service. */
import type { MemberRow } from './member-rows.ts';

export interface Service {
  readonly name: string;
  readonly alive: number;
  readonly known: number;
  /** The number of live members in each zone. Members without a zone are counted under an empty name. */
  readonly zones: readonly (readonly [zone: string, count: number])[];
  /** The names of the endpoints that live members publish, without the `ep.` prefix. */
  readonly endpoints: readonly string[];
}

export function groupByService(rows: readonly MemberRow[]): readonly Service[] {
  const byName = new Map<string, MemberRow[]>();
  for (const row of rows) {
    const members = byName.get(row.service);
    if (members === undefined) byName.set(row.service, [row]);
    else members.push(row);
  }
  return [...byName]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, members]) => {
      const alive = members.filter(({ status }) => status === 'alive');
      const zones = new Map<string, number>();
      for (const { zone } of alive) zones.set(zone, (zones.get(zone) ?? 0) + 1);
      const tags = alive.flatMap((row) => Object.keys(row.tags).filter((tag) => tag.startsWith('ep.')));
      return {
        name,
        alive: alive.length,
        known: members.length,
        zones: [...zones].sort(([a], [b]) => (a < b ? -1 : 1)),
        endpoints: [...new Set(tags)].map((tag) => tag.slice('ep.'.length)).sort(),
      };
    });
}
