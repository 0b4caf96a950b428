import { SYSTEM_TIMERS } from '../io/system-timers.ts';
import type { Timers } from '../model/ports/timers.ts';

/** The timers for work that belongs to a node, or to something that reads from one. */
export function timersOf(owner: { readonly timers?: Timers | undefined } | undefined): Timers {
  return owner?.timers ?? SYSTEM_TIMERS;
}
