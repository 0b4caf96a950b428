/**
 * An independent, minimal implementation of the coordination state as specified in raft.md 6.4 and 13. The nodes'
 * responses are compared with it. It handles sessions itself, and delegates keys to the model of etcd's store.
 */
import { fromUtf8 } from '../../../src/base/bytes.ts';
import type { KeyRange, KvEvent, KvReply, KvResult, SessionMark, StoreQuery } from '../../../src/model/kv/kv.ts';
import type { KvBatch, KvItem } from '../../../src/wire/kv/batch.ts';
import { KV_BATCH_ITEMS_MAX } from '../../../src/wire/kv/limits.ts';
import { StoreModel } from '../../core/kv/store-model.ts';

interface Session {
  activeMs: number;
  ackedBelow: number;
  readonly replies: Map<number, KvReply>;
}

export interface Applied {
  readonly item: KvItem;
  readonly reply: KvReply;
  /** Whether the item took effect in this entry. If false, an earlier attempt took effect in an earlier entry. */
  readonly isFirst: boolean;
  readonly hasChanged: boolean;
}

export class KvStoreModel {
  readonly #store: StoreModel = new StoreModel();
  readonly #sessions: Map<number, Session> = new Map();
  #timeMs = 0;

  get revision(): number {
    return this.#store.revision;
  }

  /** Applies one log entry. */
  apply(index: number, term: number, { timeMs, items }: KvBatch): Applied[] {
    this.#timeMs = Math.max(this.#timeMs, timeMs);
    return items.map((item, at) => {
      const before = this.revision;
      const known = item.kind === 'mutate' ? this.#answered(item.session) : undefined;
      const reply = known ?? this.#do(item, index * KV_BATCH_ITEMS_MAX + at, term);
      if (item.kind === 'mutate' && known === undefined && item.session !== undefined)
        this.#sessions.get(item.session.session)?.replies.set(item.session.seq, reply);
      return {
        item,
        reply,
        isFirst: known === undefined,
        hasChanged: this.revision > before && item.kind !== 'raiseRevision',
      };
    });
  }

  /** Returns the reply to a read at the given revision, or undefined if that revision never existed. */
  readAt(revision: number, query: StoreQuery): KvReply | undefined {
    const result = this.#store.readAt(revision, query);
    return result && { kind: 'done', revision, result };
  }

  /** Returns all events that a watch starting at `start` must receive. */
  eventsOf(range: KeyRange, start: number): KvEvent[] {
    return this.#store.eventsOf({ ...range, startRevision: start, prevKv: false }, start);
  }

  #answered(mark: SessionMark | undefined): KvReply | undefined {
    if (mark === undefined) return undefined;
    const session = this.#sessions.get(mark.session);
    if (session === undefined) return { kind: 'refused', code: 'SESSION_EXPIRED', reason: '' };
    session.activeMs = this.#timeMs;
    session.ackedBelow = Math.max(session.ackedBelow, mark.ackedBelow);
    // The client has moved past this request, so it must not take effect.
    if (mark.seq < session.ackedBelow) return { kind: 'refused', code: 'SESSION_STALE', reason: '' };
    return session.replies.get(mark.seq);
  }

  #do(item: KvItem, sessionId: number, term: number): KvReply {
    switch (item.kind) {
      case 'mutate':
        return this.#store.apply({ kind: 'store', operation: item.mutation });
      case 'openSession':
        this.#sessions.set(sessionId, { activeMs: this.#timeMs, ackedBelow: 0, replies: new Map() });
        return this.#done({ kind: 'session', session: sessionId });
      case 'closeSession':
        this.#sessions.delete(item.session);
        return this.#done({ kind: 'session', session: item.session });
      case 'expireSessions':
        if (item.term === term)
          for (const [id, { activeMs }] of this.#sessions)
            if (this.#timeMs - activeMs > item.idleMs) this.#sessions.delete(id);
        break;
      case 'store':
      case 'compact':
      case 'grantLease':
        return this.#store.apply(item);
      case 'revokeLease':
        if (item.term === undefined || item.term === term) return this.#store.apply(item);
        break;
      case 'raiseRevision':
        this.#store.skipTo(item.revision);
        break;
      case 'keepHistory':
      case 'checkpointLeases':
      case 'alarm':
      case 'auth':
        // These items do not change any key.
        break;
    }
    return this.#done({ kind: 'session', session: 0 });
  }

  #done(result: KvResult): KvReply {
    return { kind: 'done', revision: this.revision, result };
  }
}

/** Formats a reply for comparison, ignoring the wording of a rejection's reason. */
export function replyText(reply: KvReply): string {
  if (reply.kind === 'refused') return `refused ${reply.code}`;
  return JSON.stringify([reply.revision, reply.result], (_, value: unknown) => {
    if (value instanceof Uint8Array) return fromUtf8(value);
    if (value === undefined) return 'none';
    const isPlain = typeof value === 'object' && value !== null && !Array.isArray(value);
    return isPlain ? Object.fromEntries(Object.entries(value).sort(([x], [y]) => (x < y ? -1 : 1))) : value;
  });
}
