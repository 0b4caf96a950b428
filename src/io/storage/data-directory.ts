/**
 * Locks a node's data directory, verifies its identity, and opens its log. See raft.md 11.1 and 11.5.
 *
 * ```
 * LOCK        held while the node runs (io/platform/file-lock.ts)
 * LOCK.holder the last process that had a lease while it held the lock (lock-holder.ts)
 * BORROWED    present while a stand-in holds the lock (borrowed-directory.ts)
 * IDENTITY    the node ID and data ID; written once, at the first start
 * CLUSTER     the cluster that the directory belongs to; written once
 * DISSOLVED   clusters that previous members in this directory abandoned as the sole voter
 * YIELDED     records that the cluster stopped in favor of another cluster with the same name
 * wal/ snap/  the log and its snapshots
 * quarantine/ data that was set aside; the program never deletes it
 * ```
 */
import { hash, randomBytes } from 'node:crypto';
import { dirname, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { memberId } from '../../model/ids.ts';
import type { ClusterId, MemberId, NodeId, DataId } from '../../model/ids.ts';
import { EMPTY_RECOVERED_LOG } from '../../model/cluster/log.ts';
import type { AbandonedCluster } from '../../model/cluster/abandoned-cluster.ts';
import type { Configuration, LogId, RecoveredLog } from '../../model/cluster/log.ts';
import type { StorageStats } from '../../model/node/node-stats.ts';
import type { DiskPort } from '../../model/ports/disk-port.ts';
import { errorMessage } from '../../model/text/error-text.ts';
import { decodeConfiguration } from '../../wire/raft/entry.ts';
import { FormatFault } from '../../wire/raft/format-fault.ts';
import {
  decodeClusterFile,
  decodeAbandonedClusters,
  decodeIdentity,
  encodeAbandonedClusters,
  encodeIdentity,
} from '../../wire/raft/identity.ts';
import type { DataIdentity } from '../../wire/raft/identity.ts';
import { parseSegmentFileName } from '../../wire/raft/segment.ts';
import { isBorrowed, unmarkBorrowed } from './borrowed-directory.ts';
import { finishMovingAside, moveDataAside } from './quarantine.ts';
import { DirectoryLock, lockHolder } from './directory-lock.ts';
import {
  DamagedLogError,
  DataLostError,
  DirectoryLockedError,
  DiskFailedError,
  DirectoryUnusableError,
  IdentityMismatchError,
  StorageError,
} from './disk-errors.ts';
import { readWholeFile, writeFileDurably } from './disk-files.ts';
import { DiskLog } from './disk-log.ts';
import type { LogOpenOptions } from './disk-log-messages.ts';
import { recoverWal, type WalLocation } from './disk-log-recovery.ts';
import { makeDirectoryDurablySync } from './durable-files.ts';
import { randomHex } from './node-storage.ts';
import type { NodeStorage } from './node-storage.ts';
import { placeLog } from './log-directory.ts';
import { SystemDisk } from './system-disk.ts';
import { releaseBuffer } from '../release-buffer.ts';
import { isInMissingHome } from '../platform/user.ts';

const SEGMENT_BYTES: number = 16 * 1024 * 1024;
const SEGMENT_BYTES_MIN: number = 64 * 1024;
const FIRST_SEGMENT_BYTES: number = 1024 * 1024;
const DISSOLVED = 'DISSOLVED';
/**
 * The time to wait for a stand-in to release a directory. This normally takes a fraction of a second, unless the
 * stand-in's process is suspended.
 */
const RECLAIM_MS = 5_000;
const RECLAIM_RETRY_MS = 50;

export interface DataDirectoryOptions {
  /** The value of `--node-id`, which must match the ID stored in the directory. Default: 16 random hex digits. */
  readonly nodeId?: NodeId | undefined;
  /** The directory where a new member stores its log. Default: the data directory itself. */
  readonly walDir?: string | undefined;
  /** The size of a log segment. Default: 16 MiB. Minimum: 64 KiB. */
  readonly segmentBytes?: number | undefined;
  readonly randomBytes?: (count: number) => Uint8Array;
  /**
   * Returns the time in Unix milliseconds. It is used for a new directory's creation time and for names in
   * `quarantine/`.
   */
  readonly now?: () => number;
  /**
   * The directory's lock, if the caller already holds it (see `data-slots.ts`). It is released when the directory is
   * closed, or if opening fails.
   */
  readonly lock?: DirectoryLock | undefined;
}

export interface DataDirectory extends NodeStorage {
  readonly path: string;
  /** Whether the directory was empty, which means that this is the first start of a new member. */
  readonly isNew: boolean;
  readonly log: DiskLog;
  /**
   * Closes this directory, moves all data to `quarantine/`, records the `abandoned` cluster, and reopens the directory
   * for a new member with the same ID or with `nodeId`. The lock is held throughout. After this call, use the returned
   * object instead of this one.
   */
  startOver(nodeId?: NodeId, abandoned?: AbandonedCluster): Promise<DataDirectory>;
}

/**
 * Locks and opens a data directory. Rejects with `DirectoryLockedError`, `IdentityMismatchError`,
 * `DirectoryUnusableError` or `FlockUnusableError` (exit code 78), with `DamagedLogError` or `DataLostError` (65), or
 * with `DiskFailedError` (74). On failure, nothing is left open or locked.
 */
export async function openDataDirectory(path: string, options: DataDirectoryOptions = {}): Promise<DataDirectory> {
  const directory = resolve(path);
  let lock = options.lock;
  try {
    if (lock === undefined) makeDirectory(directory);
    lock ??= await lockDirectory(directory);
    return await openLocked(directory, lock, options);
  } catch (error) {
    lock?.release();
    throw error;
  }
}

/** Locks an existing directory. If a stand-in has borrowed it, asks the stand-in to release it. */
export async function lockDirectory(directory: string): Promise<DirectoryLock> {
  const lock = (await tryLockDirectory(directory)) ?? (await reclaimDirectory(directory));
  if (lock === undefined) throw new DirectoryLockedError(directory, lockHolder(`${directory}/LOCK`));
  return lock;
}

/** Tries to lock a directory. Returns undefined if it is already locked, even by a stand-in. */
export async function tryLockDirectory(directory: string): Promise<DirectoryLock | undefined> {
  const lock = await DirectoryLock.take(`${directory}/LOCK`);
  try {
    // A stand-in whose process was killed leaves its marker file behind.
    if (lock !== undefined) removeBorrowedMarker(directory);
    return lock;
  } catch (error) {
    lock?.release();
    throw error;
  }
}

function removeBorrowedMarker(directory: string): void {
  try {
    unmarkBorrowed(directory);
  } catch (cause) {
    throw new DirectoryUnusableError(directory, errorMessage(cause), { cause });
  }
}

/**
 * Takes over the lock from a stand-in. Returns undefined if no stand-in holds the directory, or if it is not released
 * in time.
 */
export async function reclaimDirectory(directory: string): Promise<DirectoryLock | undefined> {
  if (!isBorrowed(directory)) return undefined;
  for (const until = performance.now() + RECLAIM_MS; performance.now() < until; await delay(RECLAIM_RETRY_MS)) {
    // Remove the marker on every attempt, because another node's stand-in may take the directory first.
    removeBorrowedMarker(directory);
    const lock = await tryLockDirectory(directory);
    if (lock !== undefined) return lock;
  }
  return undefined;
}

/**
 * Reads the IDs of the member and cluster that a directory belongs to, without taking the lock. Returns undefined if
 * the member has not joined a cluster or the files cannot be read.
 */
export function readMembership(
  directory: string,
): { readonly member: MemberId; readonly clusterId: ClusterId } | undefined {
  try {
    const disk = new SystemDisk();
    const identity = readIdentity(disk, directory);
    const clusterId = readCluster(disk, directory);
    return identity && clusterId && { member: memberId(identity.nodeId, identity.dataId), clusterId };
  } catch (error) {
    if (error instanceof StorageError) return undefined;
    throw error;
  }
}

export function makeDirectory(directory: string): void {
  // Otherwise, a node with an existing directory could start, and then stop at its first write.
  if (process.permission !== undefined)
    throw new DirectoryUnusableError(
      directory,
      "the Node.js permission model disables fsync, and no flag allows it: pass --permission on the command line instead of in NODE_OPTIONS, and omit thread: 'caller', or keep the node's data in memory",
    );
  try {
    makeDirectoryDurablySync(directory);
  } catch (cause) {
    const advice = isInMissingHome(directory)
      ? '; this user has no home directory: set --data-dir or XDG_STATE_HOME'
      : '';
    throw new DirectoryUnusableError(directory, `${errorMessage(cause)}${advice}`, {
      cause,
    });
  }
}

/** Information about a directory, obtained without opening its log for writing. The caller must hold the lock. */
export interface DirectoryPeek {
  readonly identity: DataIdentity | undefined;
  /**
   * Whether the latest configuration lists the member as a voter. To be safe, it is also true if the data is
   * unreadable.
   */
  readonly mayVote: boolean;
  /** The last log entry, or undefined if there is no readable one. */
  readonly lastLog: LogId | undefined;
}

export function peekDirectory(directory: string): DirectoryPeek {
  let identity: DataIdentity | undefined;
  try {
    identity = readIdentity(new SystemDisk(), directory);
    const { log } = readDirectory(directory, undefined, { readsInParts: true });
    const mayVote = identity !== undefined && isVoter(log, memberId(identity.nodeId, identity.dataId));
    // The node is about to load this data, and a garbage collection may come too late.
    for (const { data } of log.entries) releaseBuffer(data);
    return { identity, mayVote, lastLog: lastLogOf(log) };
  } catch (error) {
    const isUnreadable = [DamagedLogError, DataLostError, IdentityMismatchError].some((type) => error instanceof type);
    if (isUnreadable) return { identity, mayVote: true, lastLog: undefined };
    throw error;
  }
}

export interface DirectoryContents {
  readonly identity: DataIdentity | undefined;
  readonly clusterId: ClusterId | undefined;
  readonly log: RecoveredLog;
}

/**
 * Reads a directory without modifying or locking it. Throws the same errors as opening it would. With `readsInParts`, a
 * large snapshot is verified, but only its beginning is returned.
 */
export function readDirectory(
  directory: string,
  disk: DiskPort = new SystemDisk(),
  { readsInParts = false }: Pick<WalLocation, 'readsInParts'> = {},
): DirectoryContents {
  const { identity, clusterId, isUsed } = examine(disk, directory);
  if (identity === undefined || !isUsed) return { identity, clusterId, log: EMPTY_RECOVERED_LOG };
  const place = { walDirectory: `${directory}/wal`, snapDirectory: `${directory}/snap` };
  const { log, segments } = recoverWal(disk, { ...place, clusterId, memberHash: memberHash(identity), readsInParts });
  if (readsInParts) for (const { bytes } of segments) releaseBuffer(bytes);
  requireClusterFile(directory, clusterId, log);
  return { identity, clusterId, log };
}

export function recoverDirectory(directory: string): RecoveredLog {
  return readDirectory(directory).log;
}

/** Returns true if the directory contains any node data, whether valid or damaged. */
export function containsNodeData(directory: string): boolean {
  const disk = new SystemDisk();
  return hasLog(disk, directory) || ['IDENTITY', 'CLUSTER'].some((name) => disk.exists(`${directory}/${name}`));
}

export interface SetAside {
  /** The new location of the data. */
  readonly path: string;
  /** The node ID that the next member in this directory will use, or undefined if the ID was unreadable. */
  readonly nodeId: NodeId | undefined;
}

/**
 * Moves all data, valid or damaged, to `quarantine/`, but keeps the node ID. Rejects with `DirectoryLockedError` if the
 * node is running.
 */
export async function setDirectoryAside(directory: string): Promise<SetAside> {
  const lock = await lockDirectory(directory);
  try {
    const disk = new SystemDisk();
    finishMovingAside(disk, directory);
    return setDataAside(disk, directory, quarantineName(Date.now()));
  } finally {
    lock.release();
  }
}

/** Works like `setDirectoryAside`, but does not take the lock. */
export function setDataAside(
  disk: DiskPort,
  directory: string,
  name: string,
  options?: DataDirectoryOptions,
): SetAside {
  const nodeId = tryReadNodeId(disk, directory);
  const path = moveDataAside(disk, directory, name);
  // Without a log, the member has never voted, so it can keep its node ID. It gets a new data ID.
  if (nodeId !== undefined) writeIdentity(disk, directory, { ...options, nodeId }, undefined);
  return { path, nodeId };
}

function tryReadNodeId(disk: DiskPort, directory: string): NodeId | undefined {
  try {
    return readIdentity(disk, directory)?.nodeId;
  } catch (error) {
    if ([DamagedLogError, DiskFailedError, IdentityMismatchError].some((type) => error instanceof type))
      return undefined;
    throw error;
  }
}

/**
 * Returns the latest configuration in a log, whether or not it is committed. A configuration takes effect as soon as it
 * is appended (raft.md 9.1).
 */
export function latestConfiguration({ entries, snapshot }: RecoveredLog): Configuration | undefined {
  for (let i = entries.length - 1; i >= 0; i--) {
    const entry = entries[i];
    if (entry?.kind === 'config') return decodeConfiguration(entry.data);
  }
  return snapshot?.meta.configuration;
}

function lastLogOf({ entries, snapshot }: RecoveredLog): LogId | undefined {
  const last = entries.at(-1);
  return last === undefined ? snapshot?.meta.lastLog : { term: last.term, index: last.index };
}

/** The information that is determined before the log is opened. */
export interface PreparedDirectory {
  readonly identity: DataIdentity;
  /** Whether the directory contained no log. */
  readonly isNew: boolean;
  readonly opening: LogOpenOptions;
}

/** Creates any missing files. Throws the same errors as `openDataDirectory`. The caller must hold the lock. */
export function prepareDirectory(disk: DiskPort, directory: string, options: DataDirectoryOptions): PreparedDirectory {
  finishMovingAside(disk, directory);
  const { identity: found, clusterId, isUsed } = examine(disk, directory);
  if (found !== undefined && options.nodeId !== undefined && found.nodeId !== options.nodeId) {
    const owner = `data directory ${directory} belongs to node ${found.nodeId}`;
    throw new IdentityMismatchError(`${owner}, not to ${options.nodeId}`);
  }
  // Check this first, so that a directory whose CLUSTER file is missing is left unchanged.
  if (isUsed && clusterId === undefined) readDirectory(directory, disk);
  for (const name of ['wal', 'snap', 'quarantine']) disk.makeDirectory(`${directory}/${name}`);
  // If there is an identity but no log, the log may have been lost before the node joined a cluster. A new data ID
  // makes the node a new member that has never voted.
  const identity = found !== undefined && isUsed ? found : writeIdentity(disk, directory, options, found);
  disk.syncDirectory(directory);
  syncParent(disk, directory);
  const segmentBytes = Math.max(SEGMENT_BYTES_MIN, options.segmentBytes ?? SEGMENT_BYTES);
  const opening: LogOpenOptions = {
    directory,
    clusterId,
    memberHash: memberHash(identity),
    segmentBytes,
    firstSegmentBytes: Math.min(FIRST_SEGMENT_BYTES, segmentBytes),
    quarantineName: quarantineName((options.now ?? Date.now)()),
  };
  return { identity, isNew: !isUsed, opening };
}

/**
 * Syncs the parent directory, because the operator may have only just created the data directory. A parent that this
 * user can traverse but not read (mode 0711) cannot be synced.
 */
function syncParent(disk: DiskPort, directory: string): void {
  try {
    disk.syncDirectory(dirname(directory));
  } catch (error) {
    // The parent of a mount point may be on a read-only file system, which has nothing to sync.
    if (!(error instanceof DiskFailedError && ['EACCES', 'EINVAL', 'EROFS'].includes(error.errno))) throw error;
  }
}

/** Records the `abandoned` clusters and sets all data aside to make way for a new member. The log must be closed. */
export function abandonData(
  disk: DiskPort,
  directory: string,
  name: string,
  abandoned: readonly AbandonedCluster[],
): void {
  if (abandoned.length > 0) writeAbandonedClusters(disk, directory, abandoned);
  moveDataAside(disk, directory, name);
}

async function openLocked(
  directory: string,
  lock: DirectoryLock,
  options: DataDirectoryOptions,
): Promise<DataDirectory> {
  const disk = new SystemDisk();
  if (options.walDir !== undefined) {
    finishMovingAside(disk, directory);
    placeLog(directory, options.walDir);
  }
  const { identity, isNew, opening } = prepareDirectory(disk, directory, options);
  const log = await DiskLog.open(opening);
  const member = memberId(identity.nodeId, identity.dataId);
  const abandonedClusters = readAbandonedClusters(disk, directory, member);
  return {
    path: directory,
    nodeId: identity.nodeId,
    dataId: identity.dataId,
    memberId: member,
    isNew,
    log,
    hasVote: isVoter(log.recovered, member),
    stats: (): Readonly<StorageStats> => log.stats,
    release: async () => {
      try {
        await log.close();
      } finally {
        lock.release();
      }
    },
    abandonedClusters,
    startOver: async (nodeId = identity.nodeId, abandoned) => {
      await log.close();
      const name = quarantineName((options.now ?? Date.now)());
      abandonData(disk, directory, name, abandoned === undefined ? [] : [...abandonedClusters, abandoned]);
      return openLocked(directory, lock, { ...options, nodeId });
    },
  };
}

/** Reads the identity and checks whether there is a log. Throws if the combination is invalid. */
function examine(
  disk: DiskPort,
  directory: string,
): {
  readonly identity: DataIdentity | undefined;
  readonly clusterId: ClusterId | undefined;
  readonly isUsed: boolean;
} {
  const identity = readIdentity(disk, directory);
  const clusterId = readCluster(disk, directory);
  const isUsed = hasLog(disk, directory);
  if (clusterId !== undefined && !isUsed) throw new DataLostError(directory);
  if (identity === undefined && (clusterId !== undefined || isUsed)) {
    throw new DamagedLogError(`${directory}/IDENTITY`, 0, 'it is missing, although the directory contains data');
  }
  return { identity, clusterId, isUsed };
}

/** Throws if the log has content but there is no CLUSTER file, which means that the file was lost. */
function requireClusterFile(directory: string, clusterId: ClusterId | undefined, log: RecoveredLog): void {
  const { hardState, entries, snapshot } = log;
  const isLogEmpty = hardState.term === 0 && entries.length === 0 && snapshot === undefined;
  if (clusterId !== undefined || isLogEmpty) return;
  throw new DamagedLogError(`${directory}/CLUSTER`, 0, 'it is missing, although the log belongs to a cluster member');
}

/** Returns the name of the subdirectory of `quarantine/` for data that is set aside at time `now`. */
export function quarantineName(now: number): string {
  return new Date(now).toISOString().replace(/[:.]/g, '-');
}

function writeIdentity(
  disk: DiskPort,
  directory: string,
  options: DataDirectoryOptions,
  found: DataIdentity | undefined,
): DataIdentity {
  const draw = options.randomBytes ?? randomBytes;
  const identity: DataIdentity = {
    nodeId: options.nodeId ?? found?.nodeId ?? (randomHex(draw) as NodeId),
    dataId: randomHex(draw) as DataId,
    createdAt: (options.now ?? Date.now)(),
  };
  writeFileDurably(disk, directory, 'IDENTITY', encodeIdentity(identity));
  return identity;
}

function readIdentity(disk: DiskPort, directory: string): DataIdentity | undefined {
  return readSmallFile(disk, `${directory}/IDENTITY`, decodeIdentity);
}

function readCluster(disk: DiskPort, directory: string): ClusterId | undefined {
  return readSmallFile(disk, `${directory}/CLUSTER`, decodeClusterFile);
}

/**
 * Reads the abandoned clusters. Records that refer to the current member are discarded, because they mean that a crash
 * occurred after the record was written but before the data was set aside.
 */
export function readAbandonedClusters(disk: DiskPort, directory: string, self: MemberId): readonly AbandonedCluster[] {
  const found = readSmallFile(disk, `${directory}/${DISSOLVED}`, decodeAbandonedClusters) ?? [];
  const completed = found.filter(({ member }) => member !== self);
  if (completed.length < found.length) writeAbandonedClusters(disk, directory, completed);
  return completed;
}

/**
 * Returns the clusters that former members in this directory have dissolved, without taking the lock. The list is empty
 * if the file cannot be read.
 */
export function readDissolvedClusters(directory: string): ClusterId[] {
  try {
    const records = readSmallFile(new SystemDisk(), `${directory}/${DISSOLVED}`, decodeAbandonedClusters) ?? [];
    const self = readMembership(directory)?.member;
    return records.filter(({ member }) => member !== self).map(({ clusterId }) => clusterId);
  } catch (error) {
    if (error instanceof StorageError) return [];
    throw error;
  }
}

function writeAbandonedClusters(
  disk: DiskPort,
  directory: string,
  abandonedClusters: readonly AbandonedCluster[],
): void {
  writeFileDurably(disk, directory, DISSOLVED, encodeAbandonedClusters(abandonedClusters));
}

function readSmallFile<T>(
  disk: DiskPort,
  path: string,
  decode: (bytes: Uint8Array) => T | FormatFault | 'newer',
): T | undefined {
  if (!disk.exists(path)) return undefined;
  const value = decode(readWholeFile(disk, path));
  if (value === 'newer') throw new IdentityMismatchError(`${path} was written by a newer version of funknode`);
  if (value instanceof FormatFault) throw new DamagedLogError(path, value.offset, value.reason);
  return value;
}

/**
 * Returns whether the directory contains log segments. Snapshots are ignored because they are useless without a log,
 * which identifies the valid snapshot and holds the latest term and vote.
 */
function hasLog(disk: DiskPort, directory: string): boolean {
  return (
    disk.exists(`${directory}/wal`) &&
    disk.list(`${directory}/wal`).some((name) => parseSegmentFileName(name) !== undefined)
  );
}

/** Returns the hash that identifies the member in log segments. */
export function memberHash({ nodeId, dataId }: DataIdentity): Uint8Array {
  return new Uint8Array(hash('sha256', memberId(nodeId, dataId), 'buffer').subarray(0, 8));
}

function isVoter(log: RecoveredLog, member: MemberId): boolean {
  const configuration = latestConfiguration(log);
  return configuration !== undefined && [...configuration.voters, ...configuration.votersOutgoing].includes(member);
}
