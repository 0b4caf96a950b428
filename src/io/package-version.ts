/**
 * Reads the version from package.json, which is located above both `src/` and `dist/`. In the published package, a
 * generated module replaces this one (see `scripts/bundle-code.mjs`).
 */
import { readFileSync } from 'node:fs';

const CANDIDATE_PATHS = ['../../package.json', '../../../package.json'];

export function packageVersion(): string {
  for (const candidate of CANDIDATE_PATHS) {
    try {
      const found: unknown = JSON.parse(readFileSync(new URL(candidate, import.meta.url), 'utf8'));
      if (typeof found === 'object' && found !== null && 'version' in found) return String(found.version);
    } catch (error) {
      // Built files are one directory deeper than the sources, so a missing file is expected. Any other error is
      // rethrown.
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    }
  }
  return 'unknown';
}
