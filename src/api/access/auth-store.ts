/**
 * Reads and changes the users, roles and tokens in this node's store. Reads reflect all changes that have already
 * completed.
 */
import type { AuthChange, AuthView } from '../../model/security/auth.ts';
import type { StoreRequest, StoreResult } from '../../model/kv/store-request.ts';
import { storeError } from '../kv/kv-errors.ts';
import type { StoreAccess } from '../store-access.ts';
import { RefusedError } from '../handle-errors.ts';

/**
 * Applies a change. Rejects with the errors in `kv-errors.ts`, or with a RefusedError whose message comes from
 * `wire/kv/auth-errors.ts` if the change is invalid.
 */
export async function changeAuth(store: StoreAccess, change: AuthChange): Promise<void> {
  await callStore(store, { kind: 'changeAuth', change });
}

/** Reads the users, roles and tokens. Rejects with the same errors as {@link changeAuth}. */
export async function readAuth(store: StoreAccess): Promise<AuthView> {
  const result = await callStore(store, { kind: 'readAuth' });
  if (result.kind === 'auth') return result.auth;
  throw new Error(`the store returned an unexpected result for readAuth: ${result.kind}`);
}

function callStore(store: StoreAccess, request: StoreRequest): Promise<StoreResult> {
  return new Promise((resolve, reject) => {
    store.submit(request, (response) => {
      if (response.kind === 'done') resolve(response.result);
      else if (response.kind === 'refused' && response.code === 'INVALID') reject(new RefusedError(response.reason));
      else reject(storeError(response));
    });
  });
}
