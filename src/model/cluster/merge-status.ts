/** What a node publishes so that two clusters with the same name can tell whether they should ignore each other. */
import { CLUSTER_CONTENTS } from './cluster-claim.ts';
import { TAG_MERGE, TAG_YIELDS } from '../gossip/tags.ts';

const MERGE_MODES = ['eligible', 'creating', 'open', 'ranked', 'closed'] as const;
/** The version of the rules for comparing claims. No supported node reads it, but it keeps its place in the tag. */
const RULES_VERSION = 2;

/**
 * A node without a cluster may be `eligible` to create one, or `creating` it. A cluster is in one of these modes:
 *
 * - `open`: it has little to lose, and yields to a closed cluster.
 * - `ranked`: it compares claims with any cluster that is not closed.
 * - `closed`: it yields only to a cluster with the same origin, which exists after a restore or a forced start.
 */
export type MergeMode = (typeof MERGE_MODES)[number];

export interface MergeStatus {
  readonly mode: MergeMode;
  /** The cluster's creation time in base 36, which a restored or forced cluster inherits. It is empty if unknown. */
  readonly origin: string;
  /** It is absent while the node does not know its cluster's origin. */
  readonly profile?: ClusterProfile | undefined;
  /** Set for a node that has the `voter` role, but only follows the cluster. */
  readonly hasNoLog?: boolean;
}

/** These facts rarely change, because every member of the cluster gossips each change. */
export interface ClusterProfile {
  /** The number of voters, up to {@link ESTABLISHED_VOTERS}, or 0 if the node cannot speak for them. */
  readonly voters: number;
  readonly contents: (typeof CLUSTER_CONTENTS)[number];
  /** Identifies the shard hash and count. It is empty if they are unknown. */
  readonly layout: string;
  /** Increases with each restore or forced start, and is normally 0 before the first. */
  readonly generation: number;
  /** The {@link fingerprintOf fingerprints} of the clusters that an operator has replaced with this one. */
  readonly replaces: readonly string[];
  /** Whether this is a restored copy that has recently seen its original running. */
  readonly isBesideOriginal: boolean;
}

export const ESTABLISHED_VOTERS = 3;
/** The management and etcd ports pass a gRPC health check of this service only while `isBesideOriginal` is set. */
export const BESIDE_ORIGINAL_SERVICE = 'funk.BesideOriginal';

/** Tags have little space. A match only lets two clusters exchange claims, which contain the whole IDs. */
export function fingerprintOf(clusterId: string): string {
  return clusterId.slice(0, 4);
}

/** Returns a value such as `closed:mx3k9q1c:2:3dm7ps`. Empty fields at the end are left out. */
export function formatMergeStatus({ mode, origin, profile, hasNoLog }: MergeStatus): string {
  const fields = [mode, origin, RULES_VERSION];
  if (profile !== undefined) {
    const { voters, contents, layout, generation, replaces, isBesideOriginal } = profile;
    fields.push(`${voters}${contents[0]}${layout}`, generation === 0 ? '' : generation.toString(36));
    fields.push(replaces.join(), isBesideOriginal ? 'b' : '');
  } else fields.push('', '', '', '');
  if (hasNoLog) fields.push('f');
  return fields.join(':').replace(/:+$/, '');
}

export function parseMergeStatus(text: string, defaultMode: MergeMode = 'ranked'): MergeStatus {
  const [name, origin = '', , summary = '', generation = '', replaces, beside, follows] = text.split(':');
  const mode = MERGE_MODES.find((known) => known === name) ?? defaultMode;
  const contents = CLUSTER_CONTENTS.find(([initial]) => initial === summary[1]);
  const profile = contents && {
    voters: Number(summary[0]) || 0,
    contents,
    layout: summary.slice(2),
    generation: Number.parseInt(generation, 36) || 0,
    replaces: replaces ? replaces.split(',') : [],
    isBesideOriginal: beside === 'b',
  };
  return {
    mode,
    origin,
    profile,
    ...(follows === 'f' && { hasNoLog: true }),
  };
}

export function mergeStatusOf(tags: ReadonlyMap<string, string>): MergeStatus {
  return parseMergeStatus(tags.get(TAG_MERGE) ?? '', tags.has(TAG_YIELDS) ? 'open' : 'ranked');
}

/** Returns true if both clusters descend from the same one. */
export function areRelated(one: Pick<MergeStatus, 'origin'>, other: Pick<MergeStatus, 'origin'>): boolean {
  return one.origin !== '' && one.origin === other.origin;
}
