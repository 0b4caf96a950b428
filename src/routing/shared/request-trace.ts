/**
 * Creates OpenTelemetry spans for a request that is being routed to the owner of its shard, if the application has
 * registered a tracer. Without a tracer, `traceparent` and `tracestate` pass through unchanged, and the only cost per
 * request is reading a global variable.
 *
 * - A request that a client or a router sends to an owner gets a CLIENT span, with an event for each retry.
 * - A request that has to wait gets a span for each wait. The span records the owner that could not serve the request
 *   and the owner that eventually could.
 */
import { createRequire } from 'node:module';
import type { Context, Span, TextMapGetter, TextMapSetter } from '@opentelemetry/api';
import { once } from '../../base/once.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import type { HeaderReader, RouteReason } from './route-headers.ts';

type Api = typeof import('@opentelemetry/api');

export interface TracedRequest {
  /** The gRPC method or the label of an HTTP request. It should have low cardinality. */
  readonly name: string;
  readonly service: string;
  /** The number of routers that the request has passed through. */
  readonly hops: number;
  /** The span attributes, named according to OpenTelemetry's semantic conventions. */
  readonly attributes: Readonly<Record<string, string>>;
}

/** A shard and its owner. Any field may be unknown. */
export interface TracedOwner {
  readonly shard?: number | undefined;
  readonly owner?: string | undefined;
  /** The fencing token. */
  readonly epoch?: number | undefined;
}

export interface TraceEnd {
  readonly attributes?: Readonly<Record<string, string | number>>;
  /** A short name for the failure, such as a status code, or undefined on success. */
  readonly error: string | undefined;
}

/** The reason why a request is waiting. */
export type WaitCause = RouteReason | 'connecting';

interface Wait {
  readonly since: Date;
  readonly reasons: Set<WaitCause>;
  readonly before: TracedOwner;
}

/**
 * The global key where every 1.x copy of the OpenTelemetry API looks up the providers that the application has
 * registered.
 */
const REGISTRY: unique symbol = Symbol.for('opentelemetry.js.api.1') as never;

const GETTER: TextMapGetter<HeaderReader> = { get: (read, name) => read(name), keys: () => [] };
const SETTER: TextMapSetter<(name: string, value: string) => void> = {
  set: (write, name, value) => write(name, value),
};

/** Loads the API on the first request after a tracer has been registered. */
const loadApiOnce: () => Api | undefined = once(loadApi);

/** Returns the API, or undefined if the application has not registered a tracer. */
function registeredApi(): Api | undefined {
  const registry = (globalThis as { readonly [REGISTRY]?: { readonly trace?: unknown } })[REGISTRY];
  if (registry?.trace === undefined) return undefined;
  return loadApiOnce();
}

function loadApi(): Api | undefined {
  try {
    return createRequire(import.meta.url)('@opentelemetry/api') as Api;
  } catch {
    // The application's copy of the OpenTelemetry API cannot be resolved from this package.
    return undefined;
  }
}

export class RequestTrace {
  readonly #api: Api;
  readonly #request: TracedRequest;
  /** The parent context, which holds a span from either this process or the request's sender. */
  readonly #origin: Context;
  #span: Span | undefined;
  #wait: Wait | undefined;
  #attempts = 0;

  private constructor(api: Api, request: TracedRequest, read: HeaderReader) {
    this.#api = api;
    this.#request = request;
    this.#origin = findParentContext(api, read);
  }

  /**
   * Creates a trace, or returns undefined if the application has not registered a tracer. `read` reads the request's
   * headers.
   */
  static of(request: () => TracedRequest, read: HeaderReader): RequestTrace | undefined {
    const api = registeredApi();
    return api === undefined ? undefined : new RequestTrace(api, request(), read);
  }

  /** Calls `serve` in the request's trace context, so that the application's spans become part of that trace. */
  static continued<T>(read: HeaderReader, serve: () => T): T {
    const api = registeredApi();
    return api === undefined ? serve() : api.context.with(findParentContext(api, read), serve);
  }

  /** Works like `continued`, but ignores the active context, which belongs to another request in a shared queue. */
  static resumed<T>(headers: Readonly<Record<string, string>> | undefined, serve: () => T): T {
    const api = registeredApi();
    if (api === undefined) return serve();
    const read: HeaderReader = (name) => headers?.[name];
    return api.context.with(api.propagation.extract(api.ROOT_CONTEXT, read, GETTER), serve);
  }

  /** Works like `continued`, for a request that already has a trace. */
  serve(handle: () => void): void {
    this.#api.context.with(this.#origin, handle);
  }

  /**
   * Calls `send` in the context of the request's span, so that spans created by instrumented packages become its
   * children.
   */
  send<T>(send: () => T): T {
    return this.#api.context.with(this.#context, send);
  }

  /** Records that the request is waiting. Consecutive waits are merged into one, even if their causes differ. */
  waits(cause: WaitCause, before: TracedOwner = {}): void {
    this.#wait ??= { since: new Date(), reasons: new Set(), before };
    this.#wait.reasons.add(cause);
  }

  /** Records that the request is served in this process. */
  recordServedLocally(owner: TracedOwner): void {
    this.#endWait(owner, undefined);
    this.ends({ error: undefined });
  }

  /** Records the start of an attempt. */
  recordAttempt({ host, port }: Endpoint, owner: TracedOwner): void {
    this.#attempts += 1;
    this.#span ??= this.#startClientSpan();
    this.#span.setAttributes({ 'server.address': host, 'server.port': port, ...ownerAttributes(owner) });
    this.#endWait(owner, undefined);
  }

  /** Writes `traceparent` and any other headers that the application propagates. */
  writeTo(write: (name: string, value: string) => void): void {
    this.#api.propagation.inject(this.#context, write, SETTER);
  }

  /** Records the owner that served the request, according to the response. */
  recordResponse(owner: TracedOwner): void {
    this.#span?.setAttributes(ownerAttributes(owner));
  }

  /** Records that the last attempt failed. The request may be retried. */
  recordRefusal(reason: string, owner: TracedOwner): void {
    this.#span?.addEvent('retry', { 'funknode.reason': reason, ...ownerAttributes(owner) });
  }

  /** Ends the trace. Only the first call has an effect. */
  ends({ attributes = {}, error }: TraceEnd): void {
    this.#endWait({}, error);
    const span = this.#span;
    if (span === undefined) return;
    this.#span = undefined;
    span.setAttributes({ ...attributes, 'funknode.attempts': this.#attempts });
    this.#fail(span, error);
    span.end();
  }

  get #context(): Context {
    return this.#span === undefined ? this.#origin : this.#api.trace.setSpan(this.#origin, this.#span);
  }

  #startClientSpan(): Span {
    const { name, attributes } = this.#request;
    return this.#start(name, this.#api.SpanKind.CLIENT, attributes);
  }

  #start(name: string, kind: number, attributes: Readonly<Record<string, string | number | string[]>>): Span {
    const { service, hops } = this.#request;
    const all = { 'funknode.service': service, 'funknode.hops': hops, ...attributes };
    const options = { kind, attributes: all, ...(this.#wait === undefined ? {} : { startTime: this.#wait.since }) };
    return this.#api.trace.getTracer('funknode').startSpan(name, options, this.#context);
  }

  #endWait(after: TracedOwner, error: string | undefined): void {
    const wait = this.#wait;
    if (wait === undefined) return;
    const { owner, epoch } = wait.before;
    const span = this.#start('wait for owner', this.#api.SpanKind.INTERNAL, {
      'funknode.reasons': [...wait.reasons],
      ...(owner === undefined ? {} : { 'funknode.owner.before': owner }),
      ...(epoch === undefined ? {} : { 'funknode.epoch.before': epoch }),
      ...ownerAttributes({ shard: wait.before.shard, ...after }),
    });
    this.#wait = undefined;
    this.#fail(span, error);
    span.end();
  }

  #fail(span: Span, error: string | undefined): void {
    if (error === undefined) return;
    span.setAttribute('error.type', error);
    span.setStatus({ code: this.#api.SpanStatusCode.ERROR });
  }
}

/**
 * Returns the parent context. If the server is instrumented, it has already read the headers, and its span is the
 * active one.
 */
function findParentContext(api: Api, read: HeaderReader): Context {
  const active = api.context.active();
  return api.trace.getSpanContext(active) === undefined ? api.propagation.extract(active, read, GETTER) : active;
}

function ownerAttributes({ shard, owner, epoch }: TracedOwner): Record<string, string | number> {
  return {
    ...(shard === undefined ? {} : { 'funknode.shard': shard }),
    ...(owner === undefined ? {} : { 'funknode.owner': owner }),
    ...(epoch === undefined ? {} : { 'funknode.epoch': epoch }),
  };
}

/**
 * Builds the trace result for an HTTP response. `fault` describes a failure that occurred after the status code was
 * received.
 */
export function httpEnd(status: number, fault?: string): TraceEnd {
  return { attributes: { 'http.response.status_code': status }, error: status >= 400 ? String(status) : fault };
}

/** Returns the path without the query string, which may contain secrets. */
export function pathOf(url: string): string {
  return url.split(/[?#]/, 1)[0] as string;
}
