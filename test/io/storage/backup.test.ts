/**
 * Tests that backup files are self-verifying, never overwrite a file, and are restored only into an empty directory.
 * See raft.md 14, R-4 and R-5.
 */
import assert from 'node:assert/strict';
import { mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { concatBytes, utf8 } from '../../../src/base/bytes.ts';
import { logOfNewCluster } from '../../../src/core/cluster/identity/cluster-creation.ts';
import { copyOfLog, forcedState, logOfCopy } from '../../../src/core/cluster/replica/recovered-state.ts';
import { ReplicatedState } from '../../../src/core/cluster/replica/replicated-state.ts';
import type { Backup } from '../../../src/model/cluster/backup.ts';
import { type ClusterId, memberId, type NodeId, type DataId, type LogIndex } from '../../../src/model/ids.ts';
import type { Entry } from '../../../src/model/cluster/log.ts';
import {
  BackupExistsError,
  BadBackupError,
  storeBackup,
  storeInParts,
  verifyInParts,
  verifyBackup,
  withBackupInParts,
} from '../../../src/io/storage/backup-store.ts';
import { readDirectory } from '../../../src/io/storage/data-directory.ts';
import { DirectoryUnusableError } from '../../../src/io/storage/disk-errors.ts';
import { NotAPeerError, NothingToRecoverError } from '../../../src/io/offline/new-cluster.ts';
import {
  copyDirectory,
  copyDirectoryInParts,
  forceNewCluster,
  inspectDirectory,
  restoreBackup,
  restoreBackupInParts,
  setAside,
} from '../../../src/io/offline/offline-recovery.ts';
import { type BackupFile, decodeBackup, encodeBackup, encodePaddedBackup } from '../../../src/wire/raft/backup-file.ts';
import { encodeKvCommand } from '../../../src/wire/command/command.ts';
import { encodeKvItem, type KvItem } from '../../../src/wire/kv/batch.ts';
import { FormatFault } from '../../../src/wire/raft/format-fault.ts';
import { PART_BYTES, WHOLE_PARTS_MAX } from '../../../src/model/cluster/snapshot-parts.ts';
import { tempDir } from '../../support/temp-dir.ts';

const root: string = tempDir('backup');
let files = 0;

function newPath(): string {
  files += 1;
  return join(root, String(files));
}

const REPLACE = { replace: true };
const N1 = 'n1' as NodeId;
const CLUSTER = 'OOOOOOOOOOOOOOOOOOOOOA' as ClusterId;

/** Returns the backup of a cluster whose clients have made the given requests. */
function sample(asked: readonly KvItem[] = []): Backup {
  const creation = { clusterName: 'demo', createdMs: 1_700_000_000_000, shardCount: 64 };
  const log = logOfNewCluster(memberId(N1, '0123456789abcdef' as DataId), creation);
  const { index, term } = log.entries.at(-1) as Entry;
  const data = encodeKvCommand(
    1_700_000_000_000,
    asked.map((item) => encodeKvItem(item)),
  );
  const written: Entry[] = asked.length === 0 ? [] : [{ index: (index + 1) as LogIndex, term, kind: 'command', data }];
  const copy = copyOfLog({ ...log, entries: [...log.entries, ...written] }, CLUSTER);
  assert.ok(copy !== undefined);
  return { ...copy, uncertain: 0, takenBy: N1, takenAt: 1_750_000_000_000, ledBy: 'n2' as NodeId };
}

function bytesOf(backup: Backup): Uint8Array {
  return concatBytes([...encodeBackup(backup)]);
}

async function stored(): Promise<{ path: string; backup: BackupFile }> {
  const path = newPath();
  return { path, backup: await storeBackup(path, encodeBackup(sample())) };
}

describe('a backup file', () => {
  it('decodes to the backup that it was encoded from', () => {
    const { sha256, ...read } = decodeBackup(bytesOf(sample())) as BackupFile;
    assert.deepEqual(read, sample());
    assert.equal(sha256.length, 32);
  });

  it('detects any flipped bit, truncation or trailing data, including in the format for etcd clients', () => {
    for (const whole of [bytesOf(sample()), concatBytes([...encodePaddedBackup(sample()).pieces])]) {
      for (let at = 0; at < whole.length; at++) {
        const harmed = whole.slice();
        harmed[at] = (harmed[at] as number) ^ (1 << (at % 8));
        const read = decodeBackup(harmed);
        assert.ok(read instanceof FormatFault || read === 'newer', `byte ${at}`);
        assert.ok(decodeBackup(whole.subarray(0, at)) instanceof FormatFault, `cut at ${at}`);
      }
      assert.ok(decodeBackup(concatBytes([whole, new Uint8Array(1)])) instanceof FormatFault);
    }
  });

  it('is stored atomically, and never overwrites a file', async () => {
    const { path } = await stored();
    const before = readFileSync(path);
    await assert.rejects(storeBackup(path, encodeBackup(sample())), BackupExistsError);
    assert.deepEqual(readFileSync(path), before);
    const cut = newPath();
    await assert.rejects(storeBackup(cut, [...encodeBackup(sample())].slice(0, -1)), BadBackupError);
    const broken = (function* (): Generator<Uint8Array> {
      yield new Uint8Array(10);
      throw new Error('the connection was lost');
    })();
    await assert.rejects(storeBackup(cut, broken), /the connection was lost/);
    assert.deepEqual(
      readdirSync(root).filter((name) => name.includes('.part') || join(root, name) === cut),
      [],
    );
  });

  it('is verified in parts with the same result, and is not kept if it is damaged or unusable', async () => {
    const whole = bytesOf(sample());
    for (const bytes of [whole, concatBytes([...encodePaddedBackup(sample()).pieces])]) {
      const path = newPath();
      const { image, ...summary } = await storeInParts(path, [bytes]);
      const { image: wanted, ...described } = await verifyBackup(path);
      assert.deepEqual([summary, image.length], [described, wanted.length]);
    }
    const flipped = whole.map((byte, at) => (at === whole.length - 100 ? byte ^ 1 : byte));
    const unusable = [{ image: new Uint8Array([9, 9]) }, { image: new Uint8Array() }, { mapVersion: 7 as LogIndex }];
    for (const bytes of [flipped, whole.subarray(0, -1), ...unusable.map((one) => bytesOf({ ...sample(), ...one }))]) {
      const path = newPath();
      await assert.rejects(storeInParts(path, [bytes]), BadBackupError);
      writeFileSync(path, bytes, { flag: 'wx' });
      assert.throws(() => verifyInParts(path, { keepsKeys: true }), BadBackupError);
    }
  });

  it("is not kept if a value differs from the store's digest, although the file's checksums match", async () => {
    const operation = { kind: 'put', key: utf8('color'), value: utf8('green'), prevKv: false } as const;
    const backup = sample([{ kind: 'store', operation }]);
    const image = Buffer.from(backup.image);
    image.write('G', image.indexOf('green'));
    await assert.rejects(storeInParts(newPath(), [bytesOf({ ...backup, image })]), /do not match its checksum/);
  });

  it("is not restored if a value differs from the store's digest", async () => {
    const operation = { kind: 'put', key: utf8('color'), value: utf8('green'), prevKv: false } as const;
    const backup = sample([{ kind: 'store', operation }]);
    const image = Buffer.from(backup.image);
    image.write('G', image.indexOf('green'));
    const [path, folder] = [newPath(), newPath()];
    writeFileSync(path, bytesOf({ ...backup, image }));
    const restoring = withBackupInParts(path, (scanned) => restoreBackupInParts(folder, scanned, REPLACE));
    await assert.rejects(restoring, { code: 'FUNK_BAD_BACKUP', message: /do not match its checksum/ });
    assert.equal(readDirectory(folder).identity, undefined);
  });

  it('is restored and recovered in parts to the same bytes as in memory', async () => {
    const puts = Array.from({ length: 20 }, (_, at): KvItem => {
      const value = new Uint8Array(300_000).fill(at);
      return { kind: 'store', operation: { kind: 'put', key: utf8(`key/${at % 17}`), value, prevKv: false } };
    });
    const [path, folder] = [newPath(), newPath()];
    const backup = await storeBackup(path, encodeBackup(sample(puts)));
    const [first, second] = [new Date('2027-02-01T00:00:00Z'), new Date('2027-03-01T00:00:00Z')];
    await withBackupInParts(path, (scanned) =>
      restoreBackupInParts(folder, scanned, { ...REPLACE, tokenFloor: first }),
    );
    const restored = readDirectory(folder);
    const imageOf = ({ log }: typeof restored): Buffer => Buffer.from(log.snapshot?.bytes ?? []);
    assert.ok(imageOf(restored).equals(forcedState(logOfCopy(backup), backup.meta.clusterId, first.getTime()).image));
    await forceNewCluster(folder, undefined, { tokenFloor: second });
    const { image } = forcedState(restored.log, restored.clusterId, second.getTime());
    assert.ok(image.length > WHOLE_PARTS_MAX * PART_BYTES);
    assert.ok(imageOf(readDirectory(folder)).equals(image));
  });

  it('has the same content whether a stopped node is copied in parts or as a whole', async () => {
    const { backup } = await stored();
    const folder = newPath();
    await restoreBackup(folder, backup, REPLACE);
    const copied = await storeBackup(newPath(), encodeBackup(await copyDirectoryInParts(folder)));
    assert.deepEqual(new Uint8Array(copied.image), (await copyDirectory(folder)).image);
  });

  it('is rejected if its state cannot be decoded, even with valid checksums', async () => {
    const path = newPath();
    writeFileSync(path, bytesOf({ ...sample(), image: new Uint8Array([9, 9]) }));
    await assert.rejects(verifyBackup(path), BadBackupError);
    writeFileSync(path, 'no backup');
    await assert.rejects(verifyBackup(path), /not a backup/);
  });
});

describe('a restore', () => {
  it('R-5: starts a new cluster above the old one’s log index, with one voter that has a new data ID', async () => {
    const { backup } = await stored();
    const folder = newPath();
    const outcome = await restoreBackup(folder, backup, REPLACE);
    assert.ok(outcome.kind === 'begun');
    const found = inspectDirectory(folder);
    assert.notEqual(found.clusterId, CLUSTER);
    assert.equal(found.clusterId, outcome.clusterId);
    assert.equal(found.last.index, outcome.firstIndex);
    assert.ok(found.last.index > backup.meta.lastLog.index);
    assert.deepEqual(found.configuration.voters, [memberId(N1, found.stamp)]);
    assert.notEqual(found.stamp, '0123456789abcdef');
    assert.deepEqual(found.founding, { clusterName: 'demo', createdMs: 1_700_000_000_000, shardCount: 64 });
    assert.equal(found.uncertain, 0);
  });

  it('R-5: recovers what etcd clients wrote, including keys with their revisions and leases, and users', async () => {
    const write = { kind: 'put', key: utf8('a'), value: utf8('1'), prevKv: false } as const;
    const wanted = sample([
      { kind: 'grantLease', id: '7', ttlSeconds: 600 },
      { kind: 'store', operation: write },
      { kind: 'store', operation: { ...write, lease: '7' } },
      { kind: 'auth', change: { kind: 'addUser', user: 'ann', passwordHash: '' } },
    ]);
    const path = newPath();
    const folder = newPath();
    await restoreBackup(folder, await storeBackup(path, encodePaddedBackup(wanted).pieces), REPLACE);
    const { snapshot } = readDirectory(folder).log;
    assert.ok(snapshot !== undefined);
    const state = new ReplicatedState();
    state.restore(snapshot.meta, snapshot.bytes);
    const { kv } = state;
    const reply = kv.range({ key: utf8('a'), rangeEnd: utf8(''), limit: 0, keysOnly: false, countOnly: false });
    assert.ok(reply.kind === 'done' && reply.result.kind === 'range');
    const expected = { key: utf8('a'), value: utf8('1'), createRevision: 2, modRevision: 3, version: 2, lease: '7' };
    assert.deepEqual(reply.result.kvs, [expected]);
    assert.ok(kv.revision > 3 && kv.compacted === kv.revision);
    assert.deepEqual(kv.leases(), [{ id: '7', ttlSeconds: 600, remainingMs: 600_000 }]);
    assert.deepEqual(kv.auth.users, [{ name: 'ann', passwordHash: '', roles: [], since: 2 }]);
  });

  it('rejects a non-empty directory, and creates nothing in it', async () => {
    const { backup } = await stored();
    const folder = newPath();
    await restoreBackup(folder, backup, REPLACE);
    const before = inspectDirectory(folder);
    await assert.rejects(restoreBackup(folder, backup, REPLACE), DirectoryUnusableError);
    assert.deepEqual(inspectDirectory(folder), before);
    const foreign = newPath();
    mkdirSync(foreign);
    writeFileSync(join(foreign, 'notes.txt'), 'mine');
    await assert.rejects(
      restoreBackup(foreign, backup, REPLACE),
      /contains notes\.txt, and a restore never overwrites data/,
    );
    assert.deepEqual(readdirSync(foreign), ['notes.txt']);
    mkdirSync(join(folder, 'tls'));
    writeFileSync(join(folder, 'SECURING'), 'refused\n');
    await setAside(folder);
    assert.equal((await restoreBackup(folder, backup, REPLACE)).kind, 'begun', 'what was set aside is no data');
    assert.ok(readdirSync(folder).includes('tls'), 'the certificates of the node go on');
  });

  it('produces one cluster when several nodes use the same peer list in any order', async () => {
    const { backup } = await stored();
    const begun = await Promise.all(
      [
        ['n1', 'n3', 'n2'],
        ['n2', 'n1', 'n3'],
        ['n3', 'n2', 'n1'],
      ].map(async (peers) => {
        const folder = newPath();
        const nodeId = peers[0] as NodeId;
        await restoreBackup(folder, backup, { ...REPLACE, nodeId, peers: peers as NodeId[] });
        return inspectDirectory(folder);
      }),
    );
    assert.equal(new Set(begun.map(({ clusterId }) => clusterId)).size, 1);
    assert.equal(new Set(begun.map(({ configuration }) => configuration.voters.join())).size, 1);
    for (const { configuration, nodeId, stamp } of begun)
      assert.ok(configuration.voters.includes(memberId(nodeId, stamp)));
    const other = await restoreBackup(newPath(), backup, { ...REPLACE, nodeId: N1, peers: ['n1', 'n2'] as NodeId[] });
    assert.ok(other.kind === 'begun' && other.clusterId !== begun[0]?.clusterId, 'another list is another cluster');
    const stranger = restoreBackup(newPath(), backup, { ...REPLACE, nodeId: 'n9' as NodeId, peers: [N1] });
    await assert.rejects(stranger, NotAPeerError);
  });
});

describe('a forced cluster', () => {
  it('R-4: reports how many of its entries the old cluster may never have committed', async () => {
    const { backup } = await stored();
    const folder = newPath();
    await restoreBackup(folder, { ...backup, uncertain: 1 }, REPLACE);
    const doubtful = await restoreBackup(newPath(), { ...backup, uncertain: 1 }, REPLACE);
    assert.ok(doubtful.kind === 'begun' && doubtful.uncertain === 1);
    const sure = await forceNewCluster(folder);
    assert.ok(sure.kind === 'begun' && sure.uncertain === 0, 'what was restored is certain from then on');
  });

  it('R-4: starts once on each of several survivors, from the same copy', async () => {
    const { backup } = await stored();
    const folders = await Promise.all(
      ['n1', 'n2'].map(async (id) => {
        const folder = newPath();
        await restoreBackup(folder, backup, { ...REPLACE, nodeId: id as NodeId });
        return folder;
      }),
    );
    const path = newPath();
    const furthest = await storeBackup(path, encodeBackup(await copyDirectory(folders[0] as string)));
    const shared = { peers: ['n1', 'n2'] as NodeId[], backup: furthest };
    for (const folder of folders) assert.equal((await forceNewCluster(folder, shared)).kind, 'begun');
    const [one, two] = folders.map(inspectDirectory);
    assert.equal(one?.clusterId, two?.clusterId);
    assert.deepEqual(one?.configuration, two?.configuration);
    assert.equal(one?.configuration.voters.length, 2);
    assert.ok(Number(one?.last.index) > Number(two?.last.index), 'only the first of them can be elected');
    assert.ok(Number(two?.last.index) > furthest.meta.lastLog.index);
    await assert.rejects(forceNewCluster(folders[0] as string, shared), NothingToRecoverError);
  });

  it('is completed by rerunning a command that was interrupted after its commit point', async () => {
    const { backup } = await stored();
    const folder = newPath();
    await restoreBackup(folder, backup, REPLACE);
    // Simulate a crash right after the decision was recorded, when the new data is prepared and the old data is still
    // in place.
    const other = newPath();
    await restoreBackup(other, backup, { ...REPLACE, nodeId: N1 });
    const wanted = inspectDirectory(other).clusterId;
    mkdirSync(join(folder, 'incoming'));
    for (const name of ['IDENTITY', 'CLUSTER', 'wal', 'snap'])
      renameSync(join(other, name), join(folder, 'incoming', name));
    writeFileSync(join(folder, 'ASIDE'), 'replace then\n');
    assert.throws(() => inspectDirectory(folder), /was interrupted while moving the data in .*: run the command again/);
    const outcome = await forceNewCluster(folder);
    assert.ok(outcome.kind === 'finished');
    assert.equal(outcome.now.clusterId, wanted);
    assert.deepEqual(readdirSync(join(folder, 'quarantine', 'then')).sort(), ['CLUSTER', 'IDENTITY', 'snap', 'wal']);
  });
});
