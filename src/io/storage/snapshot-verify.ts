/**
 * Verifies the checksums of all snapshot files in a data directory. The offline commands use this, and
 * it modifies nothing.
 */
import { checkCall, text } from '../../base/arguments.ts';
import type { SnapshotMeta } from '../../model/cluster/log.ts';
import { FormatFault } from '../../wire/raft/format-fault.ts';
import { parseSnapshotFileName, scanSnapshotFile } from '../../wire/raft/snapshot-file.ts';
import { windowsOf } from './disk-snapshots.ts';
import { SystemDisk } from './system-disk.ts';

export interface SnapshotVerdict {
  readonly file: string;
  readonly bytes: number;
  readonly result: SnapshotMeta | FormatFault;
}

/**
 * Verifies every snapshot file in a data directory. Returns the results sorted by file name, or an empty list if there
 * are no snapshots.
 * @throws {StorageError} if a file cannot be read.
 */
export function verifySnapshots(directory: string): SnapshotVerdict[] {
  checkCall({ directory: text }, directory);
  const disk = new SystemDisk();
  const snap = `${directory}/snap`;
  const names = disk.exists(snap) ? disk.list(snap).filter((name) => parseSnapshotFileName(name) !== undefined) : [];
  return names.sort().map((name) => {
    const file = `${snap}/${name}`;
    const opened = disk.openToRead(file);
    try {
      const scan = scanSnapshotFile(windowsOf(opened), { verifiesHash: true });
      let next = scan.next();
      while (next.done !== true) next = scan.next();
      return { file, bytes: opened.size(), result: next.value instanceof FormatFault ? next.value : next.value.meta };
    } finally {
      opened.close();
    }
  });
}
