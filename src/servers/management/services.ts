/**
 * Maps each service to its modules in `handlers/`. A unary method's handler is the export that is named after it, such
 * as `getStatus` for `GetStatus`.
 */
import type {
  handleBidiStreamingCall,
  handleServerStreamingCall,
  ServiceDefinition,
  UntypedServiceImplementation,
} from '@grpc/grpc-js';
import type { MethodDefinition } from '@grpc/proto-loader';
import { indexByMethod, METHODS, type Services } from '../../api/management/methods.ts';
import { assert } from '../../base/assert.ts';
import * as certificates from './handlers/certificates.ts';
import * as clusterfunk from './handlers/clusterfunk.ts';
import { exchange } from './handlers/exchange.ts';
import * as gossip from './handlers/gossip.ts';
import * as kv from './handlers/kv.ts';
import * as maintenance from './handlers/maintenance.ts';
import * as operations from './handlers/operations.ts';
import { own } from './handlers/own.ts';
import * as shards from './handlers/shards.ts';
import * as status from './handlers/status.ts';
import * as tasks from './handlers/tasks.ts';
import * as tokens from './handlers/tokens.ts';
import * as users from './handlers/users.ts';
import { watch } from './handlers/watch.ts';
import type { StreamRegistry } from './stream-registry.ts';
import { type HandlerContext, streaming, type UnaryHandler, unary } from './rpc.ts';

/** A streaming method. `create` returns its grpc-js handler, and `method` has the form `package.Service/Method`. */
interface StreamMethod<Request, Response> {
  readonly create: (
    context: HandlerContext,
    method: string,
  ) => handleServerStreamingCall<Request, Response> | handleBidiStreamingCall<Request, Response>;
}

type Handler<Definition> =
  Definition extends MethodDefinition<infer _SentRequest, infer Response, infer Request, infer _ReadResponse>
    ? UnaryHandler<Request, Response> | StreamMethod<Request, Response>
    : never;

/**
 * The handlers for all services. A missing handler, or one with the wrong request or response type, causes a compile
 * error.
 */
export type HandlerTable<Of = Services> = {
  readonly [Service in keyof Of]: {
    readonly [Method in keyof Of[Service] & string as Uncapitalize<Method>]: Handler<Of[Service][Method]>;
  };
};

/**
 * The handlers, keyed by `package.Service/Method`. Their message types have already been checked through
 * `HandlerTable`.
 */
export type Handlers = ReadonlyMap<string, UnaryHandler<unknown, unknown> | StreamMethod<unknown, unknown>>;

export interface StreamOptions {
  readonly streams: StreamRegistry;
  /** Watchers and key-value clients have their own limits, so that they cannot lock out operators and applications. */
  readonly watches: StreamRegistry;
  readonly exchanges: StreamRegistry;
  readonly attachments: StreamRegistry;
}

export function createHandlers({ streams, watches, exchanges, attachments }: StreamOptions): Handlers {
  const table: HandlerTable = {
    'managepb.ClusterManagement': {
      ...clusterfunk,
      addNode: maintenance.changeManagepbMembers('AddNode'),
      removeNode: maintenance.changeManagepbMembers('RemoveNode'),
    },
    'clusterpb.ClusterLeaderService': clusterfunk,
    'funk.v1.Node': {
      ...status,
      ...shards,
      ...gossip,
      ...maintenance,
      watch: { create: (context) => watch(context, watches) },
      query: { create: (context, method) => streaming(context, streams, { method, handler: gossip.query }) },
      backup: { create: (context, method) => streaming(context, streams, { method, handler: maintenance.backup }) },
    },
    'funk.v1.Kv': { ...kv, delete: kv.deleteKeys, exchange: { create: (context) => exchange(context, exchanges) } },
    'funk.v1.Security': { ...certificates, ...tokens, ...users },
    'funk.v1.Operations': { ...operations, ...tasks },
    'funk.v1.Ownership': { own: { create: (context) => own(context, attachments) } },
  };
  // Look up only the declared methods, because the modules also export helpers.
  const exported = indexByMethod<unknown>(table);
  const handlerOf = (method: string): unknown => exported.get(method.replace(/\/./, (start) => start.toLowerCase()));
  return new Map([...indexByMethod(METHODS).keys()].map((method) => [method, handlerOf(method)])) as Handlers;
}

/** Adapts a service's handlers to grpc-js. */
export function implementService(
  context: HandlerContext,
  service: ServiceDefinition,
  handlers: Handlers,
): UntypedServiceImplementation {
  const implementation: UntypedServiceImplementation = {};
  for (const [name, { path, responseStream }] of Object.entries(service)) {
    const method = path.slice(1);
    const handler = handlers.get(method);
    const isUnary = typeof handler === 'function';
    // Check this at run time, because the generated types do not indicate which methods are streaming.
    assert(handler !== undefined && isUnary !== responseStream, `${method} must have a handler of the matching kind`);
    implementation[name] = isUnary ? unary(context, { method, handler }) : handler.create(context, method);
  }
  return implementation;
}
