/**
 * Spans of a request on its way to the owner of its shard, by the OpenTelemetry API, where the application has registered a tracer. Without one,
 * `traceparent` and `tracestate` pass as they came, and a request costs a look at a global.
 *
 * - A request that is sent to an owner, by a client or a router, has a span of kind CLIENT, with an event for each repeated attempt.
 * - A request that had to wait has a span for each wait, from the owner that could not serve it to the one that can.
 */
import { createRequire } from 'node:module';
import type { Context, Span, TextMapGetter, TextMapSetter } from '@opentelemetry/api';
import { once } from '../../base/once.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import type { HeaderReader, RouteReason } from './route-headers.ts';

type Api = typeof import('@opentelemetry/api');

export interface TracedRequest {
  /** The method of gRPC, or the label of an HTTP request; few different ones. */
  readonly name: string;
  readonly service: string;
  /** Routers passed so far. */
  readonly hops: number;
  /** By the names of OpenTelemetry's semantic conventions. */
  readonly attributes: Readonly<Record<string, string>>;
}

/** A shard and who owns it, as far as known. */
export interface TracedOwner {
  readonly shard?: number | undefined;
  readonly owner?: string | undefined;
  /** The fencing token. */
  readonly epoch?: number | undefined;
}

export interface TraceEnd {
  readonly attributes?: Readonly<Record<string, string | number>>;
  /** A short name of what went wrong, such as a status code; undefined after a success. */
  readonly error: string | undefined;
}

/** Why a request waits. */
export type WaitCause = RouteReason | 'connecting';

interface Wait {
  readonly since: Date;
  readonly reasons: Set<WaitCause>;
  readonly before: TracedOwner;
}

/** Every copy of the API, in all versions 1.x, finds here what the application has registered. */
const REGISTRY: unique symbol = Symbol.for('opentelemetry.js.api.1') as never;

const GETTER: TextMapGetter<HeaderReader> = { get: (read, name) => read(name), keys: () => [] };
const SETTER: TextMapSetter<(name: string, value: string) => void> = {
  set: (write, name, value) => write(name, value),
};

/** Loaded with the first request after a tracer was registered. */
const loadApiOnce: () => Api | undefined = once(loadApi);

/** Undefined when the application has registered no tracer. */
function registeredApi(): Api | undefined {
  const registry = (globalThis as { readonly [REGISTRY]?: { readonly trace?: unknown } })[REGISTRY];
  if (registry?.trace === undefined) return undefined;
  return loadApiOnce();
}

function loadApi(): Api | undefined {
  try {
    return createRequire(import.meta.url)('@opentelemetry/api') as Api;
  } catch {
    // The application has a copy in a place that is not visible from here.
    return undefined;
  }
}

export class RequestTrace {
  readonly #api: Api;
  readonly #request: TracedRequest;
  /** What the request came from: a span of this process, or of its sender. */
  readonly #origin: Context;
  #span: Span | undefined;
  #wait: Wait | undefined;
  #attempts = 0;

  private constructor(api: Api, request: TracedRequest, read: HeaderReader) {
    this.#api = api;
    this.#request = request;
    this.#origin = originOf(api, read);
  }

  /** `read`: the headers of the request. Undefined when the application has registered no tracer. */
  static of(request: () => TracedRequest, read: HeaderReader): RequestTrace | undefined {
    const api = registeredApi();
    return api === undefined ? undefined : new RequestTrace(api, request(), read);
  }

  /** Calls `serve` so that spans of the application belong to the trace of the request. */
  static continued<T>(read: HeaderReader, serve: () => T): T {
    const api = registeredApi();
    return api === undefined ? serve() : api.context.with(originOf(api, read), serve);
  }

  /** The same for a request that has a trace already. */
  serve(handle: () => void): void {
    this.#api.context.with(this.#origin, handle);
  }

  /** Calls `send` so that spans of instrumented packages are below that of the request. */
  send<T>(send: () => T): T {
    return this.#api.context.with(this.#context, send);
  }

  /** Several causes in a row are one wait. */
  waits(cause: WaitCause, before: TracedOwner = {}): void {
    this.#wait ??= { since: new Date(), reasons: new Set(), before };
    this.#wait.reasons.add(cause);
  }

  /** The request is served in this process. */
  isHere(owner: TracedOwner): void {
    this.#endWait(owner, undefined);
    this.ends({ error: undefined });
  }

  /** An attempt begins. */
  isSentTo({ host, port }: Endpoint, owner: TracedOwner): void {
    this.#attempts += 1;
    this.#span ??= this.#begin();
    this.#span.setAttributes({ 'server.address': host, 'server.port': port, ...ownerAttributes(owner) });
    this.#endWait(owner, undefined);
  }

  /** Writes `traceparent` and what else the application passes on. */
  writeTo(write: (name: string, value: string) => void): void {
    this.#api.propagation.inject(this.#context, write, SETTER);
  }

  /** The answer names who has served the request. */
  isAnsweredBy(owner: TracedOwner): void {
    this.#span?.setAttributes(ownerAttributes(owner));
  }

  /** The last attempt was in vain, and another may follow. */
  isRefused(reason: string, asked: TracedOwner): void {
    this.#span?.addEvent('retry', { 'funknode.reason': reason, ...ownerAttributes(asked) });
  }

  /** Only the first call counts. */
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

  #begin(): Span {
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

/** An instrumented server has read the headers already, and its span is the active one. */
function originOf(api: Api, read: HeaderReader): Context {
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

/** `fault`: what happened after the status had come. */
export function httpEnd(status: number, fault?: string): TraceEnd {
  return { attributes: { 'http.response.status_code': status }, error: status >= 400 ? String(status) : fault };
}

/** Queries may hold secrets, and are left out. */
export function pathOf(url: string): string {
  return url.split(/[?#]/, 1)[0] as string;
}
