/** Runs a program from the one file that the build makes of all its modules, with the code that V8 has compiled: in half the time that the modules take. */
import { closeSync, openSync, readSync, statSync } from 'node:fs';
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { Script } from 'node:vm';

/** `dist/` when compiled. */
const BASE: URL = new URL('../', import.meta.url);

/**
 * Files are read into far more memory than they need, of which only what is used counts. When glibc is given back a block of up to 32 MiB, it keeps twice
 * as much free memory for each thread from then on: an idle node had 5 MiB more.
 */
const READING_BYTES: number = 33 * 1024 * 1024;

type Bundle = (
  require: NodeJS.Require,
  moduleUrl: (path: string) => string,
  loadPart: (name: string) => unknown,
) => unknown;

/** False when nothing was started: there is no such file, or the modules are wanted. */
export function startBundle(name: string): boolean {
  if (areModulesWanted(fileOf(name))) return false;
  runBundle(compiled(name));
  return true;
}

/** Packages that a program may never need are in files of their own, which it loads when it does. */
export function runBundle(script: Script): unknown {
  const parts = new Map<string, unknown>();
  const loadPart = (name: string): unknown => {
    if (!parts.has(name)) parts.set(name, runBundle(compiled(name)));
    return parts.get(name);
  };
  return (script.runInThisContext() as Bundle)(
    createRequire(import.meta.url),
    (path) => new URL(path, BASE).href,
    loadPart,
  );
}

function compiled(name: string): Script {
  const file = fileOf(name);
  const memory = Buffer.allocUnsafeSlow(READING_BYTES);
  const text = readInto(memory, file).toString('latin1');
  const cachedData = readIfThere(memory, `${file}.cache`);
  // V8 compiles anew what another version of it has compiled.
  return new Script(text, { filename: file, ...(cachedData && { cachedData }) });
}

function fileOf(name: string): string {
  return fileURLToPath(new URL(`bundle/${name}.cjs`, BASE));
}

/** Flags for which the modules run: they give positions in the sources, and code that is loaded before may change packages, as tracing does. */
const MODULE_FLAGS = /(?:^|\s)(?:--enable-source-maps|--import|--require|-r|--loader|--experimental-loader)\b/;

/** Also when the file is missing, or older than the modules in a checkout. */
function areModulesWanted(file: string): boolean {
  const madeAt = statSync(file, { throwIfNoEntry: false })?.mtimeMs;
  const compiledAt = statSync(new URL('.tsbuildinfo', BASE), { throwIfNoEntry: false })?.mtimeMs;
  const { execArgv, env } = process;
  const flags = [...execArgv, env['NODE_OPTIONS'] ?? ''].join(' ');
  return (
    madeAt === undefined ||
    madeAt < (compiledAt ?? 0) ||
    MODULE_FLAGS.test(flags) ||
    env['NODE_V8_COVERAGE'] !== undefined
  );
}

function readInto(memory: Buffer, path: string): Buffer {
  const fd = openSync(path, 'r');
  try {
    let size = 0;
    for (let count = -1; count !== 0; size += count) count = readSync(fd, memory, size, memory.length - size, size);
    return memory.subarray(0, size);
  } finally {
    closeSync(fd);
  }
}

function readIfThere(memory: Buffer, path: string): Buffer | undefined {
  try {
    return readInto(memory, path);
  } catch {
    return undefined;
  }
}
