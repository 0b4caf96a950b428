/**
 * Tracks the acknowledgements that a process has not completed yet. They are sent independently of new items, so that a
 * burst of those cannot delay them. An item that reuses an ID must therefore wait, or it would count as a duplicate.
 */
import type { Context } from './context.ts';

/** For each item key, a promise that resolves when the acknowledgement has succeeded or failed. */
const PENDING: WeakMap<Context, Map<string, Promise<void>>> = new WeakMap();

export function trackAcknowledgement(context: Context, key: string, acknowledging: Promise<void>): void {
  const pending = PENDING.get(context) ?? new Map<string, Promise<void>>();
  PENDING.set(context, pending);
  const forget = (): void => {
    if (pending.get(key) === ended) pending.delete(key);
  };
  const ended = acknowledging.then(forget, forget);
  pending.set(key, ended);
}

export function pendingAcknowledgement(context: Context, key: string): Promise<void> | undefined {
  return PENDING.get(context)?.get(key);
}
