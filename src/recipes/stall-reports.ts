/** Reports why background work cannot make progress, without flooding the application with reports. */
import { AsyncResource } from 'node:async_hooks';
import { errorMessage } from '../model/text/error-text.ts';
import { isOutage, LostError } from './errors.ts';
import { type ErrorListener, errorReporter } from './failure-reports.ts';

const REPEAT_AFTER_MS = 60_000;
/** Further causes are not reported until the earlier ones are a minute old. */
const CAUSES_MAX = 16;

/** The time at which each cause was last reported. */
type Reported = Map<string, number>;

interface StallContext {
  readonly clocks: { monotonic(): number };
  readonly closing: AbortSignal;
  readonly released: AbortSignal;
}

const WARNED: WeakMap<StallContext, Reported> = new WeakMap();

/**
 * Returns a listener for the errors that keep a recipe from using the store. It passes each cause to `onError` at most
 * once a minute. Without `onError`, it emits a process warning, and all recipes of the `Coordination` share that limit.
 * A lost lease is not reported, because the next attempt gets a new one or fails with the actual cause.
 */
export function stallReporter(context: StallContext, what: string, onError?: ErrorListener): ErrorListener {
  // The connections and watches that detect a stall are shared by all callers.
  const report = errorReporter(what, onError && AsyncResource.bind(onError));
  let reported: Reported | undefined;
  return (error) => {
    if (error instanceof LostError || context.closing.aborted || context.released.aborted) return;
    reported ??= onError === undefined ? warningsOf(context) : new Map();
    const now = context.clocks.monotonic();
    for (const [cause, at] of reported) if (now - at >= REPEAT_AFTER_MS) reported.delete(cause);
    const cause = isOutage(error) ? 'outage' : errorMessage(error);
    if (reported.has(cause) || reported.size >= CAUSES_MAX) return;
    reported.set(cause, now);
    report(error);
  };
}

function warningsOf(context: StallContext): Reported {
  const warned = WARNED.get(context) ?? new Map<string, number>();
  WARNED.set(context, warned);
  return warned;
}
