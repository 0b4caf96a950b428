/**
 * Routing for grpc-js servers. This module defines how each method is routed, and provides the interceptor that routes
 * the calls.
 */
import {
  type Metadata,
  type MethodDefinition,
  type Responder,
  ServerInterceptingCall,
  type ServerInterceptor,
  type ServiceDefinition,
} from '@grpc/grpc-js';
import {
  callback,
  type Check,
  checkCall,
  either,
  fields,
  InvalidArgumentError,
  isObject,
  optional,
  recordOf,
  text,
} from '../../base/arguments.ts';
import { checkArguments, type MethodChecks } from '../../api/checked-methods.ts';
import { optionFields } from '../../io/option-fields.ts';
import type { LogIndex, ShardId } from '../../model/ids.ts';
import type { Ownership } from '../../model/shards/shard-map.ts';
import { OwnerSessions } from './owner-sessions.ts';
import { HEADER_EPOCH, HEADER_SHARD } from '../shared/route-headers.ts';
import { type GrpcRoute, type MethodRoute, RoutedCall, SERVED_OWNERSHIPS } from './routed-call.ts';
import type { ShardRouter } from './shard-router.ts';

/** The metadata of a call in any version of grpc-js. */
type CallMetadata = Pick<Metadata, 'get'>;

/** The second signature fits the servers of other versions of grpc-js, whose classes are different types. */
type RoutingInterceptor = ServerInterceptor & (<Call>(method: { readonly path: string }, call: object) => Call);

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
   * The maximum size of a forwarded response message, in bytes. Requests are subject to the server's own limit. The
   * default is 16 MiB.
   */
  readonly messageBytesMax?: number;
}

const MESSAGE_BYTES_MAX = 16 * 1024 * 1024;

/**
 * Removes any fencing token that the caller sent, so that {@link servedOwnership} does not mistake it for one set by
 * this node.
 */
const UNROUTED: Responder = {
  start: (next) =>
    next({
      onReceiveMetadata: (metadata, pass) => {
        metadata.remove(HEADER_EPOCH);
        pass(metadata);
      },
    }),
};

const ROUTE: Check = either(
  '{ shardOf } or { shardOfMetadata }',
  [(value) => isObject(value) && 'shardOfMetadata' in value, optionFields({ shardOfMetadata: callback }, ['shardOf'])],
  [isObject, optionFields({ shardOf: callback }, ['shardOfMetadata'])],
);

const GRPC_ARGUMENTS: MethodChecks<GrpcRouting> = {
  rejecting: {},
  throwing: {
    interceptor: 'inside',
    service: { service: recordOf(fields({ path: text })), routes: recordOf(optional(ROUTE)) },
  },
};

/**
 * Routes each incoming call on a grpc-js server to the node that owns the call's shard.
 *
 * ```ts
 * const router = new ShardRouter(node, { service: 'shop' });
 * const routing = new GrpcRouting(router);
 * const server = new Server({ interceptors: [routing.interceptor] });
 * const routes = { Buy: { shardOf: (order) => router.shardOf(order.customer) } };
 * server.addService(routing.service(ShopService, routes), handlers);
 * ```
 *
 * Handlers are called only for shards that this node owns at the time of the call. Methods without a route are always
 * served locally.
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
    checkCall({ options: optionFields({}, ['messageBytesMax']) }, options);
    this.#router = router;
    this.#sessions = new OwnerSessions(router);
    this.#messageBytesMax = options.messageBytesMax ?? MESSAGE_BYTES_MAX;
  }

  /**
   * The interceptor to pass in the server's `interceptors` option. Without it, the handlers of routed methods receive
   * undecoded messages.
   */
  get interceptor(): RoutingInterceptor {
    const interceptor: ServerInterceptor = (method, call) => {
      const route = this.#routes.get(method.path);
      if (route === undefined) return new ServerInterceptingCall(call, UNROUTED);
      const host = { router: this.#router, sessions: this.#sessions, messageBytesMax: this.#messageBytesMax };
      return new RoutedCall(host, route, call);
    };
    return interceptor as RoutingInterceptor;
  }

  /** The number of open connections to shard owners. */
  get connections(): number {
    return this.#sessions.open;
  }

  /**
   * Returns a service definition to add to the server in place of `service`. It ensures that messages for routed
   * methods are decoded only on the node that serves them.
   */
  service<Service extends ServiceDefinition>(service: Service, routes: ServiceRoutes<Service>): Service {
    const unknown = Object.keys(routes).find((name) => !Object.hasOwn(service, name));
    if (unknown !== undefined)
      throw new InvalidArgumentError(
        `routes.${unknown}: the service has no such method; its methods are ${Object.keys(service).join(', ')}`,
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

/**
 * Returns the shard, fencing token and signal of a routed call. Pass `call.metadata` from within the handler.
 * Returns undefined for methods that are not routed.
 */
export function servedOwnership(metadata: CallMetadata): Ownership | undefined {
  checkCall({ metadata: fields({ get: callback }) }, metadata);
  const served = SERVED_OWNERSHIPS.get(metadata as Metadata);
  if (served !== undefined) return served;
  // A copy of the metadata still has the headers, but cannot be traced back to its call.
  const shard = metadata.get(HEADER_SHARD)[0];
  const epoch = metadata.get(HEADER_EPOCH)[0];
  if (shard === undefined || epoch === undefined) return undefined;
  const get = (): never => {
    throw new InvalidArgumentError(
      "metadata: signal and hold are available only from the call's own metadata, not from a copy",
    );
  };
  const ownership = { shard: Number(shard) as ShardId, epoch: Number(epoch) as LogIndex };
  return Object.defineProperties(ownership, { signal: { get }, hold: { value: get } }) as Ownership;
}
