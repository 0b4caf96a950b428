/** What a node publishes so that two clusters with the same name can tell whether they should ignore each other. */
import { TAG_MERGE, TAG_YIELDS } from './tags.ts';

const MERGE_MODES = ['eligible', 'creating', 'open', 'ranked', 'closed'] as const;
/** The version of the rules for comparing claims. Versions before 0.8.0 neither publish nor read it. */
const RULES_VERSION = 2;

/**
 * A node without a cluster may be `eligible` to create one, or `creating` it. A cluster is in one of these modes:
 *
 * - `open`: it has nothing to lose, and yields to a closed cluster.
 * - `ranked`: it compares claims with any cluster that is not closed. Versions before 0.4.0 count as ranked.
 * - `closed`: it yields only to a cluster with the same origin, which exists after a restore or a forced start.
 */
export type MergeMode = (typeof MERGE_MODES)[number];

export interface MergeStatus {
  readonly mode: MergeMode;
  /** The cluster's creation time in base 36, which a restored or forced cluster inherits. It is empty if unknown. */
  readonly origin: string;
  /** Whether the node's version uses `contents` when it compares claims. */
  readonly comparesAge?: boolean;
}

export function formatMergeStatus({ mode, origin }: MergeStatus): string {
  return `${mode}:${origin}:${RULES_VERSION}`;
}

export function mergeStatusOf(tags: ReadonlyMap<string, string>): MergeStatus {
  const [text, origin = '', rules] = (tags.get(TAG_MERGE) ?? '').split(':');
  const mode = MERGE_MODES.find((known) => known === text) ?? (tags.has(TAG_YIELDS) ? 'open' : 'ranked');
  return { mode, origin, comparesAge: Number(rules) >= RULES_VERSION };
}

/** Returns true if both clusters descend from the same one. */
export function areRelated(one: Pick<MergeStatus, 'origin'>, other: Pick<MergeStatus, 'origin'>): boolean {
  return one.origin !== '' && one.origin === other.origin;
}

/** Returns true if two different clusters must not exchange gossip. */
export function areStrangers(one: MergeStatus, other: MergeStatus): boolean {
  const modes = [one.mode, other.mode];
  return modes.includes('closed') && !modes.includes('open') && !areRelated(one, other);
}
