/**
 * Lists the other default data directories for a node's cluster name (`data-slots.ts`), and lets a stand-in borrow one.
 */
import { dirname, join } from 'node:path';
import type { ClusterId, MemberId } from '../../model/ids.ts';
import { markBorrowed, unmarkBorrowed } from './borrowed-directory.ts';
import { readMembership, tryLockDirectory } from './data-directory.ts';
import { CHOOSING_LOCK, existingSlots, type SlotChoice, acquireChoosingLock } from './data-slots.ts';
import { DirectoryLock } from './directory-lock.ts';
import { endedClusters } from './slot-clusters.ts';

export interface SiblingSlot {
  readonly path: string;
  readonly member: MemberId;
  readonly clusterId: ClusterId;
}

/** Returns the sibling directories of `own` that belong to a member of any cluster, whether or not they are locked. */
export function listSiblingSlots(own: string): SiblingSlot[] {
  const directory = dirname(own);
  return existingSlots(directory).flatMap((slot) => {
    const path = join(directory, String(slot));
    const membership = path === own ? undefined : readMembership(path);
    return membership === undefined ? [] : [{ path, ...membership }];
  });
}

/** Returns the cluster that the sibling directories of `own` continue, or undefined unless there is exactly one. */
export async function onlySiblingCluster(own: string): Promise<ClusterId | undefined> {
  const siblings = listSiblingSlots(own);
  const ended = await endedClusters([own, ...siblings.map(({ path }) => path)]);
  const [only, other] = new Set(siblings.map(({ clusterId }) => clusterId).filter((id) => !ended.includes(id)));
  return other === undefined ? only : undefined;
}

/**
 * Calls `decide` with the sibling directories of `own`. It holds the directory selection lock during the call, so that
 * other processes cannot choose a directory or make a decision concurrently.
 */
export async function decideAmongSiblings<T>(
  own: string,
  decide: (siblings: readonly string[]) => Promise<T>,
): Promise<T> {
  const directory = dirname(own);
  const choosing = await acquireChoosingLock(directory);
  try {
    const paths = existingSlots(directory).map((slot) => join(directory, String(slot)));
    return await decide(paths.filter((path) => path !== own));
  } finally {
    choosing.release();
  }
}

/**
 * Locks and marks the directories that are free and that `isWanted` accepts. `isWanted` is called with the lock held.
 * Resolves with an empty list while a starting node is choosing its directory, because that node has priority.
 */
export async function borrowSlots(
  slots: readonly SiblingSlot[],
  isWanted: (slot: SiblingSlot) => boolean,
): Promise<(SiblingSlot & SlotChoice)[]> {
  const choosing = slots[0] && (await DirectoryLock.take(join(dirname(slots[0].path), CHOOSING_LOCK)));
  if (choosing === undefined) return [];
  const borrowed: (SiblingSlot & SlotChoice)[] = [];
  try {
    for (const slot of slots) {
      const lock = await tryLockDirectory(slot.path);
      if (lock === undefined) continue;
      borrowed.push({ ...slot, lock });
      markBorrowed(slot.path);
      if (isWanted(slot)) continue;
      borrowed.pop();
      returnSlot({ path: slot.path, lock });
    }
    return borrowed;
  } catch (error) {
    for (const { lock } of borrowed) lock.release();
    throw error;
  } finally {
    choosing.release();
  }
}

/**
 * Releases a borrowed directory. The marker is removed last, because a process that finds the directory locked but
 * unmarked would not wait for it.
 */
export function returnSlot({ path, lock }: SlotChoice): void {
  lock.release();
  unmarkBorrowed(path);
}
