/**
 * Reads the console's files in a source checkout. In the published package, a generated module replaces this one (see
 * `scripts/bundle-code.mjs`).
 */
import { readFile } from 'node:fs/promises';

/** Reads one of the console's files. `name` is a file name such as `page.js.gz`. */
export function readBuiltPage(name: string): Promise<Buffer> {
  return readFile(new URL(`./page/${name}`, import.meta.url));
}
