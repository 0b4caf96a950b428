/**
 * Reads and writes the files of `etcdctl snapshot save`, which consist of etcd's database and its SHA-256. See
 * migrating.md.
 */
import { createHash } from 'node:crypto';
import { closeSync, fstatSync, openSync, readSync, statSync } from 'node:fs';
import { bytes, checkCall, fields, text } from '../../base/arguments.ts';
import { concatBytes, equalBytes, utf8 } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import { type NewCluster, exportStore, importStore } from '../../core/cluster/cluster.ts';
import type { Backup } from '../../model/cluster/backup.ts';
import type { ClusterId, NodeId } from '../../model/ids.ts';
import type { StoreSummary } from '../../model/kv/store-contents.ts';
import { META } from '../../wire/etcd/bolt-format.ts';
import { BoltReader, type ByteSource, startsLikeBolt } from '../../wire/etcd/bolt-reader.ts';
import { encodeBolt } from '../../wire/etcd/bolt-writer.ts';
import { decodeBuckets, encodeBuckets } from '../../wire/etcd/snapshot-buckets.ts';
import type { BackupFile } from '../../wire/raft/backup-file.ts';
import { errnoOf } from '../platform/system-error.ts';
import { BadBackupError, storeVerified } from '../storage/backup-store.ts';
import { DiskFailedError } from '../storage/disk-errors.ts';
import { usersForEtcd } from './etcd-users.ts';

const SHA256_BYTES = 32;
/** The size of the database is a multiple of this, which is how etcd detects the checksum that follows it. */
const BLOCK_BYTES = 512;
const CHUNK_BYTES = 1024 * 1024;
const PAGES_PER_WRITE = 256;
const CLUSTER_ID_BYTES = 16;

/** An etcd snapshot that was converted to a backup, which `restoreBackup` accepts. */
export interface EtcdSnapshot extends BackupFile {
  /** What the restored store will contain. */
  readonly etcd: StoreSummary;
}

export interface EtcdExport {
  /** What the snapshot contains. */
  readonly store: StoreSummary;
  /** The users whose password hash etcd cannot verify. They are exported without a password. */
  readonly withoutPassword: readonly string[];
  /** The file with the new password of `root`, if it needed one. Only its owner can read it. */
  readonly rootPasswordFile?: string;
}

export function isFromEtcd(backup: Omit<BackupFile, 'image'>): backup is EtcdSnapshot {
  return 'etcd' in backup;
}

/** Returns true if the path is a regular file that starts like an etcd snapshot. Throws `DiskFailedError`. */
export function isEtcdSnapshot(path: string): boolean {
  checkCall({ path: text }, path);
  // A backup can be read from a pipe, which must not be opened twice.
  if (!attempt(path, () => statSync(path)).isFile()) return false;
  return withFile(path, (file) => startsLikeBolt(file.read(0, Math.min(file.size, META.end))));
}

/** Throws `BadBackupError` or `DiskFailedError`. */
export function convertEtcdSnapshot(
  path: string,
  settings: Omit<NewCluster, 'createdMs'>,
  takenBy: NodeId,
): EtcdSnapshot {
  const creation = { ...settings, createdMs: Date.now() };
  return withFile(path, (file) => {
    try {
      const sha256 = verifyChecksum(file);
      const clusterId = Buffer.from(sha256.subarray(0, CLUSTER_ID_BYTES)).toString('base64url') as ClusterId;
      const contents = decodeBuckets(new BoltReader({ ...file, size: file.size - SHA256_BYTES }));
      const { copy, store } = importStore(contents, clusterId, creation);
      return { ...copy, takenBy, takenAt: creation.createdMs, sha256, etcd: store };
    } catch (cause) {
      if (!(cause instanceof DecodeError)) throw cause;
      throw new BadBackupError(`the etcd snapshot ${path} cannot be restored: ${cause.message}`, { cause });
    }
  });
}

function verifyChecksum(file: ByteSource): Uint8Array {
  const size = file.size - SHA256_BYTES;
  if (size % BLOCK_BYTES !== 0 || size <= 0)
    throw new DecodeError(
      'it does not end with a checksum, so it is either truncated or a copy of member/snap/db: create it with `etcdctl snapshot save`',
    );
  const hash = createHash('sha256');
  for (let at = 0; at < size; at += CHUNK_BYTES) hash.update(file.read(at, Math.min(CHUNK_BYTES, size - at)));
  const sha256 = file.read(size, SHA256_BYTES);
  if (!equalBytes(sha256, hash.digest())) throw new DecodeError('SHA-256 mismatch: the file is damaged or truncated');
  return sha256;
}

/**
 * Writes the keys, leases, users and roles of a backup to a file that etcd can restore. Keys keep their revisions, but
 * history is omitted. Authentication stays enabled if it is in the backup, as in every secured cluster. If `root` then has
 * no password that etcd can verify, it gets a random one, which is written to `<path>.root-password`. Rejects like
 * `storeBackup`.
 */
export async function storeEtcdSnapshot(path: string, backup: Backup): Promise<EtcdExport> {
  checkCall({ path: text, backup: fields({ image: bytes }) }, path, backup);
  const contents = exportStore(backup.image);
  const { users, withoutPassword, rootPassword } = await usersForEtcd(contents);
  const pages = encodeBolt(encodeBuckets({ ...contents, users }));
  const { clusterName, shardCount, takenBy } = backup;
  const rootPasswordFile = `${path}.root-password`;
  const store = await storeVerified(path, withChecksum(pages), async (draft) => {
    const { etcd } = convertEtcdSnapshot(draft, { clusterName, shardCount }, takenBy);
    // The password is stored first, because nobody could administer the snapshot without it.
    if (rootPassword !== undefined) await storeVerified(rootPasswordFile, [utf8(`${rootPassword}\n`)], () => undefined);
    return etcd;
  });
  return { store, withoutPassword, ...(rootPassword === undefined ? {} : { rootPasswordFile }) };
}

function* withChecksum(pages: readonly Uint8Array[]): Generator<Uint8Array, void> {
  const hash = createHash('sha256');
  for (let at = 0; at < pages.length; at += PAGES_PER_WRITE) {
    const chunk = concatBytes(pages.slice(at, at + PAGES_PER_WRITE));
    hash.update(chunk);
    yield chunk;
  }
  yield hash.digest();
}

function withFile<T>(path: string, use: (file: ByteSource) => T): T {
  const fd = attempt(path, () => openSync(path, 'r'));
  const read = (offset: number, length: number): Uint8Array => {
    const into = new Uint8Array(length);
    for (let done = 0; done < length;) {
      const count = attempt(path, () => readSync(fd, into, done, length - done, offset + done));
      if (count === 0) throw new BadBackupError(`${path} was truncated while it was being read`);
      done += count;
    }
    return into;
  };
  try {
    return use({ size: attempt(path, () => fstatSync(fd)).size, read });
  } finally {
    closeSync(fd);
  }
}

function attempt<T>(path: string, work: () => T): T {
  try {
    return work();
  } catch (cause) {
    throw new DiskFailedError('reading', path, errnoOf(cause), { cause });
  }
}
