/** Runs a program from `dist/bundle`. */
import { createRequire } from 'node:module';
import { enableCompileCache } from './compile-cache.ts';

/**
 * The packages that `funkctl` loads from a part of their own, because not every command needs them. `funknode` serves
 * the network, so it loads all packages from node_modules, where they can be updated.
 */
export const FUNKCTL_GRPC_PACKAGES: readonly string[] = ['@grpc/grpc-js', 'protobufjs/light.js'];

/** The `dist/` directory of the compiled package. */
const BASE: URL = new URL('../', import.meta.url);

const requireInstalled: NodeJS.Require = createRequire(import.meta.url);
// `require` is faster here because `import` evaluates every lazy export of a built-in module.
const { statSync } = requireInstalled('node:fs') as typeof import('node:fs');

/** The exports of a file in `dist/bundle`: one loader function for each of its modules. */
type Part = Record<string, (argument?: unknown) => unknown>;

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
  // V8's coverage is less precise for cached code.
  if (env['NODE_V8_COVERAGE'] === undefined) enableCompileCache();
  const load = name === 'funkctl' && !isInstrumented ? loadWithEmbeddedGrpc : loadPart;
  load(name)[`cmd/${name}/main.js`]?.();
  return true;
}

function modifiedAt(path: string): number | undefined {
  return statSync(new URL(path, BASE), { throwIfNoEntry: false })?.mtimeMs;
}

function loadPart(name: string): Part {
  return requireInstalled(`../bundle/${name}.cjs`) as Part;
}

/** Loads a part, and gives it a `require` that returns the embedded copies of `FUNKCTL_GRPC_PACKAGES`. */
function loadWithEmbeddedGrpc(name: string): Part {
  const part = loadPart(name);
  part['setRequire']?.((path: string): unknown =>
    FUNKCTL_GRPC_PACKAGES.includes(path) ? loadPart('grpc-for-funkctl')[path]?.() : requireInstalled(path),
  );
  return part;
}
