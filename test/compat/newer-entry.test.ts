/** A member that meets an entry of the log of which it knows nothing: it must not pass over it, and says what to install. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { ByteWriter } from '../../src/base/bytes.ts';
import type { LogIndex } from '../../src/model/ids.ts';
import { openDataDirectory } from '../../src/io/storage/data-directory.ts';
import { ROOT } from '../tools/source-tree.ts';
import { openBuild } from './build.ts';
import { NodeRun, run, scratchFolder } from './program-runs.ts';

const NEWER_COMMAND = 127;

/** Adds a committed command to the log of a stopped node, as a newer version would leave it. */
async function appendCommand(folder: string, command: Uint8Array): Promise<LogIndex> {
  const directory = await openDataDirectory(folder);
  const { entries, hardState } = directory.log.recovered;
  const last = entries.at(-1);
  assert.ok(last !== undefined);
  const index = (last.index + 1) as LogIndex;
  const { term } = hardState;
  const entry = { index, term, kind: 'command', data: command } as const;
  await directory.log.persist({ batchSeq: 1, underTerm: term, entries: [entry] });
  await directory.release();
  return index;
}

describe('an entry of the log that a newer version wrote', () => {
  const build = openBuild(ROOT);

  async function stopsWith(command: Uint8Array): Promise<{ readonly index: number; readonly log: string }> {
    const folder = join(scratchFolder(), 'ada');
    const args = ['--cluster-name', `newer-${process.pid}`, '--data-dir', folder, '--shards', '8'];
    const node = await NodeRun.create(build, 'ada', args);
    node.start(['--bootstrap']);
    await node.ready();
    await node.stop();
    const index = await appendCommand(folder, command);
    node.start();
    assert.equal(await node.ended(), 70, node.log);
    // The data is left as it was: whoever installs the newer version goes on from there.
    assert.equal((await run(build.funknode, ['wal', 'verify', folder])).code, 0);
    return { index, log: node.log };
  }

  it('stops the node, which names the version to install', async () => {
    const { index, log } = await stopsWith(new ByteWriter(32).u8(NEWER_COMMAND).text('7.3.0').u8(1).finish());
    assert.match(log, new RegExp(`entry ${index} cannot be read .*install version 7\\.3\\.0 or newer on this node`));
  });

  it('or that of the other nodes, where the entry names none', async () => {
    const { log } = await stopsWith(Uint8Array.of(33, 1, 2, 3));
    assert.match(log, /command type 33 is unknown.*install the version that the other nodes run/);
  });
});
