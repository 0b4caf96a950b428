/** The base class of entities, the context in which their methods run, and the interface through which they are called. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { types } from 'node:util';
import { booleanValue, type Check, InvalidArgumentError, isObject, optional } from '../base/arguments.ts';
import { optionFields } from '../io/option-fields.ts';
import type { EntityCounts } from '../model/workloads/entity-counts.ts';
import type { CallOptions, EntityDetails, EntityInfo, EntityListOptions } from './public-types.ts';

/** What an entity's members use of a `MethodRun`. */
export interface RunningMethod {
  readonly key: string;
  readonly entities: Entities;
  readonly signal: AbortSignal;
  readonly runtime: { wall(): number };
  readonly gate: { readonly stored: { readonly fencingToken: number } };
  alarmAt: number | undefined;
  isDestroyed: boolean;
  wait(continuesOnTimeout: boolean): void;
}

/** These symbols are global, because a framework can bundle several copies of this module into one process. */
const SHARED_RUNS: unique symbol = Symbol.for('funknode.entities.runs');
const SHARED_RUNNING: unique symbol = Symbol.for('funknode.entities.running');
const IS_BASE: unique symbol = Symbol.for('funknode.entities.base');

if (!(SHARED_RUNS in globalThis)) Object.defineProperty(globalThis, SHARED_RUNS, { value: new AsyncLocalStorage() });

/**
 * The method run from which the current code descends. It may have ended. It is only a hint, because a connection or a
 * timer that a method has created keeps this context, even if a pool then uses it for the callbacks of other code. It
 * attributes errors and can refuse a call, but never decides what a call means.
 */
export const RUNS: AsyncLocalStorage<RunningMethod | undefined> = Reflect.get(globalThis, SHARED_RUNS);

if (!(SHARED_RUNNING in RUNS)) Object.defineProperty(RUNS, SHARED_RUNNING, { value: new WeakMap() });

/** The running method of each entity. */
export const RUNNING: WeakMap<Entity, RunningMethod> = Reflect.get(RUNS, SHARED_RUNNING);

/** A longer delay is almost certainly a timestamp. */
const DELAY_MS_MAX = 20 * 365 * 86_400_000;

export interface WaitForOptions {
  /**
   * Lets the method continue although the condition is false, instead of failing the call. Use it for a long poll that
   * returns an empty result. Default: false.
   */
  readonly continueOnTimeout?: boolean;
}

const WAIT_FOR_OPTIONS: Check = optional(optionFields({ continueOnTimeout: optional(booleanValue) }));

/**
 * The base class of entities. A subclass keeps its data in a field named `state`, which is saved after each call that
 * changes it. If you add a field to the initial `state`, saved entities get its value too. The methods can be
 * called from any node, except for these optional hooks:
 *
 * - `onActivate()` runs after the state has been loaded, before the first call.
 * - `onAlarm()` runs when the alarm is due.
 * - `onDeactivate()` runs when the object is discarded. It cannot save anything.
 */
export class Entity {
  static {
    Object.defineProperty(Entity.prototype, IS_BASE, { value: true });
  }

  readonly #key: string = RUNS.getStore()?.key ?? '';

  /** The key that identifies this entity within its class. */
  protected get key(): string {
    return this.#key;
  }

  /**
   * Works like the result of `entities()`, but makes nested calls: they belong to the entity's running method, and take
   * effect once even if that method runs again. It and its references fail in a timer or a listener that an earlier
   * method has left.
   */
  protected get entities(): Entities {
    return runOf(this, 'entities').entities;
  }

  /** Works like `Date.now()`, but follows the clock of a test cluster, as alarms do. */
  protected get now(): number {
    return runOf(this, 'now').runtime.wall();
  }

  /** Increases whenever the entity moves to another process. Send it with writes to other systems. */
  protected get fencingToken(): number {
    return runOf(this, 'fencingToken').gate.stored.fencingToken;
  }

  /** Aborted when the current call's deadline passes, or when this process loses the entity. */
  protected get signal(): AbortSignal {
    return runOf(this, 'signal').signal;
  }

  /** The time at which `onAlarm` is due, or undefined if no alarm is set. */
  protected get alarm(): Date | undefined {
    const { alarmAt } = runOf(this, 'alarm');
    return alarmAt === undefined ? undefined : new Date(alarmAt);
  }

  /**
   * Schedules `onAlarm` after a delay in milliseconds or at a date, or cancels it if `when` is undefined. An entity has
   * one alarm, which is saved together with the state.
   */
  protected setAlarm(when: number | Date | undefined): void {
    const run = runOf(this, 'setAlarm');
    const at =
      typeof when === 'number' && when <= DELAY_MS_MAX ? run.runtime.wall() + when : (when as Date)?.getTime?.();
    if (when !== undefined && !Number.isFinite(at))
      throw new InvalidArgumentError('setAlarm takes a delay in milliseconds (at most 20 years), or a valid Date');
    if (when !== undefined && typeof Reflect.get(this, 'onAlarm') !== 'function')
      throw new InvalidArgumentError('setAlarm requires the class to have an onAlarm method');
    run.alarmAt = when === undefined ? undefined : Math.max(0, Math.ceil(at));
  }

  /**
   * Waits until `condition` is true. If it is false, the method ends here, and is run again from its start after the
   * next change to the state. Other calls run in the meantime. If it is still false shortly before the call's deadline,
   * the call fails with `FUNK_TIMED_OUT`, and does not change the state.
   */
  protected waitFor(condition: boolean, options?: WaitForOptions): void {
    if (typeof condition === 'function' || types.isPromise(condition))
      throw new InvalidArgumentError('waitFor takes true or false, not a function or a promise');
    WAIT_FOR_OPTIONS(options, 'options');
    if (!condition) runOf(this, 'waitFor').wait(options?.continueOnTimeout === true);
  }

  /** Deletes the state and the alarm when the current call succeeds. The next call gets a new entity. */
  protected destroy(): void {
    // A timer that an earlier call has left behind must not delete the state that this call acknowledges.
    const run = runOf(this, 'destroy');
    if (run !== RUNS.getStore())
      throw new InvalidArgumentError(
        'call this.destroy in the method itself, not in the callback of a timer or a pool',
      );
    run.isDestroyed = true;
  }
}

function runOf(entity: Entity, member: string): RunningMethod {
  const run = RUNNING.get(entity);
  if (run !== undefined) return run;
  throw new InvalidArgumentError(`this.${member} is available only while one of the entity's methods is running`);
}

export type EntityClass<Instance extends Entity = Entity> = new () => Instance;

export function isEntityClass(value: unknown): boolean {
  const prototype: unknown = typeof value === 'function' ? value.prototype : undefined;
  return isObject(prototype) && IS_BASE in prototype && !Object.hasOwn(prototype, IS_BASE);
}

const HOOKS = ['onActivate', 'onAlarm', 'onDeactivate'] as const;

/** A reference to an entity. It has the entity's public methods, each of which returns a promise. */
export type EntityRef<Instance extends Entity> = {
  readonly [Name in Exclude<keyof Instance, (typeof HOOKS)[number]> as Instance[Name] extends (
    ...args: never[]
  ) => unknown
    ? Name
    : never]: Instance[Name] extends (...args: infer Args) => infer Result
    ? (...args: Args) => Promise<Awaited<Result>>
    : never;
};

export interface Entities extends AsyncDisposable {
  /**
   * Returns a reference to the entity with this key. It costs nothing until you call one of its methods.
   * @throws {InvalidArgumentError} if the class was not passed to `entities()`, or if the key is invalid.
   */
  get<Instance extends Entity>(Class: EntityClass<Instance>, key: string, options?: CallOptions): EntityRef<Instance>;
  /**
   * Resolves when every shard owner has the class, and the method if you name one. There is no timeout by default. With
   * `timeoutMs`, it rejects with a `FUNK_TIMED_OUT` error that names the owners that lack it.
   */
  whenAvailable<Instance extends Entity>(
    Class: EntityClass<Instance>,
    method?: keyof Instance & string,
    options?: CallOptions,
  ): Promise<void>;
  /** Lists the saved entities of a class, ordered by key. You can also pass the name of a removed class. */
  list(Class: EntityClass | string, options?: EntityListOptions): Promise<EntityInfo[]>;
  /** Reads an entity's saved state without activating it. Resolves with undefined if it has none. */
  inspect(Class: EntityClass | string, key: string): Promise<EntityDetails | undefined>;
  /** Deletes an entity's state and alarm through its owner, without activating it. Resolves with true if it existed. */
  delete(Class: EntityClass | string, key: string): Promise<boolean>;
  /** Lists the entities whose alarm has failed and is waiting for a retry, the most overdue first. */
  failingAlarms(): Promise<EntityInfo[]>;
  /** Returns this process's counters, which the node also exports as `funknode_entities_*` metrics. */
  stats(): EntityCounts;
  /** Stops hosting and calling entities. This happens automatically when the node stops. It does not move shards. */
  close(): Promise<void>;
}

/** Returns the names of the methods that other nodes may call. */
export function methodsOf(Class: EntityClass): Set<string> {
  const names = new Set<string>();
  for (let at = Class.prototype as object; !Object.hasOwn(at, IS_BASE); at = Object.getPrototypeOf(at) as object)
    for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(at)))
      if (typeof value === 'function') names.add(name);
  for (const name of ['constructor', ...HOOKS]) names.delete(name);
  return names;
}

/** Calls a method if the entity has it. */
export function invoke(entity: Entity, method: string, args: readonly unknown[] = []): unknown {
  return (Reflect.get(entity, method) as ((...args: unknown[]) => unknown) | undefined)?.apply(entity, args as never);
}
