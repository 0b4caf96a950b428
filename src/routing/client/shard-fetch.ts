/** Sends each HTTP request directly to the node that owns its shard, using the global `fetch`. */
import { channel } from 'node:diagnostics_channel';
import { FunkError } from '../../base/errors.ts';
import type { Random } from '../../base/random.ts';
import { settledWithin } from '../../io/with-timeout.ts';
import type { ClusterSource } from '../../model/node/cluster-source.ts';
import { httpEnd, pathOf, RequestTrace, type TracedRequest, type WaitCause } from '../shared/request-trace.ts';
import {
  HEADER_MAP,
  HEADER_REDIRECT,
  HEADER_SHARD,
  readRouteResponse,
  type RouteResponse,
} from '../shared/route-headers.ts';
import { discardBody, followRedirect, isRedirect } from './http-redirect.ts';
import { OwnerCache, type ShardOf, type Target } from './owner-cache.ts';
import {
  isRetryableReason,
  OWNER_WAIT_TIMEOUT_MS,
  retryBackoffMs,
  queueFor,
  IMMEDIATE_REDIRECTS_MAX,
} from './retry-rules.ts';
import type { RequestQueue } from '../shared/request-queue.ts';
import { connect } from 'node:net';
import { nextPoll, SERVER_IDLE_MS_MIN } from '../../io/next-poll.ts';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';
import { checkShardRequest } from './routing-arguments.ts';

/**
 * No owner could be reached in time, or too many requests were waiting. No application has seen the request, unless it
 * is idempotent and the message says that an earlier attempt may have taken effect.
 */
export class NoOwnerError extends FunkError {
  readonly code = 'FUNK_NO_OWNER';
}

export interface ShardFetchOptions {
  /** The source of the cluster's members and shard map, such as a `ClusterReader`. */
  readonly source: ClusterSource;
  /** The name of the endpoint that the service publishes. The `ep.` prefix is optional. */
  readonly endpoint: string;
  /** The protocol to use when connecting to the endpoints. Default: `http`. */
  readonly protocol?: 'http' | 'https';
  /**
   * The zone that this program runs in. Requests that any node can serve are sent to nodes whose `zone` tag has this
   * value, unless those nodes are busy. Default: no preference.
   */
  readonly zone?: string;
  /** Whether nodes should redirect requests to the owner instead of forwarding them. Default: false. */
  readonly redirect?: boolean;
  /** The maximum number of requests that can wait for an owner at the same time. Default: 1,000. */
  readonly queuedMax?: number;
  /** How long a request waits for a reachable owner, in milliseconds. Default: 10,000. */
  readonly waitTimeoutMs?: number;
  /** The function that sends the requests. Default: the global `fetch`. */
  readonly fetch?: typeof fetch;
  /** The source of randomness for retry jitter. */
  readonly random: Random;
}

export interface ShardRequest extends Omit<RequestInit, 'redirect'> {
  /**
   * Returns the shard, using the same function as the service: `() => reader.shardOf(user)`. By default,
   * requests are distributed across the nodes in round-robin order.
   */
  readonly shardOf?: ShardOf;
  /**
   * Whether the request is safe to retry after a broken connection, even though the first attempt may have taken
   * effect. Default: true for GET, HEAD, OPTIONS, PUT and DELETE.
   */
  readonly isIdempotent?: boolean;
}

interface Failure {
  readonly why: string;
  readonly reason: WaitCause;
  /** Whether the response identified a different owner, in which case the request can be retried immediately. */
  readonly namesNewOwner: boolean;
  readonly mayHaveArrived?: boolean;
}

/** The idempotent methods according to RFC 9110 §9.2.2. */
const IDEMPOTENT: readonly string[] = ['GET', 'HEAD', 'OPTIONS', 'PUT', 'DELETE'];
/** The system calls that precede a connection. */
const CONNECT_CALLS: readonly string[] = ['connect', 'getaddrinfo'];
/** The codes that prove a failed connection attempt, for errors that do not name a system call. */
const CONNECT_ERRORS: readonly string[] = ['ECONNREFUSED', 'ENOTFOUND', 'EAI_AGAIN', 'UND_ERR_CONNECT_TIMEOUT'];
/** The error codes for invalid requests and responses, which `fetch` would reject for any node. */
const INVALID: readonly string[] = [
  'UND_ERR_INVALID_ARG',
  'UND_ERR_NOT_SUPPORTED',
  'UND_ERR_REQ_CONTENT_LENGTH_MISMATCH',
  'UND_ERR_HEADERS_OVERFLOW',
];

/** The result of `shardFetch`: an HTTP client whose requests go to their shards' owners. */
export class ShardFetch {
  readonly #options: ShardFetchOptions;
  readonly #owners: OwnerCache;
  readonly #queue: RequestQueue;
  readonly #listening: ListeningCheck = new ListeningCheck();
  /** A time after which the event loop is known to have polled its sockets. */
  #polledAfter: number = performance.now();

  constructor(options: ShardFetchOptions) {
    this.#options = options;
    this.#owners = new OwnerCache(options.source, options.endpoint, options.zone);
    this.#queue = queueFor(options);
  }

  /** The number of requests that are waiting for an owner. */
  get waiting(): number {
    return this.#queue.size;
  }

  /**
   * Sends a request for `path` to the shard's owner, like `fetch`, and resolves with the application's response.
   * Rejects with {@link NoOwnerError}, the signal's reason, an error thrown by `shardOf`, or an error from `fetch`. In
   * the last case, the request may have taken effect. A request whose body is a stream is never retried.
   */
  async fetch(path: string, request: ShardRequest = {}): Promise<Response> {
    checkShardRequest(request);
    const trace = RequestTrace.of(
      () => this.#describeRequest(path, request),
      (name) => new Headers(request.headers).get(name) ?? undefined,
    );
    if (trace === undefined) return this.#fetch(path, request, trace);
    try {
      const response = await this.#fetch(path, request, trace);
      trace.ends(httpEnd(response.status));
      return response;
    } catch (error) {
      trace.ends({ error: error instanceof Error ? error.name : 'aborted' });
      throw error;
    }
  }

  async #fetch(path: string, request: ShardRequest, trace: RequestTrace | undefined): Promise<Response> {
    const { shardOf, isIdempotent, signal } = request;
    const canRetry = !isStream(request.body);
    const giveUpAt = performance.now() + (this.#options.waitTimeoutMs ?? OWNER_WAIT_TIMEOUT_MS);
    let redirects = 0;
    let caveat = '';
    for (let failures = 1; ; failures++) {
      signal?.throwIfAborted();
      const target = this.#owners.choose(shardOf);
      const outcome: Response | Failure =
        'why' in target
          ? { ...target, namesNewOwner: false }
          : await this.#attempt(target, path, {
              request,
              canRetry,
              isIdempotent: isIdempotent ?? isIdempotentMethod(request),
              trace,
            });
      // Avoid `instanceof`, because a third-party `fetch` has its own Response class.
      if (!('why' in outcome)) return outcome;
      if (outcome.mayHaveArrived) caveat = '; an earlier attempt may have taken effect';
      const why = `${outcome.why}${caveat}`;
      redirects = outcome.namesNewOwner ? redirects + 1 : 0;
      if (outcome.namesNewOwner && redirects <= IMMEDIATE_REDIRECTS_MAX) continue;
      redirects = 0;
      const leftMs = giveUpAt - performance.now();
      if (leftMs <= 0) throw new NoOwnerError(`no response: ${why}`);
      trace?.waits(outcome.reason);
      await this.#wait(Math.min(leftMs, retryBackoffMs(failures, this.#options.random.next())), why, signal);
    }
  }

  async #attempt(
    target: Target,
    path: string,
    how: {
      readonly request: ShardRequest;
      readonly canRetry: boolean;
      readonly isIdempotent: boolean;
      readonly trace: RequestTrace | undefined;
    },
  ): Promise<Response | Failure> {
    const { trace } = how;
    const { shardOf: _shardOf, isIdempotent: _isIdempotent, ...init } = how.request;
    const url = new URL(`${this.#options.protocol ?? 'http'}://${target.address}${requestTarget(path)}`);
    // Skip the check for a custom `fetch`, which has its own timeouts and may not use sockets.
    if (this.#options.fetch === undefined && !(await this.#listening.isListening(target.endpoint))) {
      return this.#markUnreachable(target);
    }
    // After a stall, `fetch` could choose a connection that the owner has closed, which only a retry would hide.
    const now = performance.now();
    if (!(how.canRetry && how.isIdempotent) && now - this.#polledAfter > SERVER_IDLE_MS_MIN) {
      await nextPoll();
      this.#polledAfter = now;
    }
    init.signal?.throwIfAborted();
    trace?.recordAttempt(target.endpoint, { shard: target.shard, owner: target.node });
    const headers = this.#headersFor(target, init.headers, trace);
    const send = (to: URL, options: RequestInit): Promise<Response> => {
      // A custom `fetch` may add credentials, which a redirect must not carry to another origin.
      const custom = to.origin === url.origin ? this.#options.fetch : undefined;
      const start = (): Promise<Response> => (custom ?? fetch)(to, options);
      return trace === undefined ? start() : trace.send(start);
    };
    const stopsAtRedirect = how.canRetry && followsRedirects(init);
    let isRedirected = false;
    const end = this.#owners.begin(target);
    let response: Response;
    try {
      response = await send(url, { ...init, headers, ...(stopsAtRedirect && { redirect: 'manual' }) });
      isRedirected = stopsAtRedirect && isRedirect(response);
      if (isRedirected) response = await followRedirect(response, url, { ...init, headers }, send);
    } catch (error) {
      init.signal?.throwIfAborted();
      const cause = systemErrorOf(error);
      const isUnsent = isConnectError(cause) && !isRedirected && !init.integrity;
      if (!how.canRetry || !(isUnsent || how.isIdempotent)) throw error;
      if (!isUnsent && (INVALID.includes(cause.code ?? '') || isInvalid(url, init))) throw error;
      trace?.recordRefusal('unreachable', { owner: target.node });
      return { ...this.#markUnreachable(target), mayHaveArrived: !isUnsent };
    } finally {
      end();
    }
    this.#listening.onResponse(target.address);
    const reply = readRouteHeaders(response);
    const namesNewOwner = this.#owners.learn(target, reply);
    // Ignore the reason header on a successful response. It can appear there only if the application copied it from
    // another response.
    const reason = response.status >= 400 ? reply.reason : undefined;
    // After a redirect, the refusal applies to the second request, and the application has handled the first.
    const mayHaveArrived = reason === 'broken' || response.redirected;
    const isRetryable = isRetryableReason(reason) || reason === 'broken';
    if (!how.canRetry || !isRetryable || (mayHaveArrived && !how.isIdempotent)) {
      trace?.recordResponse(reply);
      return response;
    }
    trace?.recordRefusal(reason, { owner: target.node });
    this.#owners.deprioritizeTarget(target);
    await discardBody(response);
    return { why: `the target node refused the request: ${reason}`, reason, namesNewOwner, mayHaveArrived };
  }

  #markUnreachable(target: Target): Failure {
    this.#owners.forget(target);
    this.#owners.deprioritizeTarget(target);
    return {
      why: `${target.node} is not responding at ${target.address}`,
      reason: 'unreachable',
      namesNewOwner: false,
    };
  }

  #describeRequest(path: string, { method = 'GET' }: ShardRequest): TracedRequest {
    const attributes = { 'http.request.method': method, 'url.path': pathOf(path) };
    return { name: method, service: this.#owners.service, hops: 0, attributes };
  }

  #headersFor(target: Target, given: RequestInit['headers'], trace: RequestTrace | undefined): Headers {
    const headers = new Headers(given);
    // Instrumentation for `fetch` adds its own `traceparent`, and a request with two such headers is treated as having
    // none.
    if (!channel('undici:request:create').hasSubscribers) trace?.writeTo((name, value) => headers.set(name, value));
    if (target.shard === undefined) return headers;
    headers.set(HEADER_SHARD, String(target.shard));
    if (target.map !== undefined) headers.set(HEADER_MAP, String(target.map));
    if (this.#options.redirect === true) headers.set(HEADER_REDIRECT, '1');
    return headers;
  }

  #wait(ms: number, why: string, signal: AbortSignal | null | undefined): Promise<void> {
    return new Promise((resolve, reject) => {
      const leave = this.#queue.add(ms, () => {
        signal?.removeEventListener('abort', onAbort);
        resolve();
      });
      if (leave === undefined) {
        reject(new NoOwnerError(`too many requests are waiting for an owner; this request had to wait because ${why}`));
        return;
      }
      const onAbort = (): void => {
        leave();
        reject(signal?.reason as Error);
      };
      signal?.addEventListener('abort', onAbort, { once: true });
    });
  }
}

function isIdempotentMethod({ method = 'GET' }: ShardRequest): boolean {
  return IDEMPOTENT.includes(method.toUpperCase());
}

/** Normalizes `path` so that it cannot override the host, as a relative URL that starts with `//` or a scheme would. */
function requestTarget(path: string): string {
  const rest = String(path).replace(/^https?:\/\/[^/?#]*/i, '');
  return rest.startsWith('/') ? rest : `/${rest}`;
}

/**
 * Detects web streams, Node.js streams and generators. These bodies cannot be retried, because a retry would send only
 * the part that the first attempt did not read.
 */
function isStream(body: unknown): boolean {
  return typeof body === 'object' && body !== null && Symbol.asyncIterator in body;
}

/**
 * Detects an invalid request, such as a GET with a body. `fetch` rejects it with a TypeError, just as it does for a
 * network error.
 */
function isInvalid(url: URL, init: RequestInit): boolean {
  try {
    new Request(url, init);
    return false;
  } catch {
    return true;
  }
}

interface SystemError {
  readonly cause?: SystemError;
  readonly errors?: readonly SystemError[];
  readonly code?: string;
  readonly syscall?: string;
}

/**
 * Returns the system error that `fetch` wrapped. It avoids `instanceof`, because under Jest these errors come from
 * another realm.
 */
function systemErrorOf(error: unknown): SystemError {
  const thrown = error as SystemError | undefined;
  const cause = thrown?.cause ?? thrown;
  return cause?.errors?.[0] ?? cause ?? {};
}

/** A code such as `ETIMEDOUT` is not enough, because an established connection reports it when the host vanishes. */
function isConnectError({ code = '', syscall }: SystemError): boolean {
  return syscall === undefined ? CONNECT_ERRORS.includes(code) : CONNECT_CALLS.includes(syscall);
}

/** `fetch` would check `integrity` against the body of the redirect itself, so it has to follow those redirects. */
function followsRedirects({ redirect = 'follow', integrity }: RequestInit): boolean {
  return redirect === 'follow' && !integrity;
}

function readRouteHeaders(response: Response): RouteResponse {
  return readRouteResponse((name) => response.headers.get(name) ?? undefined);
}

/**
 * How long a request waits for a connection before it chooses a node again. A dead host's shards are reassigned within
 * a second or two.
 */
const CONNECT_WAIT_MS = 1_000;
/** The attempt continues for this long, so that the request's next try can use a distant host. */
const CONNECT_TIMEOUT_MS = 3_000;
/**
 * How long to skip the check after a response from the address. `fetch` keeps the connection open for four seconds
 * after a response, so it does not need to reconnect during that time.
 */
const SKIP_CHECK_MS = 3_000;
const ADDRESSES_MAX = 10_000;

/**
 * Checks whether a server is listening at an address. This is needed because `fetch` has a fixed connection timeout of
 * ten seconds.
 */
class ListeningCheck {
  /** The time of the last response from each address. */
  readonly #respondedAt: Map<string, number> = new Map();
  readonly #pendingChecks: Map<string, Promise<boolean>> = new Map();

  /** Resolves with true if a server is listening, and never rejects. Concurrent calls share one check. */
  isListening(endpoint: Endpoint): Promise<boolean> {
    const address = formatEndpoint(endpoint);
    if (performance.now() - (this.#respondedAt.get(address) ?? Number.NEGATIVE_INFINITY) < SKIP_CHECK_MS)
      return Promise.resolve(true);
    const check =
      this.#pendingChecks.get(address) ?? this.#check(endpoint).finally(() => this.#pendingChecks.delete(address));
    this.#pendingChecks.set(address, check);
    return check;
  }

  onResponse(address: string): void {
    if (this.#respondedAt.size >= ADDRESSES_MAX) this.#respondedAt.clear();
    this.#respondedAt.set(address, performance.now());
  }

  async #check(endpoint: Endpoint): Promise<boolean> {
    const connecting = canConnect(endpoint);
    const isInTime = await settledWithin(
      connecting.then(() => undefined),
      CONNECT_WAIT_MS,
    );
    if (isInTime) return await connecting;
    void connecting.then((isConnected) => {
      if (isConnected) this.onResponse(formatEndpoint(endpoint));
    });
    return false;
  }
}

function canConnect({ host, port }: Endpoint): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host, port });
    const end = (isConnected: boolean): void => {
      clearTimeout(limit);
      socket.destroy();
      resolve(isConnected);
    };
    const limit = setTimeout(() => end(false), CONNECT_TIMEOUT_MS);
    socket.once('connect', () => end(true));
    socket.once('error', () => end(false));
  });
}
