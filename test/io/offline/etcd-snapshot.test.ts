/** Tests the conversion of etcd snapshots. test/peers/etcd-migration.test.ts checks both directions against etcd. */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { compareSync } from 'bcryptjs';
import { concatBytes, fromUtf8, utf8 } from '../../../src/base/bytes.ts';
import { DecodeError } from '../../../src/base/errors.ts';
import { exportStore } from '../../../src/core/cluster/cluster.ts';
import { buildStore, summarizeStore } from '../../../src/core/kv/kv.ts';
import type { NodeId } from '../../../src/model/ids.ts';
import type { StoreChange, StoreContents } from '../../../src/model/kv/store-contents.ts';
import {
  copyDirectory,
  isEtcdSnapshot,
  readEtcdSnapshot,
  restoreBackup,
  storeEtcdSnapshot,
} from '../../../src/offline.ts';
import { type BoltEntry, viewBytes } from '../../../src/wire/etcd/bolt-format.ts';
import { BoltReader } from '../../../src/wire/etcd/bolt-reader.ts';
import { encodeBolt } from '../../../src/wire/etcd/bolt-writer.ts';
import { decodeBuckets, encodeBuckets } from '../../../src/wire/etcd/snapshot-buckets.ts';
import { budget } from '../../budget.ts';
import { tempDir } from '../../support/temp-dir.ts';

const BCRYPT = `$2a$10$${'a'.repeat(21)}e${'a'.repeat(30)}e`;
const LIMITS = { bytes: 4 * 1024 * 1024, historyBytes: 1_000_000, historyRevisions: 1_000 };
const folder = tempDir('etcd-snapshot');
let files = 0;

function put(key: string, modRevision: number, value: Uint8Array = utf8('v')): StoreChange {
  return { kind: 'put', key: utf8(key), value, createRevision: 2, modRevision, version: modRevision - 1 };
}

const CONTENTS: StoreContents = {
  revision: 5,
  compacted: 3,
  changes: [put('a', 2), put('b', 3), put('a', 4), { kind: 'delete', key: utf8('b'), modRevision: 5 }],
  leases: [{ id: '-9', ttlSeconds: 60, remainingMs: 60_000 }],
  users: [{ name: 'root', passwordHash: BCRYPT, roles: ['root'] }],
  roles: [{ name: 'reader', permissions: [{ allows: 'read', key: utf8('a'), rangeEnd: utf8('b') }] }],
  isAuthEnabled: true,
};
const SUMMARY = { revision: 5, compacted: 3, keys: 1, bytes: 66, leases: 1, users: 1, roles: 1, isAuthEnabled: true };

function newPath(): string {
  files += 1;
  return join(folder, String(files));
}

function writeFile(bytes: Uint8Array): string {
  const path = newPath();
  writeFileSync(path, bytes);
  return path;
}

function encodeDatabase(contents: Partial<StoreContents> = {}, buckets: Record<string, BoltEntry[]> = {}): Uint8Array {
  return concatBytes(encodeBolt({ ...encodeBuckets({ ...CONTENTS, ...contents }), ...buckets }));
}

function withChecksum(database: Uint8Array): Uint8Array {
  return concatBytes([database, createHash('sha256').update(database).digest()]);
}

function writeSnapshot(...args: Parameters<typeof encodeDatabase>): string {
  return writeFile(withChecksum(encodeDatabase(...args)));
}

function openBolt(bytes: Uint8Array): BoltReader {
  return new BoltReader({ size: bytes.length, read: (offset, length) => bytes.slice(offset, offset + length) });
}

function metaBucket(values: Record<string, string>): { meta: BoltEntry[] } {
  return { meta: Object.entries(values).map(([key, value]) => ({ key: utf8(key), value: utf8(value) })) };
}

function revisionText(revision: number): string {
  return `${'\0'.repeat(7)}${String.fromCharCode(revision)}_${'\0'.repeat(8)}`;
}

function assertRejected(path: string, message: RegExp): void {
  assert.throws(() => readEtcdSnapshot(path), { code: 'FUNK_BAD_BACKUP', exitCode: 65, message });
}

describe('reading an etcd snapshot', () => {
  it('accepts the metadata of etcd 3.5, 3.6 and 3.7, and rejects an unknown storage version', () => {
    const since35 = {
      confState: '{"voters":[1]}',
      consistent_index: '\0'.repeat(8),
      finishedCompactRev: revisionText(3),
    };
    for (const version of [undefined, '', '3.5.0', '3.6.0', '3.7.0']) {
      const meta = metaBucket({
        ...since35,
        ...(version !== undefined && { storageVersion: version }),
        term: '\0'.repeat(8),
      });
      assert.deepEqual(readEtcdSnapshot(writeSnapshot({}, meta)).etcd, SUMMARY);
    }
    assertRejected(
      writeSnapshot({}, metaBucket({ storageVersion: '4.0.0' })),
      /storage version "4.0.0" is not supported/,
    );
  });

  it('completes an interrupted compaction, even if it removed the newest revision', () => {
    const meta = metaBucket({ finishedCompactRev: revisionText(2), scheduledCompactRev: revisionText(9) });
    assert.deepEqual(readEtcdSnapshot(writeSnapshot({}, meta)).etcd, { ...SUMMARY, revision: 9, compacted: 9 });
  });

  it('accepts a deletion whose key was compacted, which etcd keeps since 3.5.16', async () => {
    const changes = [put('a', 2), { kind: 'delete', key: utf8('gone'), modRevision: 3 } as const];
    const snapshot = readEtcdSnapshot(writeSnapshot({ changes }));
    assert.deepEqual(snapshot.etcd, { ...SUMMARY, revision: 3 });
    assert.equal((await restoreBackup(newPath(), snapshot)).kind, 'begun');
  });

  it('rejects truncated and damaged files, and a database without a checksum', () => {
    const whole = withChecksum(encodeDatabase());
    for (const size of [20, 32, 100, 4_096, whole.length - 32, whole.length - 1])
      assertRejected(writeFile(whole.subarray(0, size)), /truncated or a copy of member\/snap\/db/);
    assertRejected(writeFile(whole.subarray(0, whole.length - 4_096)), /SHA-256 mismatch/);
    assertRejected(writeFile(whole.with(13_000, 1)), /SHA-256 mismatch/);
    assertRejected(writeFile(withChecksum(encodeDatabase().subarray(0, 8_192))), /needs \d+ bytes, but has 8192/);
    assertRejected(writeFile(withChecksum(concatBytes(encodeBolt({ other: [] })))), /does not belong to etcd/);
    assert.equal(isEtcdSnapshot(writeFile(new Uint8Array(0))), false);
    assert.throws(() => isEtcdSnapshot(newPath()), /ENOENT/);
  });

  it('names the user or lease that it cannot restore', () => {
    const users = [{ name: 'u'.repeat(200), passwordHash: '', roles: [] }];
    assertRejected(writeSnapshot({ users }), /user "u+" cannot be restored: .*name is too long/);
    const slow = [{ name: 'slow', passwordHash: `$2a$17$${'a'.repeat(53)}`, roles: [] }];
    assertRejected(writeSnapshot({ users: slow }), /user "slow" cannot be restored: .*bcrypt cost above 16/);
    assertRejected(writeSnapshot({ users: [] }), /authentication cannot be restored: .*root user/);
    assertRejected(
      writeSnapshot({ leases: [{ id: '3', ttlSeconds: -1, remainingMs: 0 }] }),
      /lease 3 with a TTL of -1 s/,
    );
  });

  it('throws only DecodeError if the database itself is damaged', () => {
    const changes = Array.from({ length: 30 }, (_, i) => put(`key${i % 7}`, i + 2, new Uint8Array(i * 9).fill(1)));
    const database = encodeDatabase({ changes });
    const positions = [...database.keys()].filter((at) => at % 4_096 < 130);
    let rejected = 0;
    for (const at of positions.filter((_, i) => i % budget({ quick: 11, full: 3, long: 1 }) === 0))
      for (const byte of [0, 3, 0xff]) {
        try {
          buildStore(decodeBuckets(openBolt(database.with(at, byte))), LIMITS);
        } catch (error) {
          assert.ok(error instanceof DecodeError, `byte ${at} = ${byte}: ${String(error)}`);
          rejected += 1;
        }
      }
    assert.ok(rejected > 50);
  });

  it('rejects a page that refers to itself', () => {
    const entries = Array.from({ length: 9 }, (_, i) => ({ key: Uint8Array.of(i), value: new Uint8Array(1_500) }));
    const pages = encodeBolt({ key: entries });
    const branch = viewBytes(pages.at(-2) as Uint8Array);
    branch.setUint32(24, branch.getUint32(0, true), true);
    assert.throws(() => [...openBolt(concatBytes(pages)).entries('key')], /referenced twice/);
  });
});

describe('building a store', () => {
  it('keeps the newest history that fits, and does not count current values as history', () => {
    const value = new Uint8Array(99_935);
    const distinct = Array.from({ length: 30 }, (_, i) => put(`k${i}`, i + 2, value));
    const overwritten = Array.from({ length: 30 }, (_, i) => put('k', i + 2, value));
    const compactedWith = (changes: StoreChange[], limits = LIMITS): number =>
      summarizeStore(buildStore({ ...CONTENTS, revision: 31, compacted: 1, changes }, limits)).compacted;
    assert.equal(compactedWith(distinct), 1);
    assert.equal(compactedWith(overwritten), 21);
    assert.equal(compactedWith(distinct, { ...LIMITS, historyRevisions: 5 }), 26);
  });

  it('merges the permissions that a role has for the same range', () => {
    const range = { key: utf8('a'), rangeEnd: utf8('b') };
    const roles = [
      {
        name: 'r',
        permissions: [
          { allows: 'read', ...range },
          { allows: 'write', ...range },
        ],
      },
    ] as const;
    const { auth } = buildStore({ ...CONTENTS, roles }, LIMITS);
    assert.deepEqual(auth.view.roles[0]?.permissions, [{ allows: 'readWrite', ...range }]);
  });

  it('rejects more data than a store can hold, and stops reading if it is far more', () => {
    const value = new Uint8Array(1024 * 1024);
    const buildWith = (length: number) => (): unknown => {
      const changes = Array.from({ length }, (_, i) => put(`k${i}`, i + 2, value));
      return buildStore({ ...CONTENTS, revision: length + 1, changes }, LIMITS);
    };
    assert.doesNotThrow(buildWith(3));
    assert.throws(buildWith(4), /: its keys and values take 5 MiB, but the limit is 4 MiB: delete keys in etcd/);
    assert.throws(buildWith(100), /at revision 7, its keys and values take 7 MiB/);
  });
});

describe('restoring an etcd snapshot', () => {
  it('raises the revisions, unless it is asked to keep them', async () => {
    const snapshot = readEtcdSnapshot(writeSnapshot(), { clusterName: 'moved' });
    const kept = newPath();
    const raised = newPath();
    await restoreBackup(kept, snapshot, { raiseRevisions: false });
    await restoreBackup(raised, snapshot);
    const first = await copyDirectory(kept);
    const second = await copyDirectory(raised);
    assert.equal(first.clusterName, 'moved');
    assert.equal(exportStore(first.image).revision, 5);
    assert.ok(exportStore(second.image).revision > 1e13);
    for (const { image } of [first, second])
      assert.deepEqual(
        Array.from(exportStore(image).changes, (kv) => [fromUtf8(kv.key), kv.modRevision]),
        [['a', 4]],
      );
  });

  it('derives the same cluster on every peer', async () => {
    const path = writeSnapshot();
    const peers = ['n1', 'n2'] as NodeId[];
    const clusterIds = new Set<string | undefined>();
    for (const nodeId of peers) {
      const outcome = await restoreBackup(newPath(), readEtcdSnapshot(path), { nodeId, peers });
      clusterIds.add(outcome.kind === 'begun' ? outcome.clusterId : assert.fail('not begun'));
    }
    assert.equal(clusterIds.size, 1);
  });
});

describe('writing an etcd snapshot', () => {
  for (const passwordHash of ['scrypt-hash', ''])
    it(`keeps authentication enabled, and gives root a new password in place of "${passwordHash}"`, async () => {
      const users = [{ name: 'root', passwordHash, roles: ['root'] }];
      const path = newPath();
      const rootPasswordFile = `${path}.root-password`;
      const exported = await storeEtcdSnapshot(path, readEtcdSnapshot(writeSnapshot({ users })));
      const store = { ...SUMMARY, compacted: 5, isAuthEnabled: true };
      assert.deepEqual(exported, { store, withoutPassword: [], rootPasswordFile });
      const [root] = exportStore(readEtcdSnapshot(path).image).users;
      assert.ok(compareSync(readFileSync(rootPasswordFile, 'utf8').trim(), root?.passwordHash ?? ''));
      if (process.platform !== 'win32') assert.equal(statSync(rootPasswordFile).mode & 0o777, 0o600);
    });

  it('never overwrites a file', async () => {
    const path = writeSnapshot();
    await assert.rejects(storeEtcdSnapshot(path, readEtcdSnapshot(path)), { code: 'FUNK_BACKUP_EXISTS' });
  });
});
