/** Reads this process's limit on open file descriptors. */
import { readFileSync } from 'node:fs';

/** The limit to assume on platforms where the actual limit cannot be read, such as macOS and Windows. */
const DEFAULT_LIMIT = 10_240;

/** Returns the soft limit, which Node.js raises to the hard limit at startup. */
export function readDescriptorLimit(): number {
  try {
    const limit = /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'latin1'))?.[1];
    return limit === undefined ? DEFAULT_LIMIT : Number(limit);
  } catch {
    // /proc is not mounted, or the process is not allowed to read it.
    return DEFAULT_LIMIT;
  }
}
