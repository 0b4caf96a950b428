/** Routing for grpc-js servers: which methods are routed by what, and the interceptor that does it. */
import {
  type Metadata,
  type MethodDefinition,
  type Responder,
  ServerInterceptingCall,
  type ServerInterceptor,
  type ServiceDefinition,
} from '@grpc/grpc-js';
import { callback, checkCall, fields, InvalidArgumentError } from '../../base/arguments.ts';
import { checkArguments } from '../../api/checked-methods.ts';
import type { LogIndex, ShardId } from '../../model/ids.ts';
import type { Ownership } from '../../model/shard-map.ts';
import { OwnerSessions } from './owner-sessions.ts';
import { HEADER_EPOCH, HEADER_SHARD } from '../../api/routing/route-headers.ts';
import { type GrpcRoute, RoutedCall } from './routed-call.ts';
import { GRPC_ARGUMENTS } from './routing-arguments.ts';
import type { ShardRouter } from './shard-router.ts';

/**
 * How the shard of a call is found: from its only or first message, or from its metadata alone. Return an integer from 0 to `shardCount` - 1; any
 * other value or an exception refuses the call with INVALID_ARGUMENT. It must be synchronous, and may be called again when the number of shards
 * changes.
 */
export type MethodRoute<Request> =
  | {
      /** Returns the shard of a call from its only or first message. */
      shardOf(request: Request, shardCount: number): number;
    }
  | {
      /** Returns the shard of a call from its metadata, without decoding a message. */
      shardOfMetadata(metadata: Metadata, shardCount: number): number;
    };

type RequestOf<Method> = Method extends
  | MethodDefinition<infer Request, unknown>
  | MethodDefinition<infer Request, infer _Response>
  ? Request
  : never;

export type ServiceRoutes<Service extends ServiceDefinition> = {
  readonly [Name in keyof Service]?: MethodRoute<RequestOf<Service[Name]>>;
};

export interface GrpcRoutingOptions {
  /**
   * The size of the largest response message that is forwarded, in bytes. The server's own limit applies to requests.
   * Default: 16 MiB.
   */
  readonly messageBytesMax?: number;
}

const MESSAGE_BYTES_MAX = 16 * 1024 * 1024;

/** Removes a fencing token that the caller sent, which {@link servedOwnership} would take for this node's. */
const UNROUTED: Responder = {
  start: (next) =>
    next({
      onReceiveMetadata: (metadata, pass) => {
        metadata.remove(HEADER_EPOCH);
        pass(metadata);
      },
    }),
};

/**
 * ```ts
 * const routing = new GrpcRouting(new ShardRouter(node, { service: 'shop' }));
 * const server = new Server({ interceptors: [routing.interceptor] });
 * server.addService(routing.service(ShopService, { Buy: { shardOf: (order, count) => shardOfString(order.customer, count) } }), handlers);
 * ```
 *
 * Handlers are called only for shards that this node owns at that time. Methods without a route are always served here.
 */
export class GrpcRouting implements Disposable {
  static {
    checkArguments(GrpcRouting, GRPC_ARGUMENTS);
  }

  readonly #router: ShardRouter;
  readonly #sessions: OwnerSessions;
  readonly #routes: Map<string, GrpcRoute> = new Map();
  readonly #messageBytesMax: number;

  constructor(router: ShardRouter, options: GrpcRoutingOptions = {}) {
    this.#router = router;
    this.#sessions = new OwnerSessions(router);
    this.#messageBytesMax = options.messageBytesMax ?? MESSAGE_BYTES_MAX;
  }

  /** For the option `interceptors` of the server. Without it, handlers of routed methods receive undecoded messages. */
  get interceptor(): ServerInterceptor {
    return (method, call) => {
      const route = this.#routes.get(method.path);
      if (route === undefined) return new ServerInterceptingCall(call, UNROUTED);
      const host = { router: this.#router, sessions: this.#sessions, messageBytesMax: this.#messageBytesMax };
      return new RoutedCall(host, route, call);
    };
  }

  /** Connections to owners that are open. */
  get connections(): number {
    return this.#sessions.open;
  }

  /** The definition to add to the server in place of `service`: messages of routed methods are decoded only on the node that serves them. */
  service<Service extends ServiceDefinition>(service: Service, routes: ServiceRoutes<Service>): Service {
    const unknown = Object.keys(routes).find((name) => !Object.hasOwn(service, name));
    if (unknown !== undefined)
      throw new InvalidArgumentError(
        `routes.${unknown}: the service has no such method; it has ${Object.keys(service).join(', ')}`,
      );
    const methods = Object.entries(service).map(([name, method]) => {
      const route: MethodRoute<unknown> | undefined = Object.hasOwn(routes, name) ? routes[name] : undefined;
      if (route === undefined) return [name, method];
      this.#routes.set(method.path, {
        path: method.path,
        requestStream: method.requestStream,
        responseStream: method.responseStream,
        decode: method.requestDeserialize,
        route,
      });
      return [name, RoutedCall.definitionFor(method)];
    });
    return Object.fromEntries(methods) as Service;
  }

  /** Aborts calls that are being forwarded to owners. The router stays open. */
  close(): void {
    this.#sessions[Symbol.dispose]();
  }

  [Symbol.dispose](): void {
    this.close();
  }
}

/** Shard and fencing token of a routed call, from `call.metadata` in its handler; undefined in other methods. */
export function servedOwnership(metadata: Metadata): Ownership | undefined {
  checkCall({ metadata: fields({ get: callback }) }, metadata);
  const shard = metadata.get(HEADER_SHARD)[0];
  const epoch = metadata.get(HEADER_EPOCH)[0];
  if (shard === undefined || epoch === undefined) return undefined;
  return { shard: Number(shard) as ShardId, epoch: Number(epoch) as LogIndex };
}
