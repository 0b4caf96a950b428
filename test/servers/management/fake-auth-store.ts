/** A store that holds only users, roles and tokens, and does not need a cluster. */
import { Auth } from '../../../src/core/kv/auth.ts';
import type { StoreAccess, StoreWatch } from '../../../src/api/store-access.ts';
import type { AuthChange, AuthView } from '../../../src/model/security/auth.ts';
import type { StoreResponse, StoreRequest } from '../../../src/model/kv/store-request.ts';

export class FakeAuthStore implements StoreAccess {
  readonly #auth: Auth = new Auth();
  readonly #listeners: Set<() => void> = new Set();
  readonly revision = 1;

  get auth(): AuthView {
    return this.#auth.view;
  }

  onAuthChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  change(change: AuthChange): void {
    const refusal = this.#apply(change);
    if (refusal !== undefined) throw new Error(refusal);
  }

  submit(request: StoreRequest, answered: (answer: StoreResponse) => void): void {
    setImmediate(() => answered(this.#answer(request)));
  }

  watch(): StoreWatch {
    throw new Error('this store has no keys to watch');
  }

  onTurn(): () => void {
    return () => undefined;
  }

  #apply(change: AuthChange): string | undefined {
    const refusal = this.#auth.apply(change);
    for (const listener of this.#listeners) listener();
    return refusal;
  }

  #answer(request: StoreRequest): StoreResponse {
    if (request.kind === 'readAuth') return { kind: 'done', revision: 1, result: { kind: 'auth', auth: this.auth } };
    const refusal =
      request.kind === 'changeAuth' ? this.#apply(request.change) : 'this store has users, roles and tokens only';
    if (refusal !== undefined) return { kind: 'refused', code: 'INVALID', reason: refusal };
    return { kind: 'done', revision: 1, result: { kind: 'done' } };
  }
}
