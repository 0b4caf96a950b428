/**
 * Computes a new cluster from a backup of an old one: its id, its members, and the initial data of each. Members that are created together derive
 * the same ids from the same input, without communicating. raft.md 14, R-4, R-5.
 *
 * They cannot derive the same time, from which the counters start. So only the first of them starts from its clock, and the others from a lower
 * placeholder. Their configuration is joint, with the first one as its other half: no leader is elected without its vote, which it gives to no
 * shorter log. It becomes the leader, and its snapshot replaces the placeholders.
 */
import { createHash, randomBytes } from 'node:crypto';
import { present } from '../../base/assert.ts';
import { FunkError } from '../../base/errors.ts';
import { forcedState, logOfCopy, mintClusterId } from '../../core/cluster/cluster.ts';
import type { AgreedCopy } from '../../model/backup.ts';
import { type ClusterId, type LogIndex, memberId, type NodeId, type DataId } from '../../model/ids.ts';
import type { Revision } from '../../model/kv.ts';
import { EMPTY_CONFIGURATION, type SnapshotMeta } from '../../model/log.ts';
import type { DiskPort } from '../../model/ports/disk-port.ts';
import type { BackupFile } from '../../wire/raft/backup-file.ts';
import { type ChosenFloor, checkFloor } from './floor-time.ts';
import { putFreshData } from './new-directory.ts';
import { randomHex } from '../storage/node-storage.ts';
import { SystemRandom } from '../system-random.ts';

const CLUSTER_ID_BYTES = 16;
const DATA_ID_BYTES = 8;
/** Releases before 0.3.0 compute another state from the same backup: their nodes must not get the same cluster id. */
const DERIVATION = 2;

/** This node is not in the list of members. Nothing was changed. */
export class NotAPeerError extends FunkError {
  readonly code = 'FUNK_NOT_A_PEER';
  readonly exitCode = 78;
}

/** The id of the new cluster, and its voters with new data ids, so that members with old data are refused. */
export interface NewNames {
  readonly clusterId: ClusterId;
  readonly voters: ReadonlyMap<NodeId, DataId>;
}

export function namesAlone(nodeId: NodeId): NewNames {
  const dataId = randomHex(randomBytes) as DataId;
  return { clusterId: mintClusterId(new SystemRandom()), voters: new Map([[nodeId, dataId]]) };
}

/** The same result for the same backup and list, in any order. */
export function namesTogether({ sha256 }: BackupFile, peers: readonly NodeId[]): NewNames {
  const sorted = [...new Set(peers)].sort();
  const draw = (what: string, size: number): Buffer =>
    createHash('sha256')
      .update(sha256)
      .update(JSON.stringify([DERIVATION, what, sorted]))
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
  /** First index of the new log: above every fencing token that the old cluster may have issued. */
  readonly firstIndex: LogIndex;
  /** The revision at which its store starts; lower ones are compacted. */
  readonly firstRevision: Revision;
  /** The voter that leads first: the cluster starts when it runs. On the others, the index and revision above are replaced by its own. */
  readonly firstLeader: NodeId;
  /** The cluster that it replaces; undefined after a restore. */
  readonly replaces: ClusterId | undefined;
  /** Number of entries that the old cluster may not have committed, and that now count as committed. */
  readonly uncertain: number;
}

/** @deprecated Use {@link RecoveredCluster}. */
export interface BegunCluster extends RecoveredCluster {}

export interface Beginning {
  readonly nodeId: NodeId;
  readonly copy: AgreedCopy;
  readonly names: NewNames;
  /** The new cluster replaces that of the backup, whose nodes stop serving when they see the new one. */
  readonly replacesOld: boolean;
  /** Unix milliseconds. */
  readonly now: number;
  readonly floor: ChosenFloor;
  /** An index that the cluster is known to have reached, from other data than the copy. */
  readonly earlierIndex: LogIndex;
  readonly segmentBytes?: number;
}

/** Old data is moved to `quarantine/<aside>`. Throws `TokenFloorError` before it changes anything. */
export function beginAnew(
  disk: DiskPort,
  folder: string,
  beginning: Beginning,
  aside: string | undefined,
): RecoveredCluster {
  const { nodeId, copy, names, replacesOld, now, floor, earlierIndex, segmentBytes } = beginning;
  const dataId = names.voters.get(nodeId);
  const voters = [...names.voters.keys()];
  if (dataId === undefined)
    throw new NotAPeerError(`node ${nodeId} is not in the list of peers (${voters.join(', ')}); nothing was changed`);
  const replaces = replacesOld ? copy.meta.clusterId : undefined;
  const [firstLeader, firstDataId] = present([...names.voters][0], 'a new cluster must have a voter');
  const forced = forcedState(logOfCopy(copy), replaces, nodeId === firstLeader ? floor.timeMs : undefined);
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
  putFreshData(disk, folder, { identity: { nodeId, dataId, createdAt: now }, meta, image, segmentBytes }, aside);
  return {
    nodeId,
    clusterId: names.clusterId,
    voters,
    firstIndex: base.index,
    firstRevision: revision,
    firstLeader,
    replaces,
    uncertain: copy.uncertain,
  };
}
