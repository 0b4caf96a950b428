/** Defines the messages between the node and its log writer thread. They are plain values, so they can be cloned. */
import type { ClusterId } from '../../model/ids.ts';
import type { RecoveredLog, SnapshotMeta } from '../../model/cluster/log.ts';
import type { DiskSpace } from '../../model/cluster/disk-space.ts';
import type { DraftName, PartRequest } from '../../model/cluster/snapshot-parts.ts';
import { errorStack } from '../../model/text/error-text.ts';
import {
  DamagedLogError,
  DiskFailedError,
  IdentityMismatchError,
  StorageFullError,
  StoreBrokenError,
  StoreRefusedError,
} from './disk-errors.ts';
import type { StorageError } from './disk-errors.ts';
import type { EncodedBatch } from './disk-log-wal.ts';

/** The data that the thread receives when it starts. */
export interface LogOpenOptions {
  readonly directory: string;
  readonly clusterId: ClusterId | undefined;
  readonly memberHash: Uint8Array;
  readonly segmentBytes: number;
  readonly firstSegmentBytes: number;
  /** The subdirectory of `quarantine/` for files that must be set aside. */
  readonly quarantineName: string;
}

export type LogRequest =
  | { readonly kind: 'persist'; readonly id: number; readonly batch: EncodedBatch }
  | {
      readonly kind: 'saveSnapshot';
      readonly id: number;
      readonly meta: SnapshotMeta;
      readonly bytes: Uint8Array | DraftName;
      readonly keepFrom: number;
    }
  | {
      readonly kind: 'installSnapshot';
      readonly id: number;
      readonly meta: SnapshotMeta;
      readonly bytes: Uint8Array | DraftName;
    }
  | { readonly kind: 'part'; readonly id: number; readonly request: PartRequest }
  | { readonly kind: 'identify'; readonly id: number; readonly clusterId: ClusterId }
  | { readonly kind: 'close'; readonly id: number };

export type LogReply =
  | { readonly kind: 'opened'; readonly recovered: RecoveredLog }
  /** The requests have completed. `syncMs` is the duration of the write and sync, if there was one. */
  | {
      readonly kind: 'done';
      readonly ids: readonly number[];
      readonly bytes: number;
      readonly syncMs: number | undefined;
    }
  /**
   * The amount of free disk space has changed. Batches that do not fit stay queued. This message is also sent when
   * space becomes available for a previously rejected snapshot.
   */
  | { readonly kind: 'diskSpace'; readonly diskSpace: DiskSpace }
  /** A `part` request has completed. `bytes` is empty unless it was a read. */
  | { readonly kind: 'part'; readonly id: number; readonly bytes: Uint8Array }
  /** The request was rejected without changing anything, and the store keeps running. */
  | { readonly kind: 'refused'; readonly id: number; readonly failure: LogFailure }
  /** The store has failed, so this request and all others fail. */
  | { readonly kind: 'failed'; readonly failure: LogFailure };

/** An error, represented as plain values. */
export type LogFailure =
  | { readonly kind: 'damaged'; readonly file: string; readonly offset: number; readonly what: string }
  | { readonly kind: 'disk'; readonly operation: string; readonly path: string; readonly errno: string }
  | { readonly kind: 'full'; readonly path: string }
  | { readonly kind: 'refused'; readonly message: string }
  | { readonly kind: 'identity'; readonly message: string }
  | { readonly kind: 'broken'; readonly message: string };

export function toLogFailure(error: unknown): LogFailure {
  if (error instanceof DamagedLogError)
    return { kind: 'damaged', file: error.file, offset: error.offset, what: error.what };
  if (error instanceof StorageFullError) return { kind: 'full', path: error.path };
  if (error instanceof DiskFailedError)
    return { kind: 'disk', operation: error.operation, path: error.path, errno: error.errno };
  if (error instanceof StoreRefusedError) return { kind: 'refused', message: error.message };
  if (error instanceof IdentityMismatchError) return { kind: 'identity', message: error.message };
  return { kind: 'broken', message: errorStack(error) };
}

export function toStorageError(failure: LogFailure): StorageError {
  switch (failure.kind) {
    case 'damaged':
      return new DamagedLogError(failure.file, failure.offset, failure.what);
    case 'disk':
      return new DiskFailedError(failure.operation, failure.path, failure.errno);
    case 'full':
      return new StorageFullError(failure.path);
    case 'refused':
      return new StoreRefusedError(failure.message);
    case 'identity':
      return new IdentityMismatchError(failure.message);
    case 'broken':
      return new StoreBrokenError(failure.message);
  }
}
