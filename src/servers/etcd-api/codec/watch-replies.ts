/** Encodes events for etcd clients that watch keys. */
import type { KvEvent, Revision } from '../../../model/kv/kv.ts';
import type { ReplyHeader } from '../reply-header.ts';
import { writeKeyValue } from './kv-replies.ts';
import type { MessageWriter } from '../../../wire/etcd/message-writer.ts';

/** The number of the WatchResponse field that holds the events. */
export const EVENTS = 11;
const DELETE = 1;

export interface WatchReply {
  /** Whether more events from the same revision follow. */
  readonly isFragment?: boolean;
}

/** Encodes an event as a WatchResponse field. Each event is encoded once for all watchers. */
export function encodeEvent(out: MessageWriter, event: KvEvent): Uint8Array {
  out.begin();
  writeEvent(out, event);
  return out.finish();
}

export function writeEvent(out: MessageWriter, { kind, kv, prev }: KvEvent): void {
  const before = out.size;
  if (prev !== undefined) writeKeyValue(out, 3, prev);
  writeKeyValue(out, 2, kv);
  if (kind === 'delete') out.number(1, DELETE);
  out.message(EVENTS, before);
}

/** Encodes the WatchResponse field that holds the watch ID. */
export function encodeWatchId(out: MessageWriter, watchId: string): Uint8Array {
  out.begin();
  if (watchId !== '0') out.numberText(2, watchId);
  // Copy the bytes. They live as long as the watch, and would otherwise keep a buffer that is shared with other
  // messages from being freed.
  return new Uint8Array(out.finish());
}

/**
 * Encodes a WatchResponse from events produced by {@link encodeEvent}. It does not include the watch ID, which
 * {@link encodeWatchId} encodes separately. Responses without events are encoded by `encodeMessage`.
 */
export function encodeWatchReply(
  out: MessageWriter,
  header: ReplyHeader,
  { isFragment = false }: WatchReply,
  revision: Revision,
  events: readonly Uint8Array[],
): Uint8Array {
  out.begin();
  for (let i = events.length - 1; i >= 0; i--) out.raw(events[i] as Uint8Array);
  if (isFragment) out.number(7, 1);
  header.write(out, revision);
  return out.finish();
}
