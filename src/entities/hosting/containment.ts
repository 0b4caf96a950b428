/** Keeps a mistake in one method from killing its process, and a retry from carrying the mistake to the next owner. */
import { isAsyncFunction } from 'node:util/types';
import { type Entity, type EntityClass, methodsOf, RUNS } from '../entity.ts';
import { EntityError } from '../errors.ts';
import type { MethodRun } from './method-run.ts';
import { encodeError } from '../calls/sent-errors.ts';

/** A promise whose rejection is reported if the method has not handled it by its end. */
class WatchedPromise<Value> extends Promise<Value> {
  static override readonly [Symbol.species]: PromiseConstructor = Promise;
  readonly #run: MethodRun;
  #isHandled = false;

  constructor(source: Promise<Value>, run: MethodRun) {
    super((resolve, reject) => void source.then(resolve, reject));
    this.#run = run;
    void super.then(undefined, (error: unknown) =>
      run.afterEnd(() => this.#isHandled || run.runtime.report(error, `a call that ${run.name} did not await`)),
    );
  }

  // biome-ignore lint/suspicious/noThenProperty: this class is a promise.
  override then<Fulfilled = Value, Rejected = never>(
    onFulfilled?: ((value: Value) => Fulfilled | PromiseLike<Fulfilled>) | null,
    onRejected?: ((reason: unknown) => Rejected | PromiseLike<Rejected>) | null,
  ): Promise<Fulfilled | Rejected> {
    this.#isHandled = true;
    return new WatchedPromise(super.then(onFulfilled, onRejected), this.#run);
  }
}

/** Watches the result of a call if a method has made it. */
export function watchIfNested<Value>(result: Promise<Value>, run: MethodRun | undefined): Promise<Value> {
  return run === undefined ? result : new WatchedPromise(result, run);
}

const WATCHED_PROTOTYPES: WeakMap<EntityClass, object> = new WeakMap();

/** Makes an entity's methods claim the errors that they throw, as in `void this.notify()`. The class is not modified. */
export function watchMethods(instance: Entity, Class: EntityClass): void {
  const prototype = WATCHED_PROTOTYPES.get(Class) ?? createWatchedPrototype(Class);
  WATCHED_PROTOTYPES.set(Class, prototype);
  if (Object.getPrototypeOf(instance) === Class.prototype) Reflect.setPrototypeOf(instance, prototype);
}

function createWatchedPrototype(Class: EntityClass): object {
  const prototype = Object.create(Class.prototype) as object;
  for (const name of methodsOf(Class)) {
    function value(this: unknown, ...args: unknown[]): unknown {
      const method = Class.prototype[name] as (...args: unknown[]) => Promise<unknown>;
      try {
        const result = method.apply(this, args);
        // Only the promise of an async function is certain to be new, and to have no other handler.
        return isAsyncFunction(method) && result instanceof Promise ? result.catch(claimAndThrow) : result;
      } catch (error) {
        return claimAndThrow(error);
      }
    }
    // A decorator may have given the method properties, such as a cache.
    Object.setPrototypeOf(Object.defineProperty(value, 'name', { value: name }), Class.prototype[name]);
    Object.defineProperty(prototype, name, { value, writable: true, configurable: true });
  }
  return prototype;
}

function claimAndThrow(error: unknown): never {
  RUNS.getStore()?.claimError(error);
  throw error;
}

/** Installs the process-wide listeners, which act only on code that a method has started. */
export function containCrashes(): void {
  if (process.listeners('exit').includes(onExit)) return;
  process.on('uncaughtExceptionMonitor', onUncaught).on('exit', onExit);
}

/**
 * A monitor runs before the handlers, so it can add one for this error alone. Any other error stays fatal, even in a
 * method's async context: it could come from another module's callback on a pooled connection.
 */
function onUncaught(error: unknown): void {
  const run = RUNS.getStore();
  if (run === undefined || process.listenerCount('uncaughtException') > 0 || !run.ownsError(error)) return;
  process.once('uncaughtException', () => run.runtime.report(error, `code that ${run.name} started`));
}

/** Fails the call whose method ends the process, and the calls here that wait for it, so that none is retried. */
function onExit(code: number): void {
  const run = RUNS.getStore();
  if (run === undefined) return;
  const { host, links, placement } = run.runtime;
  const message = `${run.name} made node ${placement.self} exit with code ${code}, so the call is not retried`;
  const payload = encodeError(new EntityError('FUNK_OUTCOME_UNKNOWN', message));
  // A method that has returned may still be waiting for its save.
  run.job.reply({ kind: 'error', payload });
  for (const { current } of host.mailboxes())
    if (current !== undefined && run.job.request.chain.includes(current.id))
      current.job.reply({ kind: 'error', payload });
  links.flushReplies();
}
