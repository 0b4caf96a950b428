/** Streams a backup for `etcdctl snapshot save`. `funknode restore` creates a new cluster from the file. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { encodePaddedBackup } from '../../wire/raft/backup-file.ts';
import type { GrpcCall } from '../../io/grpc/grpc-call.ts';
import { encodeMessage } from '../../wire/etcd/message-codec.ts';
import { EtcdError, endWithError } from './etcd-error.ts';
import { asEtcdError } from './node-errors.ts';
import type { ServiceContext } from './service.ts';

/**
 * The call fails if the client stops reading for this long, because its copy of the state stays in memory until the
 * call ends.
 */
const STALLED_MS_MAX = 30_000;
/**
 * The number of bytes to send before yielding to the event loop. Computing their checksums takes a few milliseconds.
 */
const BYTES_PER_TURN: number = 1024 * 1024;

export async function sendSnapshot({ handle, store, header }: ServiceContext, call: GrpcCall): Promise<void> {
  try {
    const revision = store.revision;
    const { size, pieces } = encodePaddedBackup(await handle.backup());
    let remainingBytes = size;
    let sinceTurn = 0;
    for (const blob of pieces) {
      remainingBytes -= blob.length;
      sinceTurn += blob.length;
      const response = { header: header.at(revision), remainingBytes, blob };
      if (!call.send(encodeMessage('etcdserverpb.SnapshotResponse', response))) await writable(call);
      if (sinceTurn >= BYTES_PER_TURN) {
        sinceTurn = 0;
        await nextTurn();
      }
      if (call.isOver) return;
    }
    call.end();
  } catch (error) {
    endWithError(call, asEtcdError(error));
  }
}

/** Resolves when the client has read the pending data or has disconnected. */
function writable(call: GrpcCall): Promise<void> {
  if (call.isOver) return Promise.resolve();
  return new Promise((resolve, reject) => {
    const stalled = (): void => reject(new EtcdError('resourceExhausted', 'the client is not reading the snapshot'));
    const timeout = setTimeout(stalled, STALLED_MS_MAX);
    const proceed = (): void => {
      clearTimeout(timeout);
      resolve();
    };
    call.onWritable = proceed;
    call.onCancel = proceed;
  });
}
