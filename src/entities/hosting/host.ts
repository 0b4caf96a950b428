/** Holds this node's live entities, admits requests to them, and evicts those that are idle or have moved away. */
import { InFlightMap } from '../../base/in-flight-map.ts';
import type { EntityPage, EntityRequest } from '../../model/workloads/entity-requests.ts';
import type { Timer } from '../../model/ports/timers.ts';
import { Activation, type ActivationContext } from './activation.ts';
import { EntityError, type EntityErrorCode } from '../errors.ts';
import type { Job } from './job.ts';
import type { Mailbox } from './mailbox.ts';
import { classOf, MOVED, OUT_OF_ORDER, type Reply, type Request } from '../calls/messages.ts';
import { CLOCK_SKEW_MS } from '../store/receipts.ts';
import { encodeError } from '../calls/sent-errors.ts';
import { encodeValue } from '../values.ts';
import { BUDGET_USED_UP, CallBudget, callBytes } from '../call-budget.ts';

/** This leaves room for a header in a line. */
const RECORDS_BYTES_MAX = 2_000_000;
const FORBIDDEN: Reply = refuse('FUNK_FORBIDDEN', "a non-member's certificate only allows it to call methods");

type HostContext = ActivationContext & { operate(request: EntityRequest): Promise<EntityPage> };

export class Host {
  readonly #runtime: HostContext;
  readonly #busy: InFlightMap<string, Activation> = new InFlightMap();
  /** The least recently used entity comes first. */
  readonly #idle: Map<string, Activation> = new Map();
  /**
   * An iterator that stays at the start of `#idle`. A new iterator would have to skip all deleted entries, which makes
   * eviction quadratic.
   */
  #oldest: Iterator<Activation, undefined> | undefined;
  readonly #budget: CallBudget = new CallBudget();
  #evictionTimer: Timer | undefined;
  #isClosed = false;
  /** The number of method runs so far, from which their IDs are derived. */
  runs = 0;

  constructor(runtime: HostContext) {
    this.#runtime = runtime;
  }

  get size(): number {
    return this.#busy.size + this.#idle.size;
  }

  mailboxes(): Mailbox[] {
    return [...this.#busy.values()].flatMap(({ mailbox }) => mailbox ?? []);
  }

  isBusyWithoutAlarm(entity: string): boolean {
    return this.#busy.get(entity)?.isWithoutAlarm === true;
  }

  /** See `Channel.isLimited`. */
  receive(job: Job, isLimited: boolean): void {
    const { request } = job;
    const { kind } = request;
    const { admission, placement, classes } = this.#runtime;
    const reply = (response: Reply): void => job.reply(response);
    job.mailbox = this.#busy.get(request.entity)?.mailbox;
    if (isLimited && kind !== 'call' && kind !== 'describe') return reply(FORBIDDEN);
    if (this.#isClosed) return reply(MOVED);
    if (!admission.isAdmitted)
      return reply({ kind: 'retry', payload: admission.problem ?? `node ${placement.self} is starting its entities` });
    if (kind === 'describe') return reply({ kind: 'result', payload: JSON.stringify(classes.manifest()) });
    if (kind === 'probe') return void this.#probe(request).then(reply, () => reply(MOVED));
    if (kind === 'inspect') return void this.#inspect(request).then(reply);
    const admitted = job.isOutOfOrder ? OUT_OF_ORDER : this.#admit(job);
    if (!(admitted instanceof Activation)) return reply(admitted);
    if (kind === 'call') this.#charge(job);
    admitted.enqueue(job);
  }

  #charge(job: Job): void {
    const bytes = callBytes(job.request.payload, job.mailbox === undefined);
    this.#budget.take(bytes);
    job.onFinished = () => {
      job.onFinished = undefined;
      this.#budget.release(bytes);
    };
  }

  /** Discards the entities that this node no longer serves. Those that are running a method finish it first. */
  dropLost(): void {
    const validity = new Map<Activation['tenure'], boolean>();
    const isLost = ({ tenure }: Activation): boolean => {
      if (!validity.has(tenure)) validity.set(tenure, tenure?.isValid() ?? true);
      return validity.get(tenure) === false;
    };
    for (const activation of this.#idle.values()) if (isLost(activation)) this.#evict(activation);
    for (const { mailbox, tenure } of [...this.#busy.values()].filter(isLost)) {
      mailbox?.reject(MOVED, (job) => !(job.isOrphan && tenure?.mayFinish()));
      mailbox?.resumePostponed();
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#evictionTimer?.cancel();
    for (const activation of this.#idle.values()) this.#evict(activation);
    for (const { mailbox } of [...this.#busy.values()]) mailbox?.reject(MOVED);
  }

  #admit(job: Job): Activation | Reply {
    const { kind, entity, method } = job.request;
    const { placement, classes } = this.#runtime;
    const tenure = placement.tenureFor(job.request);
    if ('kind' in tenure) return tenure;
    this.#runtime.node.reportLoad(tenure.ownership.shard);
    if (kind === 'call') {
      const name = classOf(entity);
      const type = classes.find(name);
      if (type?.methods.has(method) !== true) {
        const missing = type === undefined ? `class ${name}` : `method ${method} in the class ${name}`;
        return refuse('FUNK_UNKNOWN_METHOD', `node ${placement.self}, the owner of ${entity}, has no ${missing}`);
      }
      job.durations = type.callDurations;
    }
    if (this.#runtime.wall() > job.lastDeadline + CLOCK_SKEW_MS)
      return refuse('FUNK_CLOCK_SKEW', `the caller's clock is over a minute behind that of the owner of ${entity}`);
    if (kind === 'call' && this.#budget.isUsedUp) return refuse('FUNK_BUSY', `on ${placement.self}, ${BUDGET_USED_UP}`);
    const { mailboxMax, entitiesMax } = this.#runtime.settings;
    const busy = this.#busy.get(entity);
    if (busy !== undefined)
      return kind !== 'call' || (busy.mailbox?.size ?? 0) < mailboxMax
        ? busy
        : refuse('FUNK_BUSY', `${mailboxMax} calls are already waiting for ${entity} (mailboxMax)`);
    const idle = this.#idle.get(entity);
    if (idle === undefined && this.size >= entitiesMax && !this.#evictOldest())
      return refuse('FUNK_BUSY', `the owner of ${entity} already has ${entitiesMax} busy entities (entitiesMax)`);
    const activation = idle ?? new Activation(this.#runtime, entity);
    this.#idle.delete(entity);
    this.#busy.set(activation.entity, activation);
    return activation;
  }

  async #probe({ entity, chain, payload }: Request): Promise<Reply> {
    const found = await this.#busy.get(entity)?.mailbox?.probe(chain, JSON.parse(payload) as string[]);
    return { kind: 'result', payload: JSON.stringify(found ?? []) };
  }

  async #inspect({ payload }: Request): Promise<Reply> {
    try {
      const page = await this.#runtime.operate(JSON.parse(payload) as EntityRequest);
      return {
        kind: 'result',
        payload: encodeValue({ ...page, next: page.next ?? '' }, 'the result', RECORDS_BYTES_MAX),
      };
    } catch (error) {
      return { kind: 'error', payload: encodeError(error) };
    }
  }

  /** Called when the activation's mailbox has become empty. */
  onIdle(activation: Activation): void {
    this.#busy.delete(activation.entity);
    if (this.#isClosed || activation.tenure?.isValid() !== true) return activation.unload();
    const now = this.#runtime.timers.now();
    if (activation.isUsed) activation.idleSince = now;
    activation.isUsed = false;
    if (now - activation.idleSince > this.#runtime.settings.idleMs) return activation.unload();
    this.#idle.set(activation.entity, activation);
    this.#scheduleEviction();
  }

  #scheduleEviction(): void {
    if (this.#evictionTimer !== undefined || this.#idle.size === 0) return;
    const { timers } = this.#runtime;
    const { idleMs } = this.#runtime.settings;
    this.#evictionTimer = timers.after(Math.max(10, idleMs / 10), () => {
      const cutoff = timers.now() - idleMs;
      for (const activation of this.#idle.values()) {
        if (activation.idleSince > cutoff) break;
        this.#evict(activation);
      }
      this.#oldest = undefined;
      this.#evictionTimer = undefined;
      this.#scheduleEviction();
    });
    this.#evictionTimer.keepAlive(false);
  }

  #evictOldest(): boolean {
    this.#oldest ??= this.#idle.values();
    const { value } = this.#oldest.next();
    if (value === undefined) this.#oldest = undefined;
    else this.#evict(value);
    return value !== undefined;
  }

  #evict(activation: Activation): void {
    this.#idle.delete(activation.entity);
    this.#runtime.counts.evictions += 1;
    activation.unload();
  }
}

function refuse(code: EntityErrorCode, message: string): Reply {
  return { kind: 'refused', payload: encodeError(new EntityError(code, message)) };
}
