/** Connects the parts of the entity runtime to a node. It is the context of each part (base-context.ts). */
import { applicationErrorReporter } from '../api/application-errors.ts';
import { type EntityService, hostOf, type NodeHost } from '../api/node-host.ts';
import { InvalidArgumentError } from '../base/arguments.ts';
import { withoutContext } from '../io/no-context.ts';
import { SystemClock } from '../io/system-clock.ts';
import { SYSTEM_TIMERS } from '../io/system-timers.ts';
import type { ReportFailure } from '../model/node/contained-failures.ts';
import type { ServiceEndpoint } from '../model/endpoint.ts';
import { type EntityCounts, noEntityCounts } from '../model/workloads/entity-counts.ts';
import type { EntityOutcome, EntityPage, EntityRequest } from '../model/workloads/entity-requests.ts';
import type { NodeEvent } from '../model/node/node-event.ts';
import type { Timer, Timers } from '../model/ports/timers.ts';
import { ENTITY_STATES, TAG_ENTITIES } from '../model/gossip/tags.ts';
import { errorMessage } from '../model/text/error-text.ts';
import type { FunkNode } from '../node/library/funk-node.ts';
import { Admission } from './admission.ts';
import { Alarms } from './alarms/alarms.ts';
import type { BaseContext } from './base-context.ts';
import { Caller } from './caller.ts';
import { Classes } from './classes.ts';
import { ClusterStore } from './store/cluster-store.ts';
import { FirstShapes } from './store/first-shapes.ts';
import { containCrashes } from './hosting/containment.ts';
import type { Entities, Entity, EntityClass } from './entity.ts';
import type { EntityNetwork, MapSource, SimulatedEntities } from './environment.ts';
import { EntityError } from './errors.ts';
import { Host } from './hosting/host.ts';
import { Links } from './calls/links.ts';
import { operate } from './operations.ts';
import { type EntitiesOptions, type Settings, toSettings } from './options.ts';
import { Pacer } from './pacer.ts';
import { Placement } from './placement.ts';
import { PostgresStore } from './store/postgres-store.ts';
import { PublicEntities } from './public-entities.ts';
import { startReports } from './reports.ts';
import { type EntityStore, WriteBatcher } from './store/store.ts';
import { TcpNetwork } from './calls/tcp-network.ts';
import { Warnings } from './warnings.ts';

const CLOCK = new SystemClock();
/** The kinds of events after which entities may have moved, or their owners may have other endpoints. */
const PLACEMENT_EVENTS = /^(?:shard|lease|cluster|leaderChanged|endpointChanged|eventsForgotten)/;
const RETRY_MS = 1_000;
const LEADER_POLL_MS = 250;

export class EntityRuntime implements BaseContext, EntityService {
  readonly node: FunkNode;
  readonly nodeHost: NodeHost;
  readonly isHost: boolean;
  settings: Settings;
  readonly timers: Timers;
  readonly wall: () => number;
  readonly network: EntityNetwork;
  readonly clusterStore: ClusterStore;
  readonly database: PostgresStore | undefined;
  readonly store: EntityStore;
  readonly batcher: WriteBatcher;
  readonly firstShapes: FirstShapes;
  readonly pacer: Pacer;
  readonly report: ReportFailure = (error, operation) => withoutContext(() => this.#report(error, operation));
  readonly admission: Admission;
  readonly app: Entities = new PublicEntities(this);
  readonly classes: Classes = new Classes();
  readonly counts: EntityCounts = noEntityCounts();
  readonly host: Host = new Host(this);
  readonly placement: Placement = new Placement(this);
  readonly links: Links = new Links(this);
  readonly caller: Caller = new Caller(this);
  readonly alarms: Alarms = new Alarms(this);
  readonly warnings: Warnings = new Warnings();
  isClosed = false;
  #options: EntitiesOptions;
  #report: ReportFailure;
  readonly #unsubscribe: () => void;
  readonly #openMapSource: () => Promise<MapSource>;
  /** Supplies the shard map to a non-member. */
  #mapSource: MapSource | undefined;
  /** Set once the node has started. */
  #stopReports: (() => void) | undefined;
  /** The node's address when the listener was opened. */
  #address: string | undefined;
  #endpoint: ServiceEndpoint | undefined;
  #isRefreshDue = false;
  #leaderPoll: Timer | undefined;
  #closing: Promise<void> | undefined;

  /** Tests use `wrapStore` to inject faults. */
  constructor(
    node: FunkNode,
    classes: Readonly<Record<string, EntityClass>>,
    options: EntitiesOptions,
    wrapStore: (store: EntityStore) => EntityStore = (store) => store,
  ) {
    this.node = node;
    this.nodeHost = hostOf(node);
    this.isHost = node.config.wantsShards;
    this.#options = options;
    this.settings = toSettings(options);
    const { name } = this.settings;
    const { postgres, port } = options;
    this.clusterStore = new ClusterStore(node.kv, name);
    this.firstShapes = new FirstShapes(node.kv, name);
    this.database = postgres === undefined || !this.isHost ? undefined : new PostgresStore(postgres, name);
    this.store = wrapStore(this.database ?? this.clusterStore);
    const simulated = hostOf<SimulatedEntities>(node).simulation?.createEntityEnvironment();
    this.timers = simulated?.timers ?? SYSTEM_TIMERS;
    this.wall = simulated?.wall ?? (() => CLOCK.wall());
    this.network = simulated?.network ?? new TcpNetwork(node, port);
    this.#openMapSource = simulated?.openMapSource ?? (() => node.openReader());
    this.batcher = new WriteBatcher(this.store, this.timers);
    this.pacer = new Pacer(this.timers);
    this.#report = applicationErrorReporter(name, options.onError);
    this.admission = new Admission(this);
    this.classes.register(classes);
    if (this.isHost) containCrashes();
    this.nodeHost.entityServices.set(name, this);
    this.#unsubscribe = node.subscribe((event) => this.#onEvent(event));
    this.#refresh();
  }

  get state(): string | undefined {
    return this.admission.state;
  }

  get refusal(): Error | undefined {
    return this.admission.refusal;
  }

  /** Reports an error that would have ended the process. Neither a rate limit nor `--no-warnings` may hide it. */
  reportUncaught(error: unknown, operation: string): void {
    const report = applicationErrorReporter(this.settings.name, this.#options.onError, { mustPrint: true });
    withoutContext(() => report(error, operation));
  }

  /** Applies a repeated call to `entities()`. */
  update(classes: Readonly<Record<string, EntityClass>>, options: EntitiesOptions): void {
    for (const option of ['postgres', 'port'] as const) {
      const before = this.#options[option];
      const now = options[option];
      // A reloaded module creates a new pool for the same database.
      if (now !== before && !(typeof now === 'object' && typeof before === 'object'))
        throw new InvalidArgumentError(
          `options.${option} differs from the first call to entities() on this node: restart the process to change it`,
        );
    }
    const { onError = this.#options.onError } = options;
    this.#options = { ...this.#options, ...options, ...(onError && { onError }) };
    this.settings = toSettings(this.#options);
    if (options.onError !== undefined) this.#report = applicationErrorReporter(this.settings.name, options.onError);
    this.classes.register(classes);
  }

  entitiesFor(owner: Entity | undefined, runId?: string): Entities {
    return new PublicEntities(this, owner, runId);
  }

  operate(request: EntityRequest): Promise<EntityPage> {
    return operate(this, request);
  }

  async manage(request: EntityRequest): Promise<EntityOutcome> {
    try {
      return await this.operate(request);
    } catch (error) {
      return { problem: errorMessage(error), code: String((error as { readonly code?: unknown } | undefined)?.code) };
    }
  }

  onAdmissionChanged(): void {
    const { refusal, isAdmitted } = this.admission;
    if (refusal !== undefined) this.caller.refuseAll(refusal);
    if (isAdmitted) this.alarms.scan();
    this.#retry(() => this.#publish());
    this.#refresh();
  }

  close(reason: Error): Promise<void> {
    if (this.isClosed) return this.#closing ?? Promise.resolve();
    this.isClosed = true;
    this.nodeHost.entityServices.delete(this.settings.name);
    // These fail only if the node or the database is not running.
    const steps = [this.store.close(), this.#publish(), Promise.resolve(this.#mapSource?.close())];
    this.#closing = Promise.allSettled(steps).then(() => undefined);
    if (this.#stopReports !== undefined) this.#unsubscribe();
    this.admission.close();
    this.alarms.close();
    this.caller.close(reason);
    this.pacer.flush();
    this.host.close();
    this.#stopReports?.();
    this.links.flushReplies();
    this.network.close();
    return this.#closing;
  }

  #onEvent({ kind }: NodeEvent): void {
    if (this.isClosed) {
      // The node was starting when the entities were closed, and must not wait for their admission.
      this.#unsubscribe();
      this.#publishState().catch(() => undefined);
    } else if (kind === 'stopped') void this.close(new EntityError('FUNK_STOPPED', 'the node has stopped'));
    else if (this.#stopReports === undefined || PLACEMENT_EVENTS.test(kind)) this.#refreshSoon();
  }

  #refreshSoon(): void {
    if (!this.#isRefreshDue) this.timers.soon(() => this.#refresh());
    this.#isRefreshDue = true;
  }

  #refresh(): void {
    const { node, placement } = this;
    this.#isRefreshDue = false;
    if (this.isClosed || node.state === 'Invalid') return;
    if (this.#stopReports === undefined && node.config.kind === 'non-member') this.#retry(() => this.#watchMap());
    this.#stopReports ??= startReports(this);
    if (this.isHost && this.#address !== node.config.interface.address) {
      this.#address = node.config.interface.address;
      this.#endpoint = undefined;
      this.#retry(() => this.#listen());
    }
    const version = placement.map?.version;
    const view = node.view();
    placement.refresh(view, this.#mapSource?.clusterState() ?? view);
    if (this.isHost) this.#requestAdmission(view.leader !== undefined);
    this.host.dropLost();
    this.links.prune();
    this.caller.advanceAll();
    if (this.admission.isAdmitted && placement.map?.version !== version) this.alarms.scan();
  }

  /** On an overloaded node, a view can lack the leader for a moment without any event before or after it. */
  #requestAdmission(hasLeader: boolean): void {
    this.#leaderPoll?.cancel();
    if (hasLeader) return this.admission.join(this.placement.cluster);
    this.#leaderPoll = this.timers.after(LEADER_POLL_MS, () => this.#refresh());
    this.#leaderPoll.keepAlive(false);
  }

  async #watchMap(): Promise<void> {
    this.#mapSource = await this.#openMapSource();
    if (this.isClosed) return await this.#mapSource.close();
    this.#mapSource.subscribe(() => this.#refreshSoon());
    this.#refreshSoon();
  }

  async #listen(): Promise<void> {
    this.#endpoint ??= await this.network.listen((channel) => this.links.accept(channel));
    if (this.admission.isAdmitted && !this.isClosed) await this.#publish();
  }

  async #publish(): Promise<void> {
    if (!this.isHost) return;
    const isServing = this.admission.isAdmitted && !this.isClosed;
    await this.node.setEndpoint(this.settings.name, isServing ? this.#endpoint : undefined);
    await this.#publishState();
  }

  async #publishState(): Promise<void> {
    const states = [...this.nodeHost.entityServices.values()].map(({ state }) => state);
    await this.node.setTags({ [TAG_ENTITIES]: ENTITY_STATES.find((state) => states.includes(state)) });
  }

  #retry(step: () => Promise<void>): void {
    if (this.isClosed) return;
    step().catch((error: unknown) => {
      if (this.isClosed || this.node.state === 'Stopping') return;
      this.report(error, 'starting to host entities');
      this.timers.after(RETRY_MS, () => this.#retry(step)).keepAlive(false);
    });
  }
}
