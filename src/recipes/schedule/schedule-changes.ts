/**
 * Notifies a schedule of changes to its keys. The schedules of a `Coordination` share one watch, because a watch takes
 * several times as much memory as an idle schedule.
 */
import { onAbort } from '../../api/abortable.ts';
import type { Revision } from '../../model/kv/kv.ts';
import type { Timer } from '../../model/ports/timers.ts';
import type { Context } from '../context.ts';
import { StoreRefusedError } from '../errors.ts';
import type { ErrorListener } from '../failure-reports.ts';
import { SharedByName } from '../shared-by-name.ts';
import { decodeText, reading, type StoreWatchOutcome } from '../store/store.ts';

const WATCHES: SharedByName<SharedWatch> = new SharedByName((...parts) => new SharedWatch(...parts));

export class ScheduleChanges {
  readonly prefix: string;
  readonly onOutage: ErrorListener;
  readonly #context: Context;
  readonly #watch: SharedWatch;
  /** The latest change that was reported since the last read began, or Infinity if changes may have been missed. */
  #changedAt: Revision = 0;
  /** The store's reason for ending the watch, if it has done so since the last read began. */
  #refusal: string | undefined;
  /** The revision that the last read must reach, unless the store has been restored. */
  #expected: Revision = 0;
  #timer: Timer | undefined;
  #resume: (() => void) | undefined;

  constructor(context: Context, prefix: string, onOutage: ErrorListener) {
    this.prefix = prefix;
    this.onOutage = onOutage;
    this.#context = context;
    this.#watch = WATCHES.get(context, context.key('.schedule/'));
    this.#watch.add(this);
  }

  /** Must be called before each read of the keys. */
  beforeRead(): void {
    this.#changedAt = 0;
    this.#refusal = undefined;
    this.#expected = this.#watch.after ?? 0;
  }

  /**
   * Returns true if the keys may have changed since the last read, which returned `revision`. Otherwise, their next
   * change ends a {@link sleep}. Throws if the store has refused the watch.
   */
  hasChangedSince(revision: Revision): boolean {
    if (this.#refusal !== undefined) throw new StoreRefusedError(this.#refusal);
    if (this.#changedAt > revision) return true;
    if (revision < this.#expected) {
      this.#watch.interrupt();
      return true;
    }
    // Another schedule may have started the watch at a later revision while the read was in flight.
    return this.#watch.start(revision) > revision;
  }

  /** Resolves after `ms`, or earlier after a change or a call to {@link wake}. */
  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.#resume = resolve;
      this.#timer = this.#context.timers.after(ms, resolve);
    });
  }

  wake(): void {
    this.#timer?.cancel();
    this.#resume?.();
  }

  onChanged(revision: Revision, refusal?: string): void {
    this.#changedAt = Math.max(this.#changedAt, revision);
    this.#refusal ??= refusal;
    this.wake();
  }

  close(): void {
    this.#watch.remove(this);
  }
}

class SharedWatch {
  readonly #context: Context;
  readonly #directory: string;
  readonly #onUnused: () => void;
  readonly #stopListening: () => void;
  readonly #byPrefix: Map<string, readonly ScheduleChanges[]> = new Map();
  #watch: { readonly after: Revision; readonly cancel: () => void } | undefined;

  constructor(context: Context, directory: string, onUnused: () => void) {
    this.#context = context;
    this.#directory = directory;
    this.#onUnused = onUnused;
    this.#stopListening = onAbort(context.closed, () => this.interrupt());
  }

  /** The revision after which changes are being reported, if they are. */
  get after(): Revision | undefined {
    return this.#watch?.after;
  }

  add(schedule: ScheduleChanges): void {
    this.#byPrefix.set(schedule.prefix, (this.#byPrefix.get(schedule.prefix) ?? []).concat(schedule));
  }

  remove(schedule: ScheduleChanges): void {
    const others = this.#byPrefix.get(schedule.prefix)?.filter((one) => one !== schedule) ?? [];
    if (others.length > 0) this.#byPrefix.set(schedule.prefix, others);
    else this.#byPrefix.delete(schedule.prefix);
    if (this.#byPrefix.size > 0) return;
    this.#watch?.cancel();
    this.#stopListening();
    this.#onUnused();
  }

  /** Starts to watch after `revision`, unless the watch is running already. Returns {@link after}. */
  start(revision: Revision): Revision {
    if (this.#watch !== undefined) return this.#watch.after;
    const { key, rangeEnd } = reading({ prefix: this.#directory });
    const onOutage = (error: unknown): void => {
      for (const schedule of this.#all()) schedule.onOutage(error);
    };
    const cancel = this.#context.store.watch(
      { key, rangeEnd, startRevision: revision + 1, prevKv: false },
      (outcome) => this.#onOutcome(outcome),
      { onOutage },
    );
    this.#watch = { after: revision, cancel };
    return revision;
  }

  /** Ends the watch, and makes all schedules read their keys again. */
  interrupt(refusal?: string): void {
    this.#watch?.cancel();
    this.#watch = undefined;
    for (const schedule of this.#all()) schedule.onChanged(Number.POSITIVE_INFINITY, refusal);
  }

  #onOutcome(outcome: StoreWatchOutcome): void {
    if (outcome.kind !== 'events') return this.interrupt(outcome.kind === 'ended' ? outcome.reason : undefined);
    for (const { kv } of outcome.events) {
      const key = decodeText(kv.key);
      const prefix = key.slice(0, key.indexOf('/', this.#directory.length) + 1);
      for (const schedule of this.#byPrefix.get(prefix) ?? []) schedule.onChanged(kv.modRevision);
    }
  }

  #all(): ScheduleChanges[] {
    return [...this.#byPrefix.values()].flat();
  }
}
