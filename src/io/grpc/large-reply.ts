/** A response message that is encoded while it is being sent. */
import type { Steps } from '../../base/steps.ts';
import { EMPTY_BYTES } from '../../base/bytes.ts';
import { chunksOf, type MessagePart, sizeOfParts } from '../../wire/etcd/message-parts.ts';
import { PREFIX_BYTES } from './message-reader.ts';
import { writePrefix } from './unsent.ts';

export interface LargeReply {
  /** Measures the message, and returns its parts. */
  readonly parts: Steps<readonly MessagePart[]>;
  /** The amount of memory that stays allocated only because the reply has not been sent yet. */
  readonly heldBytes: number;
  /** Called when the reply has been encoded or abandoned. */
  release(): void;
}

/** Distinguishes a large reply from a decoded message, which never contains a function. */
export function isLargeReply(response: unknown): response is LargeReply {
  return typeof (response as Partial<LargeReply> | undefined)?.release === 'function';
}

/** Yields the gRPC length prefix and then the chunks of the message. */
export function* framedChunks(steps: LargeReply['parts']): Generator<Uint8Array | void, void, undefined> {
  yield* frame(yield* steps);
}

/** Like {@link framedChunks}, for a message that has been measured. */
export function* frame(parts: readonly MessagePart[]): Generator<Uint8Array, void, undefined> {
  const prefix = Buffer.allocUnsafe(PREFIX_BYTES);
  writePrefix(prefix, 0, sizeOfParts(parts), EMPTY_BYTES);
  yield prefix;
  yield* chunksOf(parts);
}
