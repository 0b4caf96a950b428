/**
 * Plants a bug by copying the built code, including the simulators and checkers, to a separate directory and breaking
 * one rule in the copy. The production code has no hooks for this (testing.md 6).
 */
import assert from 'node:assert/strict';
import { cpSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { tempDir } from '../../support/temp-dir.ts';

export interface Change {
  /** The path relative to `dist/`. */
  readonly file: string;
  /** The code to replace, which must occur exactly once in the built file. */
  readonly rule: string;
  readonly broken: string;
}

const built: string = fileURLToPath(new URL('../../..', import.meta.url));
const COPIED: readonly string[] = [
  'src',
  'test/sim',
  'test/core/cluster/kv',
  'test/core/kv',
  'test/core/raft',
  'test/io/storage',
];
/** A module that tests and simulators import, so it must be copied too. */
const BUDGET = 'test/budget.js';
const folders: string[] = [];

/** Plants the bug and returns the directory of the copy. Import from it with {@link planted}. */
export function plant(change: Change): string {
  const folder = copyBuilt(COPIED);
  breakRule(folder, change);
  return folder;
}

/** Copies these parts of `dist/`. {@link removePlanted} deletes the copy. */
export function copyBuilt(parts: readonly string[]): string {
  const folder = tempDir('planted');
  folders.push(folder);
  for (const part of [...parts, 'test/support']) {
    mkdirSync(join(folder, part), { recursive: true });
    cpSync(join(built, part), join(folder, part), {
      recursive: true,
      filter: (path) => !/\.(?:d\.ts|map)$/.test(path),
    });
  }
  cpSync(join(built, BUDGET), join(folder, BUDGET));
  writeFileSync(join(folder, 'package.json'), '{"type":"module"}');
  symlinkSync(join(built, '../node_modules'), join(folder, 'node_modules'));
  return folder;
}

/** Breaks the rule in the copy. Returns a function that undoes it. */
export function breakRule(folder: string, change: Change): () => void {
  const path = join(folder, change.file);
  const source = readFileSync(path, 'utf8');
  assert.equal(source.split(change.rule).length, 2, `the rule must occur exactly once in ${change.file}`);
  writeFileSync(
    path,
    source.replace(change.rule, () => change.broken),
  );
  return () => writeFileSync(path, source);
}

export async function planted<T>(folder: string, path: string): Promise<T> {
  return (await import(pathToFileURL(join(folder, path)).href)) as T;
}

export function removePlanted(): void {
  for (const folder of folders.splice(0)) rmSync(folder, { recursive: true });
}
