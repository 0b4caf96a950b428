/**
 * Manages the default data directories, `<base>/funknode/<cluster-name>/<n>`. There is one for each of the cluster's
 * nodes on this machine. A starting node takes the first directory that no running node has locked, so a restarted node
 * finds its own data. Voters' directories are preferred, starting with the one that has the most up-to-date log. If no
 * voter's directory is free, the node reclaims one from a stand-in.
 */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { backoffMs } from '../../base/backoff.ts';
import { type NodeId, nodeIdOf } from '../../model/ids.ts';
import type { LogId } from '../../model/cluster/log.ts';
import { isBorrowed } from './borrowed-directory.ts';
import {
  lockDirectory,
  makeDirectory,
  openDataDirectory,
  peekDirectory,
  readMembership,
  reclaimDirectory,
  tryLockDirectory,
} from './data-directory.ts';
import type { DataDirectory, DataDirectoryOptions } from './data-directory.ts';
import { DirectoryLock, lockHolder } from './directory-lock.ts';
import { DirectoryUnusableError } from './disk-errors.ts';
import { formatExactDuration } from '../../model/text/durations.ts';

/** Choosing a directory takes milliseconds, so a process that holds the lock for longer than this is stuck. */
const CHOOSING_SECONDS_MAX = 10;
const RETRY_MS_MIN = 25;
const RETRY_MS_MAX = 400;
const SLOTS_MAX = 1000;
/**
 * The name of the lock that a process holds while it chooses a directory. The lock is stored next to the data
 * directories.
 */
export const CHOOSING_LOCK = '.slots';

export interface SlotChoice {
  readonly path: string;
  /**
   * The directory's lock, which is already held. Pass it to `openDataDirectory`, which releases it when the directory
   * is closed.
   */
  readonly lock: DirectoryLock;
}

/** Chooses, locks and opens a directory. `base` is `$XDG_STATE_HOME` or `~/.local/state`. */
export async function openDefaultDataDirectory(
  base: string,
  clusterName: string,
  options: DataDirectoryOptions = {},
): Promise<DataDirectory> {
  const { path, lock } = await chooseSlot(base, clusterName, options.nodeId);
  return openDataDirectory(path, { ...options, lock });
}

/** Chooses and locks a directory. If `nodeId` is given, only that node's directories and unused ones are considered. */
export async function chooseSlot(base: string, clusterName: string, nodeId?: NodeId): Promise<SlotChoice> {
  const directory = join(base, 'funknode', toDirectoryName(clusterName));
  makeDirectory(directory);
  const choosing = await acquireChoosingLock(directory);
  try {
    return await choose(directory, nodeId);
  } finally {
    choosing.release();
  }
}

/**
 * Acquires the lock for choosing a directory. Keeps waiting as long as the lock changes hands, because many workers may
 * start at the same time.
 */
export async function acquireChoosingLock(directory: string): Promise<DirectoryLock> {
  const path = join(directory, CHOOSING_LOCK);
  let holder = '';
  let heldSince = performance.now();
  for (let retries = 0; ; retries++) {
    const lock = await DirectoryLock.take(path);
    if (lock !== undefined) return lock;
    const current = lockHolder(path);
    if (current !== holder) [holder, heldSince] = [current, performance.now()];
    if (performance.now() - heldSince >= CHOOSING_SECONDS_MAX * 1_000)
      throw new DirectoryUnusableError(
        directory,
        `another node has held the directory selection lock for ${formatExactDuration(CHOOSING_SECONDS_MAX * 1_000)}`,
      );
    await delay(backoffMs(retries, RETRY_MS_MIN, RETRY_MS_MAX));
  }
}

async function choose(directory: string, nodeId: NodeId | undefined): Promise<SlotChoice> {
  const slots = existingSlots(directory);
  const held: SlotChoice[] = [];
  let chosen: SlotChoice | undefined;
  try {
    let fallback: SlotChoice | undefined;
    let furthest: LogId | undefined;
    for (const slot of slots) {
      const path = join(directory, String(slot));
      const lock = await tryLockDirectory(path);
      if (lock === undefined) continue;
      const choice = { path, lock };
      held.push(choice);
      const { identity, mayVote, lastLog } = peekDirectory(choice.path);
      if (nodeId !== undefined && identity !== undefined) {
        if (identity.nodeId !== nodeId) continue;
        // The directory with the given node ID takes precedence, whether or not it belongs to a voter.
        chosen = choice;
        break;
      }
      fallback ??= choice;
      if (mayVote && (chosen === undefined || isMoreUpToDate(lastLog, furthest))) {
        chosen = choice;
        furthest = lastLog;
      }
    }
    chosen ??= (await reclaimSlot(directory, slots, nodeId)) ?? fallback ?? (await freshSlot(directory, slots));
    return chosen;
  } finally {
    for (const { path, lock } of held) if (path !== chosen?.path) lock.release();
  }
}

/** Returns true if `log` is more up to date than `than`. Unreadable logs rank last. */
function isMoreUpToDate(log: LogId | undefined, than: LogId | undefined): boolean {
  if (log === undefined || than === undefined) return log !== undefined;
  return log.term === than.term ? log.index > than.index : log.term > than.term;
}

async function freshSlot(directory: string, slots: readonly number[]): Promise<SlotChoice> {
  let fresh = 1;
  while (slots.includes(fresh)) fresh += 1;
  if (fresh > SLOTS_MAX) throw new DirectoryUnusableError(directory, `it already contains data for ${SLOTS_MAX} nodes`);
  const path = join(directory, String(fresh));
  makeDirectory(path);
  return { path, lock: await lockDirectory(path) };
}

/**
 * Reclaims a voter's directory from a stand-in. A node with a given ID reclaims only its own directory, and fails
 * rather than starting as a new member.
 */
async function reclaimSlot(
  directory: string,
  slots: readonly number[],
  nodeId?: NodeId,
): Promise<SlotChoice | undefined> {
  const borrowed = slots.map((slot) => join(directory, String(slot))).filter(isBorrowed);
  const path = borrowed.find((one) => nodeId === undefined || belongsTo(one, nodeId));
  if (path === undefined) return undefined;
  const lock = await (nodeId === undefined ? reclaimDirectory(path) : lockDirectory(path));
  return lock && { path, lock };
}

function belongsTo(path: string, nodeId: NodeId): boolean {
  const member = readMembership(path)?.member;
  return member !== undefined && nodeIdOf(member) === nodeId;
}

export function existingSlots(directory: string): number[] {
  return readdirSync(directory)
    .filter((name) => /^[1-9][0-9]{0,3}$/.test(name))
    .map(Number)
    .sort((a, b) => a - b);
}

/**
 * Returns the directory name for a cluster name. Special characters are escaped so that names cannot collide or point
 * outside `base`.
 */
function toDirectoryName(clusterName: string): string {
  const escaped = encodeURIComponent(clusterName);
  if (escaped === '') return '%';
  return escaped.startsWith('.') ? `%2E${escaped.slice(1)}` : escaped;
}
