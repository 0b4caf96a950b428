/**
 * Commands that operate on a stopped node's data directory: they inspect it, back it up, set its data aside, or replace
 * the data with the initial state of a new cluster. Commands that modify the directory hold its lock. See raft.md 14,
 *
 */
import { booleanValue, checkCall, fields, InvalidArgumentError, listOf, optional, text } from '../../base/arguments.ts';
import { existsSync, readdirSync } from 'node:fs';
import { copyOfLog, copyOfLogInParts, type RecoveredState, recoveredState } from '../../core/cluster/cluster.ts';
import type { Backup, BackupInParts } from '../../model/cluster/backup.ts';
import { type ClusterId, type DataId, type LogIndex, NAME_PATTERN, type NodeId, type Term } from '../../model/ids.ts';
import type { BackupFile, ScannedBackup } from '../../wire/raft/backup-file.ts';
import { optionFields } from '../option-fields.ts';
import { finishMovingAside, isMoveInProgress } from '../storage/quarantine.ts';
import {
  lockDirectory,
  makeDirectory,
  peekDirectory,
  quarantineName,
  containsNodeData,
  readDirectory,
  type SetAside,
  setDirectoryAside,
} from '../storage/data-directory.ts';
import { DirectoryUnusableError, StorageError } from '../storage/disk-errors.ts';
import { isFromEtcd } from './etcd-snapshot.ts';
import { chooseFloor, highestSnapshotIndex, VALID_DATE } from './floor-time.ts';
import {
  initializeNewCluster,
  neverJoinedError,
  NothingToRecoverError,
  type OldState,
  type RecoveredCluster,
  generateClusterIds,
  deriveClusterIds,
  stateOfCopy,
} from './new-cluster.ts';
import { readSnapshotParts } from '../storage/disk-snapshots.ts';
import type { DataIdentity } from '../../wire/raft/identity.ts';
import { snapshotFileName } from '../../wire/raft/snapshot-file.ts';
import { SystemDisk } from '../storage/system-disk.ts';

/**
 * A directory that contains only these entries is considered empty. They either hold no node data or hold only data
 * that was set aside.
 */
const NO_DATA: readonly string[] = [
  'LOCK',
  'PEERS',
  'PEERS.tmp',
  'DISSOLVED',
  'DISSOLVED.tmp',
  'ENFORCED',
  'REVOKED',
  'REVOKED.tmp',
  'ROOT-PASSWORD',
  'FOLLOWED',
  'FORCED',
  'FOLLOWED.tmp',
  'YIELDED',
  'YIELDED.tmp',
  'EVENTS',
  'EVENTS.old',
  'SECURING',
  'SECURING.tmp',
  'SCRAPED',
  'SCRAPED.tmp',
  'tls',
  'tls.old',
  'tls.tmp',
  'quarantine',
  'incoming',
  'ASIDE',
  'ASIDE.tmp',
  'lost+found',
];

export interface Inspection extends RecoveredState {
  readonly nodeId: NodeId;
  readonly stamp: DataId;
  readonly clusterId: ClusterId | undefined;
  readonly term: Term;
  readonly commitHint: LogIndex;
  readonly snapshotIndex: LogIndex | undefined;
}

/** Reads a data directory without modifying or locking it. Throws the same errors as starting the node would. */
export function inspectDirectory(directory: string): Inspection {
  checkCall({ directory: text }, directory);
  if (isMoveInProgress(new SystemDisk(), directory)) {
    const what = `a command was interrupted while moving the data in ${directory}`;
    throw new NothingToRecoverError(`${what}: run the command again or start the node to finish the move`);
  }
  const { identity, clusterId, log, snapshot: content } = readInParts(directory);
  if (identity === undefined) throw new NothingToRecoverError(`${directory} contains no node data`);
  const { nodeId, dataId } = identity;
  const { hardState, commitHint, snapshot } = log;
  const snapshotIndex = snapshot?.meta.lastLog.index;
  return {
    ...recoveredState(log, content),
    nodeId,
    stamp: dataId,
    clusterId,
    term: hardState.term,
    commitHint,
    snapshotIndex,
  };
}

/** Throws {@link NothingToRecoverError} if the directory contains no node data, whether intact or damaged. */
export function requireNodeData(directory: string): void {
  checkCall({ directory: text }, directory);
  if (!containsNodeData(directory)) throw new NothingToRecoverError(`${directory} contains no node data`);
}

/**
 * Moves the node's data to `quarantine/`. At its next start, the node is a new member. It keeps its ID if the ID was
 * readable or is specified with `--node-id`.
 * @throws {NothingToRecoverError} if the directory contains no node data.
 * @throws {DirectoryLockedError} if the node is running.
 */
export async function setAside(directory: string): Promise<SetAside> {
  checkCall({ directory: text }, directory);
  requireNodeData(directory);
  return await setDirectoryAside(directory);
}

/**
 * Copies the state of a stopped node, including entries that may not have been committed. Rejects with
 * `DirectoryLockedError` if the node is running.
 */
export async function copyDirectory(directory: string): Promise<Backup> {
  checkCall({ directory: text }, directory);
  requireNodeData(directory);
  return await holdingLock(directory, () => {
    finishMovingAside(new SystemDisk(), directory);
    return copyOf(directory);
  });
}

/**
 * Options for creating a new cluster from several nodes together. Each node must use the same list of peers and the
 * same backup.
 */
export interface JointRecoveryOptions {
  /** The IDs of all nodes that create the cluster, including this one. */
  readonly peers: readonly NodeId[];
  /** The backup that all of these nodes start from. */
  readonly backup: BackupFile;
}

export interface TokenFloorOptions {
  /**
   * The time used to compute the first fencing tokens. Set it if the system clock is wrong. Default: the current time.
   */
  readonly tokenFloor?: Date | undefined;
}

/**
 * The result of creating a new cluster. `finished` means that an earlier, interrupted run was completed and nothing
 * else was done.
 */
export type Outcome =
  (RecoveredCluster & { readonly kind: 'begun' }) | { readonly kind: 'finished'; readonly now: Inspection };

/**
 * Creates a new cluster that has the old cluster's state. The node becomes its only voter, or one of its voters if
 * `shared` is given. The old data is kept in `quarantine/`. The new cluster treats all log entries as committed, even
 * those that the old cluster may not have committed.
 *
 * If the process is killed, the directory contains either the old or the new data, and you can run the command again.
 * Rejects with `TokenFloorError` if the clock is clearly wrong.
 */
export async function forceNewCluster(
  directory: string,
  shared?: JointRecoveryOptions,
  options: TokenFloorOptions = {},
): Promise<Outcome> {
  checkCall(
    {
      directory: text,
      shared: optional(fields({ peers: listOf(text), backup: fields({}) })),
      options: optionFields({ tokenFloor: optional(VALID_DATE) }),
    },
    directory,
    shared,
    options,
  );
  return await forceNewClusterInParts(directory, shared, options);
}

/** Like {@link forceNewCluster}, for a backup whose image may still be in its file. */
export async function forceNewClusterInParts(
  directory: string,
  shared: { readonly peers: readonly NodeId[]; readonly backup: BackupFile | ScannedBackup } | undefined,
  options: TokenFloorOptions,
): Promise<Outcome> {
  return await holdingLock(directory, () => {
    const disk = new SystemDisk();
    if (finishMovingAside(disk, directory)) return { kind: 'finished', now: inspectDirectory(directory) };
    const { identity } = peekDirectory(directory);
    if (identity === undefined) throw new NothingToRecoverError(`${directory} contains no node data`);
    const { nodeId } = identity;
    const old = shared === undefined ? readInParts(directory) : stateOfCopy(shared.backup);
    if (old.clusterId === undefined) throw neverJoinedError(directory);
    const now = Date.now();
    const floor = chooseFloor({ nowMs: now, stated: options.tokenFloor, takenAtMs: shared?.backup.takenAt ?? now });
    const names = shared === undefined ? generateClusterIds(nodeId) : deriveClusterIds(shared.backup, shared.peers);
    // Reusing the same node ID and data ID would create a member that has forgotten its votes.
    if (shared !== undefined && belongsToCluster(directory, names.clusterId))
      throw new NothingToRecoverError(`node ${nodeId} already belongs to the new cluster ${names.clusterId}: start it`);
    const earlierIndex = highestSnapshotIndex(directory);
    const clusterOptions = { nodeId, old, names, replacesOld: true, now, floor, earlierIndex };
    return { kind: 'begun', ...initializeNewCluster(disk, directory, clusterOptions, quarantineName(now)) };
  });
}

export interface RestoreOptions extends TokenFloorOptions {
  /** The ID of the restored node. Default: the ID of the node that took the backup. */
  readonly nodeId?: NodeId | undefined;
  /** The nodes that are restored from the same backup and create the cluster together. Default: this node alone. */
  readonly peers?: readonly NodeId[] | undefined;
  /**
   * Whether a store from an etcd snapshot starts at the revision floor and discards its history, as a store from a
   * backup always does. With false, revisions and lock tokens repeat if etcd accepted writes after the snapshot was
   * taken. Default: true.
   */
  readonly raiseRevisions?: boolean | undefined;
  /**
   * Whether the new cluster replaces the one that the backup came from, which stops for good when the two meet. Never
   * set it for a drill. Without it, a backup needs another `clusterName`. Default: false.
   */
  readonly replace?: boolean | undefined;
  /** The name of the new cluster, which makes it a copy, as for staging or a drill. Default: the name in the backup. */
  readonly clusterName?: string | undefined;
}

/**
 * Creates a new cluster from a backup in an empty directory. Rejects with `InvalidArgumentError` unless the options
 * choose between `replace` and another `clusterName`, with `DirectoryUnusableError` if the directory contains data, and
 * with `TokenFloorError` if the clock is clearly wrong. In these cases, nothing is changed.
 */
export async function restoreBackup(
  directory: string,
  backup: BackupFile,
  options: RestoreOptions = {},
): Promise<Outcome> {
  checkCall(
    {
      directory: text,
      backup: fields({ takenBy: text, meta: fields({}) }),
      options: optionFields({
        nodeId: optional(text),
        peers: optional(listOf(text)),
        tokenFloor: optional(VALID_DATE),
        raiseRevisions: optional(booleanValue),
        replace: optional(booleanValue),
        clusterName: optional(text),
      }),
    },
    directory,
    backup,
    options,
  );
  return await restoreBackupInParts(directory, backup, options);
}

/** Like {@link restoreBackup}, for a backup whose image may still be in its file. */
export async function restoreBackupInParts(
  directory: string,
  backup: BackupFile | ScannedBackup,
  options: RestoreOptions,
): Promise<Outcome> {
  const { nodeId = backup.takenBy, peers, tokenFloor, raiseRevisions = true, replace = false } = options;
  const problem = restoreProblem(backup, options);
  if (problem !== undefined) throw new InvalidArgumentError(problem);
  const clusterName = options.clusterName === backup.clusterName ? undefined : options.clusterName;
  const variant = replace ? ['replace'] : clusterName === undefined ? [] : ['name', clusterName];
  const keepsRevision = isFromEtcd(backup) && !raiseRevisions;
  // Check this before creating any file in the directory, even the lock file.
  if (!isMoveInProgress(new SystemDisk(), directory)) requireNoData(directory);
  makeDirectory(directory);
  return await holdingLock(directory, () => {
    const disk = new SystemDisk();
    if (finishMovingAside(disk, directory)) return { kind: 'finished', now: inspectDirectory(directory) };
    requireNoData(directory);
    const now = Date.now();
    const floor = chooseFloor({ nowMs: now, stated: tokenFloor, takenAtMs: backup.takenAt });
    const names = peers === undefined ? generateClusterIds(nodeId) : deriveClusterIds(backup, peers, variant);
    const earlierIndex = highestSnapshotIndex(directory);
    const clusterOptions = {
      nodeId,
      old: stateOfCopy(backup),
      names,
      replacesOld: replace,
      clusterName,
      now,
      floor,
      earlierIndex,
      keepsRevision,
    };
    return { kind: 'begun', ...initializeNewCluster(disk, directory, clusterOptions, undefined) };
  });
}

function restoreProblem(
  backup: BackupFile | ScannedBackup,
  { clusterName, replace }: RestoreOptions,
): string | undefined {
  if (clusterName !== undefined && !NAME_PATTERN.test(clusterName))
    return `${JSON.stringify(clusterName)} is not a cluster name: use 1 to 64 letters, digits, "-", "_" and ".", and do not start with "."`;
  if (isFromEtcd(backup))
    return replace ? 'a restore from an etcd snapshot cannot replace a cluster: stop etcd yourself' : undefined;
  const keepsName = clusterName === undefined || clusterName === backup.clusterName;
  if (replace === true)
    return keepsName
      ? undefined
      : `a cluster with another name cannot replace "${backup.clusterName}", because the two never meet`;
  // A copy with the original's name would grant the same locks as the original, if that one's machines returned.
  if (!keepsName) return undefined;
  return (
    `choose what happens to the original cluster "${backup.clusterName}": pass --replace (replace: true) to stop it ` +
    'for good if its machines return, or another --cluster-name (clusterName) to make a copy for staging or a drill'
  );
}

async function holdingLock<T>(directory: string, work: () => T): Promise<T> {
  const lock = await lockDirectory(directory);
  try {
    return work();
  } finally {
    lock.release();
  }
}

function copyOf(directory: string): Backup {
  const { identity, clusterId, log } = readDirectory(directory);
  return takenFrom(directory, identity, copyOfLog(log, clusterId));
}

/** Like {@link copyDirectory}, but needs about as much memory as the node did. */
export async function copyDirectoryInParts(directory: string): Promise<Backup | BackupInParts> {
  requireNodeData(directory);
  return await holdingLock(directory, () => {
    finishMovingAside(new SystemDisk(), directory);
    const { identity, clusterId, log, snapshot } = readInParts(directory);
    return takenFrom(directory, identity, copyOfLogInParts(log, clusterId, snapshot)) as Backup | BackupInParts;
  });
}

/** Reads a directory, but leaves a large snapshot in its file, which can then be read once. */
function readInParts(directory: string): OldState & { readonly identity: DataIdentity | undefined } {
  const disk = new SystemDisk();
  const { identity, clusterId, log } = readDirectory(directory, disk, { readsInParts: true });
  const { size, meta } = log.snapshot ?? {};
  const parts = meta && readSnapshotParts(disk, `${directory}/snap/${snapshotFileName(meta.lastLog)}`);
  const snapshot = parts && size !== undefined ? { length: size, parts } : undefined;
  return { identity, clusterId, log, snapshot, uncertain: 0 };
}

function takenFrom<Copy>(
  directory: string,
  identity: DataIdentity | undefined,
  copy: Copy | undefined,
): Copy & Pick<Backup, 'takenBy' | 'takenAt'> {
  if (identity === undefined) throw new NothingToRecoverError(`${directory} contains no node data`);
  if (copy === undefined) throw neverJoinedError(directory);
  return { ...copy, takenBy: identity.nodeId, takenAt: Date.now() };
}

function belongsToCluster(directory: string, clusterId: ClusterId): boolean {
  try {
    return readInParts(directory).clusterId === clusterId;
  } catch (error) {
    // Damaged data can be replaced as well.
    if (error instanceof StorageError) return false;
    throw error;
  }
}

function requireNoData(directory: string): void {
  const isData = (name: string): boolean => !NO_DATA.includes(name) && !name.startsWith('LOCK.');
  const found = existsSync(directory) ? readdirSync(directory).filter(isData) : [];
  // An identity file without a log means that the data was set aside.
  if (found.every((name) => name === 'IDENTITY')) return;
  const advice =
    'use an empty directory, or set the data aside first (funknode recover rejoin). A restore loses every write since ' +
    'the backup, and is not needed while the other nodes have a leader';
  throw new DirectoryUnusableError(
    directory,
    `it contains ${found.join(', ')}, and a restore never overwrites data: ${advice}`,
  );
}
