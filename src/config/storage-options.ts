/** Where a node keeps its data. */
import { option, type OptionTable, switchOption } from './option.ts';
import { matching, pathOrNone } from './option-values.ts';

export interface StorageValues {
  /** Undefined: `<dataRoot>/funknode/<clusterName>/<n>`, the first that no running node has locked. */
  readonly dataDir: string | undefined;
  /** The log of a new node is in a folder of its own below this one. Undefined: in the data directory. */
  readonly walDir: string | undefined;
  readonly inMemory: boolean;
}

export const STORAGE_OPTIONS: OptionTable<StorageValues> = {
  dataDir: option(matching(/^.+$/).optional(), {
    group: 'Data',
    text: 'directory for the Raft log, snapshots and the node ID',
    expected: 'a directory',
    valueName: 'directory',
    fallback: '~/.local/state/funknode/<cluster-name>/<n>, the first that no running node uses',
    aliases: [{ name: 'raft-disk-store' }],
  }),
  walDir: option(pathOrNone(), {
    group: 'Data',
    text: 'directory for the Raft log of a new node, for example on a faster disk',
    expected: 'a directory',
    valueName: 'directory',
    fallback: 'in the data directory',
    mayBeEmpty: true,
  }),
  inMemory: switchOption(false, {
    group: 'Data',
    text: 'write nothing to disk; after a restart, the node is a new member',
  }),
};
