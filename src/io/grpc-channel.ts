/**
 * Creates grpc-js channels that work while a test has installed fake timers. grpc-js delivers every response through
 * the global `setImmediate` and `process.nextTick`. Under a test runner, the package therefore evaluates the installed
 * grpc-js a second time, with the real timers in scope. The application's own copy is not affected.
 */
import { readFileSync } from 'node:fs';
import * as modules from 'node:module';
import { dirname, join } from 'node:path';
import * as grpc from '@grpc/grpc-js';
import { once } from '../base/once.ts';
import * as timers from './real-timers.ts';

/** Both copies must agree on these classes and settings, which use no timers. */
const SHARED_MODULES = /^[^.]|\.json$|\/(?:channel-credentials|call-credentials|metadata|logging)$/;
const GRPC_MAIN = /[\\/]@grpc[\\/]grpc-js[\\/]build[\\/]src[\\/]index\.js$/;
const FILE: string = typeof module === 'undefined' ? '' : module.filename;
/** An application's bundle has no grpc-js files to read. */
const IS_INSTALLED: boolean = /[\\/]bundle[\\/]client\.cjs$/.test(FILE);
const secondCopy = once(() => loadCopy(requireFrom(FILE).resolve('@grpc/grpc-js'), new Map()) as typeof grpc);

// The files are read now, because a test may mock the file system before it connects.
grpcForChannels();

/** Returns the copy of grpc-js with which to create a channel. */
export function grpcForChannels(): typeof grpc {
  if (!IS_INSTALLED || !mayHaveFakeTimers()) return grpc;
  try {
    return secondCopy();
  } catch {
    // The file system is mocked. The first copy works unless the timers are fake too, and the next call tries again.
    return grpc;
  }
}

/** Returns the copies of grpc-js that are loaded, and the one beside this package, which may be imported later. */
export function installedGrpcModules(): (typeof grpc)[] {
  if (!IS_INSTALLED) return [];
  // A file in the place of this package's directory does not see the packages that are nested in it.
  const load = requireFrom(join(dirname(FILE), '..', '..'));
  const loaded = Object.keys(load.cache ?? {}).filter((file) => GRPC_MAIN.test(file));
  return [...loaded, '@grpc/grpc-js'].flatMap((name) => {
    try {
      const found = load(name) as typeof grpc;
      return typeof found.ChannelCredentials === 'function' ? [found] : [];
    } catch {
      // The application need not have a copy.
      return [];
    }
  });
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

function loadCopy(file: string, copies: Map<string, { exports: unknown }>): unknown {
  const copy = copies.get(file) ?? { exports: {} };
  if (copies.has(file)) return copy.exports;
  copies.set(file, copy);
  const load = requireFrom(file);
  const scope = {
    module: copy,
    exports: copy.exports,
    require: (path: string): unknown => (SHARED_MODULES.test(path) ? load(path) : loadCopy(load.resolve(path), copies)),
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
