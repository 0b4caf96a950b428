/** The options that control where a node stores its data. */
import type { OptionKey } from '../option-table.ts';
import { matching, pathOrNone } from '../option-values.ts';
import { option, type OptionTable, switchOption } from '../option.ts';

export interface StorageOptions {
  /**
   * The directory for the Raft log, snapshots and the node ID. Default: a subdirectory of the user's state directory
   * that is not in use by a running node.
   */
  readonly dataDir?: string | undefined;
  /** The directory for a new node's Raft log, for example on a faster disk. Default: inside the data directory. */
  readonly walDir?: string | undefined;
  /** Keeps all data in memory and does not write to disk, so the data is lost on restart. Default: false. */
  readonly inMemory?: boolean | undefined;
}

export interface StorageValues {
  /**
   * If undefined, the node uses the first `<dataRoot>/funknode/<clusterName>/<n>` directory that is not locked by a
   * running node.
   */
  readonly dataDir: string | undefined;
  /**
   * A new node stores its log in its own subdirectory of this directory. If undefined, the log is in the data
   * directory.
   */
  readonly walDir: string | undefined;
  readonly inMemory: boolean;
}

export const STORAGE_OPTIONS: OptionTable<StorageValues> = {
  dataDir: option(matching(/^.+$/).optional(), {
    group: 'Data',
    text: 'directory for the Raft log, snapshots and the node ID',
    expected: 'a directory',
    valueName: 'directory',
    fallback: '~/.local/state/funknode/<cluster-name>/<n>, using the first <n> that is not in use',
    aliases: [{ name: 'raft-disk-store' }],
  }),
  walDir: option(pathOrNone(), {
    group: 'Data',
    text: 'separate directory for the Raft log, for example on a faster disk; applies only to a new node',
    expected: 'a directory',
    valueName: 'directory',
    fallback: 'the data directory',
    mayBeEmpty: true,
  }),
  inMemory: switchOption(false, {
    group: 'Data',
    text: 'keep all data in memory; after a restart, the node joins as a new member',
  }),
};

export function storageProblems({ inMemory, dataDir }: StorageValues, placeOf: (key: OptionKey) => string): string[] {
  if (!inMemory || dataDir === undefined) return [];
  return [`${placeOf('inMemory')} and ${placeOf('dataDir')}: use one or the other, not both`];
}
