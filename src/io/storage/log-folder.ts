/** The log of a new node in a folder of the user's choice (`--wal-dir`): `wal` in the data directory is a link to it, which every later start and every tool follows. */
import * as fs from 'node:fs';
import { resolve } from 'node:path';
import { randomBytes } from 'node:crypto';
import { errorMessage } from '../../model/text/error-text.ts';
import { DirectoryUnusableError } from './disk-errors.ts';
import { makeDirectoryDurablySync, syncDirectorySync } from './durable-files.ts';
import { linkDirectory } from '../platform/files.ts';

const NAME_BYTES = 8;

/** A log that is there stays where it is. The caller holds the lock of the data directory. */
export function placeLog(folder: string, walDir: string): void {
  const link = `${folder}/wal`;
  // Data of a cluster without a log is lost, or its disk is not mounted: a new log would hide that.
  if (fs.lstatSync(link, { throwIfNoEntry: false }) !== undefined || fs.existsSync(`${folder}/CLUSTER`)) return;
  // Several nodes may have the same settings, and a node that starts over leaves its old log behind.
  const target = resolve(walDir, `wal-${randomBytes(NAME_BYTES).toString('hex')}`);
  try {
    makeDirectoryDurablySync(target);
    linkDirectory(target, link);
    syncDirectorySync(folder);
  } catch (cause) {
    throw new DirectoryUnusableError(walDir, errorMessage(cause), { cause });
  }
}
