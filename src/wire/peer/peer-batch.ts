/**
 * Batches all frames for a peer from one event loop turn into a single stream message, because the cost of a message is
 * almost independent of its size. A single frame is sent unchanged. A batch starts with a marker byte that cannot start
 * a frame, and each frame in it is prefixed with its length.
 */
import type { BytePool } from '../../base/byte-pool.ts';
import { ByteReader, ByteWriter } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';

const BATCH = 0xb0;
/** Marks a batch that the receiver does not confirm. */
const UNCONFIRMED_BATCH = 0xb1;
/**
 * The maximum number of frames in a batch, which is more than one turn sends to a peer. It prevents a hostile peer from
 * packing a million frames into a few megabytes.
 */
export const BATCH_FRAMES_MAX = 256;

export function encodePeerBatch(frames: readonly Uint8Array[], pool?: BytePool): Uint8Array {
  const [first] = frames;
  return frames.length === 1 && first !== undefined ? first : writeBatch(BATCH, frames, pool);
}

/** Encodes a batch for which the sender does not want an echo. */
export function encodeUnconfirmedBatch(frames: readonly Uint8Array[], pool?: BytePool): Uint8Array {
  return writeBatch(UNCONFIRMED_BATCH, frames, pool);
}

export function isUnconfirmedBatch(bytes: Uint8Array): boolean {
  return bytes[0] === UNCONFIRMED_BATCH;
}

function writeBatch(marker: number, frames: readonly Uint8Array[], pool: BytePool | undefined): Uint8Array {
  let bytes = 1;
  for (const frame of frames) bytes += frame.length + 5;
  const writer = new ByteWriter(pool?.take(bytes) ?? bytes).u8(marker);
  for (const frame of frames) writer.blob(frame);
  return writer.take();
}

/**
 * Splits a message into its frames. Any data after an invalid length, or after the last allowed frame, is returned as
 * one empty frame, which then fails to decode.
 */
export function splitPeerBatch(bytes: Uint8Array): Uint8Array[] {
  if (bytes[0] !== BATCH && !isUnconfirmedBatch(bytes)) return [bytes];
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
