/** Holds this node's live entities, admits requests to them, and evicts those that are idle or have moved away. */
import type { Timer } from '../model/ports/timers.ts';
import { Activation } from './activation.ts';
import type { EntityRuntime } from './entities.ts';
import { type EntityClass, methodsOf } from './entity.ts';
import { EntityError, type EntityErrorCode } from './errors.ts';
import type { Reply, Request } from './messages.ts';
import { CLOCK_SKEW_MS } from './receipts.ts';
import { encodeError } from './sent-errors.ts';

/** A postponed call continues this long before its deadline, or after half of its time if that is later. */
const WAIT_MARGIN_MS = 1_000;
const MOVED: Reply = { kind: 'retry', payload: 'the node that received the call does not serve the shard' };

export class Host {
  readonly #runtime: EntityRuntime;
  readonly #classes: Map<string, { readonly Class: EntityClass; readonly methods: ReadonlySet<string> }>;
  readonly #busy: Map<string, Activation> = new Map();
  /** The least recently used entity comes first. */
  readonly #idle: Map<string, Activation> = new Map();
  /**
   * An iterator that stays at the start of `#idle`. A new iterator would have to skip all deleted entries, which makes
   * eviction quadratic.
   */
  #oldest: Iterator<Activation, undefined> | undefined;
  #evictionTimer: Timer | undefined;
  #isClosed = false;
  /** The number of method runs so far, from which their IDs are derived. */
  runs = 0;

  constructor(runtime: EntityRuntime, classes: Readonly<Record<string, EntityClass>>) {
    this.#runtime = runtime;
    this.#classes = new Map(
      Object.entries(classes).map(([name, Class]) => [name, { Class, methods: methodsOf(Class) }]),
    );
  }

  get size(): number {
    return this.#busy.size + this.#idle.size;
  }

  receive(request: Request, isCanceled: () => boolean, reply: (reply: Reply) => void): void {
    if (request.kind === 'probe') return void this.#probe(request).then(reply, () => reply(MOVED));
    const admitted = this.#admit(request);
    if (!(admitted instanceof Activation)) return reply(admitted);
    const until = this.#runtime.timers.now() + request.timeoutMs;
    const waitUntil = until - Math.min(WAIT_MARGIN_MS, request.timeoutMs / 2);
    admitted.enqueue({ request, until, waitUntil, isCanceled, reply });
  }

  /** Discards the entities that this node no longer serves. Those that are running a method finish it first. */
  dropLost(): void {
    const validity = new Map<Activation['tenure'], boolean>();
    const isLost = ({ tenure }: Activation): boolean => {
      if (!validity.has(tenure)) validity.set(tenure, tenure?.isValid() ?? true);
      return validity.get(tenure) === false;
    };
    for (const activation of this.#idle.values()) if (isLost(activation)) this.#evict(activation);
    for (const activation of [...this.#busy.values()]) if (isLost(activation)) activation.mailbox?.reject(MOVED);
  }

  close(): void {
    this.#isClosed = true;
    this.#evictionTimer?.cancel();
    for (const activation of this.#idle.values()) this.#evict(activation);
    for (const { mailbox } of [...this.#busy.values()]) mailbox?.reject(MOVED);
  }

  #admit({ kind, entity, method, epoch, deadline }: Request): Activation | Reply {
    if (this.#isClosed || this.#runtime.placement.tenureOf(entity)?.ownership.epoch !== epoch) return MOVED;
    const name = entity.slice(0, entity.indexOf('/'));
    const type = this.#classes.get(name);
    if (type === undefined) return refuse('FUNK_UNKNOWN_METHOD', `the owner of ${entity} has no class ${name}`);
    if (kind === 'call' && !type.methods.has(method))
      return refuse('FUNK_UNKNOWN_METHOD', `the class ${name} has no method ${method} on the owner of ${entity}`);
    if (this.#runtime.wall() > deadline + CLOCK_SKEW_MS)
      return refuse('FUNK_CLOCK_SKEW', `the caller's clock is over a minute behind that of the owner of ${entity}`);
    const { mailboxMax, entitiesMax } = this.#runtime.settings;
    const busy = this.#busy.get(entity);
    if (busy !== undefined)
      return (busy.mailbox?.size ?? 0) < mailboxMax
        ? busy
        : refuse('FUNK_BUSY', `${mailboxMax} calls are already waiting for ${entity} (mailboxMax)`);
    const idle = this.#idle.get(entity);
    if (idle === undefined && this.size >= entitiesMax && !this.#evictOldest())
      return refuse('FUNK_BUSY', `the owner of ${entity} already has ${entitiesMax} busy entities (entitiesMax)`);
    const activation = idle ?? new Activation(this.#runtime, entity, type.Class);
    this.#idle.delete(entity);
    this.#busy.set(activation.entity, activation);
    return activation;
  }

  async #probe({ entity, chain, payload }: Request): Promise<Reply> {
    const found = await this.#busy.get(entity)?.mailbox?.probe(chain, JSON.parse(payload) as string[]);
    return { kind: 'result', payload: JSON.stringify(found ?? []) };
  }

  /** Called when the activation's mailbox has become empty. */
  onIdle(activation: Activation): void {
    this.#busy.delete(activation.entity);
    if (this.#isClosed || activation.tenure?.isValid() !== true) return activation.unload();
    activation.idleSince = this.#runtime.timers.now();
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
      this.#oldest = this.#evictionTimer = undefined;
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
