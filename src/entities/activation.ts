/** One live entity: it takes calls from its mailbox one at a time, runs them, and saves their changes. */
import { RequestTrace } from '../api/routing/request-trace.ts';
import { errorMessage } from '../model/text/error-text.ts';
import { digest } from './digest.ts';
import type { EntityRuntime } from './entities.ts';
import { type Entity, type EntityClass, invoke, RUNS } from './entity.ts';
import { EntityError } from './errors.ts';
import { type Job, Mailbox } from './mailbox.ts';
import { type CallId, PAYLOAD_BYTES_MAX, type Reply } from './messages.ts';
import { MethodRun } from './method-run.ts';
import type { ShardTenure } from './placement.ts';
import { findResult, type Receipts, unexpired, withReceipt } from './receipts.ts';
import { encodeError } from './sent-errors.ts';
import { isRefusal } from './store.ts';
import { type Alarm, type Contents, FencedError, StoredEntity } from './stored-entity.ts';
import { decodeValue, encodeValue } from './values.ts';

type Step = 'activate' | 'call' | 'alarm';
type Change = Omit<Contents, 'receipts'> & { readonly stateDigest: string; receipts: Receipts };

/** A method that is still running this long after its deadline is abandoned, so that other calls can run. */
const OVERRUN_MS = 10_000;
const NO_RESULT: Reply = { kind: 'result', payload: 'null' };
const DESTROYED: Reply = { kind: 'retry', payload: 'onActivate has destroyed the entity' };

export class Activation {
  readonly entity: string;
  /** When the last call ended, on the monotonic clock. */
  idleSince = 0;
  /** The tenure under which the entity was loaded, or undefined if it is not loaded. */
  tenure: ShardTenure | undefined;
  /** The mailbox exists only while there are calls, because most entities are idle. */
  mailbox: Mailbox | undefined;
  readonly #runtime: EntityRuntime;
  readonly #Class: EntityClass;
  #stored: StoredEntity | undefined;
  #instance: Entity | undefined;
  /** The loaded state, until the instance has been created. */
  #loadedState = '';
  /** The digest of the saved state. A copy would double the entity's memory. */
  #savedDigest = '';

  constructor(runtime: EntityRuntime, entity: string, Class: EntityClass) {
    this.#runtime = runtime;
    this.entity = entity;
    this.#Class = Class;
  }

  enqueue(job: Job): void {
    const onEmpty = (): void => {
      this.mailbox = undefined;
      this.#runtime.host.onIdle(this);
    };
    this.mailbox ??= new Mailbox(this.entity, this.#runtime.timers, (next) => this.#handle(next), onEmpty);
    this.mailbox.add(job);
  }

  /** Discards the object. The next call loads the entity again. */
  unload(): void {
    const instance = this.#instance;
    this.tenure = this.#stored = this.#instance = undefined;
    this.#loadedState = '';
    if (instance === undefined) return;
    RUNS.run(undefined, async () => await invoke(instance, 'onDeactivate')).catch((error: unknown) =>
      this.#runtime.report(error, `onDeactivate of ${this.entity}`),
    );
  }

  /** Resolves with the reply, or with undefined if the call has been postponed. It never rejects. */
  async #handle(job: Job): Promise<Reply | undefined> {
    const tenure = this.#runtime.placement.tenureOf(this.entity);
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
      if (isLoaded) this.mailbox?.resumePostponed();
      if (error instanceof FencedError) {
        this.#runtime.counts.fenced += 1;
        return { kind: 'retry', payload: error.message };
      }
      this.#runtime.counts.storeErrors += 1;
      if (isRefusal(error)) return { kind: isLoaded ? 'error' : 'refused', payload: encodeError(error) };
      return { kind: isLoaded ? 'unknown' : 'retry', payload: `the store failed: ${errorMessage(error)}` };
    } finally {
      endHold();
    }
  }

  async #load(tenure: ShardTenure): Promise<StoredEntity> {
    const stored = new StoredEntity(this.#runtime, this.entity, tenure);
    this.#loadedState = await stored.load();
    this.#stored = stored;
    this.tenure = tenure;
    this.#runtime.counts.activations += 1;
    this.#reportDue(stored);
    return stored;
  }

  async #execute(job: Job, stored: StoredEntity, tenure: ShardTenure): Promise<Reply | undefined> {
    const { request } = job;
    if (request.kind === 'alarm' && !(await this.#isAlarmDue(stored))) return NO_RESULT;
    const receipts = unexpired(stored.receipts, this.#runtime.wall());
    const known = request.kind === 'call' ? findReply(receipts, request) : undefined;
    if (known !== undefined) {
      this.#runtime.counts.duplicates += 1;
      return known;
    }
    if (this.#instance !== undefined || !('onActivate' in this.#Class.prototype))
      return await this.#step(request.kind === 'call' ? 'call' : 'alarm', job, stored, tenure, receipts);
    // The hook's changes are saved separately, so that they do not depend on the outcome of the first call.
    const reply = await this.#step('activate', job, stored, tenure, receipts);
    if (reply?.kind === 'result') return this.#stored === stored ? await this.#execute(job, stored, tenure) : DESTROYED;
    this.unload();
    return reply;
  }

  /** Runs one method or hook, and saves its changes. */
  async #step(
    step: Step,
    job: Job,
    stored: StoredEntity,
    tenure: ShardTenure,
    receipts: Receipts,
  ): Promise<Reply | undefined> {
    const { wall, counts } = this.#runtime;
    const { request } = job;
    const callId = step === 'activate' ? undefined : step === 'call' ? request : alarmId(this.entity, stored.alarm);
    const run = new MethodRun(this.#runtime, job, tenure, callId);
    if (step !== 'alarm') run.alarmAt = stored.alarm?.[0];
    let payload = 'null';
    let change: Change | undefined;
    try {
      const value = await this.#run(run, step === 'activate' ? 'onActivate' : request.method);
      if (run.isPostponed) return this.#rollBack();
      if (step === 'call') payload = encodeValue(value, 'the result', PAYLOAD_BYTES_MAX);
      change = this.#changeOf(run, stored, step);
      if (change !== undefined)
        change.receipts = step === 'call' ? withReceipt(receipts, request, payload, wall()) : receipts;
    } catch (error) {
      this.#rollBack();
      return run.isPostponed ? undefined : { kind: 'error', payload: encodeError(error) };
    }
    if (change !== undefined) await this.#save(stored, change);
    if (step === 'alarm') counts.alarms += 1;
    return { kind: 'result', payload };
  }

  /** Also removes the row of a destroyed entity once its receipts have expired. */
  async #isAlarmDue(stored: StoredEntity): Promise<boolean> {
    const isDue = stored.dueAt !== undefined && stored.dueAt <= this.#runtime.wall();
    if (isDue && stored.alarm !== undefined) return true;
    if (isDue) await stored.remove();
    else this.#reportDue(stored);
    // A previous owner can leave an empty row behind after this one has found none. The next load finds it.
    if (stored.version === 0 || isDue) this.unload();
    return false;
  }

  /** Runs the method, and waits for the calls that it has started. */
  async #run(run: MethodRun, method: string): Promise<unknown> {
    const [{ request, until }, { timers }] = [run.job, this.#runtime];
    const mailbox = this.mailbox as Mailbox;
    mailbox.current = run;
    let cancelTimer = (): void => undefined;
    try {
      return await new Promise((resolve, reject) => {
        const timer = timers.after(Math.max(0, until - timers.now()) + OVERRUN_MS, () => {
          const what = `${method} of ${this.entity}`;
          const error = new EntityError('FUNK_TIMED_OUT', `${what} was abandoned because it overran its deadline`);
          run.isAbandoned = true;
          this.unload();
          this.#runtime.report(error, what);
          reject(error);
        });
        cancelTimer = () => timer.cancel();
        RequestTrace.resumed(request.trace, () => RUNS.run(run, () => this.#invoke(run, method))).then(resolve, reject);
      });
    } finally {
      cancelTimer();
      run.end();
      mailbox.current = undefined;
    }
  }

  async #invoke(run: MethodRun, method: string): Promise<unknown> {
    try {
      run.instance = this.#instance ?? this.#instantiate();
      const args = method === 'onActivate' ? [] : (decodeValue(run.job.request.payload) as unknown[]);
      return await invoke(run.instance, method, args);
    } finally {
      while (run.nested.size > 0) await Promise.allSettled([...run.nested].map(({ settled }) => settled));
    }
  }

  #instantiate(): Entity {
    const instance = new this.#Class();
    if (this.#loadedState !== '') Reflect.set(instance, 'state', decodeValue(this.#loadedState));
    this.#savedDigest = digest(encodeState(instance));
    this.#instance = instance;
    this.#loadedState = '';
    return instance;
  }

  /** Returns what must be saved after a successful run, or undefined if it has changed nothing. */
  #changeOf(run: MethodRun, stored: StoredEntity, step: Step): Change | undefined {
    const state = run.isDestroyed ? '' : encodeState(run.instance as Entity);
    const stateDigest = digest(state);
    const alarmAt = run.isDestroyed ? undefined : run.alarmAt;
    const isSameAlarm = step !== 'alarm' && alarmAt === stored.alarm?.[0];
    if (stateDigest === this.#savedDigest && isSameAlarm) return undefined;
    const { stateBytesMax } = this.#runtime.settings;
    if (Buffer.byteLength(state) > stateBytesMax)
      throw new EntityError('FUNK_TOO_LARGE', `the state is larger than stateBytesMax (${stateBytesMax} bytes)`);
    const number = Math.max((stored.alarm?.[1] ?? 0) + 1, Math.floor(this.#runtime.wall()));
    const alarm: Alarm | undefined = alarmAt === undefined ? undefined : [alarmAt, number];
    return { state, stateDigest, alarm: isSameAlarm ? stored.alarm : alarm, receipts: [] };
  }

  async #save(stored: StoredEntity, change: Change): Promise<void> {
    await stored.save(change);
    this.#savedDigest = change.stateDigest;
    this.#runtime.counts.saves += 1;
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
    if (dueAt !== undefined) this.#runtime.alarms.schedule(this.entity, dueAt);
  }
}

function findReply(receipts: Receipts, call: CallId): Reply | undefined {
  try {
    const payload = findResult(receipts, call);
    return payload === undefined ? undefined : { kind: 'result', payload };
  } catch (error) {
    return { kind: 'error', payload: encodeError(error) };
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
