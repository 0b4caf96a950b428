/**
 * Manages the default data directories, `<base>/funknode/<cluster-name>/<n>`. There is one for each of the cluster's
 * nodes on this machine. A starting node takes the first directory that no running node has locked, so a restarted node
 * finds its own data. Voters' directories are preferred, starting with the one that has the most up-to-date log. If no
 * voter's directory is free, the node reclaims one from a stand-in. If the directories belong to several clusters,
 * slot-clusters.ts first decides between those.
 */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { backoffMs } from '../../base/backoff.ts';
import { type NodeId, nodeIdOf } from '../../model/ids.ts';
import type { LogId } from '../../model/cluster/log.ts';
import { IdentityDirectory } from '../tls/identity-directory.ts';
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
import type { DataDirectory, DataDirectoryOptions, DirectoryPeek } from './data-directory.ts';
import { DirectoryLock, lockHolder } from './directory-lock.ts';
import { DirectoryUnusableError, IdentityMismatchError } from './disk-errors.ts';
import { chooseCluster, groupByCluster } from './slot-clusters.ts';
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

/** The options of a starting node that limit which directories it may use. */
export interface SlotOptions {
  /** If it is set, only this node's directories and unused ones are considered. */
  readonly nodeId?: NodeId | undefined;
  /**
   * Where the options say that the node's certificate comes from: the `cluster` with `secret`, `secure` or `token`,
   * or the operator's `files`. Without either, the node may still find one in its directory.
   */
  readonly certificate?: 'cluster' | 'files' | undefined;
}

/** Chooses, locks and opens a directory. `base` is `$XDG_STATE_HOME` or `~/.local/state`. */
export async function openDefaultDataDirectory(
  base: string,
  clusterName: string,
  options: DataDirectoryOptions & SlotOptions = {},
): Promise<DataDirectory> {
  const { path, lock } = await chooseSlot(base, clusterName, options);
  return openDataDirectory(path, { ...options, lock });
}

/**
 * Chooses and locks a directory. Rejects with `IdentityMismatchError` if the choice would be a guess, or if the node
 * would create an unsecured cluster beside a secured one.
 */
export async function chooseSlot(base: string, clusterName: string, options: SlotOptions = {}): Promise<SlotChoice> {
  const directory = join(base, 'funknode', toDirectoryName(clusterName));
  makeDirectory(directory);
  const choosing = await acquireChoosingLock(directory);
  try {
    return await choose(directory, options);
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

async function choose(directory: string, options: SlotOptions): Promise<SlotChoice> {
  const slots = existingSlots(directory);
  const all = slots.map((slot) => join(directory, String(slot)));
  const held: SlotChoice[] = [];
  let chosen: SlotChoice | undefined;
  try {
    for (const path of all) {
      const lock = await tryLockDirectory(path);
      if (lock !== undefined) held.push({ path, lock });
    }
    const found = await chooseExisting(all, held, options);
    if (options.certificate === undefined && (found === undefined || isUnused(found.path)))
      refuseBesideSecured(all, held, options.nodeId);
    chosen = found ?? (await freshSlot(directory, slots));
    return chosen;
  } finally {
    for (const { path, lock } of held) if (path !== chosen?.path) lock.release();
  }
}

/** Chooses among the free directories in `held`, and those of stand-ins. A directory that it reclaims is added to `held`. */
async function chooseExisting(
  all: readonly string[],
  held: SlotChoice[],
  { nodeId, certificate }: SlotOptions,
): Promise<SlotChoice | undefined> {
  const peeks = new Map(held.map(({ path }) => [path, peekDirectory(path)]));
  const borrowed = all.filter(isBorrowed);
  const free = held.map(({ path }) => path);
  const idOf = (path: string): NodeId | undefined => peeks.get(path)?.identity?.nodeId ?? memberIn(path);
  const own = [...free, ...borrowed].filter((path) => nodeId === undefined || idOf(path) === nodeId);
  // A named node takes its own directory, whatever its cluster is.
  const usable = certificate === 'cluster' && nodeId === undefined ? withoutUnsecured(own, all) : own;
  const isMixed = groupByCluster(usable).size > 1;
  const reclaim = async (): Promise<SlotChoice | undefined> => {
    const path = usable.find((one) => borrowed.includes(one));
    if (path === undefined) return undefined;
    // If the stand-in does not respond, a named node fails rather than starting as a new member, and any node fails
    // rather than starting in another cluster.
    const lock = await (nodeId === undefined && !isMixed ? reclaimDirectory(path) : lockDirectory(path));
    if (lock === undefined) return undefined;
    held.push({ path, lock });
    return held.at(-1);
  };
  // A stand-in may be running the directory that this node has just left, so its cluster must be compared too.
  const reclaimed = isMixed ? await reclaim() : undefined;
  const locked = held.filter(({ path }) => usable.includes(path));
  const clusterId = await chooseCluster(
    locked.map(({ path }) => path),
    all,
  );
  const members = locked.filter(({ path }) => (readMembership(path)?.clusterId ?? clusterId) === clusterId);
  return (
    mostUpToDateVoter(members, peeks) ??
    (isMixed ? members.find((one) => one === reclaimed) : await reclaim()) ??
    members[0] ??
    held.find(({ path }) => peeks.has(path) && idOf(path) === undefined)
  );
}

function mostUpToDateVoter(
  choices: readonly SlotChoice[],
  peeks: ReadonlyMap<string, DirectoryPeek>,
): SlotChoice | undefined {
  let chosen: SlotChoice | undefined;
  let furthest: LogId | undefined;
  for (const choice of choices) {
    const peek = peeks.get(choice.path);
    if (peek?.mayVote === true && (chosen === undefined || isMoreUpToDate(peek.lastLog, furthest)))
      [chosen, furthest] = [choice, peek.lastLog];
  }
  return chosen;
}

/**
 * Leaves out the directories of unsecured clusters if there is a secured one. Otherwise, a node whose certificate
 * comes from the cluster is securing a running cluster.
 */
function withoutUnsecured(paths: readonly string[], all: readonly string[]): readonly string[] {
  if (!all.some(hasCertificate)) return paths;
  const unsecured = [...groupByCluster(all).values()].filter((group) => !group.some(hasCertificate)).flat();
  return paths.filter((path) => !unsecured.includes(path));
}

/**
 * A new node without a token cannot reach a secured cluster, and would create a second one with the same name. A named
 * node may do that beside a stopped cluster, because its ID selects its directory.
 */
function refuseBesideSecured(all: readonly string[], held: readonly SlotChoice[], nodeId: NodeId | undefined): void {
  const isStopped = (path: string): boolean => held.some((one) => one.path === path);
  const secured = all.find((path) => hasCertificate(path) && (nodeId === undefined || !isStopped(path)));
  if (secured === undefined) return;
  throw new IdentityMismatchError(
    `the node in ${secured} belongs to a secured cluster with this name, which a new node cannot join without a token: ` +
      'set FUNKNODE_SECRET to its secret or --token to a token from "funkctl token create", or use a different --cluster-name for a separate cluster',
  );
}

function hasCertificate(path: string): boolean {
  return existsSync(new IdentityDirectory(path).path);
}

function isUnused(path: string): boolean {
  return !hasCertificate(path) && !existsSync(join(path, 'CLUSTER'));
}

function memberIn(path: string): NodeId | undefined {
  const member = readMembership(path)?.member;
  return member && nodeIdOf(member);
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
