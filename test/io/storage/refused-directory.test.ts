/**
 * Tests that a data directory is rejected if part of it is missing or it belongs to another cluster, and how it can be
 * recovered.
 */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import type { LogIndex, NodeId, Term } from '../../../src/model/ids.ts';
import { type DataDirectory, openDataDirectory } from '../../../src/io/storage/data-directory.ts';
import { DamagedLogError, IdentityMismatchError } from '../../../src/io/storage/disk-errors.ts';
import { inspectDirectory, requireNodeData, setAside } from '../../../src/io/offline/offline-recovery.ts';
import { CurrentStorage } from '../../../src/io/storage/current-storage.ts';
import { encodeCommand } from '../../../src/wire/command/command.ts';
import { encodeConfiguration } from '../../../src/wire/raft/entry.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { CLUSTER, CONFIGURATION } from './log-model.ts';
import { refusal } from './refusal.ts';

const root: string = tempDir('refused');
const term = 1 as Term;
let folders = 0;

function newPath(): string {
  folders += 1;
  return join(root, String(folders));
}

/** Writes the data of a member of a cluster with the given name. */
async function writeMember(path: string, clusterName: string): Promise<void> {
  const directory: DataDirectory = await openDataDirectory(path, { nodeId: 'n1' as NodeId, segmentBytes: 64 * 1024 });
  await directory.log.identify(CLUSTER);
  const voters = encodeConfiguration({ ...CONFIGURATION, voters: [directory.memberId] });
  const creation = encodeCommand({ kind: 'create', clusterName, createdMs: 1, shardCount: 10 });
  await directory.log.persist({
    batchSeq: 1,
    underTerm: term,
    hardState: { term, vote: directory.memberId },
    entries: [
      { index: 1 as LogIndex, term, kind: 'config', data: voters },
      { index: 2 as LogIndex, term, kind: 'command', data: creation },
    ],
  });
  await directory.release();
}

/** Returns the contents of every file, except the lock. */
function filesIn(path: string): Map<string, Buffer> {
  const names = readdirSync(path, { recursive: true, encoding: 'utf8' });
  const files = names.filter((name) => !name.startsWith('LOCK') && statSync(join(path, name)).isFile());
  return new Map(files.map((name) => [name, readFileSync(join(path, name))]));
}

describe('a data directory', () => {
  for (const [part, damage] of [
    ['IDENTITY', 'gone'],
    ['IDENTITY', 'garbage'],
    ['CLUSTER', 'gone'],
  ] as const) {
    it(`R-1: is rejected with 65 and left unchanged on every start if ${part} is ${damage}, and becomes a new member once set aside`, async () => {
      const path = newPath();
      await writeMember(path, 'a');
      if (damage === 'gone') rmSync(join(path, part));
      else writeFileSync(join(path, part), 'garbage');
      const before = filesIn(path);
      for (let i = 0; i < 2; i++) {
        const error = await refusal(openDataDirectory(path), DamagedLogError);
        assert.equal(error.exitCode, 65);
        assert.match(error.message, new RegExp(`${part}(: it is missing| is damaged).*set the data aside`));
      }
      assert.deepEqual(filesIn(path), before);
      assert.throws(() => inspectDirectory(path), DamagedLogError);
      requireNodeData(path);
      const wal = readdirSync(join(path, 'wal')).map((name) => readFileSync(join(path, 'wal', name)));
      const aside = await setAside(path);
      assert.equal(aside.nodeId, part === 'IDENTITY' ? undefined : 'n1');
      const moved = readdirSync(join(aside.path, 'wal')).map((name) => readFileSync(join(aside.path, 'wal', name)));
      assert.deepEqual(moved, wal);
      const named = part === 'IDENTITY' ? { nodeId: 'n1' as NodeId } : {};
      const again = await openDataDirectory(path, named);
      assert.ok(again.isNew && again.nodeId === 'n1', 'under the name that was readable, or is told');
      await again.release();
      await assert.rejects(setAside(newPath()), { code: 'FUNK_NOTHING_TO_RECOVER' });
    });
  }

  it('is rejected with 78, and its data is left unchanged, if it belongs to a cluster with a different name', async () => {
    const path = newPath();
    await writeMember(path, 'a');
    const settings = { inMemory: false, dataDir: path, dataRoot: root, nodeId: undefined, idPrefix: '' };
    // The name is in the log, and opening the log preallocates space, so trailing zeros are ignored.
    const contents = (): Buffer[] =>
      [...filesIn(path).values()].map((bytes) => bytes.subarray(0, bytes.findLastIndex(Boolean) + 1));
    const before = contents();
    const error = await refusal(CurrentStorage.open({ ...settings, clusterName: 'b' }), IdentityMismatchError);
    assert.equal(error.exitCode, 78);
    assert.deepEqual(contents(), before);
    assert.match(error.message, /belongs to cluster "a", not to "b": start the node with --cluster-name a/);
    await (await CurrentStorage.open({ ...settings, clusterName: 'a' })).release();
  });
});
