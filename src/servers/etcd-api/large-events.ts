/**
 * Encodes a large batch of watch events in slices, such as the deletion of a million keys. The result is a list of
 * chunks that all watches with the same events share, and that is never copied into one buffer.
 */
import type { Steps } from '../../base/steps.ts';
import { ChunkPump } from '../../io/chunk-pump.ts';
import { arrayList, listBehind } from '../../model/kv/item-list.ts';
import type { KvEvent, Revision } from '../../model/kv/kv.ts';
import { MessageWriter } from '../../wire/etcd/message-writer.ts';
import { writeEvent } from './codec/watch-replies.ts';

/** A batch is large if it is packed, or exceeds this size. A smaller one takes a few milliseconds to encode. */
const SMALL_BYTES_MAX: number = 8 * 1024 * 1024;
/** A chunk ends with the event that reaches either limit. */
const CHUNK_EVENTS = 512;
const CHUNK_BYTES = 64 * 1024;
/** An estimate of what the encoding adds to the keys and values of an event. */
const EVENT_OVERHEAD_BYTES = 32;

interface Batch {
  readonly revision: Revision;
  readonly events: readonly KvEvent[];
}

/** The encoded events of one or more complete revisions. Each chunk holds complete events. */
export interface ChunkedPart {
  /** The revision up to which the watch has received all events once this part is sent. */
  readonly revision: Revision;
  readonly chunks: readonly Uint8Array[];
}

export function isLargeBatch(batch: Batch): boolean {
  return listBehind(batch) !== undefined || batchBytes(batch) > SMALL_BYTES_MAX;
}

/** Estimates the encoded size of a batch. */
export function batchBytes(batch: Batch): number {
  const list = listBehind(batch);
  if (list !== undefined) return list.bytes + list.length * EVENT_OVERHEAD_BYTES;
  let bytes = 0;
  for (const event of batch.events) bytes += sizeOf(event);
  return bytes;
}

/** Encodes a batch. A part ends with the revision that reaches `partBytes`. */
export function encodeInSlices(batch: Batch, partBytes: number): Promise<ChunkedPart[]> {
  const parts: ChunkedPart[] = [];
  return new Promise((resolve, reject) => {
    const sink = { isReady: () => true, write: () => undefined, end: () => resolve(parts), fail: reject };
    void new ChunkPump(encodeParts(batch, partBytes, parts), sink, () => undefined);
  });
}

function* encodeParts(batch: Batch, partBytes: number, parts: ChunkedPart[]): Steps<void> {
  const list = listBehind(batch) ?? arrayList(batch.events, sizeOf);
  const out = new MessageWriter();
  let chunks: Uint8Array[] = [];
  let partSize = 0;
  for (let from = 0; from < list.length;) {
    const read = list.read(from, CHUNK_EVENTS, CHUNK_BYTES);
    const revision = (read[0] as KvEvent).kv.modRevision;
    // Once a part is full, end it at the next revision.
    const events = partSize < partBytes ? read : read.filter(({ kv }) => kv.modRevision === revision);
    out.begin(events.reduce((sum, event) => sum + sizeOf(event), 0));
    for (let at = events.length - 1; at >= 0; at--) writeEvent(out, events[at] as KvEvent);
    partSize += out.size;
    chunks.push(out.finish());
    from += events.length;
    const last = (events.at(-1) as KvEvent).kv.modRevision;
    const next = from < list.length ? list.read(from, 1, 1)[0] : undefined;
    if (next === undefined || (partSize >= partBytes && next.kv.modRevision !== last)) {
      parts.push({ revision: next === undefined ? batch.revision : last, chunks });
      chunks = [];
      partSize = 0;
    }
    yield;
  }
}

function sizeOf({ kv, prev }: KvEvent): number {
  const size = kv.key.length + kv.value.length + EVENT_OVERHEAD_BYTES;
  return prev === undefined ? size : size + prev.key.length + prev.value.length + EVENT_OVERHEAD_BYTES;
}
