/** The object that `entities()` returns. It checks arguments, and creates references. */
import { pageByKey, readEntityPages } from '../api/entity-pages.ts';
import {
  checkCall,
  finiteMilliseconds,
  InvalidArgumentError,
  optional,
  signal,
  text,
  wholeNumber,
} from '../base/arguments.ts';
import { optionFields } from '../io/option-fields.ts';
import type { EntityCounts } from '../model/workloads/entity-counts.ts';
import type { EntityPage, EntityRecord } from '../model/workloads/entity-requests.ts';
import { whenAvailable } from './calls/availability.ts';
import { watchIfNested } from './hosting/containment.ts';
import type { Host } from './hosting/host.ts';
import { currentRun, type MethodRun, runningMethodOf } from './hosting/method-run.ts';
import type { Entities, Entity, EntityClass, EntityRef } from './entity.ts';
import { EntityError } from './errors.ts';
import { PAYLOAD_BYTES_MAX } from './calls/messages.ts';
import { operate, type OperationContext } from './operations.ts';
import { checkKey } from './options.ts';
import type { Pacer } from './pacer.ts';
import type { CallOptions, EntityDetails, EntityInfo, EntityListOptions } from './public-types.ts';
import { decodeValue, encodeValue, REFERENCE_PROTOTYPE } from './values.ts';

const CALL_OPTIONS = optionFields({ timeoutMs: optional(finiteMilliseconds), signal: optional(signal) });
const REFERENCE = { key: text, options: CALL_OPTIONS };
/** Properties that `await`, JSON and test frameworks look up on any object. They must not turn into calls. */
const NOT_METHODS: readonly unknown[] = ['then', 'toJSON', 'constructor', 'asymmetricMatch'];

interface PublicContext extends OperationContext {
  readonly host: Host;
  readonly pacer: Pacer;
  close(reason: Error): Promise<void>;
}

export class PublicEntities implements Entities {
  readonly #runtime: PublicContext;
  /** The entity whose `this.entities` this object is, or undefined for the result of `entities()`. */
  readonly #owner: Entity | undefined;
  /** The ID of the run that has read `this.entities`, unless it was read in another async context. */
  readonly #runId: string | undefined;

  constructor(runtime: PublicContext, owner?: Entity, runId?: string) {
    this.#runtime = runtime;
    this.#owner = owner;
    this.#runId = runId;
  }

  get<Instance extends Entity>(
    Class: EntityClass<Instance>,
    key: string,
    options: CallOptions = {},
  ): EntityRef<Instance> {
    checkCall(REFERENCE, key, options);
    const entity = `${this.#runtime.classes.nameOf(Class)}/${key}`;
    checkKey(key);
    const get = (_target: object, method: string | symbol): unknown =>
      typeof method === 'symbol' || NOT_METHODS.includes(method)
        ? undefined
        : (...args: unknown[]) => watchIfNested(this.#call(entity, method, args, options), this.#run);
    return new Proxy(Object.create(REFERENCE_PROTOTYPE) as object, { get }) as EntityRef<Instance>;
  }

  async whenAvailable(Class: EntityClass, method?: string, options: CallOptions = {}): Promise<void> {
    checkCall({ method: optional(text), options: CALL_OPTIONS }, method, options);
    await whenAvailable(this.#runtime, this.#runtime.classes.nameOf(Class), method, options);
    await new Promise<void>((resolve) => this.#runtime.pacer.pass(resolve));
  }

  async list(Class: EntityClass | string, options: EntityListOptions = {}): Promise<EntityInfo[]> {
    checkCall({ options: optionFields({ after: optional(text), limit: optional(wholeNumber(1)) }) }, options);
    const className = this.#nameOf(Class);
    const readPage = async (after: string, limit: number): Promise<EntityPage> =>
      pageByKey((await operate(this.#runtime, { kind: 'list', className, after, limit })).records);
    return (await readEntityPages(readPage, options)).map(toInfo);
  }

  async inspect(Class: EntityClass | string, key: string): Promise<EntityDetails | undefined> {
    checkCall({ key: text }, key);
    const {
      records: [record],
    } = await operate(this.#runtime, { kind: 'show', className: this.#nameOf(Class), key });
    return record && { ...toInfo(record), state: decodeValue(record.stateJson) };
  }

  async delete(Class: EntityClass | string, key: string): Promise<boolean> {
    checkCall({ key: text }, key);
    const className = this.#nameOf(Class);
    const run = this.#caller();
    return (await operate(this.#runtime, { kind: 'delete', className, key }, run)).records.length > 0;
  }

  async failingAlarms(): Promise<EntityInfo[]> {
    const readPage = (after: string, limit: number): Promise<EntityPage> =>
      operate(this.#runtime, { kind: 'failingAlarms', after, limit });
    return (await readEntityPages(readPage, {})).map(toInfo);
  }

  stats(): EntityCounts {
    return { ...this.#runtime.counts, live: this.#runtime.host.size };
  }

  close(): Promise<void> {
    return this.#runtime.close(new EntityError('FUNK_STOPPED', 'entities have been closed on this node'));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  async #call(entity: string, method: string, args: readonly unknown[], options: CallOptions): Promise<unknown> {
    const payload = encodeValue(args, 'arguments', PAYLOAD_BYTES_MAX);
    const target = { kind: 'call', entity, method, payload } as const;
    return decodeValue(await this.#runtime.caller.call(target, options, this.#caller()));
  }

  /**
   * The method whose nested calls this object makes. The async context must never make a call nested: a pool runs other
   * code's callbacks in the context of the method that opened its connection. It can only refuse one. A timer that an
   * earlier method has left would otherwise take a call ID, and a rerun would skip its own call with that ID.
   */
  get #run(): MethodRun | undefined {
    const run = this.#owner && runningMethodOf(this.#owner);
    return run !== undefined && (run.id === this.#runId || run === currentRun()) ? run : undefined;
  }

  #caller(): MethodRun | undefined {
    const run = this.#run;
    if (run !== undefined || this.#owner === undefined) return run;
    throw new InvalidArgumentError(
      "this.entities and its references make calls only while one of the entity's methods is running, and only " +
        'for that method, but this code belongs to none, or to one that has ended or was abandoned. In a timer or a ' +
        "listener, use the result of entities(). For a pool's callback, get the reference in the method itself",
    );
  }

  #nameOf(Class: EntityClass | string): string {
    return typeof Class === 'string' ? Class : this.#runtime.classes.nameOf(Class);
  }
}

function toInfo({ className, key, owner, stateBytes, alarmAtMs, alarmFailures, alarmError }: EntityRecord): EntityInfo {
  const alarm = alarmAtMs === 0 ? undefined : new Date(alarmAtMs);
  return {
    className,
    key,
    owner,
    stateBytes,
    alarm,
    alarmFailures,
    alarmError: alarmFailures > 0 ? alarmError : undefined,
  };
}
