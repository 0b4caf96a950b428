/**
 * Decides which cluster a starting node continues if the default data directories for its cluster name belong to
 * several (raft.md 11.1). Terms and indexes of different clusters say nothing about which one the operator means.
 */
import { type LogSummary, summarizeLog } from '../../core/cluster/cluster.ts';
import type { ClusterId } from '../../model/ids.ts';
import { readDirectory, readDissolvedClusters, readMembership } from './data-directory.ts';
import { IdentityMismatchError, StorageError } from './disk-errors.ts';
import { readYielded } from './yielded-file.ts';

interface Candidate {
  readonly clusterId: ClusterId;
  readonly paths: readonly string[];
  /** The summary of each directory's log, or undefined for a damaged one, which may contain anything. */
  readonly logs: readonly (LogSummary | undefined)[];
}

/** Groups the directories by their cluster. Those whose node has not joined one are left out. */
export function groupByCluster(paths: readonly string[]): Map<ClusterId, string[]> {
  const clusters = new Map<ClusterId, string[]>();
  for (const path of paths) {
    const clusterId = readMembership(path)?.clusterId;
    if (clusterId !== undefined) clusters.set(clusterId, [...(clusters.get(clusterId) ?? []), path]);
  }
  return clusters;
}

/**
 * Returns the cluster to continue among those of the `locked` directories, or undefined if they belong to none. `all`
 * also has the directories of running nodes. Rejects with {@link IdentityMismatchError} if the data does not decide.
 */
export async function chooseCluster(locked: readonly string[], all: readonly string[]): Promise<ClusterId | undefined> {
  const groups = groupByCluster(locked);
  if (groups.size <= 1) return [...groups.keys()][0];
  const candidates = [...groups].map(([clusterId, paths]) => ({ clusterId, paths, logs: paths.map(tryReadLog) }));
  const ended = new Set([
    ...(await endedClusters(all)),
    ...candidates.flatMap(({ logs }) => logs.flatMap((log) => log?.replaces ?? [])),
  ]);
  const continuing = candidates.filter(({ clusterId }) => !ended.has(clusterId));
  const rivals = continuing.length > 0 ? continuing : candidates;
  const chosen = rivals.find((one) => rivals.every((other) => other === one || precedes(one, other)));
  if (chosen !== undefined) return chosen.clusterId;
  const listed = rivals.map((one) => `cluster ${one.clusterId}${creationText(one)} in ${one.paths.join(', ')}`);
  throw new IdentityMismatchError(
    `the default data directories belong to ${rivals.length} clusters with the same name, and this node cannot tell ` +
      `which one it should continue: ${listed.join('; ')}. Move the unwanted cluster's directories elsewhere, or ` +
      'choose a directory with --data-dir',
  );
}

/** Returns the clusters that have dissolved, or that have stopped for another one in these directories. */
export async function endedClusters(paths: readonly string[]): Promise<ClusterId[]> {
  const present = groupByCluster(paths);
  const ended = paths.flatMap(readDissolvedClusters);
  for (const path of paths) {
    const yielded = await readYielded(path);
    if (yielded !== undefined && present.has(yielded.to)) ended.push(yielded.ours);
  }
  return ended;
}

/**
 * Returns true if `other` is empty, and the application loses nothing by starting `one` first. Workers that start
 * together can create such clusters, and be stopped before they have merged.
 */
function precedes(one: Candidate, other: Candidate): boolean {
  if (hasData(other)) return false;
  const ours = furthestLog(one);
  const theirs = furthestLog(other);
  // A node that has only just joined has no log yet.
  if (theirs?.creation === undefined) return true;
  if (ours?.creation === undefined) return false;
  // An application that stores no keys may have been using the empty cluster before the other one was created.
  if (hasData(one)) return ours.creation.createdMs <= theirs.creation.createdMs;
  // Keys keep their shards, and fencing tokens do not fall.
  const hasSameLayout = ours.shardHash === theirs.shardHash && ours.shardCount === theirs.shardCount;
  return hasSameLayout && (ours.nextEpoch ?? 0) >= (theirs.nextEpoch ?? 0);
}

function hasData({ logs }: Candidate): boolean {
  return logs.some((log) => log?.hasData ?? true);
}

function furthestLog({ logs }: Candidate): LogSummary | undefined {
  return logs.filter((log) => log !== undefined).sort((a, b) => b.index - a.index)[0];
}

function creationText(candidate: Candidate): string {
  const createdMs = furthestLog(candidate)?.creation?.createdMs;
  return createdMs === undefined ? '' : ` (created ${new Date(createdMs).toISOString()})`;
}

function tryReadLog(path: string): LogSummary | undefined {
  try {
    return summarizeLog(readDirectory(path, undefined, { readsInParts: true }).log);
  } catch (error) {
    if (error instanceof StorageError) return undefined;
    throw error;
  }
}
