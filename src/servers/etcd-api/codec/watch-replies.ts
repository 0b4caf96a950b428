/** Encodes events for clients of etcd that watch keys. */
import type { KvEvent, Revision } from '../../../model/kv.ts';
import type { ReplyHeader } from '../reply-header.ts';
import { writeKeyValue } from './kv-replies.ts';
import type { MessageWriter } from '../../../wire/etcd/message-writer.ts';

const EVENTS = 11;
const DELETE = 1;

export interface WatchReply {
  /** Further events of the same revision follow. */
  readonly isFragment?: boolean;
}

/** An event as the field of WatchResponse: encoded once for all who watch it. */
export function encodeEvent(out: MessageWriter, { kind, kv, prev }: KvEvent): Uint8Array {
  out.begin();
  const before = out.size;
  if (prev !== undefined) writeKeyValue(out, 3, prev);
  writeKeyValue(out, 2, kv);
  if (kind === 'delete') out.number(1, DELETE);
  out.message(EVENTS, before);
  return out.finish();
}

/** The field of WatchResponse that names the watch. */
export function encodeWatchId(out: MessageWriter, watchId: number): Uint8Array {
  out.begin();
  if (watchId !== 0) out.number(2, watchId);
  // A copy: it lasts as long as the watch, and would keep the memory that it shares with other messages.
  return new Uint8Array(out.finish());
}

/** A WatchResponse with events of {@link encodeEvent}, but for {@link encodeWatchId}. Those without events are written by `encodeMessage`. */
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
