/**
 * All frames that one turn of the event loop sends to a peer are sent as one message of the stream, since the cost of a message hardly depends on
 * its size. A single frame is sent as it is. A batch begins with a byte that no frame begins with; each frame in it has its length in front.
 */
import type { BytePool } from '../../base/byte-pool.ts';
import { ByteReader, ByteWriter } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';

const BATCH = 0xb0;
/** More than one turn sends to a peer. The limit keeps a hostile peer from packing a million frames into a few megabytes. */
export const BATCH_FRAMES_MAX = 256;

export function encodePeerBatch(frames: readonly Uint8Array[], pool?: BytePool): Uint8Array {
  const [first] = frames;
  if (frames.length === 1 && first !== undefined) return first;
  let bytes = 1;
  for (const frame of frames) bytes += frame.length + 5;
  const writer = new ByteWriter(pool?.take(bytes) ?? bytes).u8(BATCH);
  for (const frame of frames) writer.blob(frame);
  return writer.take();
}

/** The frames of one message. The bytes after a wrong length, or after the last allowed frame, are returned as one frame, which then fails to decode. */
export function splitPeerBatch(bytes: Uint8Array): Uint8Array[] {
  if (bytes[0] !== BATCH) return [bytes];
  const reader = new ByteReader(bytes);
  reader.u8();
  const frames: Uint8Array[] = [];
  try {
    while (reader.left > 0 && frames.length < BATCH_FRAMES_MAX) frames.push(reader.blob());
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    frames.push(new Uint8Array(0));
    return frames;
  }
  if (reader.left > 0) frames.push(new Uint8Array(0));
  return frames;
}
