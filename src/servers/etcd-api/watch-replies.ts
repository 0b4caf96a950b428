/**
 * What watches are given, as messages for clients of etcd. Watches that need the same are given the same object one after the other: it is encoded for the
 * first of them, and the number of each watch is sent in front of it.
 */
import type { Revision } from '../../model/kv.ts';
import type { WatchOutcome } from '../../model/store-request.ts';
import { encodeEvent, encodeWatchId, encodeWatchReply } from './codec/watch-replies.ts';
import type { ServiceContext } from './service.ts';

/** A reply with more ends with the revision that reaches it. */
const REPLY_BYTES = 1024 * 1024;
/** As in etcd: what it takes in one request, and room for what is around it. */
const FRAGMENT_BYTES: number = 2 * 1024 * 1024;

export type WatchedEvents = Extract<WatchOutcome, { kind: 'events' }>;

export interface Addressee {
  /** Of {@link WatchReplies.idField}. */
  readonly idField: Uint8Array;
  /** The client puts large replies together itself. */
  readonly takesFragments: boolean;
}

/** Whole revisions. */
interface Part {
  /** Nothing of the watch lies between its events and this revision. */
  readonly revision: Revision;
  readonly size: number;
  readonly events: readonly Uint8Array[];
  /** All of it in one message, once that is wanted. */
  reply: Uint8Array | undefined;
}

type Send = (message: Uint8Array, front: Uint8Array) => void;

export class WatchReplies {
  readonly #context: Pick<ServiceContext, 'header' | 'writer'>;
  #encoded: { readonly outcome: WatchedEvents; readonly parts: readonly Part[] } | undefined;

  constructor(context: Pick<ServiceContext, 'header' | 'writer'>) {
    this.#context = context;
  }

  idField(watchId: number): Uint8Array {
    return encodeWatchId(this.#context.writer, watchId);
  }

  /** Calls `send` with each reply, in order. */
  forEach(outcome: WatchedEvents, to: Addressee, send: Send): void {
    if (this.#encoded?.outcome !== outcome) this.#encoded = { outcome, parts: this.#partsOf(outcome) };
    for (const part of this.#encoded.parts) {
      if (to.takesFragments && part.size >= FRAGMENT_BYTES && part.events.length > 1)
        this.#sendFragments(part, to, send);
      else send(this.#wholeReply(part), to.idField);
    }
  }

  #wholeReply(part: Part): Uint8Array {
    part.reply ??= this.#encode(part.revision, part.events, false);
    return part.reply;
  }

  /** As etcd: each as full as it may be, and all but the last one marked. */
  #sendFragments({ events, revision }: Part, { idField }: Addressee, send: Send): void {
    let from = 0;
    while (from < events.length) {
      let size = 0;
      let to = from;
      for (; to < events.length; to++) {
        size += (events[to] as Uint8Array).length;
        if (to > from && size >= FRAGMENT_BYTES) break;
      }
      send(this.#encode(revision, events.slice(from, to), to < events.length), idField);
      from = to;
    }
  }

  #encode(revision: Revision, events: readonly Uint8Array[], isFragment: boolean): Uint8Array {
    const { writer, header } = this.#context;
    return encodeWatchReply(writer, header, { isFragment }, revision, events);
  }

  #partsOf({ events, revision }: WatchedEvents): Part[] {
    const parts: Part[] = [];
    let encoded: Uint8Array[] = [];
    let size = 0;
    for (const [at, event] of events.entries()) {
      const bytes = encodeEvent(this.#context.writer, event);
      encoded.push(bytes);
      size += bytes.length;
      const next = events[at + 1];
      if (next !== undefined && (size < REPLY_BYTES || next.kv.modRevision === event.kv.modRevision)) continue;
      // A client that is cut off now resumes behind the revision of the reply.
      const last = next === undefined ? revision : event.kv.modRevision;
      parts.push({ revision: last, size, events: encoded, reply: undefined });
      [encoded, size] = [[], 0];
    }
    return parts;
  }
}
