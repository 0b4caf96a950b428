/**
 * Derives a new cluster from a backup of an old one, including its ID, its members and each member's initial data.
 * Members that are created together derive the same IDs from the same input, without communicating. See raft.md 14, R-4
 * and R-5.
 *
 * The members cannot agree on a timestamp for initializing the counters. Therefore only the first member uses its
 * clock, and the others start from a lower placeholder value. The cluster starts in a joint configuration whose
 * outgoing voter set contains only the first member. No leader can be elected without that member's vote, and it never
 * votes for a candidate with a shorter log. It therefore becomes the leader, and its snapshot replaces the
 * placeholders.
 */
import { createHash, randomBytes } from 'node:crypto';
import { present } from '../../base/assert.ts';
import { EMPTY_BYTES } from '../../base/bytes.ts';
import { FunkError } from '../../base/errors.ts';
import { forcedStateInParts, logOfCopy, mintClusterId } from '../../core/cluster/cluster.ts';
import type { StateCopy } from '../../model/cluster/backup.ts';
import { type ClusterId, type DataId, type LogIndex, memberId, type NodeId, type Term } from '../../model/ids.ts';
import type { Revision } from '../../model/kv/kv.ts';
import { EMPTY_CONFIGURATION, type RecoveredLog, type SnapshotMeta } from '../../model/cluster/log.ts';
import type { DiskPort } from '../../model/ports/disk-port.ts';
import type { ImageInParts } from '../../model/cluster/snapshot-parts.ts';
import type { BackupFile } from '../../wire/raft/backup-file.ts';
import { type ChosenFloor, checkFloor } from './floor-time.ts';
import { randomHex } from '../storage/node-storage.ts';
import { SystemRandom } from '../system-random.ts';
import { encodeClusterFile, encodeIdentity, type DataIdentity } from '../../wire/raft/identity.ts';
import { INCOMING, placeData, replaceData } from '../storage/quarantine.ts';
import { memberHash } from '../storage/data-directory.ts';
import { writeFileDurably } from '../storage/disk-files.ts';
import { draftFromParts } from '../storage/disk-snapshots.ts';
import { encodePersistBatch, Wal } from '../storage/disk-log-wal.ts';

const CLUSTER_ID_BYTES = 16;
const DATA_ID_BYTES = 8;
/** Increase this if the same backup leads to another state, so that the nodes do not derive the same cluster ID. */
const DERIVATION = 2;

/** The directory contains no state that can be recovered. */
export class NothingToRecoverError extends FunkError {
  readonly code = 'FUNK_NOTHING_TO_RECOVER';
  readonly exitCode = 1;
}

/** This node is not in the list of members. Nothing was changed. */
export class NotAPeerError extends FunkError {
  readonly code = 'FUNK_NOT_A_PEER';
  readonly exitCode = 78;
}

/**
 * The ID of the new cluster, and its voters. The voters get new data IDs so that members with old data are rejected.
 */
export interface NewClusterIds {
  readonly clusterId: ClusterId;
  readonly voters: ReadonlyMap<NodeId, DataId>;
}

export function generateClusterIds(nodeId: NodeId): NewClusterIds {
  const dataId = randomHex(randomBytes) as DataId;
  return { clusterId: mintClusterId(new SystemRandom()), voters: new Map([[nodeId, dataId]]) };
}

/**
 * Derives the IDs from a backup and a list of peers. The same backup and peers always give the same result, regardless
 * of the order of the list. `variant` names the options that make a different cluster from them, so that a drill never
 * gets the IDs of a replacement.
 */
export function deriveClusterIds(
  { sha256 }: Pick<BackupFile, 'sha256'>,
  peers: readonly NodeId[],
  variant: readonly string[] = [],
): NewClusterIds {
  const sorted = [...new Set(peers)].sort();
  const draw = (what: string, size: number): Buffer =>
    createHash('sha256')
      .update(sha256)
      .update(JSON.stringify([DERIVATION, what, sorted, ...variant]))
      .digest()
      .subarray(0, size);
  const clusterId = draw('cluster', CLUSTER_ID_BYTES).toString('base64url') as ClusterId;
  const dataIdOf = (peer: NodeId): DataId => draw(`stamp of ${peer}`, DATA_ID_BYTES).toString('hex') as DataId;
  return { clusterId, voters: new Map(sorted.map((peer) => [peer, dataIdOf(peer)])) };
}

export interface RecoveredCluster {
  readonly nodeId: NodeId;
  readonly clusterId: ClusterId;
  readonly voters: readonly NodeId[];
  /** The first index in the new log. It is higher than any fencing token that the old cluster may have issued. */
  readonly firstIndex: LogIndex;
  /** The initial revision of the new cluster's store. Lower revisions are compacted, unless it came from etcd. */
  readonly firstRevision: Revision;
  /**
   * The voter that becomes the first leader. The cluster starts once this voter is running. On the other voters,
   * `firstIndex` and `firstRevision` are replaced by this voter's values.
   */
  readonly firstLeader: NodeId;
  /** The ID of the cluster that the new one replaces, or undefined after a restore without `replace`. */
  readonly replaces: ClusterId | undefined;
  /**
   * The number of entries that the new cluster treats as committed, although the old cluster may not have committed
   * them.
   */
  readonly uncertain: number;
}

/** The state that a new cluster starts from. A large snapshot stays in its file until it is decoded. */
export interface OldState {
  readonly clusterId: ClusterId | undefined;
  readonly log: RecoveredLog;
  /** The content of the log's snapshot, if the log does not have all of it. */
  readonly snapshot: ImageInParts | undefined;
  /** The number of entries in the snapshot that are not known to be committed. */
  readonly uncertain: number;
}

export function stateOfCopy(copy: Omit<StateCopy, 'image'> & { readonly image: Uint8Array | ImageInParts }): OldState {
  const { image, meta, uncertain } = copy;
  const isWhole = !('parts' in image);
  const log = logOfCopy({ ...copy, image: isWhole ? image : EMPTY_BYTES });
  return { clusterId: meta.clusterId, log, snapshot: isWhole ? undefined : image, uncertain };
}

export function neverJoinedError(directory: string): NothingToRecoverError {
  return new NothingToRecoverError(`the node in ${directory} has never belonged to a cluster`);
}

export interface NewClusterOptions {
  /** Default: the name in `old`. */
  readonly clusterName?: string | undefined;
  readonly nodeId: NodeId;
  readonly old: OldState;
  readonly names: NewClusterIds;
  /**
   * Whether the new cluster replaces the cluster that the backup came from. If so, the old cluster's nodes stop serving
   * when they discover the new one.
   */
  readonly replacesOld: boolean;
  /** The current time, in Unix milliseconds. */
  readonly now: number;
  readonly floor: ChosenFloor;
  /** An index that the cluster is known to have reached, according to data other than `old`. */
  readonly earlierIndex: LogIndex;
  /** Whether the store continues at the revision in `old`, instead of at the floor. */
  readonly keepsRevision?: boolean;
  readonly segmentBytes?: number;
}

/**
 * Writes this node's initial data for the new cluster, and moves any old data to `quarantine/<aside>`. If it throws
 * `TokenFloorError`, nothing has been changed.
 */
export function initializeNewCluster(
  disk: DiskPort,
  directory: string,
  clusterOptions: NewClusterOptions,
  aside: string | undefined,
): RecoveredCluster {
  const { nodeId, old, names, replacesOld, now, floor, earlierIndex, segmentBytes } = clusterOptions;
  const dataId = names.voters.get(nodeId);
  const voters = [...names.voters.keys()];
  if (dataId === undefined)
    throw new NotAPeerError(`node ${nodeId} is not in the list of peers (${voters.join(', ')}); nothing was changed`);
  const replaces = replacesOld ? old.clusterId : undefined;
  const [firstLeader, firstDataId] = present([...names.voters][0], 'a new cluster must have a voter');
  const floorMs = nodeId === firstLeader ? floor.timeMs : undefined;
  const forced = forcedStateInParts(old.log, old.snapshot, { ...clusterOptions, replaced: replaces, floorMs });
  if (forced.founding === undefined) throw neverJoinedError(directory);
  if (nodeId === firstLeader) checkFloor(floor, forced, earlierIndex);
  const { base, image, revision } = forced;
  const members = [...names.voters].map(([voter, own]) => memberId(voter, own)).sort();
  const joint = members.length > 1 && { votersOutgoing: [memberId(firstLeader, firstDataId)], autoLeave: true };
  const meta: SnapshotMeta = {
    clusterId: names.clusterId,
    lastLog: base,
    configuration: { ...EMPTY_CONFIGURATION, voters: members, ...joint },
    configurationIndex: base.index,
  };
  installFreshData(disk, directory, { identity: { nodeId, dataId, createdAt: now }, meta, image, segmentBytes }, aside);
  return {
    nodeId,
    clusterId: names.clusterId,
    voters,
    firstIndex: base.index,
    firstRevision: revision,
    firstLeader,
    replaces,
    uncertain: old.uncertain + forced.uncertain,
  };
}

const SEGMENT_BYTES: number = 1024 * 1024;

interface FreshContents {
  readonly identity: DataIdentity;
  readonly meta: SnapshotMeta;
  readonly image: Uint8Array | ImageInParts;
  /** The size of the first segments. Default: 1 MiB, the same as for a new node. */
  readonly segmentBytes?: number | undefined;
}

/**
 * Creates a member's data from a given initial state. The data is prepared alongside any existing data, made durable,
 * and activated in one atomic step. The caller must hold the directory's lock. See raft.md 14, R-4 and R-5. Installs
 * the new data and moves the old data to `quarantine/<aside>`. `aside` is undefined if there is no old data. If this
 * throws `DiskFailedError`, either the directory is unchanged or the next start completes the operation.
 */
function installFreshData(disk: DiskPort, directory: string, contents: FreshContents, aside: string | undefined): void {
  const incoming = `${directory}/${INCOMING}`;
  for (const path of [incoming, `${incoming}/wal`, `${incoming}/snap`]) disk.makeDirectory(path);
  writeFileDurably(disk, incoming, 'IDENTITY', encodeIdentity(contents.identity));
  writeFileDurably(disk, incoming, 'CLUSTER', encodeClusterFile(contents.meta.clusterId));
  writeLog(disk, incoming, contents, contents.meta.lastLog.term);
  disk.syncDirectory(directory);
  if (aside === undefined) placeData(disk, directory);
  else replaceData(disk, directory, aside);
}

function writeLog(disk: DiskPort, directory: string, contents: FreshContents, term: Term): void {
  const { identity, meta, image, segmentBytes = SEGMENT_BYTES } = contents;
  const wal = new Wal(disk, {
    walDirectory: `${directory}/wal`,
    snapDirectory: `${directory}/snap`,
    quarantineDirectory: `${directory}/wal`,
    clusterId: meta.clusterId,
    memberHash: memberHash(identity),
    segmentBytes,
    firstSegmentBytes: segmentBytes,
  });
  try {
    wal.write([encodePersistBatch({ batchSeq: 1, underTerm: term, hardState: { term, vote: null } })]);
    const content = 'parts' in image ? draftFromParts(disk, `${directory}/snap`, meta, image) : image;
    for (const _slice of wal.installSnapshot(meta, content));
    wal.close();
  } catch (error) {
    wal.abandon();
    throw error;
  }
}
