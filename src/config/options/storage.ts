/** The options that control where a node stores its data. */
import { matching, pathOrNone } from '../option-values.ts';
import { option, type OptionTable, switchOption } from '../option.ts';
import type { OptionKey, StorageValues } from '../option-types.ts';

export const STORAGE_OPTIONS: OptionTable<StorageValues> = {
  dataDir: option(matching(/^.+$/).optional(), {
    group: 'Data',
    isNotForSeeds: true,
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
