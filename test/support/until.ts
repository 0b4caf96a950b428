/** Waits for a condition by polling it. */
import { setTimeout as sleep } from 'node:timers/promises';

/** The condition holds when this returns `true`. A string describes the current state for the timeout error. */
type Check = () => boolean | string | Promise<boolean | string>;

const DEFAULT_TIMEOUT_MS = 180_000;
const IN_PROCESS_POLL = { firstMs: 2, maxMs: 10 };
/** These checks often start a process or send a request, so they run less and less frequently. */
const EXTERNAL_POLL = { firstMs: 100, maxMs: 1_000 };
const POLL_GROWTH = 1.3;

/** Polls a cheap condition every few milliseconds. The timeout error quotes the source of the check. */
export function until(check: () => boolean): Promise<void>;
/** Polls a condition that may be expensive to check. The timeout error contains `what` and the last state. */
export function until(what: string, check: Check, timeoutMs?: number): Promise<void>;
export async function until(first: string | Check, second?: Check, timeoutMs = DEFAULT_TIMEOUT_MS): Promise<void> {
  const check = second ?? (first as Check);
  const { firstMs, maxMs } = second === undefined ? IN_PROCESS_POLL : EXTERNAL_POLL;
  const deadline = performance.now() + timeoutMs;
  for (let pollMs = firstMs; ; pollMs = Math.min(pollMs * POLL_GROWTH, maxMs)) {
    const state = await check();
    if (state === true) return;
    if (performance.now() > deadline) {
      const detail = state === false ? '' : `; last state: ${state}`;
      throw new Error(`timed out after ${timeoutMs} ms: ${String(first)}${detail}`);
    }
    await sleep(pollMs);
  }
}
