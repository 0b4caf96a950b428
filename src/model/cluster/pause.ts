/**
 * A pause that suspends voluntary moves of shards and votes. The log records who requested it, why, and when it
 * expires.
 */
import type { LogIndex } from '../ids.ts';

export interface Pause {
  /** The name of the requester that holds the pause. Each holder has at most one pause. */
  readonly holder: string;
  readonly reason: string;
  /** The time at which the pause expires, in Unix milliseconds. */
  readonly endsAt: number;
  /**
   * The number of voters when the pause started. During the pause, a returning voter regains its vote, but new nodes
   * are not promoted to voters.
   */
  readonly voters: number;
  /** The log index at which the pause started. */
  readonly index: LogIndex;
}

export const PAUSES_MAX = 64;
export const PAUSE_HOLDER_BYTES_MAX = 64;
export const PAUSE_REASON_BYTES_MAX = 200;
export const PAUSE_MS_MIN = 1_000;
export const PAUSE_MS_MAX: number = 7 * 24 * 60 * 60 * 1_000;
