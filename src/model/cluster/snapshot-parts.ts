/** Large snapshots are written and read in parts, so that they are never in memory as a whole (raft.md 10.5). */
import type { SnapshotMeta } from './log.ts';

/** The maximum size of a snapshot. See raft.md section 15. */
export const SNAPSHOT_BYTES_MAX: number = 8 * 1024 * 1024 * 1024;
/** The size of one part. Encoding, decoding or checksumming it takes a few milliseconds. */
export const PART_BYTES: number = 256 * 1024;
/** A snapshot that is larger than this many parts is handled in parts. */
export const WHOLE_PARTS_MAX = 16;

/** A snapshot file that is being written. A node can have one of each kind. */
export type DraftName = 'own' | 'received';

export type PartRequest =
  /**
   * Appends to a draft, or replaces it if `offset` is 0. A lack of disk space is not reported until the draft is saved
   * or installed.
   */
  | {
      readonly kind: 'write';
      readonly draft: DraftName;
      readonly meta: SnapshotMeta;
      readonly size: number;
      readonly offset: number;
      readonly bytes: Uint8Array;
    }
  | { readonly kind: 'discard'; readonly draft: DraftName }
  /** Reads the next part of the latest snapshot. `offset` is 0, or the end of the part that was read last. */
  | { readonly kind: 'read'; readonly meta: SnapshotMeta; readonly offset: number };

/** An image that is produced while it is being consumed. A part is empty if a step produced no output. */
export interface ImageInParts {
  readonly length: number;
  readonly parts: Iterable<Uint8Array>;
}
