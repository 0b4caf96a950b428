/** Describes a built checkout, either this one or a released version, based on its package.json. */
import { readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { KvClient } from '../../src/client.ts';

export interface Manifest {
  readonly version: string;
  readonly bin: Readonly<Record<string, string>>;
  readonly exports: Readonly<
    Record<string, string | { readonly types?: string; readonly import?: string; readonly default: string }>
  >;
}

export interface Build {
  readonly root: string;
  readonly manifest: Manifest;
  /** The entry files of the programs. */
  readonly funknode: string;
  readonly funkctl: string;
}

export function openBuild(folder: string): Build {
  const root = resolve(folder);
  const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as Manifest;
  const program = (name: string): string => join(root, manifest.bin[name] ?? `no-program-${name}`);
  return { root, manifest, funknode: program('funknode'), funkctl: program('funkctl') };
}

/** Loads an entry point as `import` would. */
export async function importEntry<T>({ root, manifest }: Build, entry: string): Promise<T> {
  const target = manifest.exports[entry];
  if (typeof target !== 'object') throw new Error(`the package has no entry ${entry}`);
  return (await import(pathToFileURL(join(root, target.import ?? target.default)).href)) as T;
}

/** Creates a key-value client with the build's own `funknode/client`. */
export async function connectKvWithBuild(build: Build, endpoints: string | readonly string[]): Promise<KvClient> {
  const client = await importEntry<{ connectKv(endpoints: string | readonly string[]): KvClient }>(build, './client');
  return client.connectKv(endpoints);
}
