/**
 * The longest delay that a Node.js timer supports, a little under 25 days. A timer with a longer delay fires
 * immediately.
 */
export const TIMER_MS_MAX = 0x7fff_ffff;
