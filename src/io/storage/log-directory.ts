/**
 * Places a new node's log in a directory that the user chooses (`--wal-dir`). `wal` in the data directory becomes a
 * link to it, which all later starts and all tools follow.
 */
import * as fs from 'node:fs';
import { resolve } from 'node:path';
import { randomBytes } from 'node:crypto';
import { errorMessage } from '../../model/text/error-text.ts';
import { DirectoryUnusableError } from './disk-errors.ts';
import { makeDirectoryDurablySync, syncDirectorySync } from './durable-files.ts';
import { linkDirectory } from '../platform/files.ts';

const NAME_BYTES = 8;

/**
 * Creates the log directory and the link to it. An existing log is not moved. The caller must hold the data directory's
 * lock.
 */
export function placeLog(directory: string, walDir: string): void {
  const link = `${directory}/wal`;
  // If a cluster member has no log, the log is lost or its disk is not mounted. Creating a new log would hide that.
  if (fs.lstatSync(link, { throwIfNoEntry: false }) !== undefined || fs.existsSync(`${directory}/CLUSTER`)) return;
  // The name is random because several nodes may share the same settings, and a node that starts over leaves its old
  // log behind.
  const target = resolve(walDir, `wal-${randomBytes(NAME_BYTES).toString('hex')}`);
  try {
    makeDirectoryDurablySync(target);
    linkDirectory(target, link);
    syncDirectorySync(directory);
  } catch (cause) {
    throw new DirectoryUnusableError(walDir, errorMessage(cause), { cause });
  }
}
