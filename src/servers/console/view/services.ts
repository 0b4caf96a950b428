/** Groups the members by service, with the endpoints that `funkctl endpoints` lists. */
import { parseEndpoint } from '../../../model/endpoint.ts';
import { type DirectoryEntry, lookUpEndpoints } from '../../../model/gossip/endpoint-directory.ts';
import { displayedStatus, type MemberRow } from './member-rows.ts';

export interface Service {
  readonly name: string;
  readonly alive: number;
  readonly healthy: number;
  readonly known: number;
  /** The number of live members in each zone. Members without a zone are counted under an empty name. */
  readonly zones: readonly (readonly [zone: string, count: number])[];
  /** The endpoints that live members publish, by their name without the `ep.` prefix. */
  readonly endpoints: readonly (readonly [name: string, entries: readonly DirectoryEntry[]])[];
}

export function groupByService(rows: readonly MemberRow[]): readonly Service[] {
  // A member that is unknown to gossip has no tags, so its service is unknown too.
  const gossiped = rows.filter(({ status }) => status !== 'unknown');
  return groupBy(gossiped, ({ service }) => service).map(([name, members]) => {
    const alive = members.filter(({ status }) => status === 'alive');
    return {
      name,
      alive: alive.length,
      healthy: alive.filter((row) => displayedStatus(row) === 'alive').length,
      known: members.length,
      zones: groupBy(alive, ({ zone }) => zone).map(([zone, inZone]) => [zone, inZone.length]),
      endpoints: groupBy(alive.flatMap(endpointsOf), (entry) => entry.name),
    };
  });
}

/** Returns a member's endpoints without their aliases, and without the `ep.` prefix in their names. */
export function endpointsOf({ name, status, address, tags }: MemberRow): DirectoryEntry[] {
  const member = {
    name,
    status: status === 'alive' ? status : 'left',
    address: { host: parseEndpoint(address)?.host ?? '' },
    tags: new Map(Object.entries(tags)),
  } as const;
  return lookUpEndpoints([member], { fragment: '', members: 'all' })
    .filter(({ aliasOf }) => aliasOf === '')
    .map((entry) => ({ ...entry, name: entry.name.slice('ep.'.length) }));
}

/** Returns the groups, sorted by their keys. */
function groupBy<Item>(items: readonly Item[], keyOf: (item: Item) => string): [string, Item[]][] {
  const groups = new Map<string, Item[]>();
  for (const item of items) {
    const group = groups.get(keyOf(item)) ?? [];
    group.push(item);
    groups.set(keyOf(item), group);
  }
  return [...groups].sort(([a], [b]) => (a < b ? -1 : 1));
}
