/** The object that `entities()` returns. It connects the parts to a node, and creates references. */
import { applicationErrorReporter } from '../api/application-errors.ts';
import {
  checkCall,
  fields,
  finiteMilliseconds,
  InvalidArgumentError,
  optional,
  signal,
  text,
} from '../base/arguments.ts';
import { SystemClock } from '../io/system-clock.ts';
import { SYSTEM_TIMERS } from '../io/system-timers.ts';
import type { ReportFailure } from '../model/contained-failures.ts';
import type { Endpoint } from '../model/endpoint.ts';
import type { EntityCounts } from '../model/entity-counts.ts';
import type { NodeEvent } from '../model/node-event.ts';
import type { FunkNode } from '../node/library/funk-node.ts';
import { Alarms } from './alarms.ts';
import { Caller, type CallOptions } from './caller.ts';
import { ClusterStore } from './cluster-store.ts';
import { type Entity, type EntityClass, type EntityRef, RUNS } from './entity.ts';
import { CREATE_ENVIRONMENT, type CreateEnvironment, type Environment } from './environment.ts';
import { EntityError } from './errors.ts';
import { Host } from './host.ts';
import { Links } from './links.ts';
import { PAYLOAD_BYTES_MAX } from './messages.ts';
import { checkSetup, type EntitiesOptions } from './options.ts';
import { changesPlacement, Placement } from './placement.ts';
import { PostgresStore } from './postgres-store.ts';
import { Reports } from './reports.ts';
import { type Store, WriteBatcher } from './store.ts';
import { TcpNetwork } from './tcp-network.ts';
import { decodeValue, encodeValue } from './values.ts';

const KEY_BYTES_MAX = 512;
const ALARM_TIMEOUT_MS = 30_000;
const LISTEN_RETRY_MS = 1_000;
const REFERENCE = {
  key: text,
  options: fields({ timeoutMs: optional(finiteMilliseconds), signal: optional(signal) }),
};
/** Properties that `await`, JSON and test frameworks look up on any object. They must not turn into calls. */
const NOT_METHODS: readonly unknown[] = ['then', 'toJSON', 'constructor', 'asymmetricMatch'];

export interface Entities extends AsyncDisposable {
  /**
   * Returns a reference to the entity with this key. It costs nothing until you call one of its methods.
   * @throws {InvalidArgumentError} if the class was not passed to `entities()`, or if the key is invalid.
   */
  get<Instance extends Entity>(Class: EntityClass<Instance>, key: string, options?: CallOptions): EntityRef<Instance>;
  /** Returns this process's counters, which the node also exports as `funknode_entities_*` metrics. */
  stats(): EntityCounts;
  /** Stops hosting and calling entities. This happens automatically when the node stops. It does not move shards. */
  close(): Promise<void>;
}

/**
 * Hosts the entities whose keys belong to this node's shards, and returns the object through which you call entities
 * on any node. Call it on every node that owns shards, before or after `node.start()`. The names in `classes` are part
 * of the stored keys.
 * @throws {InvalidArgumentError} if an argument is invalid.
 */
export function entities(
  node: FunkNode,
  classes: Readonly<Record<string, EntityClass>>,
  options: EntitiesOptions = {},
): Entities {
  return new EntityRuntime(node, classes, options);
}

export class EntityRuntime implements Entities {
  readonly #node: FunkNode;
  readonly #name: string;
  readonly #names: ReadonlyMap<EntityClass, string>;
  readonly #environment: Environment;
  readonly #store: Store;
  readonly #placement: Placement;
  readonly #reports: Reports;
  readonly #report: ReportFailure;
  readonly #host: Host;
  readonly #links: Links;
  readonly #caller: Caller;
  readonly #alarms: Alarms;
  readonly #unsubscribe: () => void;
  #state: 'new' | 'started' | 'closed' = 'new';
  #endpoint: Endpoint | undefined;
  #isRefreshDue = false;
  #closing: Promise<void> | undefined;

  /** Tests use `wrapStore` to inject faults. */
  constructor(
    node: FunkNode,
    classes: Readonly<Record<string, EntityClass>>,
    options: EntitiesOptions,
    wrapStore: (store: Store) => Store = (store) => store,
  ) {
    const settings = checkSetup(node, classes, options);
    const { name, stateBytesMax } = settings;
    const { postgres } = options;
    const store = wrapStore(
      postgres === undefined ? new ClusterStore(node.kv, name) : new PostgresStore(postgres, name),
    );
    const clock = new SystemClock();
    const environment = (Reflect.get(node, CREATE_ENVIRONMENT) as CreateEnvironment | undefined)?.() ?? {
      timers: SYSTEM_TIMERS,
      wall: () => clock.wall(),
      network: new TcpNetwork(node, settings.port),
    };
    const { timers, wall } = environment;
    const placement = new Placement(node, name);
    const batcher = new WriteBatcher(store, timers);
    this.#reports = new Reports(node, name, timers, () => this.#host.size);
    const { counts } = this.#reports;
    const report = applicationErrorReporter(name, options.onError);
    this.#report = report;
    let runs = 0;
    this.#host = new Host(
      {
        ...{ store, timers, wall, counts, stateBytesMax, report },
        entities: this,
        write: (change) => batcher.write(change),
        tenureOf: (entity) => placement.tenureOf(entity),
        nextRunId: () => `${this.#caller.id}${runs++}`,
        onDue: (entity, dueAt) => this.#alarms.schedule(entity, dueAt),
      },
      classes,
      settings,
    );
    this.#links = new Links(environment.network, this.#host, placement, name, timers);
    this.#caller = new Caller({ timers, placement, links: this.#links, counts }, wall, name);
    this.#alarms = new Alarms({
      ...{ store, timers, wall, report },
      isOwn: (entity) => placement.placeOf(entity)?.owner === placement.self,
      wake: (entity) => this.#wake(entity),
    });
    this.#node = node;
    this.#name = name;
    this.#names = new Map(Object.entries(classes).map(([className, Class]) => [Class, className]));
    this.#environment = environment;
    this.#store = store;
    this.#placement = placement;
    this.#unsubscribe = node.subscribe((event) => this.#onEvent(event));
    this.#refresh();
  }

  get<Instance extends Entity>(
    Class: EntityClass<Instance>,
    key: string,
    options: CallOptions = {},
  ): EntityRef<Instance> {
    checkCall(REFERENCE, key, options);
    const className = this.#names.get(Class);
    if (className === undefined)
      throw new InvalidArgumentError(
        `the class must be one of those passed to entities(): ${[...this.#names.values()].join(', ')}`,
      );
    if (key === '' || key.includes('\0') || Buffer.byteLength(key) > KEY_BYTES_MAX)
      throw new InvalidArgumentError(`key must have 1 to ${KEY_BYTES_MAX} bytes, and must not contain NUL`);
    const entity = `${className}/${key}`;
    const get = (_target: object, method: string | symbol): unknown =>
      typeof method === 'symbol' || NOT_METHODS.includes(method)
        ? undefined
        : (...args: unknown[]) => this.#call(entity, method, args, options);
    return new Proxy({}, { get }) as EntityRef<Instance>;
  }

  stats(): EntityCounts {
    return this.#reports.read();
  }

  close(): Promise<void> {
    return this.#close(new EntityError('FUNK_STOPPED', 'entities have been closed on this node'));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  async #call(entity: string, method: string, args: readonly unknown[], options: CallOptions): Promise<unknown> {
    const payload = encodeValue(args, 'arguments', PAYLOAD_BYTES_MAX);
    return decodeValue(await this.#caller.call({ kind: 'call', entity, method, payload }, options));
  }

  /** The alarm's timer may have inherited the context of the method that set it. */
  async #wake(entity: string): Promise<void> {
    const target = { kind: 'alarm', entity, method: 'onAlarm', payload: '[]' } as const;
    await RUNS.run(undefined, () => this.#caller.call(target, { timeoutMs: ALARM_TIMEOUT_MS }));
  }

  #onEvent(event: NodeEvent): void {
    if (event.kind === 'stopped') return void this.#close(new EntityError('FUNK_STOPPED', 'the node has stopped'));
    if (this.#isRefreshDue || !(this.#state === 'new' || event.kind === 'shardsReleasing' || changesPlacement(event)))
      return;
    this.#isRefreshDue = true;
    this.#environment.timers.soon(() => this.#refresh());
  }

  #refresh(): void {
    this.#isRefreshDue = false;
    if (this.#state === 'closed' || this.#node.state === 'Invalid') return;
    if (this.#state === 'new') {
      this.#state = 'started';
      this.#reports.start();
      void this.#listen();
    }
    const version = this.#placement.map?.version;
    this.#placement.refresh();
    this.#host.dropLost();
    this.#caller.advanceAll();
    this.#links.prune();
    if (this.#placement.map?.version !== version) this.#alarms.scan();
  }

  async #listen(): Promise<void> {
    if (this.#closing !== undefined) return;
    try {
      this.#endpoint ??= await this.#environment.network.listen((channel) => this.#links.accept(channel));
      if (this.#closing === undefined) await this.#node.setEndpoint(this.#name, this.#endpoint);
    } catch (error) {
      if (this.#closing !== undefined || this.#node.state === 'Stopping') return;
      this.#report(error, 'starting to host entities');
      this.#environment.timers.after(LISTEN_RETRY_MS, () => void this.#listen()).keepAlive(false);
    }
  }

  #close(reason: Error): Promise<void> {
    if (this.#closing !== undefined) return this.#closing;
    const wasStarted = this.#state === 'started';
    this.#state = 'closed';
    // Both fail only if the node or the database is already gone.
    this.#closing = Promise.allSettled([
      this.#store.close(),
      wasStarted && this.#node.setEndpoint(this.#name, undefined),
    ]).then(() => undefined);
    this.#unsubscribe();
    this.#alarms.close();
    this.#caller.close(reason);
    this.#host.close();
    this.#reports.close();
    this.#environment.network.close();
    return this.#closing;
  }
}
