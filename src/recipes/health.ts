/** Monitors whether the store is responding. */
import { errorMessage } from '../model/text/error-text.ts';
import type { Context } from './context.ts';
import { StoreRefusedError } from './errors.ts';
import type { FollowOptions } from './follow.ts';
import { pause } from './store/outage-retry.ts';
import { reading } from './store/store.ts';
import { Waiting } from './waiting.ts';

const EVERY_MS = 5_000;

export interface HealthOptions extends FollowOptions {
  /** The interval between checks, in milliseconds. It is also the timeout for each check. Default: 5,000. */
  readonly everyMs?: number;
}

export interface Health {
  readonly state: 'healthy' | 'unhealthy';
  /** The reason why the store is unhealthy, or an empty string while it is healthy. */
  readonly reason: string;
}

/** Yields the current state, and then each change, until the `Coordination` is closed. */
export async function* health(
  context: Context,
  { everyMs = EVERY_MS, signal }: HealthOptions = {},
): AsyncGenerator<Health, void, undefined> {
  let last: Health['state'] | undefined;
  while (!context.closed.aborted) {
    signal?.throwIfAborted();
    const reason = await new Waiting(context, signal && { signal }).bound('health', problem(context, everyMs));
    const state = reason === '' ? 'healthy' : 'unhealthy';
    if (state !== last && !context.closed.aborted) yield { state, reason };
    last = state;
    await pause(context, everyMs, signal);
  }
  await context.paceAfterStop();
}

async function problem(context: Context, limitMs: number): Promise<string> {
  try {
    // Read a key, as `etcdctl endpoint health` does, because the response requires a quorum.
    await context.store.read(reading(context.key('health')), limitMs);
    return '';
  } catch (error) {
    if (error instanceof StoreRefusedError && /permission denied/.test(error.message)) return '';
    return errorMessage(error);
  }
}
