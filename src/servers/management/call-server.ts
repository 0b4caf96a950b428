/**
 * The gRPC server for the management port. It provides clusterfunk's services, `funk.v1`, health checks and reflection,
 * and accesses the node only through its handle. The methods are implemented in `handlers/`.
 */
import { type ConnectionInjector, Server, ServerCredentials, type ServiceDefinition } from '@grpc/grpc-js';
import type { Socket } from 'node:net';
import { OPEN_ACCESS } from '../../api/access/access-control.ts';
import { silenceGrpc } from '../../io/tls/grpc-client.ts';
import { type CallCount, CallCounts } from './call-counts.ts';
import { SERVER_OPTIONS } from '../../api/management/grpc-options.ts';
import { addHealth } from './health.ts';
import { createLargeResponseInterceptor } from './large-responses.ts';
import { LeaderForwarder } from './leader-forwarder.ts';
import { LocalMethods } from './local-methods.ts';
import type { MapHistory } from './map-history.ts';
import { createAuthInterceptor } from './method-permissions.ts';
import { NonMemberForwarding } from './non-member/forwarding.ts';
import { METHODS } from '../../api/management/methods.ts';
import { loadProtos } from '../../api/management/protos.ts';
import { PacedCalls } from './paced-calls.ts';
import { addReflection } from './reflection.ts';
import { callerOf, type HandlerContext } from './rpc.ts';
import type { ManagementServerOptions } from './server-options.ts';
import { createHandlers, implementService } from './services.ts';
import { StreamRegistry } from './stream-registry.ts';
import { containingHost } from './contained-service.ts';
import { contained, type ReportFailure } from '../../model/node/contained-failures.ts';

/** The limit for watches, and for Exchange streams. It is below the port's limit, so that operators can connect. */
const FLEET_STREAMS_MAX = 5_376;
/** The limit for queries and backups, and for applications that try to attach. */
const OTHER_STREAMS_MAX = 256;

/** With few file descriptors, watchers still leave an eighth of the connections to others. */
function watchesMax(connectionsMax: number = Number.POSITIVE_INFINITY): number {
  return Math.min(FLEET_STREAMS_MAX, Math.max(OTHER_STREAMS_MAX, Math.floor((connectionsMax * 7) / 8)));
}

export class CallServer implements Disposable {
  readonly #server: Server;
  readonly #injector: ConnectionInjector;
  readonly #counts: CallCounts = new CallCounts();
  readonly #forwarder: LeaderForwarder;
  readonly #nonMember: NonMemberForwarding;
  readonly #registries: readonly StreamRegistry[];
  readonly #reportFailure: ReportFailure;
  readonly #endHealth: () => void;
  /** Lets the node's other servers call the methods in-process. */
  readonly local: LocalMethods;

  constructor(options: ManagementServerOptions, maps: MapHistory) {
    const { handle, logger, store, access = OPEN_ACCESS, identity, issuer } = options;
    const { history, reload, securing, reportFailure } = options;
    const protos = loadProtos();
    const forwarder = new LeaderForwarder(handle, identity);
    const counts = this.#counts;
    const parts = {
      forwarder,
      maps,
      protos,
      counts,
      access,
      logger,
      store,
      identity,
      issuer,
      history,
      reload,
      securing,
    };
    const context: HandlerContext = { ...options, ...parts };
    const interceptors = [
      createLargeResponseInterceptor(reportFailure),
      new PacedCalls(counts, reportFailure).interceptor,
      createAuthInterceptor(access, (call, metadata) => callerOf(call, metadata, identity), reportFailure),
    ];
    // Nothing reads channelz's statistics, which grpc-js would update for every call.
    const server = new Server({ ...SERVER_OPTIONS, 'grpc.enable_channelz': 0, interceptors });
    const host = containingHost(server, reportFailure);
    const registries = {
      streams: new StreamRegistry(OTHER_STREAMS_MAX),
      watches: new StreamRegistry(watchesMax(options.connectionsMax)),
      exchanges: new StreamRegistry(FLEET_STREAMS_MAX),
      attachments: new StreamRegistry(OTHER_STREAMS_MAX),
      // Each of these opens a connection to a voter.
      relays: new StreamRegistry(Math.floor(watchesMax(options.connectionsMax) / 8)),
    };
    this.#registries = Object.values(registries);
    this.#nonMember = new NonMemberForwarding(context, registries);
    const handlers = this.#nonMember.wrap(createHandlers(registries));
    this.local = new LocalMethods(context, handlers);
    const services: readonly ServiceDefinition[] = Object.values(protos);
    for (const service of services) host.addService(service, implementService(context, service, handlers));
    addReflection(host, reportFailure);
    silenceGrpc();
    this.#injector = server.createConnectionInjector(ServerCredentials.createInsecure());
    this.#endHealth = addHealth({ server: host, handle, services: Object.keys(METHODS), streams: registries.watches });
    this.#server = server;
    this.#reportFailure = reportFailure;
    this.#forwarder = forwarder;
  }

  accept(socket: Socket): void {
    const inject = (): void => this.#injector.injectConnection(socket);
    contained(this.#reportFailure, 'accepting a connection', inject, () => socket.destroy())();
  }

  requests(): readonly CallCount[] {
    return this.#counts.rows();
  }

  get forwarded(): number {
    return this.#forwarder.forwarded + this.#nonMember.forwarded;
  }

  get streams(): number {
    return this.#registries.reduce((sum, { count }) => sum + count, 0);
  }

  /**
   * Ends all streams and sends GOAWAY to every client. Each connection closes when its last call finishes.
   *
   * The `tryShutdown` callback is not used. An HTTP/2 server closes its own sessions
   * (nodejs/node#57586), so gRPC reports that shutdown is complete while calls are still open. Tracking the listener's
   * connections is reliable on all versions.
   */
  end(): void {
    this.#endHealth();
    for (const registry of this.#registries) registry.endAll();
    this.#server.tryShutdown(() => undefined);
  }

  /** Cancels the calls that are still open. */
  cut(): void {
    this.#server.forceShutdown();
  }

  [Symbol.dispose](): void {
    this.#forwarder[Symbol.dispose]();
    this.#nonMember[Symbol.dispose]();
  }
}
