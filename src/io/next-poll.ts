/** Lets a process that may have stalled notice which of its pooled connections have been closed, before it uses one. */
import { realSetImmediate } from './real-timers.ts';

/** No server is expected to close a connection that has been idle for less than this. */
export const SERVER_IDLE_MS_MIN = 500;

/** Resolves once the event loop has polled its sockets again. The first immediate can run before that. */
export function nextPoll(): Promise<void> {
  return new Promise((resolve) => realSetImmediate(() => realSetImmediate(resolve)));
}
