/** How many file descriptors this process may have open. */
import { readFileSync } from 'node:fs';

/** Used where the limit cannot be read, as on macOS and Windows. */
const DEFAULT_LIMIT = 10_240;

/** Node.js raises the soft limit to the hard one when it starts; this reads the result. */
export function readDescriptorLimit(): number {
  try {
    const limit = /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'latin1'))?.[1];
    return limit === undefined ? DEFAULT_LIMIT : Number(limit);
  } catch {
    // There is no /proc, or the process may not read it.
    return DEFAULT_LIMIT;
  }
}
