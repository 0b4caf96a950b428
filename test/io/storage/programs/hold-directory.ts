/**
 * Opens a data directory (`<path>`) or takes a default slot (`--slot <base> <cluster>`), prints the result as one line,
 * and holds the directory until standard input closes. A new member makes itself the only voter of a cluster, as a node
 * that creates a cluster does.
 */
import type { LogIndex, Term } from '../../../../src/model/ids.ts';
import { openDataDirectory } from '../../../../src/io/storage/data-directory.ts';
import type { DataDirectory } from '../../../../src/io/storage/data-directory.ts';
import { openDefaultDataDirectory } from '../../../../src/io/storage/data-slots.ts';
import { StorageError } from '../../../../src/io/storage/disk-errors.ts';
import { encodeConfiguration } from '../../../../src/wire/raft/entry.ts';
import { CLUSTER, CONFIGURATION } from '../log-model.ts';

const [first = '', base = '', cluster = ''] = process.argv.slice(2);

try {
  const directory = first === '--slot' ? await openDefaultDataDirectory(base, cluster) : await openDataDirectory(first);
  await bootstrapIfNew(directory);
  const { path, nodeId, dataId, hasVote, isNew } = directory;
  process.stdout.write(`${JSON.stringify({ path, nodeId, dataId, hasVote, isNew })}\n`);
  process.stdin.resume().on('end', () => {
    void directory.release();
  });
} catch (error) {
  if (!(error instanceof StorageError)) throw error;
  process.stdout.write(`${JSON.stringify({ code: error.code, message: error.message })}\n`);
  process.exitCode = error.exitCode;
}

async function bootstrapIfNew({ isNew, log, memberId }: DataDirectory): Promise<void> {
  if (!isNew) return;
  await log.identify(CLUSTER);
  const data = encodeConfiguration({ ...CONFIGURATION, voters: [memberId] });
  const term = 1 as Term;
  await log.persist({
    batchSeq: 1,
    underTerm: term,
    hardState: { term, vote: memberId },
    entries: [{ index: 1 as LogIndex, term, kind: 'config', data }],
  });
}
