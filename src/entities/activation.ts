/** One live entity: it takes calls from its mailbox one at a time, runs them, and saves their changes. */
import { RequestTrace } from '../api/routing/request-trace.ts';
import type { EntityCounts } from '../model/entity-counts.ts';
import type { Timers } from '../model/ports/timers.ts';
import { errorMessage } from '../model/text/error-text.ts';
import { digest } from './digest.ts';
import type { Entities } from './entities.ts';
import { type Entity, type EntityClass, invoke, RUNS } from './entity.ts';
import { EntityError } from './errors.ts';
import { type Job, Mailbox } from './mailbox.ts';
import { type CallId, PAYLOAD_BYTES_MAX, type Reply } from './messages.ts';
import { MethodRun } from './method-run.ts';
import type { ShardTenure } from './placement.ts';
import { findResult, type Receipts, unexpired, withReceipt } from './receipts.ts';
import { encodeError } from './sent-errors.ts';
import { isRefusal } from './store.ts';
import { type Alarm, type Contents, FencedError, type Storage, StoredEntity } from './stored-entity.ts';
import { decodeValue, encodeValue } from './values.ts';

/** What the activations on one node share. */
export interface ActivationContext extends Storage {
  readonly entities: Entities;
  readonly timers: Timers;
  readonly counts: EntityCounts;
  readonly stateBytesMax: number;
  readonly tenureOf: (entity: string) => ShardTenure | undefined;
  readonly nextRunId: () => string;
  readonly onDue: (entity: string, dueAt: number) => void;
  readonly onIdle: (activation: Activation) => void;
  readonly report: (error: unknown, operation: string) => void;
}

type Change = Contents & { readonly stateDigest: string };

/** A method that is still running this long after its deadline is abandoned, so that other calls can run. */
const OVERRUN_MS = 10_000;
const NO_RESULT: Reply = { kind: 'result', payload: 'null' };

export class Activation {
  readonly entity: string;
  /** When the last call ended, on the monotonic clock. */
  idleSince = 0;
  /** The tenure under which the entity was loaded, or undefined if it is not loaded. */
  tenure: ShardTenure | undefined;
  /** The mailbox exists only while there are calls, because most entities are idle. */
  mailbox: Mailbox | undefined;
  readonly #context: ActivationContext;
  readonly #Class: EntityClass;
  #stored: StoredEntity | undefined;
  #instance: Entity | undefined;
  /** The loaded state, until the instance has been created. */
  #loadedState = '';
  /** The digest of the saved state. A copy would double the entity's memory. */
  #savedDigest = '';

  constructor(context: ActivationContext, entity: string, Class: EntityClass) {
    this.#context = context;
    this.entity = entity;
    this.#Class = Class;
  }

  enqueue(job: Job): void {
    this.mailbox ??= new Mailbox(
      this.entity,
      this.#context.timers,
      (next) => this.#handle(next),
      () => {
        this.mailbox = undefined;
        this.#context.onIdle(this);
      },
    );
    this.mailbox.add(job);
  }

  /** Discards the object. The next call loads the entity again. */
  unload(): void {
    const instance = this.#instance;
    this.tenure = this.#stored = this.#instance = undefined;
    this.#loadedState = '';
    if (instance === undefined) return;
    RUNS.run(undefined, async () => await invoke(instance, 'onDeactivate')).catch((error: unknown) =>
      this.#context.report(error, `onDeactivate of ${this.entity}`),
    );
  }

  /** Resolves with the reply, or with undefined if the call has been postponed. It never rejects. */
  async #handle(job: Job): Promise<Reply | undefined> {
    const tenure = this.#context.tenureOf(this.entity);
    if (this.tenure !== tenure) this.unload();
    if (tenure?.ownership.epoch !== job.request.epoch)
      return { kind: 'retry', payload: 'the shard is moving, or its owner has no lease' };
    const endHold = tenure.ownership.hold();
    let isLoaded = false;
    try {
      const stored = this.#stored ?? (await this.#load(tenure));
      isLoaded = true;
      return await this.#execute(job, stored, tenure);
    } catch (error) {
      // Errors of the method itself do not get here. After a failed write, the row's version is unknown.
      this.unload();
      if (error instanceof FencedError) {
        this.#context.counts.fenced += 1;
        return { kind: 'retry', payload: error.message };
      }
      this.#context.counts.storeErrors += 1;
      if (isRefusal(error)) return { kind: isLoaded ? 'error' : 'refused', payload: encodeError(error) };
      return { kind: isLoaded ? 'unknown' : 'retry', payload: `the store failed: ${errorMessage(error)}` };
    } finally {
      endHold();
    }
  }

  async #load(tenure: ShardTenure): Promise<StoredEntity> {
    const stored = new StoredEntity(this.#context, this.entity, tenure);
    this.#loadedState = await stored.load();
    this.#stored = stored;
    this.tenure = tenure;
    this.#context.counts.activations += 1;
    this.#reportDue(stored);
    return stored;
  }

  async #execute(job: Job, stored: StoredEntity, tenure: ShardTenure): Promise<Reply | undefined> {
    const { request } = job;
    const { timers, wall, nextRunId, counts, entities } = this.#context;
    if (request.kind === 'alarm' && !(await this.#isAlarmDue(stored))) return NO_RESULT;
    const alarmAt = request.kind === 'alarm' ? undefined : stored.alarm?.[0];
    const { until, waitUntil } = job;
    const { token, ownership } = tenure;
    const id = nextRunId();
    const run = new MethodRun({ id, entities, request, until, waitUntil, token, alarmAt, ownership, timers, wall });
    let outcome: Reply | undefined;
    let change: Change | undefined;
    try {
      const { receipts } = stored;
      const known = request.kind === 'call' ? findResult(receipts, request) : undefined;
      if (known !== undefined) {
        counts.duplicates += 1;
        return { kind: 'result', payload: known };
      }
      const value = await this.#run(run, request.kind === 'call' ? request : alarmId(this.entity, stored.alarm));
      if (run.isPostponed) return this.#rollBack();
      const payload = request.kind === 'call' ? encodeValue(value, 'the result', PAYLOAD_BYTES_MAX) : 'null';
      outcome = { kind: 'result', payload };
      change = this.#changeOf(run, stored, receipts, payload);
    } catch (error) {
      this.#rollBack();
      return run.isPostponed ? undefined : { kind: 'error', payload: encodeError(error) };
    }
    if (change !== undefined) await this.#save(stored, change);
    if (request.kind === 'alarm') counts.alarms += 1;
    return outcome;
  }

  /** Also removes the row of a destroyed entity once its receipts have expired. */
  async #isAlarmDue(stored: StoredEntity): Promise<boolean> {
    if (stored.dueAt === undefined || stored.dueAt > this.#context.wall()) {
      this.#reportDue(stored);
      return false;
    }
    if (stored.alarm !== undefined) return true;
    await stored.remove();
    this.unload();
    return false;
  }

  /** Runs the method, and waits for the calls that it has started. */
  async #run(run: MethodRun, callId: CallId): Promise<unknown> {
    const { request, until, timers } = run.setup;
    const mailbox = this.mailbox as Mailbox;
    mailbox.current = run;
    let cancelTimer = (): void => undefined;
    try {
      return await new Promise((resolve, reject) => {
        const timer = timers.after(until + OVERRUN_MS - timers.now(), () => {
          const what = `${request.method} of ${this.entity}`;
          const error = new EntityError('FUNK_TIMED_OUT', `${what} was abandoned because it overran its deadline`);
          run.isAbandoned = true;
          this.unload();
          this.#context.report(error, what);
          reject(error);
        });
        cancelTimer = () => timer.cancel();
        RequestTrace.resumed(request.trace, () => RUNS.run(run, () => this.#invoke(run, callId))).then(resolve, reject);
      });
    } finally {
      cancelTimer();
      run.end();
      mailbox.current = undefined;
    }
  }

  async #invoke(run: MethodRun, callId: CallId): Promise<unknown> {
    const { method, payload } = run.setup.request;
    try {
      const instance = this.#instance ?? (await this.#instantiate(run));
      run.instance = instance;
      run.callId = callId;
      return await invoke(instance, method, decodeValue(payload) as unknown[]);
    } finally {
      while (run.nested.size > 0) await Promise.allSettled([...run.nested].map(({ settled }) => settled));
    }
  }

  async #instantiate(run: MethodRun): Promise<Entity> {
    const instance = new this.#Class();
    if (this.#loadedState !== '') Reflect.set(instance, 'state', decodeValue(this.#loadedState));
    this.#savedDigest = digest(encodeState(instance));
    run.instance = instance;
    await invoke(instance, 'onActivate');
    if (run.isAbandoned) throw new Error('the run has been abandoned');
    this.#instance = instance;
    this.#loadedState = '';
    return instance;
  }

  /** Returns what must be saved after a successful run, or undefined if it has changed nothing. */
  #changeOf(run: MethodRun, stored: StoredEntity, receipts: Receipts, result: string): Change | undefined {
    const { request } = run.setup;
    const state = run.isDestroyed ? '' : encodeState(run.instance as Entity);
    const stateDigest = digest(state);
    const alarmAt = run.isDestroyed ? undefined : run.alarmAt;
    const isSameAlarm = request.kind === 'call' && alarmAt === stored.alarm?.[0];
    if (stateDigest === this.#savedDigest && isSameAlarm) return undefined;
    const { stateBytesMax, wall } = this.#context;
    if (Buffer.byteLength(state) > stateBytesMax)
      throw new EntityError('FUNK_TOO_LARGE', `the state is larger than stateBytesMax (${stateBytesMax} bytes)`);
    const number = Math.max((stored.alarm?.[1] ?? 0) + 1, Math.floor(wall()));
    const alarm: Alarm | undefined = alarmAt === undefined ? undefined : [alarmAt, number];
    return {
      state,
      stateDigest,
      alarm: isSameAlarm ? stored.alarm : alarm,
      receipts: request.kind === 'call' ? withReceipt(receipts, request, result, wall()) : unexpired(receipts, wall()),
    };
  }

  async #save(stored: StoredEntity, change: Change): Promise<void> {
    await stored.save(change);
    this.#savedDigest = change.stateDigest;
    this.#context.counts.saves += 1;
    this.#reportDue(stored);
    if (change.state === '') this.unload();
    this.mailbox?.resumePostponed();
  }

  /** Discards an object whose state differs from the saved one. */
  #rollBack(): undefined {
    try {
      if (this.#instance === undefined) return;
      if (digest(encodeState(this.#instance)) === this.#savedDigest) return;
    } catch {
      // State that cannot be encoded has certainly changed.
    }
    this.unload();
  }

  #reportDue({ dueAt }: StoredEntity): void {
    if (dueAt !== undefined) this.#context.onDue(this.entity, dueAt);
  }
}

function encodeState(instance: Entity): string {
  return encodeValue(Reflect.get(instance, 'state'), 'state', PAYLOAD_BYTES_MAX);
}

/** Identifies one alarm, so that the calls that `onAlarm` makes take effect once even if it runs again. */
function alarmId(entity: string, alarm: Alarm | undefined): CallId {
  const seq = alarm?.[1] ?? 0;
  return { caller: digest(entity), slot: '', seq, floor: seq };
}
