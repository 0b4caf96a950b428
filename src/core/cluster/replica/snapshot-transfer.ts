/** Identifies snapshot transfers, and reassembles small snapshots from their chunks (raft.md 10.3). */
import { EMPTY_BYTES } from '../../../base/bytes.ts';
import type { MemberId } from '../../../model/ids.ts';
import type { PeerMessage } from '../../../wire/peer/peer-message.ts';
import { SNAPSHOT_BYTES_MAX } from '../../../model/cluster/snapshot-parts.ts';

export type SnapshotChunk = Extract<PeerMessage, { kind: 'snapshotChunk' }>;

/** Reassembles one small snapshot at a time. A newer snapshot, or one from another sender, replaces the current one. */
export class SnapshotReceiver {
  #key = '';
  /**
   * The buffer for the whole snapshot. It is allocated up front, so each chunk is copied once and no final
   * concatenation is needed.
   */
  #bytes: Uint8Array = EMPTY_BYTES;
  #offset = 0;

  /** Returns the offset to acknowledge (`wanted`) and, if this was the last chunk, the whole snapshot (`complete`). */
  onChunk(from: MemberId, chunk: SnapshotChunk): { wanted: number; complete: Uint8Array | undefined } {
    if (!isPlausible(chunk)) return { wanted: 0, complete: undefined };
    const key = transferKey(from, chunk);
    if (key !== this.#key) {
      // A transfer must start at offset 0 (P-42), so request that offset.
      if (chunk.offset !== 0) return { wanted: 0, complete: undefined };
      this.#key = key;
      this.#bytes = new Uint8Array(chunk.size);
      this.#offset = 0;
    }
    if (chunk.offset === this.#offset && this.#offset + chunk.bytes.length <= chunk.size) {
      this.#bytes.set(chunk.bytes, this.#offset);
      this.#offset += chunk.bytes.length;
    }
    if (this.#offset < chunk.size) return { wanted: this.#offset, complete: undefined };
    const complete = this.#bytes;
    this.#key = '';
    this.#bytes = EMPTY_BYTES;
    this.#offset = 0;
    return { wanted: chunk.size, complete };
  }
}

export function isPlausible({ size, bytes }: SnapshotChunk): boolean {
  return size <= SNAPSHOT_BYTES_MAX && bytes.length > 0;
}

/** Identifies the transfer that a chunk belongs to. */
export function transferKey(from: MemberId, { term, meta, size }: SnapshotChunk): string {
  return `${from} ${term} ${meta.lastLog.term} ${meta.lastLog.index} ${size}`;
}
