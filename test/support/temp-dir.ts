/** Temporary directories that are removed automatically. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const created: string[] = [];

/** Creates an empty directory whose name contains `name`. It is removed when the process exits, if it still exists. */
export function tempDir(name: string, parent: string = tmpdir()): string {
  // The listener is added late, so that it runs after those that kill child processes.
  if (created.length === 0) process.on('exit', removeAll);
  const path = mkdtempSync(join(parent, `funk-${name}-`));
  created.push(path);
  return path;
}

function removeAll(): void {
  for (const path of created) {
    try {
      rmSync(path, { recursive: true, force: true });
    } catch (error) {
      console.error(`failed to remove ${path}: ${String(error)}`);
    }
  }
}
