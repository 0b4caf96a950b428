/** An exclusive lock, which has one holder at a time. */
import type { Context } from './context.ts';
import type { Hold } from './hold.ts';
import { takeTurn } from './wait-queue.ts';
import type { WaitOptions } from './waiting.ts';

export function lock(context: Context, name: string, options?: WaitOptions): Promise<Hold> {
  return takeTurn(
    context,
    { what: `lock ${name}`, name, room: context.room('lock', name), value: context.me },
    options,
  );
}
