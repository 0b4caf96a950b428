/**
 * Offline tools for a stopped node's data directory. They inspect its contents, verify its integrity, and recover from
 * data loss or quorum loss.
 */
export { InvalidArgumentError } from './base/arguments.ts';
export { adminCredential } from './io/offline/admin-credential.ts';
export { newRootPassword } from './io/offline/root-password.ts';
export type { Credential } from './io/tls/credential-file.ts';
export type { Backup } from './model/cluster/backup.ts';
export { BackupExistsError, BadBackupError, storeBackup, verifyBackup } from './io/storage/backup-store.ts';
export { StorageError } from './io/storage/disk-errors.ts';
export { describeEntry } from './io/storage/describe-entry.ts';
export {
  type RecoveredCluster,
  NotAPeerError,
  NothingToRecoverError,
} from './io/offline/new-cluster.ts';
export {
  EtcdRecoveryError,
  type EtcdRecoveryOptions,
  type EtcdRecoveryResult,
  forceNewClusterInEtcd,
} from './io/offline/etcd-recovery.ts';
export { type EtcdExport, type EtcdSnapshot, isEtcdSnapshot, storeEtcdSnapshot } from './io/offline/etcd-snapshot.ts';
export { type EtcdSnapshotOptions, readEtcdSnapshot } from './node/etcd-import.ts';
export type { StoreSummary } from './model/kv/store-contents.ts';
export { TokenFloorError } from './io/offline/floor-time.ts';
export {
  copyDirectory,
  type TokenFloorOptions,
  forceNewCluster,
  type Inspection,
  inspectDirectory,
  type Outcome,
  requireNodeData,
  restoreBackup,
  type RestoreOptions,
  setAside,
  type JointRecoveryOptions,
} from './io/offline/offline-recovery.ts';
export { type SnapshotVerdict, verifySnapshots } from './io/storage/snapshot-verify.ts';
export { type BatchDump, type SegmentDump, type WalDump, walDump } from './io/offline/wal-dump.ts';
export { type BackupFile, encodeBackup } from './wire/raft/backup-file.ts';
export { runningProcess } from './io/storage/directory-lock.ts';
export { FormatFault } from './wire/raft/format-fault.ts';
