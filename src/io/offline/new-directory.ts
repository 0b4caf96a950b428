/**
 * Creates a member's data from a given initial state. The data is prepared alongside any existing data, made durable,
 * and activated in one atomic step. The caller must hold the directory's lock. See raft.md 14, R-4 and R-5.
 */
import type { Term } from '../../model/ids.ts';
import type { SnapshotMeta } from '../../model/log.ts';
import type { DiskPort } from '../../model/ports/disk-port.ts';
import { encodeClusterFile, encodeIdentity, type Identity } from '../../wire/raft/identity.ts';
import { INCOMING, placeData, replaceData } from '../storage/quarantine.ts';
import { memberHash } from '../storage/data-directory.ts';
import { writeFileDurably } from '../storage/disk-files.ts';
import { encodePersistBatch, Wal } from '../storage/disk-log-wal.ts';

const SEGMENT_BYTES: number = 1024 * 1024;

export interface FreshContents {
  readonly identity: Identity;
  readonly meta: SnapshotMeta;
  readonly image: Uint8Array;
  /** The size of the first segments. Default: 1 MiB, the same as for a new node. */
  readonly segmentBytes?: number | undefined;
}

/**
 * Installs the new data and moves the old data to `quarantine/<aside>`. `aside` is undefined if there is no old data.
 * If this throws `DiskFailedError`, either the directory is unchanged or the next start completes the operation.
 */
export function installFreshData(
  disk: DiskPort,
  folder: string,
  contents: FreshContents,
  aside: string | undefined,
): void {
  const incoming = `${folder}/${INCOMING}`;
  for (const path of [incoming, `${incoming}/wal`, `${incoming}/snap`]) disk.makeFolder(path);
  writeFileDurably(disk, incoming, 'IDENTITY', encodeIdentity(contents.identity));
  writeFileDurably(disk, incoming, 'CLUSTER', encodeClusterFile(contents.meta.clusterId));
  writeLog(disk, incoming, contents, contents.meta.lastLog.term);
  disk.syncFolder(folder);
  if (aside === undefined) placeData(disk, folder);
  else replaceData(disk, folder, aside);
}

function writeLog(disk: DiskPort, folder: string, contents: FreshContents, term: Term): void {
  const { identity, meta, image, segmentBytes = SEGMENT_BYTES } = contents;
  const wal = new Wal(disk, {
    walFolder: `${folder}/wal`,
    snapFolder: `${folder}/snap`,
    quarantineFolder: `${folder}/wal`,
    clusterId: meta.clusterId,
    memberHash: memberHash(identity),
    segmentBytes,
    firstSegmentBytes: segmentBytes,
  });
  try {
    wal.write([encodePersistBatch({ batchSeq: 1, underTerm: term, hardState: { term, vote: null } })]);
    for (const _slice of wal.installSnapshot(meta, image));
    wal.close();
  } catch (error) {
    wal.abandon();
    throw error;
  }
}
