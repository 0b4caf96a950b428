/** Users, roles and tokens, as this node's store has them after all changes that were answered before. */
import type { AuthChange, AuthView } from '../../model/auth.ts';
import type { StoreRequest, StoreResult } from '../../model/store-request.ts';
import { storeError } from '../kv/kv-errors.ts';
import type { StoreAccess } from '../store-access.ts';

/** Rejects with the errors of `kv-errors.ts`; with RefusedError, whose text is one of `wire/kv/auth-errors.ts`, when the change does not fit. */
export async function changeAuth(store: StoreAccess, change: AuthChange): Promise<void> {
  await ask(store, { kind: 'changeAuth', change });
}

/** Rejects as {@link changeAuth} does. */
export async function readAuth(store: StoreAccess): Promise<AuthView> {
  const result = await ask(store, { kind: 'readAuth' });
  if (result.kind === 'auth') return result.auth;
  throw new Error(`the store answered readAuth with ${result.kind}`);
}

function ask(store: StoreAccess, request: StoreRequest): Promise<StoreResult> {
  return new Promise((resolve, reject) => {
    store.ask(request, (answer) => {
      if (answer.kind === 'done') resolve(answer.result);
      else reject(storeError(answer));
    });
  });
}
