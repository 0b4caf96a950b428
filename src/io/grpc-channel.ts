/**
 * Creates grpc-js channels that work while a test has installed fake timers. grpc-js delivers every response through
 * the global `setImmediate` and `process.nextTick`. Under a test runner, the package therefore evaluates the installed
 * grpc-js a second time, with the real timers in scope. The application's own copy is not affected.
 */
import { readFileSync } from 'node:fs';
import * as modules from 'node:module';
import * as grpc from '@grpc/grpc-js';
import * as timers from './real-timers.ts';

/** Both copies must agree on these classes and settings, which use no timers. */
const SHARED_MODULES = /^[^.]|\.json$|\/(?:channel-credentials|call-credentials|metadata|logging)$/;
const COPIES: Map<string, { exports: unknown }> = new Map();

/** Returns the copy of grpc-js with which to create a channel. */
export function grpcForChannels(): typeof grpc {
  // An application's bundle has no grpc-js files to read.
  const file = typeof module === 'undefined' ? '' : module.filename;
  if (!/[\\/]bundle[\\/]client\.cjs$/.test(file) || !mayHaveFakeTimers()) return grpc;
  return loadCopy(requireFrom(file).resolve('@grpc/grpc-js')) as typeof grpc;
}

/** Environment variables would also be inherited by the threads and processes that a test starts. */
function mayHaveFakeTimers(): boolean {
  const isJestOrVitest = Symbol.for('$$jest-matchers-object') in globalThis;
  const isNodeTest = (process as { moduleLoadList?: string[] }).moduleLoadList?.includes('NativeModule test') === true;
  return isJestOrVitest || isNodeTest || 'beforeEach' in globalThis || 'clock' in globalThis.setTimeout;
}

/** The indirect call keeps bundlers from analyzing it. */
function requireFrom(file: string): NodeJS.Require {
  return Reflect.get(modules, 'createRequire')(file);
}

function loadCopy(file: string): unknown {
  const copy = COPIES.get(file) ?? { exports: {} };
  if (COPIES.has(file)) return copy.exports;
  COPIES.set(file, copy);
  const load = requireFrom(file);
  const scope = {
    module: copy,
    exports: copy.exports,
    require: (path: string): unknown => (SHARED_MODULES.test(path) ? load(path) : loadCopy(load.resolve(path))),
    process: Object.create(process, { nextTick: { value: timers.realNextTick } }) as unknown,
    setTimeout: timers.realSetTimeout,
    clearTimeout: timers.realClearTimeout,
    setInterval: timers.realSetInterval,
    clearInterval: timers.realClearInterval,
    setImmediate: timers.realSetImmediate,
    clearImmediate: timers.realClearImmediate,
  };
  // Unlike `node:vm`, this compiles the code in the test's realm, whose `Date` the deadlines use.
  new Function(...Object.keys(scope), `${readFileSync(file, 'utf8')}\n//# sourceURL=${file}`)(...Object.values(scope));
  return copy.exports;
}
