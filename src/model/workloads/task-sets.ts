/** The task sets that a node runs, as it publishes them in its `fn.tasks` tag, such as `relay:32,tenants`. */

export interface TaskSetInfo {
  readonly name: string;
  /** The number of tasks if they are numbered, and undefined if they have names. */
  readonly count: number | undefined;
}

/** One node's figures for a set. `keys` includes those whose tasks run on other nodes. */
export interface TaskCounts {
  readonly keys: number;
  readonly running: number;
  readonly failures: number;
}

/** The names appear in tags, metrics and messages. */
export const TASK_SET_NAME: RegExp = /^[\w.-]{1,64}$/;
/** The maximum number of sets on one node, which keeps the tag near 2 kB. */
export const TASK_SETS_MAX = 32;

/** Returns the value of the tag, or undefined if there are no sets. */
export function formatTaskSets(sets: readonly TaskSetInfo[]): string | undefined {
  const items = sets.map(({ name, count }) => (count === undefined ? name : `${name}:${count}`));
  return items.length === 0 ? undefined : items.sort().join();
}

/** Parses a tag from any member. Malformed items are ignored. */
export function parseTaskSets(text: string | undefined): TaskSetInfo[] {
  return (text?.split(',', TASK_SETS_MAX) ?? []).flatMap((item) => {
    const [name = '', count = ''] = item.split(':');
    return TASK_SET_NAME.test(name) ? [{ name, count: /^\d{1,9}$/.test(count) ? Number(count) : undefined }] : [];
  });
}
