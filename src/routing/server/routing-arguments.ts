/** Validates the arguments of the public routing classes. */
import {
  anything,
  type ArgumentChecks,
  callback,
  type Check,
  either,
  fields,
  finiteMilliseconds,
  booleanValue,
  isObject,
  kind,
  optional,
  recordOf,
  signal,
  text,
  wholeNumber,
} from '../../base/arguments.ts';
import { TIMER_MS_MAX } from '../../base/timer-limit.ts';
import type { MethodChecks } from '../../api/checked-methods.ts';
import { findHost } from '../../api/node-host.ts';
import { count, number, signalOptions } from '../../api/shared-checks.ts';
import { optionFields } from '../../io/option-fields.ts';
import type { GrpcRouting } from './grpc-routing.ts';
import type { HttpRouting } from './http-routing.ts';
import type { ShardRouter } from './shard-router.ts';

const object: Check = fields({});
const shards: Check = kind(
  'shard numbers in an array or a Set',
  (value) => typeof value === 'object' && value !== null && Symbol.iterator in value,
);
const request: Check = fields({ shardOf: callback, method: text, bytes: count, until: number, signal });
const away: Check = fields({ owner: text, endpoint: fields({ host: text, port: count }) });
const tlsServer: Check = kind(
  'a Node.js server or gRPC ServerCredentials',
  (value) => isObject(value) && ['setSecureContext', 'listen', '_isSecure'].some((method) => method in value),
);
const httpServer: Check = kind(
  "a server from node:http or node:https, such as Fastify's app.server",
  (value) => isObject(value) && typeof value['closeAllConnections'] === 'function',
);
const delay: Check = wholeNumber(0, TIMER_MS_MAX);
const handlers: ArgumentChecks = { shardOf: callback, handle: callback };

/** Argument checks for the `ShardRouter` constructor. */
export const ROUTER: ArgumentChecks = {
  node: either(
    'a FunkNode',
    [(node) => findHost(node) !== undefined, anything],
    [isObject, fields({ handle: object })],
  ),
  options: optionFields(
    {
      service: text,
      waitMsMax: optional(finiteMilliseconds),
      waitingMax: optional(count),
      waitingBytesMax: optional(count),
      hopsMax: optional(count),
      onError: optional(callback),
    },
    ['tls'],
  ),
};

export const ROUTER_ARGUMENTS: MethodChecks<ShardRouter> = {
  rejecting: {
    whenIdle: { shards, options: signalOptions },
    place: { ask: request },
    bring: { ask: request, reach: callback },
    pause: { ask: request, away, ms: finiteMilliseconds },
  },
  throwing: {
    shardOf: 'inside',
    isStillAway: { ask: request, away },
    onAway: { ask: fields({ method: text }), away },
    keepCertificateCurrent: { server: tlsServer, options: optional(object) },
    onOwnerGone: { listener: callback },
    onEndpointGone: { listener: callback },
  },
};

export const HTTP_OPTIONS: ArgumentChecks = {
  options: optionFields({ forwardedMax: optional(count), behindProxy: optional(booleanValue) }, [
    'answerTimeoutMs',
    'methodOf',
  ]),
};

export const HTTP_ARGUMENTS: MethodChecks<HttpRouting> = {
  rejecting: {
    bring: { head: fields({ method: text, url: text, header: callback, headers: object, shardOf: callback, signal }) },
    shutDown: {
      server: httpServer,
      options: optional(optionFields({ drainMs: optional(delay), graceMs: optional(delay) })),
    },
  },
  throwing: { handler: handlers, upgrade: handlers, fetch: handlers },
};

const route: Check = either(
  '{ shardOf } or { shardOfMetadata }',
  [(value) => isObject(value) && 'shardOfMetadata' in value, optionFields({ shardOfMetadata: callback }, ['shardOf'])],
  [isObject, optionFields({ shardOf: callback }, ['shardOfMetadata'])],
);

export const GRPC_ARGUMENTS: MethodChecks<GrpcRouting> = {
  rejecting: {},
  throwing: {
    interceptor: 'inside',
    service: { service: recordOf(fields({ path: text })), routes: recordOf(optional(route)) },
  },
};
