/**
 * Implements funk.v1 Backup, which streams a backup file in chunks at the caller's pace. Any node can serve it, in any
 * state.
 */
import { once } from 'node:events';
import type { ServerWritableStream } from '@grpc/grpc-js';
import type { BackupRequest__Output } from '../../../../gen/funk/v1/BackupRequest.ts';
import type { BackupResponse } from '../../../../gen/funk/v1/BackupResponse.ts';
import { encodeBackup } from '../../../../wire/raft/backup-file.ts';
import { StreamLimitError } from '../../../../api/management/errors.ts';
import { pacedPieces } from '../../../../api/paced-backup.ts';
import type { HandlerContext } from '../../rpc.ts';

/**
 * A caller that stops reading for this long is disconnected, because its copy of the state stays in memory until the
 * call ends.
 */
const STALLED_MS_MAX = 30_000;

type BackupCall = ServerWritableStream<BackupRequest__Output, BackupResponse>;

export async function backup({ handle }: HandlerContext, call: BackupCall, signal: AbortSignal): Promise<void> {
  const copied = await handle.backupInParts({ signal });
  for await (const piece of pacedPieces(copied, encodeBackup(copied))) {
    signal.throwIfAborted();
    if (!call.write({ piece: Buffer.from(piece.buffer, piece.byteOffset, piece.length) })) await drained(call, signal);
  }
}

async function drained(call: BackupCall, signal: AbortSignal): Promise<void> {
  const timeout = AbortSignal.timeout(STALLED_MS_MAX);
  try {
    await once(call, 'drain', { signal: AbortSignal.any([signal, timeout]) });
  } catch (error) {
    signal.throwIfAborted();
    throw timeout.aborted ? new StreamLimitError('the client is not reading the backup stream') : error;
  }
}
