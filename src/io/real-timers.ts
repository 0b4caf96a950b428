/**
 * The timers and clocks that the package uses in place of the globals (`scripts/bundle-code.mjs`). Leases and peers run
 * in real time, so the fake timers of an application's tests must not affect the library.
 */

/**
 * Returns a global, or the original if it is a fake from `@sinonjs/fake-timers`, which Jest and Vitest use. A test may
 * have installed those before it loaded this module.
 */
function unfaked<Owner, Name extends keyof Owner & string>(owner: Owner, name: Name): Owner[Name] {
  const { clock } = (owner[name] ?? {}) as { readonly clock?: Readonly<Record<string, Owner[Name]>> };
  return clock?.[`_${name}`] ?? owner[name];
}

/** Any other replacement is looked up on each call, because it may stop working when its test ends. */
function real<Owner, Name extends keyof Owner & string>(owner: Owner, name: Name): Owner[Name] {
  type Callable = (...args: unknown[]) => unknown;
  const original = unfaked(owner, name);
  if ((original as Callable | undefined)?.name === name) return original;
  return ((...args: unknown[]) => (unfaked(owner, name) as Callable)(...args)) as Owner[Name];
}

export const realSetTimeout: typeof setTimeout = real(globalThis, 'setTimeout');
export const realClearTimeout: typeof clearTimeout = real(globalThis, 'clearTimeout');
export const realSetInterval: typeof setInterval = real(globalThis, 'setInterval');
export const realClearInterval: typeof clearInterval = real(globalThis, 'clearInterval');
export const realSetImmediate: typeof setImmediate = real(globalThis, 'setImmediate');
export const realClearImmediate: typeof clearImmediate = real(globalThis, 'clearImmediate');
export const realQueueMicrotask: typeof queueMicrotask = real(globalThis, 'queueMicrotask');
export const realNextTick: typeof process.nextTick = real(process, 'nextTick');
export const realHrtime: () => [number, number] = real(process, 'hrtime');
export const realPerformance: typeof performance = unfaked(globalThis, 'performance');

const dateNow: () => number = unfaked(globalThis, 'Date').now;
export const realDateNow: () => number = String(dateNow).includes('[native code]') ? dateNow : (): number => Date.now();
