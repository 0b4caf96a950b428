/**
 * The storage for a running node, either in a data directory or in memory. It is replaced when the node starts over as
 * a new member.
 */
import { access } from 'node:fs/promises';
import { assert } from '../../base/assert.ts';
import { creationIn } from '../../core/cluster/cluster.ts';
import type { AbandonedCluster } from '../../model/cluster/abandoned-cluster.ts';
import type { NodeId, DataId } from '../../model/ids.ts';
import type { StorageStats } from '../../model/node/node-stats.ts';
import type { DiskSpace } from '../../model/cluster/disk-space.ts';
import { type DataDirectory, openDataDirectory } from './data-directory.ts';
import { openDefaultDataDirectory, type SlotOptions } from './data-slots.ts';
import type { DirectoryLock } from './directory-lock.ts';
import { DiskFailedError, IdentityMismatchError } from './disk-errors.ts';
import { openMemoryStorage } from './memory-log.ts';
import type { NodeStorage } from './node-storage.ts';

/** A sync detects a deleted log at once. An idle node, which does not sync, looks for its directory this often. */
const DIRECTORY_CHECK_MS = 5_000;

export interface StorageSettings extends SlotOptions {
  readonly inMemory: boolean;
  /** The data directory. If it is undefined, one of the numbered directories under `dataRoot` is used. */
  readonly dataDir: string | undefined;
  readonly dataRoot: string;
  /** The directory where a new member stores its log. */
  readonly walDir?: string | undefined;
  readonly clusterName: string;
  readonly nodeId: NodeId | undefined;
  /** The prefix for the random node IDs that in-memory storage generates. */
  readonly idPrefix: string;
  /** The lock on `dataDir`, if the caller already holds it. */
  readonly lock?: DirectoryLock | undefined;
}

/** Callbacks for changes in free disk space and for log failures. */
export interface LogWatcher {
  readonly onDiskSpace: (diskSpace: DiskSpace) => void;
  readonly onFailure: (error: Error) => void;
}

export class CurrentStorage {
  #storage: NodeStorage | undefined;
  #directory: DataDirectory | undefined;
  #directoryCheck: NodeJS.Timeout | undefined;
  #watcher: LogWatcher = { onDiskSpace: () => undefined, onFailure: () => undefined };

  private constructor(storage: NodeStorage, directory: DataDirectory | undefined) {
    this.#storage = storage;
    this.#directory = directory;
  }

  /** Opens the storage. Rejects with the same errors as `openDataDirectory`, leaving nothing open or locked. */
  static async open(settings: StorageSettings): Promise<CurrentStorage> {
    const { inMemory, dataDir, dataRoot, clusterName, nodeId, idPrefix, walDir, lock, certificate } = settings;
    if (inMemory) return new CurrentStorage(openMemoryStorage({ nodeId, idPrefix }), undefined);
    const directory =
      dataDir === undefined
        ? await openDefaultDataDirectory(dataRoot, clusterName, { nodeId, walDir, certificate })
        : await openDataDirectory(dataDir, { nodeId, walDir, lock });
    await refuseOtherCluster(directory, clusterName);
    return new CurrentStorage(directory, directory);
  }

  get current(): NodeStorage {
    assert(this.#storage !== undefined, 'the storage must be open while the node runs');
    return this.#storage;
  }

  /** The path of the data directory, or undefined for in-memory storage. */
  get path(): string | undefined {
    return this.#directory?.path;
  }

  get stats(): Readonly<StorageStats> | undefined {
    return this.#storage?.stats();
  }

  /**
   * Sets all data aside, records the abandoned cluster, and starts over with the same node ID. Returns the new data ID.
   */
  async startOver(abandoned: AbandonedCluster | undefined): Promise<DataId> {
    const { nodeId } = this.current;
    if (this.#directory === undefined) {
      await this.current.release();
      // In-memory storage need not record the abandoned cluster, because the core remembers it while the process runs.
      this.#storage = openMemoryStorage({ nodeId });
      return this.#storage.dataId;
    }
    this.#directory = await this.#directory.startOver(nodeId, abandoned);
    this.#storage = this.#directory;
    this.#watcher.onDiskSpace('enough');
    this.watch(this.#watcher);
    return this.#directory.dataId;
  }

  /** Registers a watcher for the current log and any log that replaces it. */
  watch(watcher: LogWatcher): void {
    this.#watcher = watcher;
    this.current.log.onDiskSpace(watcher.onDiskSpace);
    this.current.log.onFailure(watcher.onFailure);
    const { path } = this;
    if (path !== undefined)
      this.#directoryCheck ??= setInterval(() => this.#checkDirectory(path), DIRECTORY_CHECK_MS).unref();
  }

  #checkDirectory(path: string): void {
    access(path).catch(({ code }: NodeJS.ErrnoException) => {
      if (code === 'ENOENT' && this.#storage !== undefined)
        this.#watcher.onFailure(new DiskFailedError('lookup', path, code));
    });
  }

  async release(): Promise<void> {
    clearInterval(this.#directoryCheck);
    await this.#storage?.release();
    this.#storage = undefined;
  }
}

/**
 * Throws if the directory belongs to a cluster with a different name. A cluster's name never changes, so a node started
 * with a different `--cluster-name` would be isolated.
 */
async function refuseOtherCluster(directory: DataDirectory, clusterName: string): Promise<void> {
  const name = creationIn(directory.log.recovered)?.clusterName ?? clusterName;
  if (name === clusterName) return;
  await directory.release();
  const what = `data directory ${directory.path} belongs to cluster "${name}", not to "${clusterName}"`;
  throw new IdentityMismatchError(`${what}: start the node with --cluster-name ${name}, or in another directory`);
}
