/**
 * Handles the two outermost layers of packets and streams: the label, which separates clusters on a shared network, and
 * encryption. They are added last and removed first. See serf-wire.md 4.1, 6 and 7.2.
 */
import { concatBytes, EMPTY_BYTES, equalBytes } from '../../base/bytes.ts';
import type { Random } from '../../base/random.ts';
import type { DecodeFailure, DecodeReason } from './failure.ts';
import { TYPE_ENCRYPT, TYPE_LABEL } from './messages.ts';
import { generateNonce, open, type Opened, SEAL_OVERHEAD_BYTES, seal, sealedBytes } from './sealing.ts';

/** The label's length is stored in one byte, and 0 means no label. */
export const LABEL_BYTES_MAX = 255;
/** The size of the label's type and length fields. */
export const LABEL_HEADER_BYTES = 2;
/** The size of the type and length fields that precede an encrypted stream message. */
export const SEALED_HEADER_BYTES = 5;
/** memberlist's limit for an encrypted stream message, which is 20 MiB. */
export const SEALED_BYTES_MAX: number = 20 * 1_024 * 1_024;

export interface GossipGuard {
  /** The label, which is empty if there is none. */
  readonly label: Uint8Array;
  /**
   * Whether the transport has already checked and removed labels. If so, incoming data must not have a label, and is
   * treated as if it had carried ours.
   */
  readonly skipInboundLabelCheck: boolean;
  /** The first key is used for encryption, and all keys for decryption. An empty list disables encryption. */
  readonly keys: readonly Uint8Array[];
  /** Whether to reject messages that are not encrypted. */
  readonly verifyIncoming: boolean;
  /** Whether to encrypt outgoing messages. */
  readonly verifyOutgoing: boolean;
}

export const NO_GUARD: GossipGuard = {
  label: EMPTY_BYTES,
  skipInboundLabelCheck: false,
  keys: [],
  verifyIncoming: true,
  verifyOutgoing: true,
};

/** Returns the number of bytes that the label and encryption add to a packet (serf-wire.md 4.4). */
export function guardOverheadBytes(guard: GossipGuard): number {
  const label = guard.label.length === 0 ? 0 : LABEL_HEADER_BYTES + guard.label.length;
  return label + (sealingKey(guard) === undefined ? 0 : SEAL_OVERHEAD_BYTES);
}

/** Adds the outermost layers to an outgoing packet. It generates a random nonce only if it encrypts. */
export function guardPacket(packet: Uint8Array, guard: GossipGuard, random: Random): Uint8Array {
  const key = sealingKey(guard);
  const additionalData = guard.label;
  const body = key === undefined ? packet : seal(packet, { key, nonce: generateNonce(random), additionalData });
  return guard.label.length === 0 ? body : concatBytes([labelHeader(guard.label), body]);
}

/** Removes the outermost layers of a received packet. */
export function openPacket(bytes: Uint8Array, guard: GossipGuard): Opened {
  const labelled = readLabel(bytes);
  if ('reason' in labelled) return { failure: labelled };
  const mismatch = labelFailure(labelled.label, guard);
  if (mismatch !== undefined) return { failure: mismatch };
  const body = bytes.subarray(labelled.end);
  if (guard.keys.length === 0) return { plain: body };
  const opened = open(body, guard.keys, guard.label);
  // While a cluster is being migrated to encryption, a packet that cannot be decrypted is treated as plaintext.
  return 'plain' in opened || guard.verifyIncoming ? opened : { plain: body };
}

/**
 * Adds the outermost layers to a stream's single message. Only the side that opened the stream sends the label, but
 * both sides include it in the authenticated data (serf-wire.md 7.2).
 */
export function guardStream(
  message: Uint8Array,
  guard: GossipGuard,
  side: 'dialed' | 'accepted',
  random: Random,
): Uint8Array {
  const key = sealingKey(guard);
  const body =
    key === undefined ? message : sealStream(message, { key, label: guard.label, nonce: generateNonce(random) });
  return side === 'accepted' || guard.label.length === 0 ? body : concatBytes([labelHeader(guard.label), body]);
}

export function sealStream(
  message: Uint8Array,
  { key, label, nonce }: { readonly key: Uint8Array; readonly label: Uint8Array; readonly nonce: Uint8Array },
): Uint8Array {
  const header = new Uint8Array(SEALED_HEADER_BYTES);
  header[0] = TYPE_ENCRYPT;
  new DataView(header.buffer).setUint32(1, sealedBytes(1, message.length));
  return concatBytes([header, seal(message, { key, nonce, additionalData: concatBytes([header, label]) })]);
}

/** Decrypts a complete stream message, which includes its five-byte header. */
export function openStream(bytes: Uint8Array, guard: GossipGuard): Opened {
  const header = bytes.subarray(0, SEALED_HEADER_BYTES);
  return open(bytes.subarray(SEALED_HEADER_BYTES), guard.keys, concatBytes([header, guard.label]));
}

export function labelHeader(label: Uint8Array): Uint8Array {
  return concatBytes([Uint8Array.of(TYPE_LABEL, label.length), label]);
}

export type ReadLabel = { readonly label: Uint8Array; readonly end: number } | DecodeFailure;

/** Returns the label at the start of `bytes` and the offset at which it ends. The label is empty if there is none. */
export function readLabel(bytes: Uint8Array): ReadLabel {
  if (bytes[0] !== TYPE_LABEL) return { label: EMPTY_BYTES, end: 0 };
  const size = bytes[1];
  if (size === 0) return { reason: 'badLabel', detail: 'label header cannot be empty when present' };
  const end = LABEL_HEADER_BYTES + (size ?? 0);
  if (size === undefined || bytes.length < end)
    return { reason: 'badLabel', detail: 'cannot decode label; packet has been truncated' };
  return { label: bytes.subarray(LABEL_HEADER_BYTES, end), end };
}

/** Checks a received label, and returns a failure if it must be rejected. `label` is empty if none was received. */
export function labelFailure(label: Uint8Array, guard: GossipGuard): DecodeFailure | undefined {
  const wanted = guard.skipInboundLabelCheck ? EMPTY_BYTES : guard.label;
  if (equalBytes(label, wanted)) return undefined;
  const reason: DecodeReason = label.length === 0 ? 'unlabelled' : 'labelled';
  return { reason, detail: label.length === 0 ? 'the expected label is missing' : 'unexpected label' };
}

function sealingKey(guard: GossipGuard): Uint8Array | undefined {
  return guard.verifyOutgoing ? guard.keys[0] : undefined;
}
