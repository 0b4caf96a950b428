/** One live entity: it takes calls from its mailbox one at a time, runs them, and saves their changes. */
import { InvalidArgumentError } from '../../base/arguments.ts';
import { withoutContext } from '../../io/no-context.ts';
import { errorMessage } from '../../model/text/error-text.ts';
import { afterFailure, afterInterruption, NO_ATTEMPTS, nextAttemptAt } from '../alarms/alarm-attempts.ts';
import { AlarmIds } from '../alarms/alarm-ids.ts';
import { fingerprint } from '../digest.ts';
import { type Entity, type EntityClass, invoke } from '../entity.ts';
import { EntityError } from '../errors.ts';
import type { FirstShapes } from '../store/first-shapes.ts';
import type { Warnings } from '../warnings.ts';
import type { Job } from './job.ts';
import { Mailbox } from './mailbox.ts';
import {
  type CallId,
  classOf,
  EXPIRED,
  MOVED,
  OUT_OF_ORDER,
  PAYLOAD_BYTES_MAX,
  type Reply,
} from '../calls/messages.ts';
import { MethodRun, type RunContext } from './method-run.ts';
import { OutputGate } from './output-gate.ts';
import type { ShardTenure } from '../placement.ts';
import { findResult, type Receipts, wasBusy, withReceipt } from '../store/receipts.ts';
import { decodeError, encodeError } from '../calls/sent-errors.ts';
import type { InitialFields } from '../store/initial-fields.ts';
import { privateFieldOf } from './private-fields.ts';
import { lacksNestedDeletions, loadState } from '../store/loaded-state.ts';
import { checkState, encodeState, nanError } from '../store/state.ts';
import { isRefusal } from '../store/store.ts';
import { FencedError, type StoreContext, StoredEntity } from '../store/stored-entity.ts';
import { containsNaN, encodeValue } from '../values.ts';

type Step = 'activate' | 'call' | 'alarm';

/** An alarm that is set again for the same time, but as a delay, moves by the time that the calculation takes. */
const ALARM_DRIFT_MS = 10;
const NO_RESULT: Reply = { kind: 'result', payload: 'null' };
const DESTROYED: Reply = { kind: 'retry', payload: 'onActivate has destroyed the entity' };

export type ActivationContext = RunContext &
  StoreContext & {
    readonly firstShapes: FirstShapes;
    readonly warnings: Warnings;
    readonly host: { onIdle(activation: Activation): void };
  };

export class Activation {
  readonly entity: string;
  /** When the last call ended, on the monotonic clock. */
  idleSince: number = Number.NEGATIVE_INFINITY;
  /** Whether the entity has done more than drop expired receipts since `idleSince`. */
  isUsed = false;
  /** The mailbox and the gate exist only while there are calls, because most entities are idle. */
  mailbox: Mailbox | undefined;
  #gate: OutputGate | undefined;
  readonly #runtime: ActivationContext;
  #stored: StoredEntity | undefined;
  #instance: Entity | undefined;
  /** The digest of the state after the last successful method. A copy would double the entity's memory. */
  #stateDigest = '';
  /** Whether that state contains `NaN`. Methods cannot introduce it, but an entity that has it must remain usable. */
  #hasNaN = false;
  #initialFields: InitialFields | undefined;
  #declaresState = false;

  constructor(runtime: ActivationContext, entity: string) {
    this.#runtime = runtime;
    this.entity = entity;
  }

  /** The tenure under which the entity was loaded, or undefined if it is not loaded. */
  get tenure(): ShardTenure | undefined {
    return this.#stored?.tenure;
  }

  /** Whether the entity is loaded, and its row is never due for an alarm. */
  get isWithoutAlarm(): boolean {
    return this.#stored !== undefined && this.#stored.alarm === undefined;
  }

  enqueue(job: Job): void {
    const onEmpty = (): void => {
      if (this.#gate?.failure !== undefined) this.unload();
      this.mailbox = undefined;
      this.#gate = undefined;
      this.#runtime.host.onIdle(this);
    };
    this.mailbox ??= new Mailbox(this.entity, this.#runtime.timers, (next) => this.#handle(next), onEmpty);
    this.mailbox.add(job);
  }

  /** The next call loads the entity again. No save may be in flight. */
  unload(): void {
    this.#stored = undefined;
    this.#gate = undefined;
    this.#discardInstance();
  }

  #discardInstance(): void {
    const instance = this.#instance;
    this.#instance = undefined;
    if (instance === undefined) return;
    withoutContext(async () => await invoke(instance, 'onDeactivate')).catch((error: unknown) =>
      this.#runtime.report(error, `onDeactivate of ${this.entity}`),
    );
  }

  /** Resolves when the next job may run, which is usually before this one has been saved. It never rejects. */
  async #handle(job: Job): Promise<void> {
    const { request } = job;
    this.isUsed ||= request.kind !== 'alarm';
    const tenure = job.isOrphan && this.tenure?.mayFinish() ? this.tenure : this.#runtime.placement.tenureFor(request);
    if ('kind' in tenure) return job.reply(tenure);
    const { endHold } = job;
    job.endHold = this.#runtime.nodeHost.ownerships()?.hold(tenure.ownership, 'entity');
    endHold?.();
    try {
      const earlier = this.#gate;
      if (earlier !== undefined && (earlier.isFull || this.tenure !== tenure)) await earlier.settled();
      if (this.tenure !== tenure || earlier?.failure !== undefined) this.unload();
      if (job.isOutOfOrder) return job.reply(OUT_OF_ORDER);
      this.#gate ??= this.#stored === undefined ? await this.#load(job, tenure) : this.#openGate(this.#stored);
      await (request.kind === 'alarm' ? this.#runAlarm(job, this.#gate) : this.#call(job, this.#gate));
    } catch (error) {
      // Errors of the method itself do not get here, and the method has not run.
      await this.#gate?.settled();
      if (this.#gate?.failure === undefined) this.#countFailure(error);
      this.unload();
      job.reply(isRefusal(error) ? { kind: 'refused', payload: encodeError(error) } : storeFailure(error, 'retry'));
    }
  }

  async #load({ request }: Job, tenure: ShardTenure): Promise<OutputGate> {
    const stored = new StoredEntity(this.#runtime, this.entity, tenure);
    const state = await stored.load(request.kind === 'delete');
    // A method whose save has failed does not run again until the store accepts writes.
    if (request.lastFailure === 'save') await stored.create();
    this.#stored = stored;
    this.#runtime.counts.activations += 1;
    return Object.assign(this.#openGate(stored), { state });
  }

  #openGate(stored: StoredEntity): OutputGate {
    return new OutputGate(this.#runtime, stored, this.mailbox as Mailbox, (error) => this.#countFailure(error));
  }

  #countFailure(error: unknown): void {
    this.#runtime.counts[error instanceof FencedError ? 'fenced' : 'storeErrors'] += 1;
  }

  #call(job: Job, gate: OutputGate): Promise<unknown> | undefined {
    const known = findReply(gate.receipts, job.request);
    if (known === undefined)
      return job.request.kind === 'delete' ? this.#delete(job, gate) : this.#run('call', job, gate);
    this.#runtime.counts.duplicates += 1;
    // The caller may have missed that nested calls are using the ID.
    if (wasBusy(gate.receipts, job.request)) job.onNestedCall();
    this.#reply(job, gate, known);
    return undefined;
  }

  /** Runs no application code except `onDeactivate`, so that it works for an entity that cannot activate. */
  async #delete(job: Job, gate: OutputGate): Promise<void> {
    if ((await gate.readState()) === '') return this.#reply(job, gate, { kind: 'result', payload: 'false' });
    gate.receipts = withReceipt(gate.receipts, job.request, 'true', this.#runtime.wall());
    gate.commit('', undefined);
    this.#discardInstance();
    this.#reply(job, gate, { kind: 'result', payload: 'true', isSaved: true });
  }

  async #runAlarm(job: Job, gate: OutputGate): Promise<void> {
    const runtime = this.#runtime;
    await gate.saved();
    if (!(await this.#isAlarmDue(gate))) return job.reply(NO_RESULT);
    const { runner } = gate.attempts ?? NO_ATTEMPTS;
    if (runner !== undefined && runner !== runtime.caller.id) {
      gate.attempts = afterInterruption(gate.attempts, runtime.wall());
      gate.save();
      await gate.saved();
      runtime.report(new EntityError('FUNK_OUTCOME_UNKNOWN', gate.attempts.error), `the alarm of ${this.entity}`);
    }
    const retryAt = nextAttemptAt(runtime, gate.attempts);
    if (retryAt !== undefined) {
      runtime.alarms.schedule(this.entity, retryAt);
      return job.reply(NO_RESULT);
    }
    if (runtime.classes.find(classOf(this.entity)) === undefined)
      return this.#fail(job, gate, this.#cannotRing(`class ${classOf(this.entity)}`));
    await gate.trySave({ ...NO_ATTEMPTS, ...gate.attempts, runner: runtime.caller.id, node: runtime.placement.self });
    job.round = gate.attempts?.round ?? 0;
    await this.#run('alarm', job, gate);
  }

  #cannotRing(missing: string): EntityError {
    const message = `node ${this.#runtime.placement.self} has no ${missing}, so the alarm is kept until it can run`;
    return new EntityError('FUNK_UNKNOWN_METHOD', message);
  }

  /** A row can also be due because its receipts have expired. They are dropped, and with them a destroyed entity. */
  async #isAlarmDue(gate: OutputGate): Promise<boolean> {
    const { stored } = gate;
    const now = this.#runtime.wall();
    const isAlarmDue = stored.alarm !== undefined && stored.alarm[0] <= now;
    this.isUsed ||= isAlarmDue || !stored.hasState;
    if (isAlarmDue) return true;
    const isDue = stored.dueAt !== undefined && stored.dueAt <= now;
    if (!isDue) stored.reportDue();
    else if (stored.hasState) await gate.trySave();
    else await stored.remove();
    // A previous owner can leave an empty row behind after this one has found none. The next load finds it.
    if (stored.version === 0 || (isDue && !stored.hasState)) this.unload();
    return false;
  }

  #run(step: Step, job: Job, gate: OutputGate): Promise<unknown> {
    const Class = this.#runtime.classes.find(classOf(this.entity))?.Class as EntityClass;
    return this.#instance?.constructor === Class
      ? this.#step(step, job, gate, Class)
      : this.#start(step, job, gate, Class);
  }

  /** Runs a step on a new object. An existing one belongs to a class that a hot reload has replaced. */
  async #start(step: Step, job: Job, gate: OutputGate, Class: EntityClass): Promise<void> {
    this.#discardInstance();
    if (lacksNestedDeletions(await gate.readState())) await this.#runtime.firstShapes.load(classOf(this.entity));
    if ('onActivate' in Class.prototype) {
      // The hook is a separate step, so that its changes do not depend on the outcome of the first call.
      const { alarm } = gate;
      if (!(await this.#step('activate', job, gate, Class))) return;
      if (step === 'alarm' && gate.alarm !== alarm) return this.#reply(job, gate, NO_RESULT);
      if (this.#instance === undefined) return job.reply(DESTROYED);
    }
    await this.#step(step, job, gate, Class);
  }

  /** Runs one method or hook, and passes its changes and its reply to the gate. Resolves with true if it succeeded. */
  async #step(step: Step, job: Job, gate: OutputGate, Class: EntityClass): Promise<boolean> {
    // Loading the entity can take long. An alarm is already marked as running, so it ignores its deadline.
    if (this.#runtime.isClosed || (job.isExpired && job.request.kind === 'call')) {
      job.reply(this.#runtime.isClosed ? MOVED : EXPIRED);
      return false;
    }
    job.hasRun ||= step === 'call';
    const callId = step === 'activate' ? undefined : step === 'call' ? job.request : this.#alarmId(job, gate);
    const run = new MethodRun(this.#runtime, job, gate, callId);
    const mailbox = this.mailbox as Mailbox;
    const lateMs = step === 'alarm' ? this.#runtime.wall() - (gate.alarm?.[0] ?? 0) : 0;
    run.alarmAt = step === 'alarm' ? gate.stored.nextAlarmAt : gate.alarm?.[0];
    mailbox.current = run;
    try {
      const method = step === 'activate' ? 'onActivate' : job.request.method;
      const outcome = run.execute(method, () => this.#instance ?? this.#instantiate(Class, run));
      const value = outcome instanceof Promise ? await outcome : outcome;
      if (step === 'alarm' && !('onAlarm' in (run.instance as Entity))) {
        this.#fail(job, gate, this.#cannotRing(`method ${classOf(this.entity)}.onAlarm`));
        return false;
      }
      // The method has caught the error of `waitFor`.
      if (run.waitError !== undefined) throw run.waitError;
      const payload = step === 'call' ? encodeValue(value, 'the result', PAYLOAD_BYTES_MAX) : 'null';
      if (step === 'activate') this.#afterActivate(run);
      const isSaved = this.#commit(step, run, payload);
      if (step === 'alarm') gate.afterSave(0, (failure) => failure ?? this.#countAlarm(lateMs));
      if (step !== 'activate') this.#reply(job, gate, { kind: 'result', payload, isSaved });
      return true;
    } catch (error) {
      if (step === 'activate' || run.isAbandoned || this.#hasChanged()) this.#discardInstance();
      // The method may have failed because its signal was aborted, which is no reason to fail the call.
      if (run.isPostponed ? this.#runtime.isClosed : !run.tenure.mayFinish()) job.reply(MOVED);
      else if (run.isPostponed && gate.failure === undefined) this.#postpone(run);
      else this.#fail(job, gate, error, job.round + 1, run.isAbandoned);
      return false;
    } finally {
      run.end();
      mailbox.current = undefined;
    }
  }

  #postpone({ job, tenure }: MethodRun): void {
    // A method with effects keeps its hold, so that it can finish before a move if its caller is gone by then.
    if (!job.hasEffects || !tenure.isValid()) job.endHold?.();
    this.mailbox?.postpone(job);
  }

  #alarmId(job: Job, { stored, alarm }: OutputGate): CallId {
    stored.alarmIds ??= new AlarmIds(this.#runtime.wall);
    return stored.alarmIds.take(job, alarm?.[1] ?? 0);
  }

  /**
   * An entity can be loaded at any time, and frequent loads would keep its alarm from ever running. A later time from
   * `onActivate` therefore applies after the saved alarm, and so does the cancellation of an alarm that is due.
   */
  #afterActivate(run: MethodRun): void {
    const { gate, isDestroyed } = run;
    const { warnings, wall } = this.#runtime;
    if (isDestroyed) return;
    const instance = run.instance as Entity;
    warnings.checkFields(this.entity, instance, run.undecidedFields);
    const savedAt = gate.alarm?.[0];
    const wantedAt = run.alarmAt;
    const now = wall();
    if (savedAt === undefined) return;
    const isDue = savedAt <= now;
    if (wantedAt === undefined) {
      // A class that has lost its `onAlarm` can only cancel the alarm.
      if (!isDue || !('onAlarm' in instance)) return;
      gate.stored.nextAlarmAt = undefined;
      run.alarmAt = savedAt;
      return;
    }
    const isLater = wantedAt > (isDue ? Math.ceil(now) : savedAt + ALARM_DRIFT_MS);
    if (isLater) gate.stored.nextAlarmAt = wantedAt;
    if (isLater || isDue) run.alarmAt = savedAt;
  }

  #instantiate(Class: EntityClass, run: MethodRun): Entity {
    const instance = new Class();
    this.#declaresState = 'state' in instance;
    this.#checkDeclaration(instance);
    const saved = run.gate.state as string;
    const initial = stateOf(instance);
    const firstShape = this.#runtime.firstShapes.offer(classOf(this.entity), initial);
    const createInitial = (): unknown => stateOf(new Class());
    const { state, initialFields, hasNewFields, undecided } = loadState(initial, createInitial, saved, firstShape);
    run.undecidedFields = undecided;
    Reflect.set(instance, 'state', state);
    if (!('onActivate' in Class.prototype))
      this.#runtime.warnings.checkFields(this.entity, instance, run.undecidedFields);
    this.#initialFields = initialFields;
    const text = encodeState(state, initialFields);
    // New fields count as a change, because an initial value such as a random ID would differ after the next load.
    this.#stateDigest = fingerprint(hasNewFields ? saved : text);
    this.#hasNaN = containsNaN(text);
    this.#instance = instance;
    return instance;
  }

  /** A class with `count = 0`, or with a misspelled `state`, would acknowledge changes that are never saved. */
  #checkDeclaration(instance: Entity): void {
    if (this.#declaresState) return;
    const [field = privateFieldOf(instance.constructor)] =
      Object.entries(instance).find(([name, value]) => name !== 'state' && typeof value !== 'function') ?? [];
    if (field === undefined) return;
    throw new InvalidArgumentError(
      `class ${classOf(this.entity)} has the field ${field}, but no field named state, so nothing would be saved: ` +
        'keep its data in state, or declare state = null if it has none to save',
    );
  }

  #digestOf(instance: Entity): string {
    return fingerprint(encodeState(stateOf(instance), this.#initialFields));
  }

  /** Passes the changes of a successful run to the gate. Returns false if there are none. */
  #commit(step: Step, run: MethodRun, result: string): boolean {
    const { gate, isDestroyed } = run;
    const { settings, wall, counts } = this.#runtime;
    this.#checkDeclaration(run.instance as Entity);
    const value = stateOf(run.instance as Entity);
    const state = isDestroyed ? '' : encodeState(value, this.#initialFields);
    const stateDigest = fingerprint(state);
    const alarmAt = isDestroyed ? undefined : run.alarmAt;
    const isSameAlarm = step !== 'alarm' && alarmAt === gate.alarm?.[0];
    if (stateDigest === this.#stateDigest && isSameAlarm) return false;
    if (!isDestroyed) checkState(value, state, settings.stateBytesMax);
    const hasNaN = containsNaN(state);
    if (hasNaN && !this.#hasNaN) throw nanError(value);
    if (step === 'call') gate.receipts = withReceipt(gate.receipts, run.job.receiptId, result, wall());
    // The clock matters only for a row that has been removed, or that version 0.4.0 has saved.
    const number = Math.max(gate.stored.alarmNumber + 1, Math.floor(wall()));
    gate.commit(state, isSameAlarm ? gate.alarm : alarmAt === undefined ? undefined : [alarmAt, number]);
    gate.afterSave(result.length, (failure) => failure ?? counts.saves++);
    this.#stateDigest = stateDigest;
    this.#hasNaN = hasNaN;
    if (isDestroyed) this.#discardInstance();
    return true;
  }

  #hasChanged(): boolean {
    try {
      return this.#instance !== undefined && this.#digestOf(this.#instance) !== this.#stateDigest;
    } catch {
      return true; // State that cannot be encoded has certainly changed.
    }
  }

  #countAlarm(lateMs: number): void {
    this.#runtime.counts.alarms += 1;
    this.#runtime.classes.find(classOf(this.entity))?.alarmLateness.observe(Math.max(0, lateMs) / 1_000);
  }

  #fail(job: Job, gate: OutputGate, error: unknown, nextRound?: number, isReported = false): void {
    const payload = encodeError(error);
    if (job.request.kind === 'alarm') {
      gate.attempts = afterFailure(gate.attempts, decodeError(payload), nextRound);
      gate.save();
    }
    this.#reply(job, gate, { kind: 'error', payload }, isReported);
  }

  /** Even a result that changes nothing, or an error, may depend on state that earlier calls have not saved yet. */
  #reply(job: Job, gate: OutputGate, reply: Reply, isReported = false): void {
    const hasWritten = reply.isSaved === true || job.hasJournal || job.request.kind === 'alarm';
    gate.afterSave(0, (failure) => {
      if (failure === undefined) return job.reply(reply, isReported);
      const { error } = failure;
      if (hasWritten && isRefusal(error)) return job.reply({ kind: 'refused', payload: encodeError(error) });
      job.reply(storeFailure(error, hasWritten ? 'unknown' : 'retry'));
    });
  }
}

function stateOf(instance: Entity): unknown {
  return Reflect.get(instance, 'state');
}

function storeFailure(error: unknown, kind: 'retry' | 'unknown'): Reply {
  if (error instanceof FencedError) return { kind: 'retry', payload: error.message };
  return { kind, payload: `the store failed: ${errorMessage(error)}` };
}

function findReply(receipts: Receipts, call: CallId): Reply | undefined {
  try {
    const payload = findResult(receipts, call);
    return payload === undefined ? undefined : { kind: 'result', payload, isSaved: true };
  } catch (error) {
    return { kind: 'error', payload: encodeError(error) };
  }
}
