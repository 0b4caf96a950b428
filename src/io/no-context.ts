/** Runs work that several callers share outside the async context of the one that happened to trigger it. */
import { AsyncResource } from 'node:async_hooks';

const OPTIONS = { requireManualDestroy: true };
const createResource = (): AsyncResource => new AsyncResource('funknode', OPTIONS);

const EMPTY: AsyncResource = createResource();
// A framework can load this module during a request, and Node.js has no API for an empty context. It keeps the stores
// under the first of these symbols before version 24, and under the second since then.
for (const key of Object.getOwnPropertySymbols(EMPTY))
  if (key.description === 'kResourceStore' || key.description === 'context_frame') Reflect.set(EMPTY, key, undefined);

/** Calls `work` in a context in which every `AsyncLocalStorage` is empty. */
export function withoutContext<Result>(work: () => Result): Result {
  // Each call needs its own resource, because `enterWith` modifies the current one.
  return EMPTY.runInAsyncScope(createResource).runInAsyncScope(work);
}
