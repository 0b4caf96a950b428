/** Reads the files in `/proc` and `/sys`. */
import { readFileSync } from 'node:fs';

/** Returns an empty string if the file is unreadable, because this is not Linux or the feature or device is absent. */
export function readKernelFile(path: string): string {
  try {
    return readFileSync(path, 'latin1');
  } catch {
    return '';
  }
}
