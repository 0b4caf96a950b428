/** Keeps a mistake in one method from killing its process, and a retry from carrying the mistake to the next owner. */
import { EntityError } from '../errors.ts';
import { currentRun, type MethodRun } from './method-run.ts';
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
      run.afterEnd(() => this.#isHandled || run.runtime.reportUncaught(error, `a call that ${run.name} did not await`)),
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

/** Installs the process-wide listeners, which act only on code that a method has started. */
export function containCrashes(): void {
  if (process.listeners('exit').includes(onExit)) return;
  process.on('uncaughtExceptionMonitor', onUncaught);
  process.on('exit', onExit);
}

/**
 * Only rejections are contained. An exception unwinds the code that called the callback: a driver then drops the other
 * responses that it has just read, and gives each later response to the wrong caller. A rejection interrupts nobody else.
 *
 * A monitor runs before the handlers, so it can add one for this error alone. A listener for `unhandledRejection` would
 * silence every rejection, and override `--unhandled-rejections`. The application's own handlers take precedence.
 */
function onUncaught(error: unknown, origin: NodeJS.UncaughtExceptionOrigin): void {
  if (origin !== 'unhandledRejection') return;
  if (process.listenerCount('uncaughtException') > 0 || process.hasUncaughtExceptionCaptureCallback()) return;
  const run = currentRun();
  if (run !== undefined)
    process.once('uncaughtException', () => run.runtime.reportUncaught(error, `code that ${run.name} started`));
}

/** Fails the call whose method ends the process, and the calls here that wait for it, so that none is retried. */
function onExit(code: number): void {
  const run = currentRun();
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
