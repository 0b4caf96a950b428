/** `funkctl backup`: saves the replicated state to a checksummed file. */
import type { ManagementClient } from '../../../src/client.ts';
import { type BackupSummary, storeInParts } from '../../../src/io/storage/backup-store.ts';
import { errorMessage } from '../../../src/model/text/error-text.ts';
import { withReplica } from '../any-node.ts';
import { isLeaderless } from '../connection.ts';
import { EXIT_REFUSED, EXIT_TIMED_OUT, ExitError, exitCodeOf } from '../exit-codes.ts';
import type { GlobalOptions } from '../options.ts';
import { printable, printJson, printLine, printNotice } from '../output.ts';

const TIMED_OUT =
  'timed out, so no backup was taken: raise --timeout, or run "funkctl status" to see whether the node has a leader';

export async function takeBackup(file: string, stale: boolean, options: GlobalOptions): Promise<void> {
  const backup = await withReplica(options, (client) => save(client, file, stale, options));
  if (options.json) return printJson(summarizeBackup(backup, file, stale));
  const { index, term } = backup.meta.lastLog;
  const size = `${backup.image.length} bytes of state`;
  printLine(
    `${printable(file)}: ${size} from node ${printable(backup.takenBy)}, through index ${index} of term ${term}`,
  );
  if (stale) printNotice('this backup may lack acknowledged writes, because of --stale');
}

/** Turns an interrupt into an error, so that the unfinished file is deleted. */
async function save(
  client: ManagementClient,
  file: string,
  stale: boolean,
  { timeoutMs }: GlobalOptions,
): Promise<BackupSummary> {
  const aborter = new AbortController();
  const onInterrupt = (): void => aborter.abort(new ExitError(EXIT_REFUSED, 'interrupted, so no backup was taken'));
  process.once('SIGINT', onInterrupt).once('SIGTERM', onInterrupt);
  const timeout = AbortSignal.timeout(timeoutMs);
  timeout.addEventListener('abort', () => aborter.abort(new ExitError(EXIT_TIMED_OUT, TIMED_OUT)));
  try {
    const pieces = client.backup({ signal: aborter.signal, stale });
    return await storeInParts(file, pieces);
  } catch (error) {
    // The usual explanation for a missing leader would replace this message, which names `--stale`.
    if (!isLeaderless(error)) throw error;
    throw new ExitError(exitCodeOf(error), printable(errorMessage(error)), { cause: error });
  } finally {
    process.off('SIGINT', onInterrupt).off('SIGTERM', onInterrupt);
  }
}

function summarizeBackup(
  { meta, takenBy, takenAt, ledBy, clusterName, mapVersion }: BackupSummary,
  file: string,
  mayLackChanges: boolean,
): unknown {
  const { clusterId, lastLog } = meta;
  return {
    file,
    nodeId: takenBy,
    takenAt,
    leaderId: ledBy,
    mayLackChanges,
    clusterName,
    clusterId,
    ...lastLog,
    mapVersion,
  };
}
