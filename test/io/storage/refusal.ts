import assert from 'node:assert/strict';
import type { StorageError } from '../../../src/io/storage/disk-errors.ts';

/** Returns the error that `attempt` rejects with. Fails if the error has a different type or the attempt succeeds. */
export async function refusal<T extends StorageError>(
  attempt: Promise<unknown>,
  type: abstract new (...args: never[]) => T,
): Promise<T> {
  const error: unknown = await attempt.then(
    () => undefined,
    (reason: unknown) => reason,
  );
  assert.ok(error instanceof type, `wanted ${type.name}, got ${String(error)}`);
  return error;
}
