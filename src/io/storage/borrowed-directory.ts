/**
 * The `BORROWED` file marks a data directory that a stand-in has locked (`node/stand-ins.ts`). A process that needs the
 * directory deletes the file and waits for the lock. The file is only a signal that works on every platform. Mutual
 * exclusion comes from the lock alone.
 */
import { existsSync, unlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const MARKER = 'BORROWED';

/** Marks the directory as borrowed. The caller must hold the directory's lock. */
export function markBorrowed(directory: string): void {
  writeFileSync(join(directory, MARKER), '', { mode: 0o600 });
}

export function isBorrowed(directory: string): boolean {
  return existsSync(join(directory, MARKER));
}

/** Asks the stand-in, if there is one, to release the directory. Returns false if the directory was not marked. */
export function unmarkBorrowed(directory: string): boolean {
  try {
    unlinkSync(join(directory, MARKER));
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false;
    throw error;
  }
}
