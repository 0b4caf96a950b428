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
import type { ServiceEndpoint } from '../model/endpoint.ts';
import { type EntityCounts, noEntityCounts } from '../model/entity-counts.ts';
import type { NodeEvent } from '../model/node-event.ts';
import type { Timers } from '../model/ports/timers.ts';
import type { FunkNode } from '../node/library/funk-node.ts';
import { Alarms } from './alarms.ts';
import { Caller, type CallOptions } from './caller.ts';
import { ClusterStore } from './cluster-store.ts';
import type { Entity, EntityClass, EntityRef } from './entity.ts';
import { CREATE_ENVIRONMENT, type CreateEnvironment, type EntityNetwork } from './environment.ts';
import { EntityError } from './errors.ts';
import { Host } from './host.ts';
import { Links } from './links.ts';
import { PAYLOAD_BYTES_MAX } from './messages.ts';
import { checkSetup, type EntitiesOptions, type Settings } from './options.ts';
import { Placement } from './placement.ts';
import { PostgresStore } from './postgres-store.ts';
import { startReports } from './reports.ts';
import { type Store, WriteBatcher } from './store.ts';
import { TcpNetwork } from './tcp-network.ts';
import { decodeValue, encodeValue } from './values.ts';

const KEY_BYTES_MAX = 512;
const CLOCK = new SystemClock();
/** The kinds of events after which entities may have moved, or their owners may have other endpoints. */
const PLACEMENT_EVENTS = /^(?:shard|lease|cluster|endpointChanged|eventsForgotten)/;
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

/** The components reach each other, and what they share, through this object's fields. */
export class EntityRuntime implements Entities {
  readonly node: FunkNode;
  readonly settings: Settings;
  readonly timers: Timers;
  /** Returns the time in Unix milliseconds. */
  readonly wall: () => number;
  readonly network: EntityNetwork;
  readonly store: Store;
  readonly batcher: WriteBatcher;
  readonly report: ReportFailure;
  readonly host: Host;
  readonly counts: EntityCounts = noEntityCounts();
  readonly placement: Placement = new Placement(this);
  readonly links: Links = new Links(this);
  readonly caller: Caller = new Caller(this);
  readonly alarms: Alarms = new Alarms(this);
  readonly #names: ReadonlyMap<EntityClass, string>;
  readonly #unsubscribe: () => void;
  /** Set once the node has started. */
  #stopReports: (() => void) | undefined;
  /** The node's address when the listener was opened. */
  #address: string | undefined;
  #endpoint: ServiceEndpoint | undefined;
  #isRefreshDue = false;
  #closing: Promise<void> | undefined;

  /** Tests use `wrapStore` to inject faults. */
  constructor(
    node: FunkNode,
    classes: Readonly<Record<string, EntityClass>>,
    options: EntitiesOptions,
    wrapStore: (store: Store) => Store = (store) => store,
  ) {
    this.node = node;
    this.settings = checkSetup(node, classes, options);
    const { name } = this.settings;
    const { postgres, port } = options;
    this.store = wrapStore(
      postgres === undefined ? new ClusterStore(node.kv, name) : new PostgresStore(postgres, name),
    );
    const simulated = (Reflect.get(node, CREATE_ENVIRONMENT) as CreateEnvironment | undefined)?.();
    this.timers = simulated?.timers ?? SYSTEM_TIMERS;
    this.wall = simulated?.wall ?? (() => CLOCK.wall());
    this.network = simulated?.network ?? new TcpNetwork(node, port);
    this.batcher = new WriteBatcher(this.store, this.timers);
    this.report = applicationErrorReporter(name, options.onError);
    this.host = new Host(this, classes);
    this.#names = new Map(Object.entries(classes).map(([className, Class]) => [Class, className]));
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
    return { ...this.counts, live: this.host.size };
  }

  close(): Promise<void> {
    return this.#close(new EntityError('FUNK_STOPPED', 'entities have been closed on this node'));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  async #call(entity: string, method: string, args: readonly unknown[], options: CallOptions): Promise<unknown> {
    const payload = encodeValue(args, 'arguments', PAYLOAD_BYTES_MAX);
    return decodeValue(await this.caller.call({ kind: 'call', entity, method, payload }, options));
  }

  #onEvent(event: NodeEvent): void {
    if (event.kind === 'stopped') return void this.#close(new EntityError('FUNK_STOPPED', 'the node has stopped'));
    if (this.#isRefreshDue || (this.#stopReports !== undefined && !PLACEMENT_EVENTS.test(event.kind))) return;
    this.#isRefreshDue = true;
    this.timers.soon(() => this.#refresh());
  }

  #refresh(): void {
    this.#isRefreshDue = false;
    if (this.#closing !== undefined || this.node.state === 'Invalid') return;
    this.#stopReports ??= startReports(this);
    if (this.#address !== this.node.config.interface.address) {
      this.#address = this.node.config.interface.address;
      this.#endpoint = undefined;
      void this.#listen();
    }
    const version = this.placement.map?.version;
    this.placement.refresh();
    this.host.dropLost();
    this.caller.advanceAll();
    this.links.prune();
    if (this.placement.map?.version !== version) this.alarms.scan();
  }

  async #listen(): Promise<void> {
    if (this.#closing !== undefined) return;
    try {
      this.#endpoint ??= await this.network.listen((channel) => this.links.accept(channel));
      if (this.#closing === undefined) await this.node.setEndpoint(this.settings.name, this.#endpoint);
    } catch (error) {
      if (this.#closing !== undefined || this.node.state === 'Stopping') return;
      this.report(error, 'starting to host entities');
      this.timers.after(LISTEN_RETRY_MS, () => void this.#listen()).keepAlive(false);
    }
  }

  #close(reason: Error): Promise<void> {
    if (this.#closing !== undefined) return this.#closing;
    // Both fail only if the node or the database is already gone.
    this.#closing = Promise.allSettled([
      this.store.close(),
      this.#stopReports !== undefined && this.node.setEndpoint(this.settings.name, undefined),
    ]).then(() => undefined);
    this.#unsubscribe();
    this.alarms.close();
    this.caller.close(reason);
    this.host.close();
    this.#stopReports?.();
    this.network.close();
    return this.#closing;
  }
}
