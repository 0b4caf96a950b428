/** Runs work that several callers share outside the async context of the one that happened to trigger it. */
import { AsyncResource } from 'node:async_hooks';

const OPTIONS = { requireManualDestroy: true };
const createResource = (): AsyncResource => new AsyncResource('funknode', OPTIONS);

// A framework can load this module during a request, and no runtime has an API for an empty context.
const empty: { resource: AsyncResource } = { resource: createResource() };

// Node.js keeps the stores under symbols whose names depend on its version and on `--no-async-context-frame`. The only
// other symbols hold the resource's IDs.
for (const key of Object.getOwnPropertySymbols(empty.resource))
  if (key.description?.endsWith('async_id_symbol') !== true) Reflect.set(empty.resource, key, undefined);

// Bun and Deno keep them in a private field, so the resource is replaced in a callback that they run without a context.
// That happens sooner than a node can start.
if ('bun' in process.versions) {
  // Bun restores a context only for a promise's handlers. Without one, it passes the value on, and reads its `then`.
  void Promise.resolve(Object.defineProperty({}, 'then', { get: replaceResource })).then();
} else if ('deno' in process.versions) AbortSignal.timeout(0).addEventListener('abort', replaceResource);

function replaceResource(): void {
  empty.resource = createResource();
}

/** Calls `work` in a context in which every `AsyncLocalStorage` is empty. */
export function withoutContext<Result>(work: () => Result): Result {
  // Each call needs its own resource, because `enterWith` modifies the current one.
  return empty.resource.runInAsyncScope(createResource).runInAsyncScope(work);
}
