/**
 * Encodes a large batch of watch events in slices, such as the deletion of a million keys. The result is a list of
 * chunks that all watches with the same events share, and that is never copied into one buffer.
 */
import type { Steps } from '../../base/steps.ts';
import { ChunkPump } from '../../io/chunk-pump.ts';
import type { KvEvent, Revision } from '../../model/kv.ts';
import { MessageWriter } from '../../wire/etcd/message-writer.ts';
import { writeEvent } from './codec/watch-replies.ts';

/** A batch is large if it exceeds either limit. A smaller one takes a few milliseconds to encode. */
const SMALL_EVENTS_MAX = 2_048;
const SMALL_BYTES_MAX: number = 8 * 1024 * 1024;
/** The size of a chunk, unless a single event is larger. */
const CHUNK_BYTES = 64 * 1024;
/** An estimate of what the encoding adds to the keys and values of an event. */
const EVENT_OVERHEAD_BYTES = 32;

/** The encoded events of one or more complete revisions. Each chunk holds complete events. */
export interface ChunkedPart {
  /** The revision up to which the watch has received all events once this part is sent. */
  readonly revision: Revision;
  readonly chunks: readonly Uint8Array[];
}

export function isLargeBatch(events: readonly KvEvent[]): boolean {
  if (events.length > SMALL_EVENTS_MAX) return true;
  let bytes = 0;
  for (const event of events) bytes += sizeOf(event);
  return bytes > SMALL_BYTES_MAX;
}

/** Encodes the events of the revisions up to `revision`. A part ends with the revision that reaches `partBytes`. */
export function encodeInSlices(
  events: readonly KvEvent[],
  revision: Revision,
  partBytes: number,
): Promise<ChunkedPart[]> {
  const parts: ChunkedPart[] = [];
  return new Promise((resolve, reject) => {
    const sink = { isReady: () => true, write: () => undefined, end: () => resolve(parts), fail: reject };
    void new ChunkPump(encodeParts(events, { revision, partBytes }, parts), sink, () => undefined);
  });
}

function* encodeParts(
  events: readonly KvEvent[],
  { revision, partBytes }: { readonly revision: Revision; readonly partBytes: number },
  parts: ChunkedPart[],
): Steps<void> {
  const out = new MessageWriter();
  let chunks: Uint8Array[] = [];
  let [from, chunkSize, partSize] = [0, 0, 0];
  for (let at = 0; at < events.length; at++) {
    const event = events[at] as KvEvent;
    const next = events[at + 1];
    chunkSize += sizeOf(event);
    const isRevisionComplete = next?.kv.modRevision !== event.kv.modRevision;
    const endsPart = next === undefined || (isRevisionComplete && partSize + chunkSize >= partBytes);
    if (!endsPart && chunkSize + sizeOf(next) <= CHUNK_BYTES) continue;
    out.begin(chunkSize);
    for (let i = at; i >= from; i--) writeEvent(out, events[i] as KvEvent);
    chunks.push(out.finish());
    [from, chunkSize, partSize] = [at + 1, 0, partSize + chunkSize];
    if (endsPart) {
      parts.push({ revision: next === undefined ? revision : event.kv.modRevision, chunks });
      [chunks, partSize] = [[], 0];
    }
    yield;
  }
}

function sizeOf({ kv, prev }: KvEvent): number {
  const size = kv.key.length + kv.value.length + EVENT_OVERHEAD_BYTES;
  return prev === undefined ? size : size + prev.key.length + prev.value.length + EVENT_OVERHEAD_BYTES;
}
