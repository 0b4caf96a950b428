/** Tests large snapshots in a real data directory. See raft.md 10.5. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it } from 'node:test';
import { openDataDirectory } from '../../../src/io/storage/data-directory.ts';
import type { ClusterId, LogIndex, Term } from '../../../src/model/ids.ts';
import { EMPTY_CONFIGURATION, type SnapshotMeta } from '../../../src/model/cluster/log.ts';
import { PART_BYTES } from '../../../src/model/cluster/snapshot-parts.ts';
import { encodeSnapshotFile } from '../../../src/wire/raft/snapshot-file.ts';

it('a snapshot that is written in parts has the usual file format, and is verified and read in parts', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'funknode-parts-'));
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  const image = randomBytes(5_000_001);
  const size = image.length;
  const first = await openDataDirectory(folder);
  const meta: SnapshotMeta = {
    clusterId: 'AAAAAAAAAAAAAAAAAAAAAA' as ClusterId,
    lastLog: { term: 1 as Term, index: 9 as LogIndex },
    configuration: { ...EMPTY_CONFIGURATION, voters: [first.memberId] },
    configurationIndex: 1 as LogIndex,
  };
  await first.log.identify(meta.clusterId);
  await first.log.snapshotPart({ kind: 'write', draft: 'own', meta, size, offset: 0, bytes: new Uint8Array(9) });
  for (let offset = 0; offset < size; offset += 100_003) {
    const bytes = image.subarray(offset, offset + 100_003);
    await first.log.snapshotPart({ kind: 'write', draft: 'received', meta, size, offset, bytes });
  }
  await first.log.installSnapshot(meta, 'received');
  await first.release();
  const names = readdirSync(join(folder, 'snap'));
  assert.equal(names.length, 1, 'the unfinished draft is removed');
  const path = join(folder, 'snap', names[0] as string);
  const file = readFileSync(path);
  assert(file.equals(Buffer.concat([...encodeSnapshotFile(meta, image)])));

  const second = await openDataDirectory(folder);
  const { snapshot } = second.log.recovered;
  assert.deepEqual([snapshot?.size, snapshot?.bytes.length], [size, PART_BYTES]);
  const parts: Uint8Array[] = [];
  for (let offset = 0; offset < size; offset += PART_BYTES)
    parts.push(await second.log.snapshotPart({ kind: 'read', meta, offset }));
  await second.release();
  assert(image.equals(Buffer.concat(parts)));

  file[4_900_000] = (file[4_900_000] as number) ^ 1;
  writeFileSync(path, file);
  await assert.rejects(openDataDirectory(folder), /block checksum mismatch/);
});
