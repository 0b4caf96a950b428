/**
 * Deletes the marks that only wait for a task's run to return: a pending pause, whose deletion tells the caller of `pause`
 * that it has, and the fence of a key that the set no longer has, which would otherwise stay in the store forever.
 */
import { sleep } from '../api/abortable.ts';
import type { KvOperationInput } from '../api/kv/kv-arguments.ts';
import { CLAIM_PARTS, partKey, type TaskKv, type TaskPart } from '../api/task-store.ts';
import { backoffMs } from '../base/backoff.ts';
import type { Revision } from '../model/kv/kv.ts';
import type { Timers } from '../model/ports/timers.ts';
import { inSlot } from './transaction-slots.ts';

const RETRY_MS = 250;
const RETRY_MS_MAX = 10_000;

export type MarkPart = Extract<TaskPart, 'fence' | 'pause-pending'>;

export interface IdleMarksOptions {
  readonly set: string;
  readonly kv: TaskKv;
  readonly signal: AbortSignal;
  timers(): Timers;
  /** Returns the revision of a mark, if this process may delete it now. */
  findDue(part: MarkPart, task: string): Revision | undefined;
}

export class IdleMarks {
  readonly #options: IdleMarksOptions;
  /** The revision of each mark that is being deleted. */
  readonly #deleting: Map<string, Revision> = new Map();

  constructor(options: IdleMarksOptions) {
    this.#options = options;
  }

  check(task: string): void {
    for (const part of ['pause-pending', 'fence'] as const) {
      const revision = this.#options.findDue(part, task);
      if (revision !== undefined) void this.#delete(part, task, revision);
    }
  }

  async #delete(part: MarkPart, task: string, revision: Revision): Promise<void> {
    const { set, kv, signal, timers, findDue } = this.#options;
    const key = partKey(set, part, task);
    if (this.#deleting.get(key) === revision) return;
    this.#deleting.set(key, revision);
    const parts = part === 'fence' ? [part, ...CLAIM_PARTS] : [part];
    const operations = parts.map((one): KvOperationInput => ({ kind: 'delete', key: partKey(set, one, task) }));
    // The key may move to a process whose watch has not delivered the pause yet. That run must not get the state.
    if (part === 'pause-pending') operations.push({ kind: 'put', key: partKey(set, 'fence', task), value: '' });
    const isSameMark = { key, target: 'modRevision', relation: 'equal', operand: revision } as const;
    for (let retries = 0; !signal.aborted && findDue(part, task) === revision; retries++) {
      try {
        await inSlot(kv, () => kv.txn([isSameMark], operations));
        break;
      } catch {
        // The node reports a store that is unavailable, and `pause` that it has had no confirmation.
        await sleep(backoffMs(retries, RETRY_MS, RETRY_MS_MAX), signal, timers()).catch(() => undefined);
      }
    }
    if (this.#deleting.get(key) === revision) this.#deleting.delete(key);
  }
}
