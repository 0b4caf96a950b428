/**
 * An in-memory, single-member store for service tests, with real keys, leases and watches. It executes and answers
 * requests in its next turn.
 */
import { EMPTY_BYTES, utf8 } from '../../../src/base/bytes.ts';
import type { ClusterInput } from '../../../src/core/cluster/messages.ts';
import { Kv } from '../../../src/core/kv/kv.ts';
import type { WatchId } from '../../../src/core/kv/messages.ts';
import type { StoreAccess, StoreWatch } from '../../../src/api/store-access.ts';
import type { AuthView } from '../../../src/model/security/auth.ts';
import type { LogIndex, Term } from '../../../src/model/ids.ts';
import type { KvReply, Revision, StoreOperation } from '../../../src/model/kv/kv.ts';
import type { StoreResponse, StoreRequest, WatchOutcome, WatchRequest } from '../../../src/model/kv/store-request.ts';
import { StoreWatches, type WatchHost } from '../../../src/node/store-watches.ts';
import type { KvItem } from '../../../src/wire/kv/batch.ts';
import { isReadOnly } from '../../../src/wire/kv/store-checks.ts';

const TERM = 1 as Term;

export class MemoryStore implements StoreAccess, WatchHost {
  readonly kv: Kv = new Kv();
  readonly cluster: WatchHost['cluster'];
  isStopped = false;
  /** While this is false, responses are held back. */
  hasLeader = true;
  readonly #watches: StoreWatches = new StoreWatches(this);
  readonly #listeners: Set<() => void> = new Set();
  #asked: (() => void)[] = [];
  #inputs: ClusterInput[] = [];
  readonly #authListeners: Set<() => void> = new Set();
  #index = 0;
  #lastLease = 0;
  #isScheduled = false;

  constructor() {
    const { kv } = this;
    this.cluster = {
      get revision(): Revision {
        return kv.revision;
      },
      progressOf: (watch: WatchId) => kv.watchers.progressOf(watch),
    };
    this.#apply({ kind: 'keepHistory', limits: { revisions: 1_000_000, ageMs: 0, bytes: 0 } });
  }

  get revision(): Revision {
    return this.kv.revision;
  }

  /** The number of open watches. */
  get watchCount(): number {
    return this.#watches.size;
  }

  get auth(): AuthView {
    return this.kv.auth;
  }

  onAuthChange(listener: () => void): () => void {
    this.#authListeners.add(listener);
    return () => this.#authListeners.delete(listener);
  }

  submit(request: StoreRequest, answered: (answer: StoreResponse) => void): void {
    this.#asked.push(() => answered(this.#answer(request)));
    this.#schedule();
  }

  watch(request: WatchRequest, listener: (outcome: WatchOutcome) => void): StoreWatch {
    return this.#watches.watch(request, listener);
  }

  onTurn(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  post(input: ClusterInput): void {
    this.#inputs.push(input);
    this.#schedule();
  }

  /** Writes a key as another client would. Watches are notified in the next turn. */
  put(key: string, value = ''): Revision {
    return this.write({ kind: 'put', key: utf8(key), value: utf8(value), prevKv: false });
  }

  delete(key: string): Revision {
    return this.write({ kind: 'delete', key: utf8(key), rangeEnd: EMPTY_BYTES, prevKv: false });
  }

  write(operation: StoreOperation): Revision {
    this.#apply({ kind: 'store', operation });
    this.#schedule();
    return this.kv.revision;
  }

  compact(revision: Revision): void {
    this.#apply({ kind: 'compact', revision });
  }

  stop(reason: string): void {
    this.isStopped = true;
    this.#watches.end(reason);
  }

  /** Waits until all pending requests and their effects have been processed. */
  async settle(): Promise<void> {
    while (this.#isScheduled) await new Promise((resolve) => setImmediate(resolve));
    await new Promise((resolve) => setImmediate(resolve));
    if (this.#isScheduled) await this.settle();
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(() => this.#turn());
  }

  #turn(): void {
    this.#isScheduled = false;
    const { watchers } = this.kv;
    this.#watches.onTurnStart();
    for (const input of this.#inputs.splice(0)) {
      for (const change of input.kind === 'kvWatches' ? input.changes : []) {
        if (change.kind === 'open') watchers.open(change.watch, change.request);
        else watchers[change.kind](change.watch);
      }
    }
    if (this.hasLeader) for (const act of this.#asked.splice(0)) act();
    if (watchers.isBehind) watchers.catchUp(100);
    this.#watches.deliver(watchers.take());
    this.#watches.onTurnEnd();
    for (const listener of this.#listeners) listener();
    if (watchers.isBehind) this.#schedule();
  }

  #answer(request: StoreRequest): StoreResponse {
    switch (request.kind) {
      case 'store':
        return answerOf(
          isReadOnly(request.operation)
            ? this.kv.read(request.operation)
            : this.#apply({ kind: 'store', operation: request.operation }),
        );
      case 'grantLease': {
        this.#lastLease += 1;
        const id = request.id === '0' ? String(this.#lastLease) : request.id;
        const { ttlSeconds } = request;
        const answer = answerOf(this.#apply({ kind: 'grantLease', id, ttlSeconds }));
        const result = { kind: 'lease', id, ttlSeconds, remainingSeconds: ttlSeconds, keys: [] } as const;
        return answer.kind === 'done' ? { ...answer, result } : answer;
      }
      case 'revokeLease':
        return doneOf(this.#apply({ kind: 'revokeLease', id: request.id, term: undefined }));
      case 'compact':
        return doneOf(this.#apply({ kind: 'compact', revision: request.revision }));
      case 'renewLease':
      case 'readLease': {
        const { id } = request;
        const ttlSeconds = this.kv.leases().find((lease) => lease.id === id)?.ttlSeconds;
        const keys = this.kv.keysOfLease(id) ?? [];
        const lease = {
          kind: 'lease',
          id,
          ttlSeconds: ttlSeconds ?? 0,
          remainingSeconds: ttlSeconds ?? -1,
          keys,
        } as const;
        return { kind: 'done', revision: this.revision, result: lease };
      }
      case 'listLeases': {
        const ids = this.kv.leases().map(({ id }) => id);
        return { kind: 'done', revision: this.revision, result: { kind: 'leases', ids } };
      }
      case 'changeAuth': {
        const answer = doneOf(this.#apply({ kind: 'auth', change: request.change }));
        for (const listener of this.#authListeners) listener();
        return answer;
      }
      case 'readAuth':
        return { kind: 'done', revision: this.revision, result: { kind: 'auth', auth: this.auth } };
      default:
        throw new Error(`this store answers no ${request.kind}`);
    }
  }

  #apply(item: KvItem): KvReply {
    this.#index += 1;
    return this.kv.apply(this.#index as LogIndex, TERM, { timeMs: 1, items: [item] })[0] as KvReply;
  }
}

/** Builds the response to a request that returns no data. */
function doneOf(reply: KvReply): StoreResponse {
  const answer = answerOf(reply);
  return answer.kind === 'done' ? { ...answer, result: { kind: 'done' } } : answer;
}

function answerOf(reply: KvReply): StoreResponse {
  if (reply.kind === 'done') return reply;
  return { kind: 'refused', code: 'INVALID', reason: reply.reason };
}
