/** Runs a program from `dist/bundle`, reusing the code that V8 compiled in an earlier run. */
import { createRequire } from 'node:module';
import type { Script } from 'node:vm';
import { CodeCache } from './code-cache.ts';

/**
 * The packages that `funkctl` loads from a part of their own, because not every command needs them. `funknode` serves
 * the network, so it loads all packages from node_modules, where they can be updated.
 */
export const FUNKCTL_GRPC_PACKAGES: readonly string[] = ['@grpc/grpc-js', 'protobufjs/light.js'];

/** The `dist/` directory of the compiled package. */
const BASE: URL = new URL('../', import.meta.url);

const requireInstalled: NodeJS.Require = createRequire(import.meta.url);
// `require` is faster here because `import` evaluates every lazy export of a built-in module.
const { closeSync, openSync, readSync, statSync } = requireInstalled('node:fs') as typeof import('node:fs');
const { dirname } = requireInstalled('node:path') as typeof import('node:path');
const { fileURLToPath } = requireInstalled('node:url') as typeof import('node:url');
const vm = requireInstalled('node:vm') as typeof import('node:vm');

/**
 * The minimum size of the scratch buffer, which is enough for the largest part or its cache. A buffer of tens of
 * megabytes would trigger a full garbage collection during startup.
 */
const SCRATCH_BYTES_MIN: number = 4 * 1024 * 1024;
const WRAPPER_START = '(function (exports, require, module, __dirname) {';
const WRAPPER_END = '\n})';

/** The exports of a file in `dist/bundle`: one loader function for each of its modules. */
type Part = Record<string, () => unknown>;

type PartCode = (exports: Part, require: (path: string) => unknown, module: object, directory: string) => void;

/**
 * Matches Node.js flags that need the original source positions, or that preload code that may patch packages (for
 * tracing, for example).
 */
const MODULE_FLAGS = /(?:^|\s)(?:--enable-source-maps|--import|--require|-r|--loader|--experimental-loader)\b/;

/**
 * Starts the bundled program. Returns false without starting it when running from a source checkout in which the
 * unbundled modules should be used instead.
 */
export function startBundle(name: string): boolean {
  const { execArgv, env } = process;
  const isInstrumented =
    MODULE_FLAGS.test([...execArgv, env['NODE_OPTIONS'] ?? ''].join(' ')) || env['NODE_V8_COVERAGE'] !== undefined;
  // These two files and the unbundled modules exist only in a source checkout.
  const compiledAt = modifiedAt('.tsbuildinfo');
  if (compiledAt !== undefined && (isInstrumented || (modifiedAt('.bundled') ?? 0) < compiledAt)) return false;
  const runtime = requireInstalled('../bundle/runtime.cjs') as typeof import('../src/io/runtime.ts');
  runtime.assertSupportedRuntime(name === 'funknode' ? 'node' : 'client');
  partLoader(name === 'funkctl' && !isInstrumented ? FUNKCTL_GRPC_PACKAGES : [])(name)[`cmd/${name}/main.js`]?.();
  return true;
}

function modifiedAt(path: string): number | undefined {
  return statSync(new URL(path, BASE), { throwIfNoEntry: false })?.mtimeMs;
}

/** Returns a function that loads bundle parts. Packages that are not in `embedded` are loaded from node_modules. */
function partLoader(embedded: readonly string[]): (name: string) => Part {
  const parts = new Map<string, Part>();
  const scratchBuffer = scratchAllocator();
  const require = (path: string): unknown => {
    if (path.startsWith('./')) return load(path.slice('./'.length, -'.cjs'.length));
    return embedded.includes(path) ? load('grpc-for-funkctl')[path]?.() : requireInstalled(path);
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

/**
 * Returns an allocator that reuses one buffer for files that are loaded together. The buffer's content is valid until
 * the allocator is called again.
 */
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
  // Add the module wrapper inside `memory`, because concatenating strings would copy the source.
  const end = readInto(memory, memory.write(WRAPPER_START), file);
  const text = memory.toString('latin1', 0, end + memory.write(WRAPPER_END, end));
  // The first line contains the digest of the rest of the file.
  const cache = new CodeCache(file, text.slice(0, text.indexOf('\n')));
  const cachedData = cache.load(scratchBuffer);
  const script = new vm.Script(text, { filename: file, ...(cachedData && { cachedData }) });
  cache.saveLater(script, commandName(process.argv.slice(2)));
  return script;
}

/**
 * Guesses the command without fully parsing the arguments, to distinguish runs that execute different code, such as
 * `status` and `--help`. A wrong guess only slows down startup.
 */
function commandName(args: readonly string[]): string {
  const isWord = (arg: string, at: number): boolean =>
    /^[a-z][a-z-]*$/.test(arg) && !/^-(?!-json$)[^=]*$/.test(args[at - 1] ?? '');
  return args.find((arg) => /^(?:--help|--help-all|-h|--version)$/.test(arg)) ?? args.find(isWord) ?? '';
}

/** Reads the file into `memory` and returns the offset at which its content ends. */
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
