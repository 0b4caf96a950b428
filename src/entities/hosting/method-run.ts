/** One execution of an entity's method: what the method has requested so far, and the calls that it is waiting for. */
import { RequestTrace } from '../../routing/shared/request-trace.ts';
import { withoutContext } from '../../io/no-context.ts';
import type { Timer } from '../../model/ports/timers.ts';
import type { BaseContext } from '../base-context.ts';
import { digest } from '../digest.ts';
import { type Entities, type Entity, invoke, RUNNING, RUNS } from '../entity.ts';
import { EntityError } from '../errors.ts';
import type { Job } from './job.ts';
import { type CallId, keyOf, OVERRUN_MS, type Reply } from '../calls/messages.ts';
import type { Mailbox, NestedCall } from './mailbox.ts';
import type { OutputGate } from './output-gate.ts';
import type { Placement, ShardTenure } from '../placement.ts';
import { decodeValue } from '../values.ts';
import { findJournal, JOURNALS_LENGTH_MAX, withJournal } from '../store/receipts.ts';
import { decodeError, encodeError } from '../calls/sent-errors.ts';
import type { FieldPath } from '../store/initial-fields.ts';

/** How long a method holds its shard while it waits for an entity whose own move makes no progress. */
const STALLED_MOVE_MS = 3_000;
const POSTPONED = new Error('waitFor has postponed this call; do not catch this error');

export interface RunContext extends BaseContext {
  readonly placement: Placement;
  readonly caller: { readonly id: string; checkOpen(): void };
  readonly host: { runs: number; mailboxes(): readonly Mailbox[] };
  readonly links: { flushReplies(): void };
  /** Returns the value of `this.entities` in a method of `owner`. */
  entitiesFor(owner: Entity | undefined, runId?: string): Entities;
  reportUncaught(error: unknown, operation: string): void;
}

/** Returns the run from which the current code descends. See `RUNS`. */
export function currentRun(): MethodRun | undefined {
  return RUNS.getStore() as MethodRun | undefined;
}

export function runningMethodOf(entity: Entity): MethodRun | undefined {
  return RUNNING.get(entity) as MethodRun | undefined;
}

export class MethodRun {
  readonly runtime: RunContext;
  readonly job: Job;
  readonly gate: OutputGate;
  readonly tenure: ShardTenure;
  readonly id: string;
  /** The ID from which nested calls derive theirs. Without one, they are not recognized when the method runs again. */
  readonly #callId: CallId | undefined;
  readonly nested: Set<NestedCall> = new Set();
  instance: Entity | undefined;
  alarmAt: number | undefined;
  /** See `LoadedState.undecided`. It is set if this run has created the instance. */
  undecidedFields: readonly FieldPath[] | undefined;
  isDestroyed = false;
  /** What `waitFor` has thrown. It decides the outcome of the run, even if the method catches it. */
  waitError: Error | undefined;
  isAbandoned = false;
  hasEnded = false;
  #method = '';
  #journal: Journal | undefined;
  #overrun: Timer | undefined;
  #afterEnd: (() => void)[] | undefined;
  #stall: { readonly version: number | undefined; readonly since: number } | undefined;
  #ordinals: Map<string, number> | undefined;
  #controller: AbortController | undefined;
  #deadline: Timer | undefined;
  #onLost: (() => void) | undefined;
  #entities: Entities | undefined;

  constructor(runtime: RunContext, job: Job, gate: OutputGate, callId: CallId | undefined) {
    this.runtime = runtime;
    this.job = job;
    this.gate = gate;
    this.tenure = gate.stored.tenure;
    this.id = `${runtime.caller.id}${runtime.host.runs++}`;
    this.#callId = callId;
  }

  get key(): string {
    return keyOf(this.job.request.entity);
  }

  get name(): string {
    return `${this.#method} of ${this.job.request.entity}`;
  }

  get entities(): Entities {
    if (RUNS.getStore() !== this) return this.runtime.entitiesFor(this.instance);
    this.#entities ??= this.runtime.entitiesFor(this.instance, this.id);
    return this.#entities;
  }

  /** Runs the method. Returns its result, or a promise for it if the method or its nested calls are still running. */
  execute(method: string, getInstance: () => Entity): unknown {
    const { trace, payload } = this.job.request;
    this.#method = method;
    const start = (): unknown => {
      this.instance = getInstance();
      RUNNING.set(this.instance, this);
      return invoke(this.instance, method, method === 'onActivate' ? [] : (decodeValue(payload) as unknown[]));
    };
    try {
      const value = withoutContext(() => RequestTrace.resumed(trace, () => RUNS.run(this, start)));
      const isPending = typeof (value as Partial<Promise<unknown>> | undefined)?.then === 'function';
      return isPending || this.nested.size > 0 ? this.#await(value) : value;
    } catch (error) {
      if (this.nested.size === 0) throw error;
      return this.#await(Promise.reject(error));
    }
  }

  #await(value: unknown): Promise<unknown> {
    const { timers } = this.runtime;
    const finish = async (): Promise<unknown> => {
      try {
        return await value;
      } finally {
        while (this.nested.size > 0) await Promise.all([...this.nested].map(({ settled }) => settled));
      }
    };
    return new Promise((resolve, reject) => {
      this.#overrun = timers.after(Math.max(0, this.job.until + OVERRUN_MS - timers.now()), () => {
        const error = new EntityError('FUNK_TIMED_OUT', `${this.name} was abandoned because it overran its deadline`);
        this.isAbandoned = true;
        this.runtime.report(error, this.name);
        reject(error);
      });
      this.#overrun.keepAlive(false);
      RUNS.run(this, finish).then(resolve, reject);
    });
  }

  /** Makes a nested call, and resolves with its encoded result. */
  track(id: CallId | undefined, send: () => Promise<Reply>, probe: NestedCall['probe']): Promise<string> {
    if (this.#callId !== undefined) this.job.onNestedCall();
    this.#journal ??= this.#callId && new Journal(this, this.#callId);
    const result = (id && this.#journal?.outcomeOf(id.slot, send)) ?? send().then(({ payload }) => payload);
    const forget = (): void => {
      this.nested.delete(nested);
      this.tenure.nestedCalls -= 1;
    };
    const nested: NestedCall = { settled: result.then(forget, forget), probe };
    this.nested.add(nested);
    this.tenure.nestedCalls += 1;
    return result;
  }

  /**
   * Called when a nested call finds that its entity has been released but has not moved. Some shards can only move
   * together, as at the end of a resize. This method then gives way, and runs again on the next owner.
   */
  onCalleeMoving(): void {
    const version = this.runtime.placement.map?.version;
    const now = this.runtime.timers.now();
    if (this.#stall === undefined || this.#stall.version !== version || this.tenure.isValid())
      this.#stall = { version, since: now };
    else if (this.runtime.placement.isEndingResize || now - this.#stall.since > STALLED_MOVE_MS) this.job.endHold?.();
  }

  afterEnd(callback: () => void): void {
    this.#afterEnd ??= [];
    if (this.hasEnded) this.runtime.timers.soon(callback);
    else this.#afterEnd.push(callback);
  }

  /** The signal is created on first use, because most methods do not need one. */
  get signal(): AbortSignal {
    if (this.#controller !== undefined) return this.#controller.signal;
    const controller = new AbortController();
    const { timers } = this.runtime;
    const { until } = this.job;
    const { ownership } = this.tenure;
    this.#controller = controller;
    // The listeners are the method's code, so their errors must be attributed to it (containment.ts).
    const abort = (reason: unknown): void => withoutContext(() => RUNS.run(this, () => controller.abort(reason)));
    this.#onLost = () => abort(ownership.signal.reason);
    const timeOut = (): void => abort(new EntityError('FUNK_TIMED_OUT', 'the deadline has passed'));
    if (until <= timers.now()) timeOut();
    else this.#deadline = timers.after(until - timers.now(), timeOut);
    this.#deadline?.keepAlive(false);
    if (ownership.signal.aborted) this.#onLost();
    else ownership.signal.addEventListener('abort', this.#onLost);
    return controller.signal;
  }

  get isPostponed(): boolean {
    return this.waitError === POSTPONED;
  }

  /** Handles a `waitFor` whose condition is false. It returns only if the method may continue. */
  wait(continuesOnTimeout: boolean): void {
    const isLate = this.runtime.timers.now() >= this.job.waitUntil;
    // The next owner would not continue the wait, because no caller is left to retry the call.
    const isOver = isLate || (this.job.isOrphan && !this.tenure.isValid());
    if (isOver && continuesOnTimeout) return;
    const what = isLate ? 'timed out' : 'cannot wait any longer, because its caller is gone and the entity is moving';
    this.waitError = isOver
      ? new EntityError('FUNK_TIMED_OUT', `${this.name} ${what}: the condition of waitFor is still false`)
      : POSTPONED;
    throw this.waitError;
  }

  /**
   * Returns the ID for a call to another entity. If the method runs again after a failover, its nth call with
   * these arguments gets the same ID, and therefore takes effect once.
   */
  nestedId(entity: string, method: string, payload: string): CallId | undefined {
    if (this.#callId === undefined) return undefined;
    const target = digest(`${method} ${entity} ${payload}`);
    this.#ordinals ??= new Map();
    const ordinal = this.#ordinals.get(target) ?? 0;
    this.#ordinals.set(target, ordinal + 1);
    const { caller, slot, seq, floor, root } = this.#callId;
    // The path through the call tree must be unique, because two branches can lead to the same entity.
    const via = this.job.request.chain.length > 0 ? this.job.request.entity : '';
    return { caller, seq, floor, root, slot: digest(`${slot} ${via} ${target} ${ordinal}`) };
  }

  end(): void {
    this.hasEnded = true;
    if (this.instance !== undefined) RUNNING.delete(this.instance);
    this.#overrun?.cancel();
    this.#deadline?.cancel();
    for (const callback of this.#afterEnd ?? []) this.afterEnd(callback);
    if (this.#onLost !== undefined) this.tenure.ownership.signal.removeEventListener('abort', this.#onLost);
  }
}

/** Beyond this length, only the digests of results are kept. */
const RESULTS_LENGTH_MAX = JOURNALS_LENGTH_MAX / 2;

type Kind = 'result' | 'error' | 'digest';

/**
 * Remembers the outcomes of a method's nested calls that left no receipt, because they only read or they failed. They
 * are saved with the calling entity before the method sees them, so it takes the same path if it runs again.
 */
class Journal {
  readonly #run: MethodRun;
  readonly #call: CallId & { readonly deadline: number };
  readonly #earlier: Map<string, readonly [Kind, string]> = new Map();
  /** Whether an earlier run has kept a journal that was too large to save. */
  readonly #isLost: boolean;
  /** The round, followed by a line for each outcome. */
  #text: string;

  constructor(run: MethodRun, { caller, slot, seq, floor, root }: CallId) {
    const { job, gate } = run;
    this.#run = run;
    this.#call = { caller, slot, seq, floor, root, deadline: job.lastDeadline };
    const saved = findJournal(gate.receipts, this.#call);
    const [round = '-1', ...lines] = saved?.split('\n') ?? [];
    const isCurrent = Number(round) >= job.round;
    this.#isLost = isCurrent && lines.length === 0;
    this.#text = isCurrent ? (saved as string) : String(job.round);
    if (!isCurrent) return;
    job.round = Number(round);
    for (const line of lines) {
      const [id, kind, text] = line.split('\t') as [string, Kind, string];
      this.#earlier.set(id, [kind, text]);
    }
  }

  /** Resolves with the first outcome of the nested call `id`. It uses `send` unless that outcome is known. */
  async outcomeOf(id: string, send: () => Promise<Reply>): Promise<string> {
    const [kind, text = ''] = this.#earlier.get(id) ?? [];
    if (kind === 'result') return text;
    if (kind === 'error') throw decodeError(text);
    if (this.#isLost) throw gone();
    const { payload, isSaved } = await send().catch(async (error: unknown) => {
      // A call that was aborted because this node lost the entity must not fail on the next owner as well.
      if (error !== this.#run.tenure.ownership.signal.reason) await this.#save(id, 'error', encodeError(error));
      throw error;
    });
    if (kind === 'digest' && digest(payload) !== text) throw gone();
    if (kind === 'digest' || isSaved === true) return payload;
    const fits = this.#text.length + payload.length <= RESULTS_LENGTH_MAX || payload.length <= id.length;
    await (fits ? this.#save(id, 'result', payload) : this.#save(id, 'digest', digest(payload)));
    return payload;
  }

  #save(id: string, kind: Kind, text: string): Promise<void> | undefined {
    const { job, gate, runtime, hasEnded } = this.#run;
    if (hasEnded) return undefined;
    runtime.caller.checkOpen();
    if (gate.failure === undefined && this.#text.length <= JOURNALS_LENGTH_MAX) {
      this.#text += `\n${id}\t${kind}\t${text}`;
      gate.receipts = withJournal(gate.receipts, this.#call, this.#text, runtime.wall());
      job.hasJournal = true;
      gate.save();
    }
    return gate.saved();
  }
}

function gone(): EntityError {
  return new EntityError('FUNK_REPLY_GONE', 'the first result of a nested call was too large to survive a failover');
}
