/** The task sets that a node declares in its `fn.tasks` tag, such as `relay:32,tenants,devices::cf:30.1x9q`. */

export interface TaskSetInfo {
  readonly name: string;
  /** The number of tasks if they are numbered, and undefined if they have names. */
  readonly count: number | undefined;
  /** Whether the tasks should run on the shards of their keys. */
  readonly colocate?: boolean;
  /** Whether the keys come from the store. */
  readonly isStored?: boolean;
  /** For a list, its length and checksum, such as `30.1x9q`. It lags behind the list by up to 10 s. */
  readonly digest?: string | undefined;
  /** Whether the latest run of at least one task has failed in this process. */
  readonly hasFailures?: boolean;
  /** Whether that is true of most of them, so that tasks which fail elsewhere should not move here. */
  readonly isInDoubt?: boolean;
  /** Whether tasks have kept failing in this process, and should run elsewhere for now. */
  readonly isAvoided?: boolean;
}

/** One node's figures for a set. `keys` includes those whose tasks run on other nodes. */
export interface TaskCounts {
  readonly keys: number;
  readonly running: number;
  readonly failures: number;
  /** The tasks that have failed at least three times in a row, and those that have stalled and not recovered. */
  readonly failing: number;
  readonly stalled: number;
}

/** The names appear in tags, metrics and messages. */
export const TASK_SET_NAME: RegExp = /^[\w.-]{1,64}$/;
/** The maximum number of sets on one node, which keeps the tag near 2 kB. */
export const TASK_SETS_MAX = 32;

const FLAGS = [
  ['colocate', 'c'],
  ['isStored', 's'],
  ['hasFailures', 'f'],
  ['isInDoubt', 'd'],
  ['isAvoided', 'x'],
] as const;

/** Returns the value of the tag, or undefined if there are no sets. */
export function formatTaskSets(sets: Iterable<TaskSetInfo>): string | undefined {
  const items = Array.from(sets, (set) => {
    const flags = FLAGS.map(([field, letter]) => (set[field] === true ? letter : '')).join('');
    return `${set.name}:${set.count ?? ''}:${flags}:${set.digest ?? ''}`.replace(/:+$/, '');
  });
  return items.length === 0 ? undefined : items.sort().join();
}

/** Parses a tag from any member. Malformed items are ignored. */
export function parseTaskSets(text: string | undefined): TaskSetInfo[] {
  return (text?.split(',', TASK_SETS_MAX) ?? []).flatMap((item) => {
    const [name = '', count = '', letters = '', digest] = item.split(':');
    if (!TASK_SET_NAME.test(name)) return [];
    const flags = FLAGS.flatMap(([field, letter]) => (letters.includes(letter) ? [[field, true] as const] : []));
    return [
      {
        name,
        count: /^\d{1,9}$/.test(count) ? Number(count) : undefined,
        ...(digest && { digest }),
        ...Object.fromEntries(flags),
      },
    ];
  });
}

/** Returns the number that a key stands for in a numbered set, or undefined if it is not in the shortest decimal form. */
export function parseTaskNumber(key: string): number | undefined {
  return /^(0|[1-9]\d{0,14})$/.test(key) ? Number(key) : undefined;
}

/** Identifies a set across processes. A numbered and a named set have no key in common, even if they share a name. */
export function taskSetId({ name, count }: Pick<TaskSetInfo, 'name' | 'count'>): string {
  return count === undefined ? name : `${name}:`;
}
