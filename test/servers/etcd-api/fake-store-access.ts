/** A single-member store that applies each request immediately and responds asynchronously. */
import { Kv } from '../../../src/core/kv/kv.ts';
import type { StoreAccess, StoreWatch } from '../../../src/api/store-access.ts';
import type { AuthView } from '../../../src/model/security/auth.ts';
import type { LogIndex, Term } from '../../../src/model/ids.ts';
import type { KvReply } from '../../../src/model/kv/kv.ts';
import type { StoreResponse, StoreRequest, StoreResult } from '../../../src/model/kv/store-request.ts';
import type { KvItem } from '../../../src/wire/kv/batch.ts';

const TERM = 1 as Term;

export class FakeStoreAccess implements StoreAccess {
  readonly kv: Kv;
  readonly #authListeners: Set<() => void> = new Set();
  #index = 0;

  constructor(kv: Kv = new Kv()) {
    this.kv = kv;
  }

  get revision(): number {
    return this.kv.revision;
  }

  get auth(): AuthView {
    return this.kv.auth;
  }

  onAuthChange(listener: () => void): () => void {
    this.#authListeners.add(listener);
    return () => this.#authListeners.delete(listener);
  }

  submit(request: StoreRequest, answered: (answer: StoreResponse) => void): void {
    const answer = this.#answer(request);
    queueMicrotask(() => answered(answer));
  }

  watch(): StoreWatch {
    throw new Error('this store has no watches');
  }

  onTurn(): () => void {
    return () => undefined;
  }

  #answer(request: StoreRequest): StoreResponse {
    switch (request.kind) {
      case 'store':
        return request.operation.kind === 'range'
          ? answerOf(this.kv.read(request.operation))
          : answerOf(this.#apply({ kind: 'store', operation: request.operation }));
      case 'changeAlarm':
        return answerOf(this.#apply({ kind: 'alarm', change: request.change }), { kind: 'done' });
      case 'changeAuth':
        return answerOf(this.#apply({ kind: 'auth', change: request.change }), { kind: 'done' });
      case 'readAuth':
        return this.#done({ kind: 'auth', auth: this.kv.auth });
      case 'hash': {
        const hash = this.kv.hash(request.revision);
        return typeof hash === 'string'
          ? { kind: 'refused', code: 'INVALID', reason: hash }
          : this.#done({ kind: 'hash', hash, compacted: this.kv.compacted });
      }
      default:
        throw new Error(`this store knows no ${request.kind}`);
    }
  }

  #apply(item: KvItem): KvReply {
    this.#index += 1;
    return this.kv.apply(this.#index as LogIndex, TERM, { timeMs: 1_000, items: [item] })[0] as KvReply;
  }

  #done(result: StoreResult): StoreResponse {
    return { kind: 'done', revision: this.kv.revision, result };
  }
}

function answerOf(reply: KvReply, result?: StoreResult): StoreResponse {
  if (reply.kind === 'done') return { ...reply, result: result ?? reply.result };
  const { reason } = reply;
  return { kind: 'refused', code: reply.code === 'NO_SPACE' ? 'NO_SPACE' : 'INVALID', reason };
}
