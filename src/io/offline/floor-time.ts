/**
 * Chooses the timestamp that determines the first fencing tokens after a restore or a forced new cluster, and rejects a
 * clock that is clearly wrong.
 */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { type Check, kind } from '../../base/arguments.ts';
import { FunkError } from '../../base/errors.ts';
import { FLOOR_TIME_MAX_MS, FLOOR_TIME_MIN_MS, firstTimeAbove, type ForcedState } from '../../core/cluster/cluster.ts';
import { type LogIndex, NO_INDEX } from '../../model/ids.ts';
import { parseSnapshotFileName } from '../../wire/raft/snapshot-file.ts';

/** How far a clock may be behind before it is considered wrong. */
const SKEW_MS = 2_000;
/**
 * The maximum plausible age of a backup. If the backup appears older, the clock is probably wrong. Such a clock is
 * rejected because fencing tokens can never be lowered afterward.
 */
const BACKUP_AGE_MAX_MS = 10 * 365 * 86_400_000;
const CLOCK_ADVICE = 'Correct the clock, or specify the time with --token-floor. Nothing was changed';

export const VALID_DATE: Check = kind(
  'a valid Date',
  (value) => value instanceof Date && !Number.isNaN(value.getTime()),
);

/** The new cluster could reissue a fencing token that has already been used. Nothing was changed. */
export class TokenFloorError extends FunkError {
  readonly code = 'FUNK_TOKEN_FLOOR';
  readonly exitCode = 78;
}

export interface ChosenFloor {
  /** The floor, in Unix milliseconds. */
  readonly timeMs: number;
  /** True if the operator specified the time, and false if it was read from the clock. */
  readonly isStated: boolean;
}

/** The inputs for choosing the floor. Numeric times are in Unix milliseconds. */
export interface FloorInputs {
  readonly nowMs: number;
  /** The time that the operator specified, if any. */
  readonly stated: Date | undefined;
  /** The time at which the state was copied. */
  readonly takenAtMs: number;
}

/** @throws {TokenFloorError} */
export function chooseFloor({ nowMs, stated, takenAtMs }: FloorInputs): ChosenFloor {
  if (stated !== undefined) {
    const timeMs = stated.getTime();
    if (isInRange(timeMs)) return { timeMs, isStated: true };
    const range = `${formatTime(FLOOR_TIME_MIN_MS)} and ${formatTime(FLOOR_TIME_MAX_MS)}`;
    throw new TokenFloorError(`--token-floor must be between ${range}. Nothing was changed`);
  }
  const problem = clockProblem(nowMs, takenAtMs);
  if (problem !== undefined)
    throw new TokenFloorError(
      `fencing tokens are seeded from this machine's clock, but it shows ${formatTime(nowMs)}, ${problem}. ${CLOCK_ADVICE}`,
    );
  return { timeMs: Math.max(nowMs, takenAtMs), isStated: false };
}

function clockProblem(nowMs: number, takenAtMs: number): string | undefined {
  if (!isInRange(nowMs)) return 'which is implausible';
  const taken = `the backup was taken (${formatTime(takenAtMs)})`;
  if (nowMs < takenAtMs - SKEW_MS) return `which is before ${taken}`;
  if (isInRange(takenAtMs) && nowMs > takenAtMs + BACKUP_AGE_MAX_MS) return `more than ten years after ${taken}`;
  return undefined;
}

/**
 * Checks the floor against the fencing tokens that the cluster is known to have issued. They are derived from the
 * cluster's state and from `earlierIndex`, which comes from other data left by the same cluster.
 * @throws {TokenFloorError}
 */
export function checkFloor(
  { timeMs, isStated }: ChosenFloor,
  forced: ForcedState<unknown>,
  earlierIndex: LogIndex,
): void {
  // The other data may belong to an unrelated cluster, so the operator can override this check.
  const isAboveEarlier = isStated || forced.base.index > earlierIndex;
  if (isAboveEarlier && timeMs >= forced.floorNeededMs - SKEW_MS) return;
  const neededMs = Math.max(forced.floorNeededMs, isAboveEarlier ? 0 : firstTimeAbove(earlierIndex));
  const issued = `the cluster has already issued fencing tokens for times up to ${formatTime(neededMs)}`;
  throw new TokenFloorError(
    isStated
      ? `--token-floor is ${formatTime(timeMs)}, but ${issued}: specify a later time. Nothing was changed`
      : `this machine's clock shows ${formatTime(timeMs)}, but ${issued}: either this clock is ` +
          'behind, or the clock used for an earlier restore was ahead. Correct the clock, or specify a ' +
          'later time with --token-floor. Nothing was changed',
  );
}

/**
 * Returns the highest snapshot index in the data directory, including data that was set aside. A restored cluster
 * starts with a snapshot.
 */
export function highestSnapshotIndex(directory: string): LogIndex {
  const quarantine = join(directory, 'quarantine');
  const directories = [directory, ...listNames(quarantine).map((name) => join(quarantine, name))];
  const names = directories.flatMap((each) => listNames(join(each, 'snap')));
  return Math.max(NO_INDEX, ...names.map((name) => parseSnapshotFileName(name)?.index ?? NO_INDEX)) as LogIndex;
}

function listNames(directory: string): string[] {
  return existsSync(directory) ? readdirSync(directory) : [];
}

function isInRange(timeMs: number): boolean {
  return timeMs >= FLOOR_TIME_MIN_MS && timeMs <= FLOOR_TIME_MAX_MS;
}

function formatTime(timeMs: number): string {
  return new Date(timeMs).toISOString();
}
