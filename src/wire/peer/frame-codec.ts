/**
 * Encodes and decodes frames for one node. Envelopes rarely change and make up most of a heartbeat's bytes, so they are
 * cached, and each is encoded or validated only once.
 */
import { BytePool } from '../../base/byte-pool.ts';
import { ByteReader, ByteWriter } from '../../base/bytes.ts';
import type { MemberId } from '../../model/ids.ts';
import { FRAME_ITEMS_MAX } from '../kv/limits.ts';
import {
  encodeEnvelope,
  type Envelope,
  type PeerFrame,
  type PeerMessage,
  readEnvelope,
  readFrame,
  writeMessage,
} from './peer-message.ts';

/** The maximum number of cached envelopes in each direction. When it is reached, the cache is cleared. */
const ENVELOPES_MAX = 4_096;
/** The number of IDs in an envelope: the cluster, the sender and the receiver. */
const ENVELOPE_ID_COUNT = 3;

interface CachedEnvelope {
  readonly envelope: Envelope;
  readonly bytes: Uint8Array;
}

export class FrameCodec {
  readonly #pool: BytePool = new BytePool();
  /** The encoded envelopes, keyed by receiver. */
  readonly #written: Map<MemberId, CachedEnvelope> = new Map();
  /** The decoded envelopes, keyed by {@link hashEnvelope}. */
  readonly #read: Map<number, CachedEnvelope> = new Map();

  encode({ clusterId, from, to, message }: PeerFrame): Uint8Array {
    let known = this.#written.get(to);
    if (known?.envelope.from !== from || known.envelope.clusterId !== clusterId) {
      const envelope = { clusterId, from, to };
      known = cacheEnvelope(this.#written, to, { envelope, bytes: encodeEnvelope(envelope) });
    }
    const out = new ByteWriter(this.#pool.take(known.bytes.length + estimateMessageSize(message))).raw(known.bytes);
    writeMessage(out, message);
    return out.take();
  }

  /** Decodes a frame. Throws `DecodeError` if it is malformed. */
  decode(bytes: Uint8Array): PeerFrame {
    const hash = hashEnvelope(bytes);
    let known = this.#read.get(hash);
    if (known === undefined || !startsWith(bytes, known.bytes)) {
      const reader = new ByteReader(bytes);
      const envelope = readEnvelope(reader);
      known = cacheEnvelope(this.#read, hash, { envelope, bytes: new Uint8Array(bytes.subarray(0, reader.at)) });
    }
    return readFrame(known.envelope, new ByteReader(bytes, known.bytes.length, FRAME_ITEMS_MAX));
  }
}

function cacheEnvelope<Key>(all: Map<Key, CachedEnvelope>, key: Key, known: CachedEnvelope): CachedEnvelope {
  if (all.size >= ENVELOPES_MAX) all.clear();
  all.set(key, known);
  return known;
}

/** Hashes the last bytes of each ID, which are random. Each ID is prefixed with its length. */
function hashEnvelope(frame: Uint8Array): number {
  let hash = 0;
  for (let id = 0, end = 1; id < ENVELOPE_ID_COUNT; id++) {
    end += 1 + (frame[end] ?? 0);
    for (let at = end - 4; at < end; at++) hash = (hash * 61 + (frame[at] ?? 0)) & 0xff_ffff;
  }
  return hash;
}

function startsWith(bytes: Uint8Array, start: Uint8Array): boolean {
  for (let i = 0; i < start.length; i++) if (bytes[i] !== start[i]) return false;
  return true;
}

/** Returns a buffer size that is large enough for most messages, so that their payload is copied only once. */
function estimateMessageSize(message: PeerMessage): number {
  if (message.kind === 'raft') return 8 + message.bytes.length;
  if (message.kind === 'kvResponsePart') return 32 + message.bytes.length;
  if (message.kind === 'snapshotChunk') return 1_024 + message.bytes.length;
  if (message.kind === 'followEntries') return message.entries.reduce((sum, { data }) => sum + 24 + data.length, 128);
  if (message.kind === 'kvResponses') return 64 * message.responses.length;
  if (message.kind !== 'kvRequests') return 128;
  return message.requests.reduce(
    (sum, { request }) => sum + 64 + (request.kind === 'item' ? request.item.length : 0),
    8,
  );
}
