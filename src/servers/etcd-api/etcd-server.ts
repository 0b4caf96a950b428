/** The server for etcd clients, which serves gRPC and HTTP/1.1 on the same port. */
import type { Socket } from 'node:net';
import type { AccessControl, Logins } from '../../api/access/access-control.ts';
import { refuseForeignHost } from '../../api/access/host-names.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import type { StoreAccess } from '../../api/store-access.ts';
import { peerOf } from '../../io/tls/secure-names.ts';
import type { TlsIdentity } from '../../io/tls/tls-identity.ts';
import { TcpListener } from '../../io/transport/tcp-listener.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import type { Peer } from '../../model/security/access.ts';
import type { NodeEvent } from '../../model/node/node-event.ts';
import { CallTally } from '../../io/grpc/call-tally.ts';
import { GrpcServer } from '../../io/grpc/grpc-server.ts';
import { MessageWriter } from '../../wire/etcd/message-writer.ts';
import { ETCD_CLUSTER_VERSION, ETCD_VERSION } from './etcd-version.ts';
import { healthMethods } from './health-service.ts';
import { createGateway, type GatewayOptions, type PageHandler } from './http/gateway.ts';
import { healthPages } from './http/health-pages.ts';
import { LeaderRequirement } from './leader-requirement.ts';
import { ReplyHeader } from './reply-header.ts';
import { guardedMethods } from './guarded-methods.ts';
import { SERVICES } from './services.ts';
import { refuseWhenStopped } from './stopped-cluster.ts';
import type { ContainedFailures } from '../../model/node/contained-failures.ts';
import type { AdmitConnection } from '../../model/node/connection-budget.ts';
import type { ClientPortTls } from '../../io/tls/secure-accept.ts';

/** The grace period for in-flight calls when the node stops. */
const CLOSE_GRACE_MS = 500;
/** The idle time before the first TCP keep-alive probe, as in etcd. */
const KEEP_ALIVE_MS = 30_000;
/** The unary methods that wait for another call. */
const WAITING_METHODS: ReadonlySet<string> = new Set(['/v3lockpb.Lock/Lock', '/v3electionpb.Election/Campaign']);

export interface EtcdServerOptions {
  readonly handle: NodeHandle;
  readonly store: StoreAccess;
  readonly access: AccessControl & Logins;
  /** The listen address. Port 0 selects any free port. */
  readonly endpoint: Endpoint;
  /** Whether the operator has named that address, which exempts its clients from protected mode. */
  readonly isOpen?: boolean | undefined;
  /** Renders the node's own metrics for the `/metrics` page. If this is undefined, the page is not served. */
  readonly metrics: (() => Promise<{ readonly contentType: string; readonly body: string }>) | undefined;
  /** The public host names under which `/metrics` is served without TLS, besides those that the node publishes. */
  readonly ownNames: readonly string[];
  /** The TLS identity, if the node is secured. */
  readonly identity?: TlsIdentity | undefined;
  readonly clientPort?: ClientPortTls;
  readonly failures: ContainedFailures;
  readonly admit: AdmitConnection;
  readonly requestBytesMax: number;
  readonly txnPartsMax?: number;
  /** The interval between progress notifications to an idle watch. */
  readonly progressIntervalMs: number;
}

/** The events that can change the reply header or the leader. */
const HEADER_EVENTS: ReadonlySet<NodeEvent['kind']> = new Set<NodeEvent['kind']>([
  'roleChanged',
  'leaderChanged',
  'leaderLost',
  'clusterFounded',
  'clusterJoined',
  'clusterDissolved',
]);

export class EtcdServer {
  readonly #options: EtcdServerOptions;
  readonly #listener: TcpListener;
  readonly #extraListeners: TcpListener[] = [];
  /** The servers that have only the health checks and metrics. */
  readonly #monitors: { readonly grpc: GrpcServer; readonly http: ReturnType<typeof createGateway> }[] = [];
  /** The connections to addresses that the operator has named. */
  readonly #onOpenPort: WeakSet<Socket> = new WeakSet();
  readonly #grpc: GrpcServer;
  readonly #http: ReturnType<typeof createGateway>;
  readonly #unsubscribe: readonly (() => void)[];
  #leaderChanges: number;

  private constructor(options: EtcdServerOptions) {
    const { handle, store, access, identity, failures, requestBytesMax, progressIntervalMs } = options;
    this.#options = options;
    const writer = new MessageWriter();
    const view = handle.view();
    const header = new ReplyHeader(view, () => store.supersededBy !== undefined);
    const leader = new LeaderRequirement(() => handle.view().leader !== undefined);
    leader.update(view.leader !== undefined);
    this.#leaderChanges = Number(view.leader !== undefined);
    const limits = { requestBytesMax, txnPartsMax: options.txnPartsMax };
    const context = { handle, store, header, writer, logins: access, identity, progressIntervalMs, ...limits };
    const guarded = guardedMethods({ ...context, leaderClients: new Map() }, access, SERVICES);
    const all = [...refuseWhenStopped(leader.guard(guarded), store), ...healthMethods(() => handle.view())];
    const methods = new Map(
      all.map(([path, method]) => {
        const isLongLived = method.kind === 'stream' || WAITING_METHODS.has(path);
        return [path, { ...method, isLongLived, tally: new CallTally() }];
      }),
    );
    this.#http = createGateway({
      methods,
      ...this.#pageOptions(),
      requestBytesMax,
      access,
      identity,
      identify: (socket) => this.#identify(socket, identity),
      reportFailure: failures.reporter('etcd_http'),
    });
    this.#grpc = new GrpcServer({
      methods,
      http: this.#http,
      isPaced: true,
      limits: { requestBytes: requestBytesMax },
      reportFailure: failures.reporter('etcd_grpc'),
    });
    this.#listener = this.#createListener(this.#grpc, identity, options.isOpen === true);
    this.#unsubscribe = [
      store.onTurn(() => this.#grpc.flush()),
      handle.subscribe(({ kind }) => {
        if (!HEADER_EVENTS.has(kind)) return;
        if (kind === 'leaderChanged') this.#leaderChanges += 1;
        const current = handle.view();
        header.update(current);
        leader.update(current.leader !== undefined);
      }),
    ];
  }

  /** Starts the server. Rejects with the system error if it cannot listen. */
  static async listen(options: EtcdServerOptions): Promise<EtcdServer> {
    const server = new EtcdServer(options);
    try {
      await server.moveTo(options.endpoint);
    } catch (error) {
      await server.close();
      throw error;
    }
    return server;
  }

  /** The listen address, with the actual port. */
  get local(): Endpoint {
    return this.#listener.local;
  }

  /** Starts listening on a different address. Existing connections stay open. */
  async moveTo(endpoint: Endpoint): Promise<void> {
    await this.#listener.moveTo(endpoint);
  }

  async close(): Promise<void> {
    for (const end of this.#unsubscribe) end();
    // Do not wait for the listener, because its open connections are closed by the steps below.
    for (const listener of [this.#listener, ...this.#extraListeners]) void listener.close();
    for (const { grpc, http } of [{ grpc: this.#grpc, http: this.#http }, ...this.#monitors]) {
      http.close();
      await grpc.close(CLOSE_GRACE_MS);
      http.closeAllConnections();
    }
  }

  /** Serves a connection that arrived on another listener. */
  take(socket: Socket): void {
    this.#listener.take(socket);
  }

  /** Serves clients on an additional address, without protected mode. */
  async listenAlso(endpoint: Endpoint): Promise<void> {
    await this.#addListener(this.#createListener(this.#grpc, this.#options.identity, true), endpoint);
  }

  /** Serves only the health checks and metrics on an additional address, without a login. */
  async listenForMonitoring(endpoint: Endpoint, usesTls: boolean): Promise<void> {
    const { identity, failures } = this.#options;
    const shared = { methods: new Map(), reportFailure: failures.reporter('etcd_http') };
    const http = createGateway({ ...shared, ...this.#pageOptions() });
    const grpc = new GrpcServer({ ...shared, http, isPaced: true });
    this.#monitors.push({ grpc, http });
    await this.#addListener(this.#createListener(grpc, usesTls ? identity : undefined, false), endpoint);
  }

  async #addListener(listener: TcpListener, endpoint: Endpoint): Promise<void> {
    await listener.listen(endpoint);
    this.#extraListeners.push(listener);
  }

  #createListener(server: GrpcServer, identity: TlsIdentity | undefined, isOpen: boolean): TcpListener {
    const { admit, clientPort } = this.#options;
    return new TcpListener({
      admit,
      // HTTP/1.1 can be listed first, because gRPC clients offer only `h2`.
      tls: { identity, protocols: ['http/1.1', 'h2'], clientPort },
      keepAlive: { keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS },
      accept: (socket) => {
        if (isOpen) this.#onOpenPort.add(socket);
        server.accept(socket, this.#identify(socket, identity));
      },
    });
  }

  #identify(socket: Socket, identity: TlsIdentity | undefined): Peer {
    const peer = peerOf(socket, identity);
    return this.#onOpenPort.has(socket) ? { ...peer, isOnOpenPort: true } : peer;
  }

  #pageOptions(): Pick<GatewayOptions, 'pages' | 'refuseHost'> {
    const { handle, ownNames } = this.#options;
    return {
      pages: createPages(this.#options, () => this.#renderMetrics(handle)),
      refuseHost: (request) => refuseForeignHost(request, handle, ownNames),
    };
  }

  async #renderMetrics(handle: NodeHandle): Promise<string> {
    const { renderEtcdMetrics } = await import('./etcd-metrics.ts');
    const { methods, traffic } = this.#grpc;
    const leaderChanges = this.#leaderChanges;
    return renderEtcdMetrics({ view: handle.view(), stats: handle.stats(), methods, traffic, leaderChanges });
  }
}

function createPages(
  { handle, store, metrics }: EtcdServerOptions,
  etcdMetrics: () => Promise<string>,
): ReadonlyMap<string, PageHandler> {
  const body = JSON.stringify({ etcdserver: ETCD_VERSION, etcdcluster: ETCD_CLUSTER_VERSION });
  const pages = new Map(healthPages({ handle, store }));
  pages.set('/version', async () => ({ status: 200, contentType: 'application/json', body }));
  if (metrics !== undefined)
    pages.set('/metrics', async () => {
      const { contentType, body: own } = await metrics();
      return { status: 200, contentType, body: `${own}\n${await etcdMetrics()}` };
    });
  return pages;
}
