/**
 * Runs a complete node in this thread. It opens the storage, sockets, core and servers in order, and closes them in
 * reverse order.
 */
import type { Socket } from 'node:net';
import type { Cluster } from '../core/cluster/cluster.ts';
import { present } from '../base/assert.ts';
import type { Discovery } from '../servers/discovery/discovery.ts';
import type { UserAccess } from '../servers/access/user-access.ts';
import { ProtectedMode } from '../servers/access/protected-mode.ts';
import type { EtcdServer } from '../servers/etcd-api/etcd-server.ts';
import type { ManagementServer } from '../servers/management/server.ts';
import type { HttpServer } from '../servers/metrics/http-server.ts';
import type { NodeMetrics } from '../servers/metrics/node-metrics.ts';
import { ContainedFailures } from '../model/node/contained-failures.ts';
import { type Endpoint, isLoopback } from '../model/endpoint.ts';
import { EXIT_NOT_REPLACED, EXIT_UNSECURED } from '../model/node/exit-codes.ts';
import { hasSecuredMark } from '../model/security/secured-mark.ts';
import { refuseSecuredData, SECURED_DATA_PROBLEM } from './security/secured-data.ts';
import { type Boot, isAttachedBoot, type NodeId } from '../model/ids.ts';
import type { History } from '../model/ports/history.ts';
import type { ReleaseCall } from '../model/ports/shard-hooks.ts';
import type { NodeEvent } from '../model/node/node-event.ts';
import { type ReloadReport, withProblems } from '../model/node/reload-report.ts';
import type { NodeConfig } from '../config/node-config.ts';
import { AddressWatch } from '../config/address-watch.ts';
import {
  ConfigError,
  emptyDirectoryProblem,
  mdnsNameProblem,
  openRpcProblem,
  ownLogProblem,
} from '../config/config-error.ts';
import { opensEndpoint, withInterface } from '../config/options/endpoints.ts';
import { usesBuiltInCa } from '../config/options/security.ts';
import { type HostInterface, thisHost } from '../config/host-interface.ts';
import { followsPeers, onPeersNetwork } from '../config/peer-network.ts';
import { idPrefixOf } from '../config/service-node.ts';
import { loadLargeSnapshot } from './load-snapshot.ts';
import { checkForEtcdData, defaultEtcdDataProblem } from './etcd-data.ts';
import { createCore } from './create-core.ts';
import { allowedPeers, createNodeDiscovery } from './node-discovery.ts';
import { announced, NodeEndpoints } from './node-endpoints.ts';
import { type NodeSockets, openSockets } from './node-sockets.ts';
import { type NodeRunner, type NodeRunnerHooks, NotRunningError } from './node-runner.ts';
import { OutcomeUnknownError } from '../api/handle-errors.ts';
import type { StoreAccess } from '../api/store-access.ts';
import type { Logger } from '../model/ports/logger.ts';
import type { TlsIdentity, TlsMaterial } from '../io/tls/tls-identity.ts';
import { bindAny } from '../io/transport/bind.ts';
import { TrustedHosts } from '../io/transport/trusted-hosts.ts';
import { GossipSnapshot } from './gossip-snapshot.ts';
import { HealthMonitor } from './health/health-monitor.ts';
import { JobMonitor } from './health/job-monitor.ts';
import { TaskMonitor } from './health/task-monitor.ts';
import { LocalNodeHandle } from './local-node-handle.ts';
import { createUserAccess, LocalStoreAccess } from './local-store-access.ts';
import { LoopDelay } from '../io/loop-delay.ts';
import { onBacklog } from '../io/pacing/time-budget.ts';
import { StallMeter } from '../io/stall-meter.ts';
import { ApplicationHost } from './ownership/attached-application.ts';
import { checkApplication } from './ownership/application-check.ts';
import { NodeLoop } from './node-loop.ts';
import type { NodeStorage } from '../io/storage/node-storage.ts';
import { latestConfiguration } from '../io/storage/data-directory.ts';
import { CurrentStorage } from '../io/storage/current-storage.ts';
import { recordLockHolder } from '../io/storage/lock-holder.ts';
import { readLocations, readPeers, EffectRunner } from './effect-runner.ts';
import { ShardHookCalls } from './ownership/shard-hook-calls.ts';
import { settledWithin } from '../io/with-timeout.ts';
import { SystemClock } from '../io/system-clock.ts';
import { SystemRandom } from '../io/system-random.ts';
import { startJoinRetries } from './join-addresses.ts';
import { managementTls } from './security/management-tls.ts';
import { openEtcdApi } from './open-etcd-api.ts';
import { openHttp } from './open-http.ts';
import { identityHome, storedNodeId } from './security/open-security.ts';
import { openHistory } from './open-history.ts';
import { ownTags, type RunnerConfig } from './own-tags.ts';
import { PeerFilter } from './peer-filter.ts';
import { preloadPackages } from './preload-packages.ts';
import { reloadNode } from './reload.ts';
import { applyPendingRootPassword } from './security/root-password.ts';
import { SecuredNode } from './security/secured-node.ts';
import { runStandIns, type StandInHooks } from './stand-ins.ts';
import { SerfAgent } from './serf-agent.ts';
import { ConnectionBudget } from '../model/node/connection-budget.ts';
import { readDescriptorLimit } from '../io/descriptor-limit.ts';
import { errorMessage } from '../model/text/error-text.ts';

/** The logger that is used if the application does not provide one. */
const SILENT: Logger = { log: () => {}, child: () => SILENT };
/** The timeout for closing each component, such as the storage, a socket or a server. */
const CLOSE_MS = 8_000;

export interface LocalNodeHooks extends NodeRunnerHooks, StandInHooks {
  /** Called in every turn before its effects are performed, and when the node stops. */
  readonly publish?: (loop: NodeLoop) => void;
  /** Called when the core has been created, before it has received any input. */
  readonly onRunning?: (handle: LocalNodeHandle, store: LocalStoreAccess) => void;
  readonly onClosed?: () => void;
  /** Lets tests set the lifetime for certificates that this node renews or issues. */
  readonly certificateLifetimeMs?: number;
}

export class LocalNode implements NodeRunner {
  #config: NodeConfig;
  /** The configuration as it was passed in, without the values that the node has filled in. */
  #given: RunnerConfig;
  readonly #hooks: LocalNodeHooks;
  readonly #serfAgent: SerfAgent;
  readonly #failures: ContainedFailures;
  readonly #connections: ConnectionBudget;
  readonly #closers: (() => Promise<void>)[] = [];
  #handle: LocalNodeHandle | undefined;
  #store: LocalStoreAccess | undefined;
  #access: UserAccess | undefined;
  #trusted: TrustedHosts | undefined;
  #health: HealthMonitor | undefined;
  #jobs: JobMonitor | undefined;
  #history: History | undefined;
  #metrics: NodeMetrics | undefined;
  #loop: NodeLoop | undefined;
  #shardHooks: ShardHookCalls | undefined;
  #application: ApplicationHost | undefined;
  #storage: CurrentStorage | undefined;
  #management: ManagementServer | undefined;
  #discovery: Discovery | undefined;
  #addresses: AddressWatch | undefined;
  #endpoints: NodeEndpoints | undefined;
  #secured: SecuredNode | undefined;
  #reloadFailures = 0;
  #isHalted = false;
  readonly #onReloadFailed = (): void => void this.#reloadFailures++;
  readonly #beats: { count: number } = { count: 0 };
  /** Aborts the wait for a cluster to issue a certificate to this node. */
  readonly #stopRequested: AbortController = new AbortController();
  #starting: Promise<void> | undefined;
  #stopping: Promise<void> | undefined;

  constructor(config: NodeConfig, hooks: LocalNodeHooks) {
    this.#config = config;
    this.#given = config;
    this.#hooks = hooks;
    this.#serfAgent = new SerfAgent(
      config,
      () => new SystemClock().wall(),
      () => this.#failures,
    );
    this.#failures = new ContainedFailures(this.#logger('node'), () => performance.now());
    this.#connections = new ConnectionBudget(readDescriptorLimit(), this.#logger('network'), () => performance.now());
  }

  start(): Promise<void> {
    this.#starting ??= this.#start();
    return this.#starting;
  }

  stop(): Promise<void> {
    this.#stopRequested.abort(new NotRunningError('the node was stopped before it joined a cluster'));
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  /** Closes the node without leaving the cluster. */
  halt(): Promise<void> {
    this.#loop?.stop('halted', 0);
    this.#isHalted = true;
    return this.stop();
  }

  async reload(next: NodeConfig, problems: readonly string[]): Promise<ReloadReport> {
    const handle = this.#handle;
    const loop = this.#loop;
    const secured = this.#secured;
    if (handle === undefined || loop === undefined) throw new NotRunningError('the node has not been started');
    const onHandlers = (config: NodeConfig): void =>
      this.#serfAgent.handleEvents(
        handle.forServers(this.#failures.reporter('other')),
        this.#logger('handlers'),
        config,
      );
    const parts = { handle, loop, secured, config: this.#config, onHandlers };
    const { report, given } = await reloadNode(parts, this.#given, next).catch((error: unknown) => {
      this.#failures.reporter('file')(error, 'reload');
      throw error;
    });
    this.#given = given;
    this.#trusted?.recheck();
    if (problems.length + report.refused.length > 0) this.#onReloadFailed();
    return withProblems(report, problems);
  }

  get dataDir(): string | undefined {
    return this.#storage?.path;
  }

  get material(): TlsMaterial | undefined {
    return this.#secured?.identity.material;
  }

  get identity(): TlsIdentity | undefined {
    return this.#secured?.identity;
  }

  get handle(): LocalNodeHandle | undefined {
    return this.#handle;
  }

  /** The store, for use by servers in this thread. It is undefined until the node is running. */
  get store(): StoreAccess | undefined {
    return this.#store;
  }

  async #start(): Promise<void> {
    if (this.#stopping !== undefined) throw new NotRunningError('the node has been stopped; create a new one');
    try {
      await this.#open();
      if (this.#loop?.isStopped === true) throw new NotRunningError('the node failed during startup and was closed');
    } catch (error) {
      await this.#close();
      throw error;
    }
  }

  async #open(): Promise<void> {
    const clock = new SystemClock();
    const random = new SystemRandom();
    checkForEtcdData(this.#config, this.#logger('storage'));
    const storage = await this.#openStorage();
    const lockedAt = clock.monotonic();
    const tooLong = mdnsNameProblem(this.#config, storage.nodeId);
    if (tooLong !== undefined) throw new ConfigError([tooLong]);
    const snapshot = await GossipSnapshot.fromConfig(this.#config, this.#logger('gossip'));
    if (snapshot !== undefined) this.#closers.push(() => snapshot.close());
    const remembered = [...(await readPeers(this.dataDir)), ...(snapshot?.otherMemberAddresses(storage.nodeId) ?? [])];
    const isFirstStart = storage.log.clusterId === undefined && remembered.length === 0;
    const problem = isFirstStart
      ? (defaultEtcdDataProblem(this.#config) ?? emptyDirectoryProblem(this.#config, this.dataDir))
      : ownLogProblem(this.#config, storage.log.clusterId);
    if (problem !== undefined) throw new ConfigError([problem]);
    this.#returnToPeers(remembered);
    const secured = await this.#openSecurity(storage, remembered, clock);
    const config = this.#config;

    await preloadPackages(config, secured !== undefined);
    const loaded = await loadLargeSnapshot(storage.log);
    const peers = new PeerFilter({
      config,
      isSecured: () => secured?.identity.plain === 'refused',
      members: () => [...remembered, ...(this.#handle?.view().members ?? []).map(({ address }) => address)],
      logger: this.#logger('network'),
      now: () => clock.monotonic(),
    });
    const sockets = await openSockets({
      acceptsPeer: (host) => peers.accepts(host),
      config: () => this.#config,
      post: (input) => this.#loop?.post(input),
      closers: this.#closers,
      now: () => clock.monotonic(),
      logger: this.#logger('etcd'),
      identity: secured?.identity,
      linkTimeoutMs: () => this.#loop?.cluster.linkTimeoutMs ?? 0,
      gossipKeys: () => this.#loop?.cluster.gossipKeys ?? [],
      onSecured: this.#onSecured,
      onReloadFailed: this.#onReloadFailed,
      failures: this.#failures,
      connections: this.#connections,
    });
    const listening = new NodeEndpoints(sockets, this.#logger('network'));
    this.#endpoints = listening;
    const cluster = await createCore(config, {
      storage,
      dataDir: this.dataDir,
      lockedAt,
      gossip: listening.gossip(config),
      gossipKeys: secured?.gossipKeys,
      remembersPeers: remembered.length > 0,
      hooks: this.#hooks,
      clock,
      random,
    });
    if (loaded !== undefined) cluster.setLoadedSnapshot(loaded);
    storage.log.releaseRecovered();
    const { handle, loop } = this.#run(cluster, clock, sockets);
    const management = opensEndpoint(config, 'management') ? await this.#serveManagement(handle) : undefined;
    if (management !== undefined) listening.add('management', management, () => management.endpoint);
    const http = opensEndpoint(config, 'http') ? await this.#serveHttp(handle, management) : undefined;
    if (http !== undefined) listening.add('http', http, () => http.local);
    const clients = opensEndpoint(config, 'client') ? await this.#serveClients(handle) : undefined;
    if (clients !== undefined) listening.add('client', clients, () => clients.local);
    this.#closers.push(() => this.#serfAgent.close());
    await this.#serfAgent.listen(handle, () => void this.stop(), this.#connections.gate('serf_rpc'));
    this.#serfAgent.handleEvents(handle, this.#logger('handlers'));
    this.#closers.push(async () => listening.secondary.close());
    await listening.secondary.open(config);
    const displaced = listening.displacedPorts(config);
    if (displaced !== undefined) this.#logger('network').log('info', 'ports', { text: displaced });
    for (const text of listening.warnings(config)) this.#logger('network').log('warn', 'network', { text });
    const endpoints = listening.published(config);
    snapshot?.follow(handle);
    const times = snapshot?.before.times;
    const tags = ownTags(config, endpoints, secured?.trustTags);
    await loop.take({ kind: 'start', tags, endpoints, ...(times && { times }) });
    // The snapshot is now loaded, and the node has not contacted any other node yet.
    if (secured === undefined) refuseSecuredData(cluster.auth);
    const named = config.join.length > 0 ? {} : { named: [] };
    if (remembered.length > 0) handle.discovered({ gossip: remembered, searched: false, ...named });
    if (config.join.length > 0) {
      const end = startJoinRetries(handle, () => this.#config, this.#logger('discovery'));
      this.#closers.push(async () => end());
    }
    await this.#serfAgent.discover(handle, listening.gossip(config), this.#logger('discovery'));
    const access = present(this.#access, 'a running node must have an access controller');
    secured?.run({ handle, loop, access, config: () => this.#config });
    this.#closers.push(checkApplication({ handle, config, beats: this.#beats, logger: this.#logger('application') }));
    if (config.zeroconf) await this.#discover(random, storage.nodeId, endpoints, remembered);
    this.#followAddresses(handle, loop);
    if (config.kind !== 'non-member') this.#monitorHealth(handle, cluster);
    this.#applyRootPassword();
    const host = { handle, dataDir: this.dataDir, logger: this.#logger('cluster'), Node: LocalNode };
    this.#closers.push(
      await runStandIns({ ...host, config: () => withInterface(this.#given, this.#config.interface) }),
    );
  }

  heartbeat(): void {
    this.#beats.count += 1;
  }

  #monitorHealth(handle: LocalNodeHandle, cluster: Cluster): void {
    const clock = new SystemClock();
    const store = present(this.#store, 'a running node must have a store');
    this.#jobs = new JobMonitor(handle, store, () => clock.wall());
    this.#health = new HealthMonitor({
      handle,
      jobs: this.#jobs,
      tasks: new TaskMonitor(handle, store),
      contactWith: (node) => cluster.contactWith(node),
      discovery: {
        peers: () => allowedPeers(this.#discovery?.peers() ?? [], this.#config),
        confirm: (peers) => this.#discovery?.confirm(peers),
      },
      readLocations: () => readLocations(this.dataDir),
      certificate: () => (this.identity?.plain === 'refused' ? this.identity.material.certificate : undefined),
      wall: () => clock.wall(),
      logger: this.#logger('health'),
      reportFailure: this.#failures.reporter('other'),
    });
    this.#closers.push(async () => this.#health?.[Symbol.dispose]());
  }

  #applyRootPassword(): void {
    const store = this.#store;
    const logins = this.#access;
    const { dataDir } = this;
    if (dataDir === undefined || store === undefined || logins === undefined) return;
    const end = applyPendingRootPassword(dataDir, { store, logins, logger: this.#logger('access') });
    this.#closers.push(async () => end());
  }

  async #openSecurity(
    { nodeId, log }: NodeStorage,
    peers: readonly Endpoint[],
    clock: SystemClock,
  ): Promise<SecuredNode | undefined> {
    const secured = await SecuredNode.open({
      config: this.#config,
      nodeId,
      dataDir: this.dataDir ?? identityHome(this.#config),
      clusterId: log.clusterId,
      configuration: latestConfiguration(log.recovered),
      peers,
      logger: this.#logger('security'),
      now: () => clock.wall(),
      certificateLifetimeMs: this.#hooks.certificateLifetimeMs,
      onReloadFailed: this.#onReloadFailed,
      signal: this.#stopRequested.signal,
    });
    this.#closers.push(async () => await secured?.[Symbol.asyncDispose]());
    this.#secured = secured;
    const { problemsIfUnsecured = [] } = this.#config;
    if (secured === undefined && problemsIfUnsecured.length > 0) throw new ConfigError(problemsIfUnsecured);
    const problem = secured && openRpcProblem(this.#config);
    if (problem !== undefined) throw new ConfigError([problem]);
    this.#config = secured?.config ?? this.#config;
    return secured;
  }

  /** The management server also serves the gossip port, so that a joining node needs only one address. */
  readonly #onSecured = (socket: Socket): void => {
    if (this.#management === undefined) socket.destroy();
    else this.#management.take(socket);
  };

  /** Creates the loop that drives the core. The core does nothing until its first input. */
  #run(
    cluster: Cluster,
    clock: SystemClock,
    { gossip, liveness, links, etcd }: NodeSockets,
  ): { handle: LocalNodeHandle; loop: NodeLoop } {
    const performer = new EffectRunner({
      gossip,
      liveness,
      links,
      etcd,
      logger: this.#logger('storage'),
      keyringFile: this.#config.keyringFile,
      dataDir: () => this.dataDir,
      log: () => this.#currentStorage.current.log,
      resetLog: (abandoned) => this.#currentStorage.startOver(abandoned),
      post: (input) => this.#loop?.post(input),
      stop: (reason, exitCode) => this.#fail(reason, exitCode),
    });
    this.#closers.push(() => performer.close());
    const loop = new NodeLoop(cluster, clock, performer, this.#failures, this.#hooks.publish);
    const io = { peers: () => links.stats, storage: () => this.#storage?.stats };
    this.#handle = new LocalNodeHandle(loop, clock, io, this.#hooks.ownerships);
    this.#store = new LocalStoreAccess(loop, this.#secured === undefined || this.#config.kind === 'voter');
    this.#secured?.followCluster(this.#handle, loop, this.#store);
    // The mark can be in a part of the log that is applied only after the start.
    if (this.#secured === undefined)
      loop.onAuthChange(() => hasSecuredMark(cluster.auth) && this.#fail(SECURED_DATA_PROBLEM, EXIT_UNSECURED));
    const handle = this.#handle.forServers(this.#failures.reporter('other'));
    this.#loop = loop;
    this.#currentStorage.watch({
      onDiskSpace: (diskSpace) => loop.post({ kind: 'diskSpace', diskSpace }),
      onFailure: (error) => performer.onStorageFailure(error),
    });
    const { history, close } = openHistory(handle, this.dataDir, this.#logger('history'));
    this.#history = history;
    this.#closers.push(close);
    const trusted = new TrustedHosts({
      members: () => handle.view().members,
      subscribe: (listener) => handle.subscribe(listener),
      networks: () => this.#given.trustedClients,
      linkedHosts: () => links.sources(),
      onRevoked: () => this.#access?.recheck(),
      reportFailure: this.#failures.reporter('other'),
    });
    this.#trusted = trusted;
    this.#closers.push(async () => trusted[Symbol.dispose]());
    this.#access = createUserAccess(this.#store, this.#config, this.dataDir, {
      identity: this.#secured?.identity,
      logger: this.#logger('access'),
      handle,
      history: this.#history,
      onConfirmed: (auth) => this.#secured?.onConfirmed(auth),
      protectedMode: new ProtectedMode(trusted, handle, this.#logger('access')),
      closers: this.#closers,
    });
    this.#connectApplication(loop, handle);
    this.#hooks.onRunning?.(this.#handle, this.#store);
    loop.subscribe((event) => this.#onEvent(event));
    if (this.dataDir !== undefined) this.#recordBoots(loop, this.dataDir);
    const delay = new LoopDelay(clock, (p99Ms) => {
      loop.stats.delayP99Ms = p99Ms;
      loop.post({ kind: 'loopDelay', p99Ms });
    });
    this.#closers.push(async () => delay[Symbol.dispose]());
    const stalls = new StallMeter(loop.stats);
    clock.onFired = (latenessMs) => stalls.sample(latenessMs);
    loop.onTurn(() => stalls.expectWork());
    this.#closers.push(async () => stalls[Symbol.dispose]());
    const unsubscribeBacklog = onBacklog(() => stalls.expectWork());
    this.#closers.push(async () => unsubscribeBacklog());
    return { handle, loop };
  }

  /** Connects the shards to the hooks of the application that embeds this node, or to the one that attaches to it. */
  #connectApplication(loop: NodeLoop, handle: LocalNodeHandle): void {
    const { onAcquire, onRelease = async () => [] } = this.#hooks;
    const application =
      this.#given.attachment !== undefined
        ? new ApplicationHost({
            loop,
            handle,
            ownsShards: this.#config.wantsShards && this.#config.kind !== 'non-member',
            keepsShards: this.#config.restartGraceMs > 0,
            logger: this.#logger('application'),
            onRenewal: () => this.heartbeat(),
          })
        : undefined;
    const hooks = application && {
      ...(onAcquire && { onAcquire }),
      onRelease: (call: ReleaseCall) => application.release(call) ?? onRelease(call),
    };
    this.#application = application;
    this.#shardHooks = new ShardHookCalls(hooks ?? this.#hooks, handle, this.#logger('shards'));
    this.#closers.push(async () => {
      this.#shardHooks?.close();
      application?.close();
    });
  }

  /** Records each boot ID that gets a lease. Until then, the previous record is more useful to the next process. */
  #recordBoots(loop: NodeLoop, dataDir: string): void {
    let recorded: Boot | undefined;
    let written = Promise.resolve();
    loop.subscribe(({ kind }) => {
      const { boot } = loop.cluster;
      // An attached application outlives its node, so that node's exit must not end its lease (O-36).
      if (kind !== 'leaseGained' || boot === recorded || isAttachedBoot(boot)) return;
      recorded = boot;
      written = written.then(() => recordLockHolder(dataDir, boot));
    });
    this.#closers.push(() => written);
  }

  async #serveManagement(handle: LocalNodeHandle): Promise<ManagementServer> {
    const loop = present(this.#loop, 'a running node must have a loop');
    const { createManagementServer } = await import('../servers/management/server.ts');
    const plain = await managementTls(this.#config, this.#logger('security'), this.#closers, this.#onReloadFailed);
    const management = await bindAny('management-endpoint', this.#config.endpoints.management, (endpoint) =>
      createManagementServer({
        handle,
        endpoint,
        logger: this.#logger('management'),
        reportFailure: this.#failures.reporter('management'),
        admit: this.#connections.gate('management'),
        connectionsMax: this.#connections.usage().find(({ listener }) => listener === 'management')?.limit,
        store: present(this.#store, 'a running node must have a store'),
        access: present(this.#access, 'a running node must have an access controller'),
        history: this.#history,
        probePeers: async () => await this.#health?.probe(),
        reload: this.#hooks.onReloadRequested,
        manageWorkload: this.#hooks.manageWorkload,
        attachApplication: this.#application?.attach,
        ...(this.#secured?.serverParts(loop) ?? plain),
      }),
    );
    this.#closers.push(() => management.close());
    this.#management = management;
    return management;
  }

  async #serveHttp(handle: LocalNodeHandle, management: ManagementServer | undefined): Promise<HttpServer> {
    const { http, metrics } = await openHttp({
      handle,
      config: this.#config,
      dataDir: this.dataDir,
      access: this.#access,
      store: present(this.#store, 'a running node must have a store'),
      history: this.#history,
      identity: this.#secured?.identity,
      logger: this.#logger('http'),
      failures: this.#failures,
      connections: this.#connections,
      readJobs: async () => await this.#jobs?.read(),
      callManagement: management && ((call) => management.callLocally(call)),
      servers: {
        management: () => management?.stats(),
        discovery: () => this.#discovery?.stats(),
        serfRpc: () => this.#serfAgent.rpcStats(),
        failures: () => this.#failures.counts(),
        reloadFailures: () => this.#reloadFailures,
      },
    });
    this.#metrics = metrics;
    this.#closers.push(() => http.close());
    return http;
  }

  /** Starts the server for etcd clients. */
  async #serveClients(handle: LocalNodeHandle): Promise<EtcdServer> {
    const store = present(this.#store, 'a running node must have a store');
    const access = present(this.#access, 'a running node must have an access controller');
    const source = this.#metrics;
    const metrics = source && (() => source.render('text'));
    const identity = this.#secured?.identity;
    const admit = this.#connections.gate('etcd');
    const dependencies = { handle, store, access, metrics, identity, failures: this.#failures, admit };
    return await openEtcdApi(this.#config, dependencies, this.#closers);
  }

  get #currentStorage(): CurrentStorage {
    if (this.#storage === undefined) throw new NotRunningError('the storage is closed');
    return this.#storage;
  }

  async #openStorage(): Promise<NodeStorage> {
    const { kind, inMemory, caFile } = this.#config;
    const issuer = usesBuiltInCa(this.#config) ? 'cluster' : undefined;
    const opened = await CurrentStorage.open({
      ...this.#config,
      inMemory: inMemory || kind !== 'voter',
      nodeId: this.#config.nodeId ?? storedNodeId(this.#config),
      idPrefix: idPrefixOf(this.#config),
      certificate: caFile === undefined ? issuer : 'files',
      lock: this.#hooks.lock,
    });
    this.#storage = opened;
    this.#closers.push(() => opened.release());
    return opened.current;
  }

  #logger(component: string): Logger {
    return this.#serfAgent.tee(component, this.#hooks.logger?.child(component) ?? SILENT);
  }

  async #discover(
    random: SystemRandom,
    nodeId: NodeId,
    endpoints: ReadonlyMap<string, Endpoint>,
    remembered: readonly Endpoint[],
  ): Promise<void> {
    const discovery = createNodeDiscovery({
      handle: present(this.#handle, 'a running node must have a handle'),
      nodeId,
      remembered,
      random,
      dataDir: this.dataDir,
      logger: this.#logger('discovery'),
      reportFailure: this.#failures.reporter('discovery'),
      config: () => this.#config,
      goTo: async (address) => (await this.#addresses?.goTo(address)) === true,
      isStopping: () => this.#stopping !== undefined,
    });
    this.#discovery = discovery;
    this.#closers.push(() => discovery.stop());
    await discovery.start();
    discovery.announce(announced(endpoints));
  }

  #returnToPeers(remembered: readonly Endpoint[]): void {
    if (!followsPeers(this.#config)) return;
    const hosts = remembered.map(({ host }) => host);
    this.#config = onPeersNetwork(this.#config, thisHost(), hosts);
    if (this.#config.interface.defaultAddress !== undefined) this.#hooks.onMoved?.(this.#config.interface);
  }

  /** Moves the node to another address if the machine loses the address that the node is using. */
  #followAddresses(handle: LocalNodeHandle, loop: NodeLoop): void {
    const { address, chosenBy } = this.#config.interface;
    if (isLoopback(address) && chosenBy === 'option') return;
    const watch = new AddressWatch(this.#config, {
      move: (to) => this.#moveTo(to, handle, loop),
      report: (text) => this.#logger('network').log('info', 'network', { text }),
      cutOff: (text) => void loop.request({ kind: 'addressLost', text }, () => undefined),
      now: () => performance.now(),
      peers: () => handle.view().members.flatMap(({ status, address }) => (status === 'left' ? [] : [address.host])),
    });
    this.#addresses = watch;
    this.#closers.push(() => watch[Symbol.asyncDispose]());
  }

  async #moveTo(to: HostInterface, handle: LocalNodeHandle, loop: NodeLoop): Promise<void> {
    const config = withInterface(this.#config, to);
    const listening = present(this.#endpoints, 'a running node must have listeners');
    await listening.moveTo(config);
    this.#config = config;
    this.#hooks.onMoved?.(to);
    const gossip = listening.gossip(config);
    const endpoints = listening.published(config);
    await new Promise((resolve) => loop.request({ kind: 'readdress', gossip, endpoints }, resolve));
    await this.#discovery?.moveTo(to, announced(endpoints));
    await this.#serfAgent.discover(handle, gossip, this.#logger('discovery'), to);
    await this.#secured?.onAddressChanged();
  }

  #onEvent(event: NodeEvent): void {
    this.#hooks.onEvent(event);
    this.#shardHooks?.onEvent(event);
    this.#application?.onEvent(event);
  }

  /**
   * Closes everything after the core has failed, without leaving the cluster. The `stopped` event reports the reason.
   */
  #fail(reason: string, exitCode: number): void {
    this.#loop?.stop(reason, exitCode);
    this.#stopping ??= this.#close();
  }

  async #stop(): Promise<void> {
    await this.#starting?.catch(() => undefined);
    if (this.#loop !== undefined && !this.#loop.isStopped && !this.#isHalted) {
      // The application finishes its work first, even if no other node can take the shards.
      await this.#application?.dismiss();
      await this.#handle?.leave().catch((error: unknown) => {
        if (error instanceof OutcomeUnknownError) this.#loop?.stop(error.message, EXIT_NOT_REPLACED);
        else this.#hooks.logger?.log('warn', 'leave', { text: errorMessage(error) });
      });
      this.#loop.stop('left gracefully', 0);
    }
    await this.#close();
  }

  async #close(): Promise<void> {
    this.#loop?.stop('closed', 0);
    for (let close = this.#closers.pop(); close !== undefined; close = this.#closers.pop()) {
      const isClosed = await settledWithin(close(), CLOSE_MS);
      if (!isClosed) this.#hooks.logger?.log('warn', 'close', { text: 'a component did not close in time' });
    }
    this.#hooks.onClosed?.();
  }
}
