import { SYSTEM_TIMERS } from '../io/system-timers.ts';
import type { Timers } from '../model/ports/timers.ts';

/** Returns the timers used by a node or by an object that reads from a node, falling back to the system timers. */
export function timersOf(owner: { readonly timers?: Timers | undefined } | undefined): Timers {
  return owner?.timers ?? SYSTEM_TIMERS;
}
