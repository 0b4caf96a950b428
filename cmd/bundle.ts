/** Runs a program from `dist/bundle`. */
import { createRequire } from 'node:module';
import { enableCompileCache } from './compile-cache.ts';

/**
 * The packages that `funkctl` loads from a part of their own, because not every command needs them. `funknode` serves
 * the network, so it loads all packages from node_modules, where they can be updated.
 */
export const FUNKCTL_GRPC_PACKAGES: readonly string[] = ['@grpc/grpc-js', 'protobufjs/light.js'];

/** A node has normally started by then, and V8 has not yet discarded the code that only its startup needs. */
const FILL_CACHE_AFTER_MS = 3_000;
const FILL_CACHE_STEP_MS = 250;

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
export function startBundle(name: 'funknode' | 'funkctl'): boolean {
  const { execArgv, env } = process;
  const isInstrumented =
    MODULE_FLAGS.test([...execArgv, env['NODE_OPTIONS'] ?? ''].join(' ')) || env['NODE_V8_COVERAGE'] !== undefined;
  // These two files and the unbundled modules exist only in a source checkout.
  const compiledAt = modifiedAt('.tsbuildinfo');
  if (compiledAt !== undefined && (isInstrumented || (modifiedAt('.bundled') ?? 0) < compiledAt)) return false;
  const runtime = requireInstalled('../bundle/runtime.cjs') as typeof import('../src/io/runtime.ts');
  runtime.assertSupportedRuntime(name === 'funknode' ? 'node' : 'client');
  if (name === 'funknode') prepareNode();
  else if (!isInstrumented) prepareFunkctl();
  loadPart(name)[`cmd/${name}/main.js`]?.();
  return true;
}

function prepareNode(): void {
  // Each step blocks the node briefly, so they are spread out.
  for (const [at, step] of cacheParts('client', 'node', 'funknode').entries())
    setTimeout(step, FILL_CACHE_AFTER_MS + at * FILL_CACHE_STEP_MS).unref();
}

/** Gives `funkctl` a `require` that returns the embedded copies of `FUNKCTL_GRPC_PACKAGES`. */
function prepareFunkctl(): void {
  const steps = cacheParts('funkctl', 'grpc-for-funkctl');
  loadPart('funkctl')['setRequire']?.((path: string): unknown => {
    if (!FUNKCTL_GRPC_PACKAGES.includes(path)) return requireInstalled(path);
    // Only a command that calls a node fills the cache, because it runs the code that most commands need.
    for (const step of steps.splice(0)) process.once('exit', step);
    return loadPart('grpc-for-funkctl')[path]?.();
  });
}

function cacheParts(...names: string[]): (() => void)[] {
  const files = names.map((name) => requireInstalled.resolve(`../bundle/${name}.cjs`));
  return enableCompileCache(files, requireInstalled);
}

function modifiedAt(path: string): number | undefined {
  return statSync(new URL(path, BASE), { throwIfNoEntry: false })?.mtimeMs;
}

function loadPart(name: string): Part {
  return requireInstalled(`../bundle/${name}.cjs`) as Part;
}
