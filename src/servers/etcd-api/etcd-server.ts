/** The server for etcd clients, which serves gRPC and HTTP/1.1 on the same port. */
import { EMPTY_BYTES, utf8 } from '../../base/bytes.ts';
import type { AccessControl, Logins } from '../../api/access/access-control.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import type { StoreAccess } from '../../api/store-access.ts';
import { peerOf } from '../../io/tls/secure-names.ts';
import type { TlsIdentity } from '../../io/tls/tls-identity.ts';
import { TcpListener } from '../../io/transport/tcp-listener.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import type { NodeEvent } from '../../model/node-event.ts';
import type { StoreRequest } from '../../model/store-request.ts';
import { GrpcServer } from '../../io/grpc/grpc-server.ts';
import { MessageWriter } from '../../wire/etcd/message-writer.ts';
import { ETCD_CLUSTER_VERSION, ETCD_VERSION } from './etcd-version.ts';
import { createGateway, type Page } from './http/gateway.ts';
import { ReplyHeader } from './reply-header.ts';
import { guardedMethods } from './guarded-methods.ts';
import { methodsOf } from './services.ts';
import type { ContainedFailures } from '../../model/contained-failures.ts';
import type { AdmitConnection } from '../../model/connection-budget.ts';

/** The grace period for in-flight calls when the node stops. */
const CLOSE_GRACE_MS = 500;
/** The idle time before the first TCP keep-alive probe, as in etcd. */
const KEEP_ALIVE_MS = 30_000;

export interface EtcdServerOptions {
  readonly handle: NodeHandle;
  readonly store: StoreAccess;
  readonly access: AccessControl & Logins;
  /** The listen address. Port 0 selects any free port. */
  readonly endpoint: Endpoint;
  /** Renders the `/metrics` page. If this is undefined, the page is not served. */
  readonly metrics: (() => Promise<{ readonly contentType: string; readonly body: string }>) | undefined;
  /** The TLS identity, if the node is secured. */
  readonly identity?: TlsIdentity | undefined;
  readonly failures: ContainedFailures;
  readonly admit: AdmitConnection;
}

/** The events that can change the reply header. */
const HEADER_EVENTS: ReadonlySet<NodeEvent['kind']> = new Set<NodeEvent['kind']>([
  'roleChanged',
  'leaderChanged',
  'leaderLost',
  'clusterFounded',
  'clusterJoined',
  'clusterDissolved',
]);

export class EtcdServer {
  readonly #listener: TcpListener;
  readonly #grpc: GrpcServer;
  readonly #http: ReturnType<typeof createGateway>;
  readonly #unsubscribe: readonly (() => void)[];

  private constructor({ handle, store, access, metrics, identity, failures, admit }: EtcdServerOptions) {
    const writer = new MessageWriter();
    const view = handle.view();
    const header = new ReplyHeader(view);
    const methods = guardedMethods(
      { handle, store, header, writer, logins: access, identity, leaderClients: new Map() },
      access,
      methodsOf,
    );
    this.#http = createGateway({
      methods,
      pages: createPages(store, metrics),
      access,
      identity,
      reportFailure: failures.reporter('etcd_http'),
    });
    this.#grpc = new GrpcServer({ methods, http: this.#http, reportFailure: failures.reporter('etcd_grpc') });
    this.#listener = new TcpListener({
      admit,
      // HTTP/1.1 can be listed first, because gRPC clients offer only `h2`.
      tls: { identity, protocols: ['http/1.1', 'h2'] },
      keepAlive: { keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS },
      accept: (socket) => this.#grpc.accept(socket, peerOf(socket, identity)),
    });
    this.#unsubscribe = [
      store.onTurn(() => this.#grpc.flush()),
      handle.subscribe(({ kind }) => {
        if (HEADER_EVENTS.has(kind)) header.update(handle.view());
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
    void this.#listener.close();
    this.#http.close();
    await this.#grpc.close(CLOSE_GRACE_MS);
    this.#http.closeAllConnections();
  }
}

/** As in etcd, the node is healthy if it can serve a linearizable read. */
const HEALTH: StoreRequest = {
  kind: 'store',
  operation: { kind: 'range', key: utf8('health'), rangeEnd: EMPTY_BYTES, limit: 1, keysOnly: true, countOnly: true },
  consistency: 'linearizable',
};

function createPages(
  store: StoreAccess,
  metrics: EtcdServerOptions['metrics'],
): ReadonlyMap<string, () => Promise<Page>> {
  const json = 'application/json';
  const pages = new Map<string, () => Promise<Page>>([
    [
      '/version',
      async () => ({
        status: 200,
        contentType: json,
        body: JSON.stringify({ etcdserver: ETCD_VERSION, etcdcluster: ETCD_CLUSTER_VERSION }),
      }),
    ],
    [
      '/health',
      () =>
        new Promise((resolve) => {
          store.ask(HEALTH, ({ kind }) => {
            const isHealthy = kind === 'done';
            const body = JSON.stringify({ health: String(isHealthy) });
            resolve({ status: isHealthy ? 200 : 503, contentType: 'text/plain; charset=utf-8', body });
          });
        }),
    ],
  ]);
  if (metrics !== undefined) pages.set('/metrics', async () => ({ status: 200, ...(await metrics()) }));
  return pages;
}
