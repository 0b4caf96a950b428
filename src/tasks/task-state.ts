/**
 * One run's access to its task's state. On first use, the run stores a claim, unless that of a later run is there, or the
 * task has been deleted or fenced since the run began. Every later call depends on the claim, so the store itself rejects
 * a run that has lost it.
 */
import type { KvCompareInput, KvOperationInput } from '../api/kv/kv-arguments.ts';
import { claimKey, encodeTaskValue, partKey, type TaskKv } from '../api/task-store.ts';
import { decodeValue } from '../api/value-codec.ts';
import { assert } from '../base/assert.ts';
import type { TaskVersion } from './stored-records.ts';
import type { TaskState } from './task.ts';
import { inSlot } from './transaction-slots.ts';

/** Tokens and run numbers are below 2^53. With a fixed width, the store can compare claims as text. */
const DIGITS = 16;

export type Rejection = 'removed' | 'reset' | 'replaced';

export interface StateOwner {
  readonly version: TaskVersion;
  readonly key: number | string;
  readonly token: number;
  /** Orders the runs that have the same token, which are all in this process. */
  readonly number: number;
  /** Throws if the run is no longer the task's current one, as far as this process knows. */
  checkCurrent(): void;
  /** Returns the error for a call that the store has rejected. */
  onRejected(reason: Rejection): Error;
  progress(): void;
}

export function openTaskState<State>(kv: TaskKv, set: string, run: StateOwner): TaskState<State> {
  const { config, fence } = run.version;
  const stateKey = partKey(set, 'state', run.key);
  const fenceKey = partKey(set, 'fence', run.key);
  const key = claimKey(set, run.key);
  const claim = [run.token, run.number].map((part) => String(part).padStart(DIGITS, '0')).join('.');
  assert(claim.length === 2 * DIGITS + 1, 'claims must have a fixed width, or a later run could sort first');
  const hasClaim: KvCompareInput = { key, target: 'value', relation: 'equal', operand: claim };
  const mayClaim: KvCompareInput[] = [{ key: fenceKey, target: 'modRevision', relation: 'less', operand: fence + 1 }];
  if (config !== undefined) {
    const configKey = partKey(set, 'config', run.key);
    mayClaim.push({ key: configKey, target: 'createRevision', relation: 'equal', operand: config.createRevision });
  }
  const readState: KvOperationInput = { kind: 'range', key: stateKey };
  let hasClaimed = false;
  let loading: Promise<string | undefined> | undefined;
  /** The stored text once the latest call has finished. It is undefined if that call's outcome is unknown. */
  let latest: Promise<string | undefined> | undefined;

  /** `text` is the result of the last operation. */
  async function transact(
    conditions: readonly KvCompareInput[],
    operations: readonly KvOperationInput[],
  ): Promise<{ readonly text?: string | undefined; readonly rejection?: Rejection }> {
    const { succeeded, results } = await inSlot(kv, () => {
      run.checkCurrent();
      return kv.txn(conditions, operations, [
        { kind: 'range', key: fenceKey },
        { kind: 'range', key },
      ]);
    });
    const entries = results.map((result) => (result.kind === 'range' ? result.kvs[0] : undefined));
    if (succeeded) return { text: entries.at(-1)?.text };
    const [latestFence, found] = entries;
    if ((latestFence?.modRevision ?? 0) > fence) return { rejection: 'reset' };
    return { rejection: found !== undefined && found.text > claim ? 'replaced' : 'removed' };
  }

  /** A run claims only once. Otherwise, its last checkpoint would take back a claim that a deletion has removed. */
  async function load(): Promise<string | undefined> {
    const isEarlier: KvCompareInput = { key, target: 'value', relation: 'less', operand: `${claim}\0` };
    const isFirst: KvCompareInput = { key, target: 'version', relation: 'equal', operand: 0 };
    const operations: KvOperationInput[] = hasClaimed ? [readState] : [{ kind: 'put', key, value: claim }, readState];
    let reason: Rejection = 'removed';
    // The third attempt is for an earlier run whose claim has arrived between the other two.
    for (const condition of hasClaimed ? [hasClaim] : [isEarlier, isFirst, isEarlier]) {
      const { text, rejection } = await transact([condition, ...mayClaim], operations);
      hasClaimed ||= rejection === undefined;
      if (rejection === undefined) return text;
      reason = rejection;
      if (reason === 'reset') break;
    }
    throw run.onRejected(reason);
  }

  async function save(text: string | undefined, loaded: Promise<unknown>): Promise<string | undefined> {
    await loaded;
    assert(hasClaimed, 'a run must have claimed its state before it writes it');
    const { rejection } = await transact(
      [hasClaim],
      [text === undefined ? { kind: 'delete', key: stateKey } : { kind: 'put', key: stateKey, value: text }],
    );
    if (rejection !== undefined) throw run.onRejected(rejection);
    run.progress();
    return text;
  }

  function track(call: Promise<string | undefined>): Promise<string | undefined> {
    latest = call;
    call.catch(() => {
      if (latest === call) [latest, loading] = [undefined, undefined];
    });
    return call;
  }

  return {
    get: async () => {
      loading ??= load();
      const text = await (latest ?? track(loading));
      return text === undefined ? undefined : (decodeValue(text) as State);
    },
    set: async (value) => {
      const text = value === undefined ? undefined : encodeTaskValue(value, 'state');
      loading ??= load();
      await track(save(text, loading));
    },
  };
}
