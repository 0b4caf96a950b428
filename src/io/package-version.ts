/** The version in package.json, which is above both `src/` and `dist/`. The package has a generated module in its place: see `scripts/bundle-code.mjs`. */
import { readFileSync } from 'node:fs';

const PLACES = ['../../package.json', '../../../package.json'];

export function packageVersion(): string {
  for (const place of PLACES) {
    try {
      const found: unknown = JSON.parse(readFileSync(new URL(place, import.meta.url), 'utf8'));
      if (typeof found === 'object' && found !== null && 'version' in found) return String(found.version);
    } catch (error) {
      // Built files are one folder deeper than sources. Other errors are real.
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    }
  }
  return 'unknown';
}
