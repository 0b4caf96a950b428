/** Streams a backup from a running node without holding up the node's thread. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Backup, BackupInParts } from '../model/cluster/backup.ts';
import { StreamLimitError } from './management/errors.ts';

/** The number of bytes to send before yielding to the event loop. Their checksums take a few milliseconds. */
const BYTES_PER_TURN: number = 1024 * 1024;

/**
 * Yields the pieces of the encoded backup, and closes its image when the iteration ends. Throws
 * {@link StreamLimitError} if the reader is too slow for the rate of writes.
 */
export async function* pacedPieces(
  { image }: Backup | BackupInParts,
  pieces: Iterable<Uint8Array>,
): AsyncGenerator<Uint8Array, void> {
  const open = image instanceof Uint8Array ? undefined : image;
  let sinceTurn = 0;
  try {
    for (const piece of pieces) {
      if (open?.isOutdated === true)
        throw new StreamLimitError('the store is being overwritten faster than the client reads the backup');
      if (piece.length > 0) yield piece;
      sinceTurn += piece.length;
      if (piece.length > 0 && sinceTurn < BYTES_PER_TURN) continue;
      sinceTurn = 0;
      await nextTurn();
    }
  } finally {
    open?.close();
  }
}
