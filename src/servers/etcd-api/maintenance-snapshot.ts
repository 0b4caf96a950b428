/** Streams a backup for `etcdctl snapshot save`. `funknode restore` creates a new cluster from the file. */
import { StreamLimitError } from '../../api/management/errors.ts';
import { pacedPieces } from '../../api/paced-backup.ts';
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

export async function sendSnapshot({ handle, store, header }: ServiceContext, call: GrpcCall): Promise<void> {
  try {
    const revision = store.revision;
    const backup = await handle.backupInParts();
    const { size, pieces } = encodePaddedBackup(backup);
    let remainingBytes = size;
    for await (const blob of pacedPieces(backup, pieces)) {
      remainingBytes -= blob.length;
      const response = { header: header.at(revision), remainingBytes, blob };
      if (!call.send(encodeMessage('etcdserverpb.SnapshotResponse', response))) await writable(call);
      if (call.isOver) return;
    }
    call.end();
  } catch (error) {
    endWithError(
      call,
      error instanceof StreamLimitError ? new EtcdError('resourceExhausted', error.message) : asEtcdError(error),
    );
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
