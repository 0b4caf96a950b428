/** Runs a program from the files of `dist/bundle`, with the code that V8 compiled in an earlier run. */
import { createRequire } from 'node:module';
import type { Script } from 'node:vm';
import { CodeCache } from './code-cache.ts';

/** The programs load these packages from the file with the given name when they first need one: all text that is loaded stays in memory. */
export const PACKAGE_PARTS: Readonly<Record<string, readonly string[]>> = {
  common: ['pino', 'multicast-dns'],
  grpc: ['@grpc/grpc-js', '@grpc/proto-loader', '@grpc/reflection', 'protobufjs/light.js'],
  metrics: ['prom-client'],
  'text-log': ['pino-pretty'],
  yaml: ['yaml'],
};

/** `dist/` when compiled. */
const BASE: URL = new URL('../', import.meta.url);

const requireInstalled: NodeJS.Require = createRequire(import.meta.url);
// `require` is faster than `import` here, which evaluates every lazy export of a built-in module.
const { closeSync, openSync, readSync, statSync } = requireInstalled('node:fs') as typeof import('node:fs');
const { dirname } = requireInstalled('node:path') as typeof import('node:path');
const { fileURLToPath } = requireInstalled('node:url') as typeof import('node:url');
const vm = requireInstalled('node:vm') as typeof import('node:vm');

/** Holds the largest part or its cache. A buffer of tens of megabytes would cost a full garbage collection during the start. */
const SCRATCH_BYTES_MIN: number = 3 * 1024 * 1024;
const WRAPPER_START = '(function (exports, require, module, __dirname) {';
const WRAPPER_END = '\n})';

/** What a file of `dist/bundle` exports: a function that loads each of its modules. */
type Part = Record<string, () => unknown>;

type PartCode = (exports: Part, require: (path: string) => unknown, module: object, directory: string) => void;

/** With these flags, code that was loaded before may patch packages, as tracing does, or wants positions in the sources. */
const MODULE_FLAGS = /(?:^|\s)(?:--enable-source-maps|--import|--require|-r|--loader|--experimental-loader)\b/;

/** Returns false if nothing was started, because a checkout should run its modules instead. */
export function startBundle(name: string): boolean {
  const { execArgv, env } = process;
  const isObserved =
    MODULE_FLAGS.test([...execArgv, env['NODE_OPTIONS'] ?? ''].join(' ')) || env['NODE_V8_COVERAGE'] !== undefined;
  // Only a checkout has these two files, and the modules.
  const compiledAt = modifiedAt('.tsbuildinfo');
  if (compiledAt !== undefined && (isObserved || (modifiedAt('.bundled') ?? 0) < compiledAt)) return false;
  const runtime = requireInstalled('../bundle/runtime.cjs') as typeof import('../src/io/runtime.ts');
  runtime.assertSupportedRuntime(name === 'funknode' ? 'node' : 'client');
  partLoader(isObserved ? {} : PACKAGE_PARTS)(name)[`cmd/${name}/main.js`]?.();
  return true;
}

function modifiedAt(path: string): number | undefined {
  return statSync(new URL(path, BASE), { throwIfNoEntry: false })?.mtimeMs;
}

/** Packages that `packageParts` does not list are loaded from node_modules. */
function partLoader(packageParts: typeof PACKAGE_PARTS): (name: string) => Part {
  const parts = new Map<string, Part>();
  const scratchBuffer = scratchAllocator();
  const require = (path: string): unknown => {
    if (path.startsWith('./')) return load(path.slice('./'.length, -'.cjs'.length));
    const part = Object.keys(packageParts).find((name) => packageParts[name]?.includes(path));
    return part === undefined ? requireInstalled(path) : load(part)[path]?.();
  };
  const load = (name: string): Part => {
    const known = parts.get(name);
    if (known !== undefined) return known;
    const filename = fileURLToPath(new URL(`bundle/${name}.cjs`, BASE));
    const module = { exports: {}, filename };
    (compile(filename, scratchBuffer).runInThisContext() as PartCode)(
      module.exports,
      require,
      module,
      dirname(filename),
    );
    parts.set(name, module.exports);
    return module.exports;
  };
  return load;
}

/** Files that load together are read into one buffer, which is valid until the next call of the returned function. */
function scratchAllocator(): (bytes: number) => Buffer {
  let scratch: WeakRef<Buffer> | undefined;
  return (bytes) => {
    const kept = scratch?.deref();
    if (kept !== undefined && kept.length >= bytes) return kept;
    const memory = Buffer.allocUnsafeSlow(Math.max(bytes, SCRATCH_BYTES_MIN));
    scratch = new WeakRef(memory);
    return memory;
  };
}

function compile(file: string, scratchBuffer: (bytes: number) => Buffer): Script {
  const memory = scratchBuffer(WRAPPER_START.length + statSync(file).size + WRAPPER_END.length);
  // The file is wrapped in `memory`, because joining strings would copy it.
  const end = readInto(memory, memory.write(WRAPPER_START), file);
  const text = memory.toString('latin1', 0, end + memory.write(WRAPPER_END, end));
  // The first line has the digest of the rest.
  const cache = new CodeCache(file, text.slice(0, text.indexOf('\n')));
  const cachedData = cache.load(scratchBuffer);
  const script = new vm.Script(text, { filename: file, ...(cachedData && { cachedData }) });
  cache.saveLater(script, commandName(process.argv.slice(2)));
  return script;
}

/** Tells apart runs that need different code, such as `status` and `--help`, without parsing the arguments. A wrong guess only costs time. */
function commandName(args: readonly string[]): string {
  const isWord = (arg: string, at: number): boolean =>
    /^[a-z][a-z-]*$/.test(arg) && !/^-(?!-json$)[^=]*$/.test(args[at - 1] ?? '');
  return args.find((arg) => /^(?:--help|--help-all|-h|--version)$/.test(arg)) ?? args.find(isWord) ?? '';
}

/** Returns the offset at which the file's content ends. */
function readInto(memory: Buffer, offset: number, path: string): number {
  const fd = openSync(path, 'r');
  try {
    let end = offset;
    for (let count = -1; count !== 0; end += count) count = readSync(fd, memory, end, memory.length - end, null);
    return end;
  } finally {
    closeSync(fd);
  }
}
