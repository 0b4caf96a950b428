/** Tests that a member does not skip a log entry of an unknown type, and that it reports which version to install. */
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

/** Appends a committed command to the log of a stopped node, as a newer version would have written it. */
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

describe('a log entry written by a newer version', () => {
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
    // The data is left intact, so the node can continue once the newer version is installed.
    assert.equal((await run(build.funknode, ['wal', 'verify', folder])).code, 0);
    return { index, log: node.log };
  }

  it('stops the node with an error that names the version to install', async () => {
    const { index, log } = await stopsWith(new ByteWriter(32).u8(NEWER_COMMAND).text('7.3.0').u8(1).finish());
    assert.match(log, new RegExp(`entry ${index} cannot be read .*install version 7\\.3\\.0 or newer on this node`));
  });

  it("stops the node with advice to install the other nodes' version if it names no version", async () => {
    const { log } = await stopsWith(Uint8Array.of(33, 1, 2, 3));
    assert.match(log, /command type 33 is unknown.*install the version that the other nodes run/);
  });
});
