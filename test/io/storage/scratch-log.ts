/** A real log on a real disk for benchmarks, in a temporary directory that is removed with it. */
import { rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import type { StorageStats } from '../../../src/model/node-stats.ts';
import type { LogStore } from '../../../src/model/ports/log-store.ts';
import { openDataDirectory } from '../../../src/io/storage/data-directory.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { CLUSTER } from './log-model.ts';

export interface ScratchLog {
  readonly log: LogStore;
  /** The time that opening took, including acquiring the lock and starting the thread. */
  readonly openMs: number;
  stats(): Readonly<StorageStats>;
  /** Closes and reopens the log. The result's `openMs` is the time that reopening took. */
  reopen(): Promise<ScratchLog>;
  remove(): Promise<void>;
}

export async function openScratchLog(under: string = tmpdir()): Promise<ScratchLog> {
  const folder = tempDir('funknode-bench', under);
  const open = async (): Promise<ScratchLog> => {
    const start = performance.now();
    const directory = await openDataDirectory(folder);
    const openMs = performance.now() - start;
    if (directory.log.clusterId === undefined) await directory.log.identify(CLUSTER);
    return {
      log: directory.log,
      openMs,
      stats: directory.stats,
      reopen: async () => {
        await directory.release();
        return open();
      },
      remove: async () => {
        await directory.release();
        rmSync(folder, { recursive: true, force: true });
      },
    };
  };
  return open();
}
