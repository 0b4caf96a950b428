/**
 * Records which process holds a data directory's lock, so that the next holder can report that this process has exited
 * (ownership.md O-13). A lock on a copy of the directory proves nothing about the original. The record therefore states
 * the running kernel and the inodes on which it was written, and is ignored anywhere else.
 *
 * A missing or invalid record only makes the leader wait for the old lease to expire. It is not synced, and errors are
 * ignored.
 */
import type { BigIntStats } from 'node:fs';
import { open, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { Boot } from '../../model/ids.ts';
import { LOCK_FILE_MODE } from '../platform/lock-file.ts';

const RECORD_FILE = 'LOCK.holder';
/** Linux generates this ID each time it starts. Other platforms lack the file, so they keep no record. */
const KERNEL_BOOT_ID = '/proc/sys/kernel/random/boot_id';

/** Records the boot ID of this process, which must hold the directory's lock. It never rejects. */
export async function recordLockHolder(directory: string, boot: Boot): Promise<void> {
  try {
    const kernel = await readFile(KERNEL_BOOT_ID, 'latin1');
    await using file = await open(join(directory, RECORD_FILE), 'w', LOCK_FILE_MODE);
    await file.writeFile(`${boot} ${await inodesOf(directory)} ${kernel}`);
  } catch {
    // The next process waits for this one's lease to expire.
  }
}

/** Returns the boot ID of an earlier process that held the lock that the caller now holds, if one is known. */
export async function readPreviousLockHolder(directory: string): Promise<Boot | undefined> {
  try {
    const record = await readFile(join(directory, RECORD_FILE), 'latin1');
    const boot = Number.parseInt(record, 10);
    const expected = `${boot} ${await inodesOf(directory)} ${await readFile(KERNEL_BOOT_ID, 'latin1')}`;
    return record === expected && Number.isSafeInteger(boot) && boot > 0 ? (boot as Boot) : undefined;
  } catch {
    return undefined; // There is no readable record.
  }
}

/**
 * Identifies the directory and its lock file. The holder keeps them open, so their inode numbers cannot be reused while
 * it runs. A socket lock is a directory that each holder creates again, so the record stands in for it.
 */
async function inodesOf(directory: string): Promise<string> {
  const statOf = (name: string): Promise<BigIntStats> => stat(join(directory, name), { bigint: true });
  const [own, lock, record] = await Promise.all([statOf('.'), statOf('LOCK'), statOf(RECORD_FILE)]);
  return `${own.dev}:${own.ino}:${lock.isFile() ? lock.ino : `${record.ino}@${record.birthtimeNs}`}`;
}
