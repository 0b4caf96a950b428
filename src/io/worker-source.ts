/**
 * Locates the worker threads' code in a source checkout. In the published package, a generated module replaces this one
 * (see `scripts/bundle-code.mjs`).
 */
import { extname } from 'node:path';
import { fileURLToPath } from 'node:url';

/** The file to run, or the script's source code if the application is bundled and the file does not exist. */
export type WorkerSource = { readonly file: string | URL } | { readonly code: string };

const MODULES = { node: '../node/node-worker', wal: './storage/wal-worker', bcrypt: './bcrypt-worker' } as const;

export function workerSource(name: keyof typeof MODULES): WorkerSource {
  // The extension is `.js` when compiled, and `.ts` when run as source.
  return { file: new URL(`${MODULES[name]}${extname(fileURLToPath(import.meta.url))}`, import.meta.url) };
}
