/** Wraps a non-member's handlers, so that another node serves what this one cannot. `routes.ts` has the rules. */
import type { ServerDuplexStream, ServerWritableStream, ServiceDefinition } from '@grpc/grpc-js';
import { NodeUnreachableError } from '../../../api/management/errors.ts';
import { indexByMethod } from '../../../api/management/methods.ts';
import { isExpectedError } from '../../../api/management/status.ts';
import { present } from '../../../base/assert.ts';
import { remainingMsUntil } from '../../../io/deadlines.ts';
import { whenBudgetAllows } from '../../../io/pacing/job-queues.ts';
import { settledWithin } from '../../../io/with-timeout.ts';
import type { Caller } from '../../../model/security/access.ts';
import { orRefusal } from '../handlers/clusterfunk.ts';
import { callerOf, failStream, type HandlerContext, streaming, streamLimit, type UnaryHandler } from '../rpc.ts';
import { StoppedError } from '../../../api/handle-errors.ts';
import type { Handlers } from '../services.ts';
import type { StreamRegistry } from '../stream-registry.ts';
import type { UnaryCall } from '../unary-call.ts';
import { FollowedView } from './followed-view.ts';
import { type Definition, forwardStream, forwardUnary } from './forwarded-calls.ts';
import { MERGES } from './merged-responses.ts';
import { type Route, ROUTES } from './routes.ts';
import { Upstream } from './upstream.ts';

/** A node's own status and members are most needed when the voters do not respond. */
const MERGE_TIMEOUT_MS = 1_500;
/** After a timeout, calls wait only briefly, until a voter responds or no call has timed out for `SILENCE_MS`. */
const SILENT_TIMEOUT_MS = 100;
const SILENCE_MS = 10_000;
/** The request fields that stand for the called node if they are empty. */
const OWN_ID_FIELDS: Readonly<Record<string, string>> = {
  'funk.v1.Node/TakeRestartPermit': 'nodeId',
  'funk.v1.Node/GiveRestartPermit': 'holder',
};
/** The forwarded methods whose response names the called node. */
const NAMES_CALLED_NODE: ReadonlySet<string> = new Set([
  'funk.v1.Node/GetShardMap',
  'funk.v1.Node/GetShardDistribution',
  'managepb.ClusterManagement/ListNodes',
  'managepb.ClusterManagement/ListShards',
]);

type Fields = Readonly<Record<string, unknown>>;
type Unary = UnaryHandler<unknown, unknown>;
type StreamCall = ServerDuplexStream<unknown, unknown> & ServerWritableStream<unknown, unknown>;
type ServeStream = (call: StreamCall) => void;
type CreateStream = (context: HandlerContext, method: string) => ServeStream;
type Registries = Readonly<Record<'watches' | 'relays', StreamRegistry>>;

export class NonMemberForwarding implements Disposable {
  readonly #context: HandlerContext;
  readonly #registries: Registries;
  readonly #upstream: Upstream;
  #silentUntil = 0;
  /** The number of forwarded calls. */
  forwarded = 0;

  constructor(context: HandlerContext, registries: Registries) {
    this.#context = context;
    this.#registries = registries;
    this.#upstream = new Upstream(context.handle, context.identity);
  }

  /** Returns the handlers unchanged unless this node is a non-member. */
  wrap(handlers: Handlers): Handlers {
    if (this.#context.handle.view().kind !== 'non-member') return handlers;
    const routes = indexByMethod<Route>(ROUTES);
    const services: readonly ServiceDefinition[] = Object.values(this.#context.protos);
    const wrapped = new Map(handlers);
    for (const definition of services.flatMap((service) => Object.values(service))) {
      const method = definition.path.slice(1);
      const route = present(routes.get(method), 'every method must have a route');
      const local = present(handlers.get(method), 'every method must have a handler');
      if (route === 'local') continue;
      if (typeof local === 'function') wrapped.set(method, this.#unary(definition, route, local));
      else {
        const create = route === 'merge' ? this.#watch(local.create) : this.#stream(definition, route, local.create);
        wrapped.set(method, { create: create as typeof local.create });
      }
    }
    return wrapped;
  }

  [Symbol.dispose](): void {
    this.#upstream[Symbol.dispose]();
  }

  #needsUpstream(route: Route, caller: Caller): boolean {
    if (route !== 'store') return true;
    const { identity } = this.#context;
    // A non-member's certificate from the built-in CA grants no access to the store, but the caller's token may.
    if (identity?.material.domain !== undefined && caller.token !== undefined) return true;
    return this.#upstream.isServiceNode;
  }

  #unary(definition: Definition, route: Route, local: Unary): Unary {
    const method = definition.path.slice(1);
    return (context, call) => {
      const isLocal = call.hops > 0 || isAboutCertificate(context, method, call);
      if (isLocal || !this.#needsUpstream(route, call.caller)) return local(context, call);
      this.forwarded += 1;
      if (route === 'merge') return this.#merge(definition, local, call);
      const forward = (): Promise<unknown> => this.#forward(definition, call);
      return method.startsWith('managepb.') ? orRefusal(context, call, forward) : forward();
    };
  }

  async #forward(definition: Definition, call: UnaryCall<unknown>): Promise<unknown> {
    const method = definition.path.slice(1);
    const { id } = this.#context.handle.view();
    const field = OWN_ID_FIELDS[method];
    const given = call.request as Fields;
    const request = field !== undefined && given[field] === '' ? { ...given, [field]: id } : given;
    const { bytes } = await forwardUnary(this.#upstream, definition, { ...call, request });
    // The last occurrence of a field wins.
    const own = NAMES_CALLED_NODE.has(method) ? { nodeId: id } : {};
    const response = Buffer.concat([bytes, definition.responseSerialize(own)]);
    // clusterfunk's responses contain the error code that is counted.
    return method.startsWith('managepb.') ? definition.responseDeserialize(response) : response;
  }

  async #merge(definition: Definition, local: Unary, call: UnaryCall<unknown>): Promise<unknown> {
    const merge = present(MERGES.get(definition.path.slice(1)), 'a merged method must have a merge function');
    // The response is about another node, so this node's upstream has nothing to add.
    if (((call.request as Fields)['nodeId'] ?? '') !== '') return await local(this.#context, call);
    // Only the called node is asked to test its peers' ports.
    const request = { ...(call.request as Fields), probe: false };
    const forwarded = forwardUnary(this.#upstream, definition, { ...call, request })
      .then(({ bytes }): unknown => {
        this.#silentUntil = 0;
        return definition.responseDeserialize(bytes);
      })
      .catch((error: unknown) => error);
    const limitMs = performance.now() < this.#silentUntil ? SILENT_TIMEOUT_MS : MERGE_TIMEOUT_MS;
    const timeoutMs = Math.min(limitMs, remainingMsUntil(call.deadline) / 2);
    const isInTime = await settledWithin(
      forwarded.then(() => undefined),
      timeoutMs,
    );
    if (!isInTime && timeoutMs === limitMs) this.#silentUntil = performance.now() + SILENCE_MS;
    const theirs = isInTime
      ? await forwarded
      : new NodeUnreachableError(
          this.#context.handle.view().id,
          'this non-member got no response from a voter in time',
        );
    if (theirs instanceof Error && !isExpectedError(theirs)) throw theirs;
    // Decoding fills in the defaults, and also handles a response that is already encoded.
    const own: unknown = definition.responseDeserialize(definition.responseSerialize(await local(this.#context, call)));
    return merge(own, theirs);
  }

  #stream(definition: Definition, route: Route, createLocal: CreateStream): CreateStream {
    return (context, method) => {
      const local = createLocal(context, method);
      return (call) => {
        const caller = callerOf(call, call.metadata, context.identity);
        if (!this.#needsUpstream(route, caller)) return local(call);
        this.forwarded += 1;
        const relay = streaming(context, this.#registries.relays, {
          method,
          handler: (_context, _call, signal) => forwardStream(this.#upstream, definition, { call, caller, signal }),
        });
        relay(call);
      };
    };
  }

  #watch(createLocal: CreateStream): CreateStream {
    return (context, method) => {
      const followed = new FollowedView(context.handle, this.#upstream);
      const local = createLocal({ ...context, handle: followed.handle }, method);
      return (call) => {
        if (call.cancelled) return;
        let isStopping = false;
        const leave = this.#registries.watches.enter({
          end: () => {
            isStopping = true;
          },
        });
        if (leave === undefined) return failStream(context, { method, call, error: streamLimit() });
        // grpc-js emits this event however the call ends.
        call.once('cancelled', () => followed.release());
        followed
          .acquire()
          .then(whenBudgetAllows)
          .then(() => {
            leave();
            if (isStopping) throw new StoppedError('the node is stopping');
            if (!call.cancelled) local(call);
          })
          .catch((error: unknown) => failStream(context, { method, call, error }));
      };
    };
  }
}

/** These calls must never be forwarded, because the other node would describe or renew this node's certificate. */
function isAboutCertificate({ identity }: HandlerContext, method: string, { request }: UnaryCall<unknown>): boolean {
  if (method === 'funk.v1.Security/WhoAmI') return identity !== undefined;
  return method === 'funk.v1.Security/IssueCertificate' && (request as Fields)['token'] === '';
}
