/** A semaphore, which has at most `permits` holders at a time. */
import type { Context } from './context.ts';
import type { Hold } from './hold.ts';
import { takeTurn } from './wait-queue.ts';
import type { WaitOptions } from './waiting.ts';

export function semaphore(context: Context, name: string, permits: number, options?: WaitOptions): Promise<Hold> {
  const keyPrefix = context.room('semaphore', name);
  return takeTurn(context, { what: `semaphore ${name}`, name, room: keyPrefix, permits, value: context.me }, options);
}
