import { SYSTEM_TIMERS } from '../io/system-timers.ts';
import type { Timers } from '../model/ports/timers.ts';

/** Returns the timers of a node or of an object that reads from one, falling back to the system timers. */
export function timersOf(owner: { readonly timers?: Timers | undefined } | undefined): Timers {
  return owner?.timers ?? SYSTEM_TIMERS;
}
