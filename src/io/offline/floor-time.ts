/** Chooses the time from which a restored or forced cluster takes its first tokens, and refuses a clock that is evidently wrong. */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { type Check, kind } from '../../base/arguments.ts';
import { FunkError } from '../../base/errors.ts';
import { FLOOR_TIME_MAX_MS, FLOOR_TIME_MIN_MS, firstTimeAbove, type ForcedState } from '../../core/cluster/cluster.ts';
import { type LogIndex, NO_INDEX } from '../../model/ids.ts';
import { parseSnapshotFileName } from '../../wire/raft/snapshot-file.ts';

/** A clock that is behind by no more than this is not called wrong. */
const SKEW_MS = 2_000;
/** A clock that is further ahead of the backup is more likely wrong than right, and tokens can never be lowered again. */
const BACKUP_AGE_MAX_MS = 10 * 365 * 86_400_000;
const CLOCK_ADVICE = 'Correct the clock, or give the time with --token-floor. Nothing was changed';

export const VALID_DATE: Check = kind(
  'a valid Date',
  (value) => value instanceof Date && !Number.isNaN(value.getTime()),
);

/** The new cluster could issue a fencing token for the second time. Nothing was changed. */
export class TokenFloorError extends FunkError {
  readonly code = 'FUNK_TOKEN_FLOOR';
  readonly exitCode = 78;
}

export interface ChosenFloor {
  /** Unix milliseconds. */
  readonly timeMs: number;
  /** The operator gave it; otherwise it is from the clock. */
  readonly isStated: boolean;
}

/** All times are Unix milliseconds. */
export interface FloorFacts {
  readonly nowMs: number;
  /** From the operator. */
  readonly stated: Date | undefined;
  /** When the state was copied. */
  readonly takenAtMs: number;
}

/** @throws {TokenFloorError} */
export function chooseFloor({ nowMs, stated, takenAtMs }: FloorFacts): ChosenFloor {
  if (stated !== undefined) {
    const timeMs = stated.getTime();
    if (isInRange(timeMs)) return { timeMs, isStated: true };
    const range = `${formatTime(FLOOR_TIME_MIN_MS)} and ${formatTime(FLOOR_TIME_MAX_MS)}`;
    throw new TokenFloorError(`--token-floor must be between ${range}. Nothing was changed`);
  }
  const problem = clockProblem(nowMs, takenAtMs);
  if (problem !== undefined)
    throw new TokenFloorError(
      `fencing tokens start from this machine's clock, but it shows ${formatTime(nowMs)}, ${problem}. ${CLOCK_ADVICE}`,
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
 * Checks the floor against what the cluster is known to have issued: by its state, and by `earlierIndex`, which is from other data of the cluster.
 * @throws {TokenFloorError}
 */
export function checkFloor({ timeMs, isStated }: ChosenFloor, forced: ForcedState, earlierIndex: LogIndex): void {
  // The other data may be of an unrelated cluster: the operator can overrule it.
  const isAboveEarlier = isStated || forced.base.index > earlierIndex;
  if (isAboveEarlier && timeMs >= forced.floorNeededMs - SKEW_MS) return;
  const neededMs = Math.max(forced.floorNeededMs, isAboveEarlier ? 0 : firstTimeAbove(earlierIndex));
  const issued = `the cluster has already issued the fencing tokens of ${formatTime(neededMs)}`;
  throw new TokenFloorError(
    isStated
      ? `--token-floor is ${formatTime(timeMs)}, but ${issued}: give a later time. Nothing was changed`
      : `this machine's clock shows ${formatTime(timeMs)}, but ${issued}: either this clock is ` +
          'behind, or the clock used for an earlier restore was ahead. Correct the clock, or give a ' +
          'later time than that with --token-floor. Nothing was changed',
  );
}

/** The highest index of a snapshot in the data directory, including data that was set aside. A restored cluster starts with a snapshot. */
export function highestSnapshotIndex(folder: string): LogIndex {
  const quarantine = join(folder, 'quarantine');
  const folders = [folder, ...listNames(quarantine).map((name) => join(quarantine, name))];
  const names = folders.flatMap((each) => listNames(join(each, 'snap')));
  return Math.max(NO_INDEX, ...names.map((name) => parseSnapshotFileName(name)?.index ?? NO_INDEX)) as LogIndex;
}

function listNames(folder: string): string[] {
  return existsSync(folder) ? readdirSync(folder) : [];
}

function isInRange(timeMs: number): boolean {
  return timeMs >= FLOOR_TIME_MIN_MS && timeMs <= FLOOR_TIME_MAX_MS;
}

function formatTime(timeMs: number): string {
  return new Date(timeMs).toISOString();
}
