/**
 * The types of the key-value state machine. Requests are defined in wire/kv/batch.ts, and replies in model/kv/kv.ts.
 */
export type { KvReply, KvResult } from '../../model/kv/kv.ts';
export type { KvBatch, KvItem } from '../../wire/kv/batch.ts';
import type { WatchOutcome } from '../../model/kv/store-request.ts';

/** The ID of a watch. The caller that opens the watch chooses it, and it must be unique among open watches. */
export type WatchId = number;

/**
 * An outcome for one or more watches. Watches with the same outcome share one object, so that it is encoded only once.
 */
export interface WatchOutput {
  readonly watches: readonly WatchId[];
  readonly outcome: WatchOutcome;
}
