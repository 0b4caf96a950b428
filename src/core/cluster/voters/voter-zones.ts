/**
 * Ranks members by their effect on the spread of voters over zones (raft.md 9.4). Ties keep the given order, so the
 * ranking has no effect if all nodes are in one zone.
 */
import type { MemberId } from '../../../model/ids.ts';

export interface Zones {
  /** Returns the member's `zone` tag, or an empty string if it has none. Without any zones, returns its host. */
  readonly zoneOf: (member: MemberId) => string;
}

/** Returns the number of members of `group` that are in this member's zone. Those without a zone count as one zone. */
export function zoneSize({ zoneOf }: Zones, group: readonly MemberId[], member: MemberId): number {
  const zone = zoneOf(member);
  return group.filter((other) => zoneOf(other) === zone).length;
}

/**
 * Returns a function that counts the members of `group` that could fail together with a spare node. A spare without a
 * zone could be anywhere, so it is assumed to be in the largest one.
 */
export function overlapWith(zones: Zones, group: readonly MemberId[]): (spare: MemberId) => number {
  const sizes = new Map(group.map((member) => [zones.zoneOf(member), zoneSize(zones, group, member)]));
  sizes.set('', Math.max(0, ...sizes.values()));
  return (spare) => sizes.get(zones.zoneOf(spare)) ?? 0;
}

/** Returns up to `count` of the spares, chosen so that adding them spreads `group` as evenly as possible. */
export function bestAdditions(
  zones: Zones,
  group: readonly MemberId[],
  spares: readonly MemberId[],
  count: number = 1,
): MemberId[] {
  const chosen: MemberId[] = [];
  while (chosen.length < Math.min(count, spares.length)) {
    const overlap = overlapWith(zones, [...group, ...chosen]);
    const rest = spares.filter((spare) => !chosen.includes(spare));
    chosen.push(rest.reduce((best, spare) => (overlap(spare) < overlap(best) ? spare : best)));
  }
  return chosen;
}
