/** The storage of a running node: a data directory or memory. It is replaced when the node starts over as a new member. */
import { assert } from '../../base/assert.ts';
import { creationIn } from '../../core/cluster/cluster.ts';
import type { AbandonedCluster } from '../../model/abandoned-cluster.ts';
import type { NodeId, DataId } from '../../model/ids.ts';
import type { StorageStats } from '../../model/node-stats.ts';
import type { DiskSpace } from '../../model/disk-space.ts';
import { type DataDirectory, openDataDirectory } from './data-directory.ts';
import { openDefaultDataDirectory } from './data-slots.ts';
import type { DirectoryLock } from './directory-lock.ts';
import { IdentityMismatchError } from './disk-errors.ts';
import { openMemoryStorage } from './memory-log.ts';
import type { NodeStorage } from './node-storage.ts';

export interface StorageSettings {
  readonly inMemory: boolean;
  /** Undefined: a slot below `dataRoot`. */
  readonly dataDir: string | undefined;
  readonly dataRoot: string;
  /** For the log of a new member. */
  readonly walDir?: string | undefined;
  readonly clusterName: string;
  readonly nodeId: NodeId | undefined;
  /** Prefix of random node ids, for storage in memory. */
  readonly idPrefix: string;
  /** The lock of `dataDir`, if the caller already holds it. */
  readonly lock?: DirectoryLock | undefined;
}

/** Called when the free disk space changes, and when the log has failed. */
export interface LogWatcher {
  readonly onDiskSpace: (diskSpace: DiskSpace) => void;
  readonly onFailure: (error: Error) => void;
}

export class CurrentStorage {
  #storage: NodeStorage | undefined;
  #directory: DataDirectory | undefined;
  #watcher: LogWatcher = { onDiskSpace: () => undefined, onFailure: () => undefined };

  private constructor(storage: NodeStorage, directory: DataDirectory | undefined) {
    this.#storage = storage;
    this.#directory = directory;
  }

  /** Rejects with the errors of `openDataDirectory`; then nothing is open or locked. */
  static async open(settings: StorageSettings): Promise<CurrentStorage> {
    const { inMemory, dataDir, dataRoot, clusterName, nodeId, idPrefix, walDir, lock } = settings;
    if (inMemory) return new CurrentStorage(openMemoryStorage({ nodeId, idPrefix }), undefined);
    const directory =
      dataDir === undefined
        ? await openDefaultDataDirectory(dataRoot, clusterName, { nodeId, walDir })
        : await openDataDirectory(dataDir, { nodeId, walDir, lock });
    await refuseOtherCluster(directory, clusterName);
    return new CurrentStorage(directory, directory);
  }

  get current(): NodeStorage {
    assert(this.#storage !== undefined, 'the storage must be open while the node runs');
    return this.#storage;
  }

  /** The data directory; undefined in memory. */
  get path(): string | undefined {
    return this.#directory?.path;
  }

  get stats(): Readonly<StorageStats> | undefined {
    return this.#storage?.stats();
  }

  /** Sets all data aside and starts over with the same node id, recording the abandoned cluster. Returns the new data id. */
  async startOver(abandoned: AbandonedCluster | undefined): Promise<DataId> {
    const { nodeId } = this.current;
    if (this.#directory === undefined) {
      await this.current.release();
      // In memory there is nothing to record: the core remembers it while the process runs.
      this.#storage = openMemoryStorage({ nodeId });
      return this.#storage.dataId;
    }
    this.#directory = await this.#directory.startOver(nodeId, abandoned);
    this.#storage = this.#directory;
    this.#watcher.onDiskSpace('enough');
    this.watch(this.#watcher);
    return this.#directory.dataId;
  }

  /** Applies to the current log and later ones. */
  watch(watcher: LogWatcher): void {
    this.#watcher = watcher;
    this.current.log.onDiskSpace(watcher.onDiskSpace);
    this.current.log.onFailure(watcher.onFailure);
  }

  async release(): Promise<void> {
    await this.#storage?.release();
    this.#storage = undefined;
  }
}

/** A cluster keeps its name: with another `--cluster-name`, its node would be alone. */
async function refuseOtherCluster(directory: DataDirectory, clusterName: string): Promise<void> {
  const name = creationIn(directory.log.recovered)?.clusterName ?? clusterName;
  if (name === clusterName) return;
  await directory.release();
  const what = `data directory ${directory.path} belongs to cluster "${name}", not to "${clusterName}"`;
  throw new IdentityMismatchError(`${what}: start the node with --cluster-name ${name}, or in another directory`);
}
