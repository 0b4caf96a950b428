/**
 * Encodes watch results as messages for etcd clients. The store passes the same outcome object to all watches that need
 * the same events, one after another. The outcome is therefore encoded only once, and each watch's ID is sent as a
 * prefix.
 */
import type { Revision } from '../../model/kv/kv.ts';
import type { WatchOutcome } from '../../model/kv/store-request.ts';
import { KV_REQUEST_BYTES_MAX } from '../../wire/kv/limits.ts';
import { type MessagePart, sizeOfParts } from '../../wire/etcd/message-parts.ts';
import { encodeEvent, EVENTS, encodeWatchId, encodeWatchReply } from './codec/watch-replies.ts';
import { type ChunkedPart, encodeInSlices, isLargeBatch } from './large-events.ts';
import type { ServiceContext } from './service.ts';

/** The target size of a reply. Once it is reached, the reply ends at the next revision boundary. */
const REPLY_BYTES = 1024 * 1024;
/** As in etcd, the fragment size is the maximum request size plus this allowance. */
const FRAGMENT_OVERHEAD_BYTES: number = 512 * 1024;

export type WatchedEvents = Extract<WatchOutcome, { kind: 'events' }>;

export interface Recipient {
  /** The encoded watch ID from {@link WatchReplies.idField}. */
  readonly idField: Uint8Array;
  /** Whether the client reassembles fragmented replies. */
  readonly acceptsFragments: boolean;
}

/** A batch of events that consists of complete revisions. */
interface Part {
  /** The revision up to which all of the watch's events have been delivered once this batch is sent. */
  readonly revision: Revision;
  readonly size: number;
  readonly events: readonly Uint8Array[];
  /** The whole batch as one message, which is encoded on first use. */
  reply: Uint8Array | undefined;
}

type Send = (message: Uint8Array, front: Uint8Array) => void;

export class WatchReplies {
  readonly #context: Pick<ServiceContext, 'header' | 'writer'>;
  readonly #fragmentBytes: number;
  #encoded: { readonly outcome: WatchedEvents; readonly parts: readonly Part[] } | undefined;
  readonly #large: WeakMap<WatchedEvents, Promise<ChunkedPart[]>> = new WeakMap();

  constructor(context: Pick<ServiceContext, 'header' | 'writer' | 'requestBytesMax'>) {
    this.#fragmentBytes = (context.requestBytesMax ?? KV_REQUEST_BYTES_MAX) + FRAGMENT_OVERHEAD_BYTES;
    this.#context = context;
  }

  idField(watchId: string): Uint8Array {
    return encodeWatchId(this.#context.writer, watchId);
  }

  /** Returns whether the outcome must be encoded with {@link encodeLarge}. */
  isLarge(outcome: WatchedEvents): boolean {
    return this.#encoded?.outcome !== outcome && isLargeBatch(outcome);
  }

  /** Encodes an outcome in slices, and resolves with its replies. */
  async encodeLarge(outcome: WatchedEvents, to: Recipient): Promise<MessagePart[][]> {
    const encoding = this.#large.get(outcome) ?? encodeInSlices(outcome, REPLY_BYTES);
    this.#large.set(outcome, encoding);
    return (await encoding).flatMap(({ revision, chunks }) => {
      const fragments = to.acceptsFragments ? groupChunks(chunks, this.#fragmentBytes) : [chunks];
      return fragments.map((fragment, at) => [
        to.idField,
        this.#encode(revision, [], at < fragments.length - 1),
        { field: EVENTS, length: sizeOfParts(fragment), chunks: () => fragment },
      ]);
    });
  }

  /** Calls `send` with each reply, in order. */
  forEach(outcome: WatchedEvents, to: Recipient, send: Send): void {
    if (this.#encoded?.outcome !== outcome) this.#encoded = { outcome, parts: this.#splitIntoParts(outcome) };
    for (const part of this.#encoded.parts) {
      if (to.acceptsFragments && part.size >= this.#fragmentBytes && part.events.length > 1)
        this.#sendFragments(part, to, send);
      else send(this.#wholeReply(part), to.idField);
    }
  }

  #wholeReply(part: Part): Uint8Array {
    part.reply ??= this.#encode(part.revision, part.events, false);
    return part.reply;
  }

  /**
   * Sends a batch in fragments. As in etcd, each fragment is as full as possible, and all but the last have the
   * `fragment` flag set.
   */
  #sendFragments({ events, revision }: Part, { idField }: Recipient, send: Send): void {
    let from = 0;
    while (from < events.length) {
      let size = 0;
      let to = from;
      for (; to < events.length; to++) {
        size += (events[to] as Uint8Array).length;
        if (to > from && size >= this.#fragmentBytes) break;
      }
      send(this.#encode(revision, events.slice(from, to), to < events.length), idField);
      from = to;
    }
  }

  #encode(revision: Revision, events: readonly Uint8Array[], isFragment: boolean): Uint8Array {
    const { writer, header } = this.#context;
    return encodeWatchReply(writer, header, { isFragment }, revision, events);
  }

  #splitIntoParts({ events, revision }: WatchedEvents): Part[] {
    const parts: Part[] = [];
    let encoded: Uint8Array[] = [];
    let size = 0;
    for (const [at, event] of events.entries()) {
      const bytes = encodeEvent(this.#context.writer, event);
      encoded.push(bytes);
      size += bytes.length;
      const next = events[at + 1];
      if (next !== undefined && (size < REPLY_BYTES || next.kv.modRevision === event.kv.modRevision)) continue;
      // If the client disconnects after this reply, it resumes from the reply's revision, so that revision must not
      // skip any unsent events.
      const last = next === undefined ? revision : event.kv.modRevision;
      parts.push({ revision: last, size, events: encoded, reply: undefined });
      encoded = [];
      size = 0;
    }
    return parts;
  }
}

/** Splits chunks into groups that are smaller than `bytesMax`, unless a group has only one chunk. */
function groupChunks(chunks: readonly Uint8Array[], bytesMax: number): Uint8Array[][] {
  const groups: Uint8Array[][] = [];
  let size = Number.POSITIVE_INFINITY;
  for (const chunk of chunks) {
    if (size + chunk.length >= bytesMax) {
      groups.push([]);
      size = 0;
    }
    groups.at(-1)?.push(chunk);
    size += chunk.length;
  }
  return groups;
}
