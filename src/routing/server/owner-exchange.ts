/** Sends one HTTP/1.1 request to the owner of its shard. */
import {
  type Agent,
  type ClientRequest,
  type IncomingMessage,
  type InformationEvent,
  request as plainRequest,
} from 'node:http';
import { request as tlsRequest } from 'node:https';
import { isIP, type Socket } from 'node:net';
import { finished, type Readable } from 'node:stream';
import { checkServerIdentity } from 'node:tls';
import { nextPoll } from '../../io/next-poll.ts';
import { formatEndpoint } from '../../model/endpoint.ts';
import type { HeaderValues } from './http-headers.ts';
import type { OwnerAgents } from './owner-agents.ts';
import { type OwnerTlsSettings, REDIAL_MS, tlsSettings } from './owner-connections.ts';
import type { Away } from '../shared/route-decision.ts';
import { RouteAbandonedError, RouteError } from '../shared/route-error.ts';
import type { RouteReason } from '../shared/route-headers.ts';
import { OwnerUnreachableError, type ShardRouter } from './shard-router.ts';
import { formatExactDuration } from '../../model/text/durations.ts';

export interface OwnerRequest {
  readonly method: string;
  readonly path: string;
  readonly headers: HeaderValues;
  /**
   * Returns the body, or throws if it is no longer available. It is not called until a connection has been established,
   * so that the request can still be sent to another node before then. This field is undefined if the request has no
   * body.
   */
  readonly body: (() => RequestBody) | undefined;
  /** How long the owner may take to accept more of the body, and then to start its response, in milliseconds. */
  readonly answerTimeoutMs: number;
  readonly signal: AbortSignal;
  /** Returns whether a connection that is slow to open is still worth waiting for. */
  readonly keepsConnecting?: () => boolean;
  /** The connection pool, or `false` to use a dedicated connection. */
  readonly agent: Agent | false;
  /** Called for each interim response, such as 103. */
  readonly onInformation?: ((information: InformationEvent) => void) | undefined;
}

export interface RequestBody {
  readonly stream: Readable;
  /** Returns the trailers. It is called after the stream has ended. */
  readonly trailers: () => readonly (readonly [string, string])[];
  /** Header overrides for a body that was re-encoded. A value of undefined removes the header. */
  readonly headers?: Readonly<Record<string, string | undefined>>;
  /** Called when the owner stops reading the body. The stream is left paused. */
  readonly discard?: () => void;
}

/** The start of a response, which is either a normal response or a switch to another protocol (`Upgrade`). */
export type OwnerResponse =
  | { readonly kind: 'answer'; readonly message: IncomingMessage }
  | {
      readonly kind: 'upgrade';
      readonly message: IncomingMessage;
      readonly socket: Readable & NodeJS.WritableStream;
      readonly head: Buffer;
    };

/**
 * The size limit for response headers. The Node.js default of 16 KiB would reject responses that browsers and curl
 * accept when they contact the owner directly.
 */
const RESPONSE_HEADER_BYTES_MAX = 1024 * 1024;
/** How often a request that waits for its connection checks whether its shard has moved, as a dead owner's will. */
const REROUTE_CHECK_MS = 1_000;

/**
 * Resolves when the response starts. Rejects with {@link OwnerUnreachableError} if nothing was sent, with `RouteError`
 * or `RouteAbandonedError`, or with the Node.js error for a request that cannot be sent.
 */
export function sendToOwner(
  router: ShardRouter,
  agents: OwnerAgents,
  away: Away,
  ownerRequest: OwnerRequest,
): Promise<OwnerResponse> {
  return new Promise((resolve, reject) => {
    if (ownerRequest.signal.aborted) throw new RouteAbandonedError('the caller cancelled the request');
    const release = agents.reserve(away.owner);
    let request: ClientRequest;
    try {
      request = createRequest(router, away, ownerRequest);
    } catch (error) {
      release();
      throw error;
    }
    new OwnerExchange(request, away, ownerRequest, { resolve, reject, release }).start(
      router.tls !== undefined,
      agents,
    );
  });
}

interface Outcome {
  readonly resolve: (response: OwnerResponse) => void;
  readonly reject: (error: unknown) => void;
  /** Called once, when the connection is free or closed. */
  readonly release: () => void;
}

class OwnerExchange {
  readonly #request: ClientRequest;
  readonly #away: Away;
  readonly #ownerRequest: OwnerRequest;
  readonly #outcome: Outcome;
  #timer: NodeJS.Timeout | undefined;
  #isSent = false;
  #isSettled = false;
  #tunnel: Socket | undefined;

  constructor(request: ClientRequest, away: Away, ownerRequest: OwnerRequest, outcome: Outcome) {
    this.#request = request;
    this.#away = away;
    this.#ownerRequest = ownerRequest;
    this.#outcome = outcome;
  }

  start(isTls: boolean, agents: OwnerAgents): void {
    const request = this.#request;
    const { signal, onInformation } = this.#ownerRequest;
    const onAbort = (): void => this.#fail(new RouteAbandonedError('the caller cancelled the request'));
    signal.addEventListener('abort', onAbort, { once: true });
    this.#awaitConnection();
    request.once('socket', (socket) => {
      const send = (): void => {
        if (this.#isSettled || socket.destroyed) return;
        agents.onSending(socket);
        this.#send();
      };
      if (socket.connecting) {
        agents.handshakes.watch(socket, formatEndpoint(this.#away.endpoint), isTls, () => this.#onLost(undefined));
        socket.once(isTls ? 'secureConnect' : 'connect', send);
      } else if (agents.mayBeClosed(socket)) void nextPoll().then(send);
      else send();
    });
    if (onInformation !== undefined) request.on('information', onInformation);
    request.on('response', (message) => {
      agents.onResponse(message);
      this.#respond({ kind: 'answer', message });
    });
    request.on('upgrade', (message, socket, head) => this.#onUpgrade(message, socket, head));
    request.on('error', (cause) => this.#onLost(cause));
    request.once('close', () => {
      signal.removeEventListener('abort', onAbort);
      this.#onLost(undefined);
      if (this.#tunnel === undefined) this.#outcome.release();
      else this.#tunnel.once('close', this.#outcome.release);
    });
  }

  #awaitConnection(): void {
    this.#timer = setTimeout(() => {
      if (this.#ownerRequest.keepsConnecting?.() !== false) this.#awaitConnection();
      else this.#onLost(undefined);
    }, REROUTE_CHECK_MS);
  }

  #send(): void {
    this.#isSent = true;
    clearTimeout(this.#timer);
    try {
      const body = this.#ownerRequest.body?.();
      if (body === undefined) this.#end([]);
      else this.#sendBody(body);
    } catch (error) {
      this.#fail(error);
    }
  }

  #sendBody({ stream, trailers, headers = {}, discard }: RequestBody): void {
    const request = this.#request;
    for (const [name, value] of Object.entries(headers)) {
      request.removeHeader(name);
      if (value !== undefined) request.setHeader(name, value);
    }
    // Enforce the content length, because the connection is reused for other callers. Extra bytes would be parsed as
    // the next request, and a short body would consume the start of the next request.
    let bytesLeft = request.hasHeader('content-length') ? Number(request.getHeader('content-length')) : undefined;
    const wrongLength = (): RouteError =>
      this.#refusal('not-forwardable', 'the body does not match its Content-Length');
    let unflushed = 0;
    const onFlushed = (): void => {
      unflushed -= 1;
      if (unflushed > 0 || request.writableEnded || request.destroyed) return;
      clearTimeout(this.#timer);
      stream.resume();
    };
    const onData = (chunk: Buffer): void => {
      try {
        if (bytesLeft !== undefined) bytesLeft -= Buffer.byteLength(chunk);
        if (bytesLeft !== undefined && !(bytesLeft >= 0)) throw wrongLength();
        unflushed += 1;
        // Use the write callback instead of `drain`, which Node.js stops emitting once the response is complete even
        // though the owner may still be reading.
        if (request.write(chunk, onFlushed)) return;
        stream.pause();
        this.#awaitOwner();
      } catch (error) {
        this.#fail(error);
      }
    };
    finished(stream, { writable: false }, (cause) => {
      if (request.destroyed) return;
      if (cause) this.#fail(this.#refusal('broken', 'the request body ended prematurely', cause));
      else if (bytesLeft !== undefined && bytesLeft !== 0) this.#fail(wrongLength());
      else this.#end(trailers());
    });
    request.once('close', () => {
      stream.off('data', onData).pause();
      discard?.();
    });
    // Send the headers now, because the owner may respond before the body starts. `flushHeaders` is avoided because it
    // would encode them as UTF-8.
    if (stream.readableLength === 0) request.write('', 'latin1');
    stream.on('data', onData).resume();
  }

  #end(trailers: readonly (readonly [string, string])[]): void {
    try {
      if (trailers.length > 0) this.#request.addTrailers(trailers as [string, string][]);
      this.#request.end();
      this.#awaitOwner();
    } catch (error) {
      this.#fail(error);
    }
  }

  /** Starts the timeout. It runs only while waiting for the owner, so that a long upload does not count against it. */
  #awaitOwner(): void {
    clearTimeout(this.#timer);
    if (this.#isSettled) return;
    const { answerTimeoutMs } = this.#ownerRequest;
    this.#timer = setTimeout(
      () =>
        this.#fail(
          this.#refusal(
            'timeout',
            `${this.#away.owner} did not respond within ${formatExactDuration(answerTimeoutMs)}`,
          ),
        ),
      answerTimeoutMs,
    );
  }

  #onUpgrade(message: IncomingMessage, socket: Socket, head: Buffer): void {
    this.#tunnel = socket;
    // Node.js has removed its own error listener, so add one. The `close` event that follows handles the failure.
    socket.on('error', () => undefined);
    if (this.#ownerRequest.headers['upgrade'] !== undefined) {
      this.#respond({ kind: 'upgrade', message, socket, head });
      return;
    }
    socket.destroy();
    this.#fail(this.#refusal('not-forwardable', `${this.#away.owner} switched protocols, which was not requested`));
  }

  #respond(response: OwnerResponse): void {
    this.#isSettled = true;
    clearTimeout(this.#timer);
    this.#outcome.resolve(response);
  }

  #onLost(cause: Error | undefined): void {
    if (this.#isSettled) return;
    const { owner, endpoint } = this.#away;
    this.#fail(
      this.#isSent
        ? this.#refusal('broken', `the connection to ${owner} was lost; the request may have taken effect`, cause)
        : new OwnerUnreachableError(`${formatEndpoint(endpoint)} is not responding`, REDIAL_MS, { cause }),
    );
  }

  /** Fails the request. A response that has already started is aborted. */
  #fail(error: unknown): void {
    this.#isSettled = true;
    clearTimeout(this.#timer);
    this.#outcome.reject(error);
    this.#request.destroy();
  }

  #refusal(reason: RouteReason, message: string, cause?: Error): RouteError {
    return new RouteError(reason, message, { cause, destination: this.#away.owner });
  }
}

function createRequest(router: ShardRouter, away: Away, ownerRequest: OwnerRequest): ClientRequest {
  const { host, port } = away.endpoint;
  const { method, path, headers, agent } = ownerRequest;
  const options = {
    host,
    port,
    method,
    path,
    headers,
    agent,
    setHost: headers['host'] === undefined,
    maxHeaderSize: RESPONSE_HEADER_BYTES_MAX,
  };
  const request =
    router.tls === undefined
      ? plainRequest(options)
      : tlsRequest({ ...options, ...withServerName(tlsSettings(router.tls), host, String(headers['host'] ?? '')) });
  // Limit the headers only by size, because Node.js would silently drop any beyond the count limit.
  request.maxHeadersCount = 0;
  return request;
}

/**
 * Sets the TLS server name and identity check. Without `servername`, Node.js takes the name from the `Host` header and
 * accepts only a certificate for that name. Because the caller controls that header, a certificate for the owner's own
 * address is accepted as well.
 */
function withServerName(settings: OwnerTlsSettings, address: string, hostHeader: string): OwnerTlsSettings {
  if (settings.servername !== undefined) return settings;
  const names = [/^([\w.-]{1,253})(?::\d+)?$/.exec(hostHeader)?.[1], address];
  return {
    ...settings,
    servername: names.find((name) => name !== undefined && isIP(name) === 0) ?? '',
    checkServerIdentity:
      settings.checkServerIdentity ??
      ((name, certificate) => checkServerIdentity(address, certificate) && checkServerIdentity(name, certificate)),
  };
}
