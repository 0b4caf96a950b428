/**
 * Manages HTTP/2 connections to shard owners. Calls to an endpoint share one connection, and more connections are
 * opened when it is full. A gRPC client is not used because it does not report whether a request was sent, reconnects
 * with its own back-off, and does not close connections to endpoints that are no longer published.
 */
import type { ClientHttp2Session, ClientHttp2Stream } from 'node:http2';
import { backoffMs } from '../../base/backoff.ts';
import { HandshakeTimeouts } from '../../io/handshake-timeouts.ts';
import { formatEndpoint } from '../../model/endpoint.ts';
import { LostConnections } from './lost-connections.ts';
import { REDIAL_MS } from './owner-connections.ts';
import { OwnerSession, type StreamActivity } from './owner-session.ts';
import type { Away } from '../shared/route-decision.ts';
import { RouteError } from '../shared/route-error.ts';
import { OwnerUnreachableError, type ShardRouter } from './shard-router.ts';
import { closeWhenStalled } from './withdrawn-connection.ts';

/**
 * The maximum back-off before reconnecting to an owner that did not respond. The back-off doubles with each attempt.
 */
const REDIAL_MS_MAX = 1_000;
/** The maximum number of connections per endpoint that accept new calls. */
const SESSIONS_MAX = 64;

/** A reservation for one call on a connection. */
export interface CallSlot {
  readonly session: ClientHttp2Session;
  /** Returns whether a GOAWAY has excluded a stream. */
  readonly isRefused: (streamId: number) => boolean;
  /** Must be called with the call's stream. */
  readonly onStream: (stream: ClientHttp2Stream, activity: StreamActivity) => void;
  /** Must be called exactly once, when the stream has closed or if it was never opened. */
  readonly release: (how: 'closed' | 'reset') => void;
}

export class OwnerSessions implements Disposable {
  readonly #router: ShardRouter;
  readonly #handshakes: HandshakeTimeouts = new HandshakeTimeouts();
  readonly #lost: LostConnections = new LostConnections();
  /** The connections that accept new calls, by address, oldest first. */
  readonly #pools: Map<string, OwnerSession[]> = new Map();
  /** The address of each connection, including those that are closing. */
  readonly #all: Map<OwnerSession, string> = new Map();
  readonly #failures: Map<string, { readonly retryAt: number; readonly count: number }> = new Map();
  readonly #unsubscribe: () => void;
  #isClosed = false;

  constructor(router: ShardRouter) {
    this.#router = router;
    this.#unsubscribe = router.onOwnerGone((address, hasFailed) => this.#onGone(address, hasFailed));
  }

  /** The number of connections that are open or being opened. */
  get open(): number {
    return this.#all.size;
  }

  /**
   * Returns a call slot if one is available. Otherwise returns a promise that settles when the caller should try again.
   *
   * @throws {OwnerUnreachableError} if a recent connection attempt has failed.
   * @throws {RouteError} if all connections are full.
   */
  reach({ endpoint, owner }: Away): CallSlot | Promise<never> {
    const address = formatEndpoint(endpoint);
    if (this.#isClosed) throw new OwnerUnreachableError('the router is closed', REDIAL_MS_MAX);
    const pool = this.#pools.get(address) ?? [];
    const free = pool.find((link) => link.hasCapacity);
    if (free !== undefined) return this.#slotOn(address, free);
    const dialing = pool.find((link) => !link.isReady)?.dialing;
    if (dialing !== undefined) return dialing as Promise<never>;
    const retryInMs = (this.#failures.get(address)?.retryAt ?? 0) - this.#router.now();
    if (retryInMs > 0) throw new OwnerUnreachableError(`${address} is not responding`, retryInMs);
    if (pool.length >= SESSIONS_MAX)
      throw new RouteError('queue-full', `all ${SESSIONS_MAX} connections to ${owner} are at capacity`, {
        destination: owner,
      });
    return this.#dial(address).dialing as Promise<never>;
  }

  [Symbol.dispose](): void {
    this.#isClosed = true;
    this.#unsubscribe();
    for (const { session } of this.#all.keys()) session.destroy();
  }

  #slotOn(address: string, link: OwnerSession): CallSlot {
    link.onCallStarted();
    const release: CallSlot['release'] = (how) => {
      link.onCallEnded(how);
      if (link.isExhausted && link.calls === 0) this.#retire(address, link);
      this.#trim(address);
    };
    return {
      session: link.session,
      isRefused: (streamId) => streamId > link.lastStreamId,
      onStream: (stream, activity) => link.onStream(stream, activity),
      release,
    };
  }

  /** Closes all idle connections to an endpoint except the newest. */
  #trim(address: string): void {
    const pool = this.#pools.get(address) ?? [];
    if (pool.length < 2) return;
    const idle = pool.filter((link) => link.isReady && link.calls === 0);
    for (const link of idle.slice(0, -1)) this.#retire(address, link);
  }

  #dial(address: string): OwnerSession {
    const link = new OwnerSession(address, this.#router.tls, this.#handshakes, () => this.#router.now());
    this.#router.counts.onConnections(1);
    this.#all.set(link, address);
    this.#pools.set(address, [...(this.#pools.get(address) ?? []), link]);
    link.session.once('remoteSettings', () => this.#failures.delete(address));
    // After GOAWAY, the owner does not accept new calls, but in-flight calls continue.
    link.session.once('goaway', () => this.#retire(address, link));
    link.session.once('close', () => this.#onClose(address, link));
    return link;
  }

  #onClose(address: string, link: OwnerSession): void {
    this.#all.delete(link);
    this.#router.counts.onConnections(-1);
    this.#retire(address, link);
    if (link.isReady || this.#isClosed) return;
    const count = this.#failures.get(address)?.count ?? 0;
    const delayMs = backoffMs(count, REDIAL_MS, REDIAL_MS_MAX);
    this.#failures.set(address, { retryAt: this.#router.now() + delayMs, count: count + 1 });
  }

  #retire(address: string, link: OwnerSession): void {
    const others = (this.#pools.get(address) ?? []).filter((other) => other !== link);
    if (others.length > 0) this.#pools.set(address, others);
    else this.#pools.delete(address);
    link.session.close();
    // Node.js sends no pings on a session that is closing.
    if (link.calls > 0 && link.socket !== undefined) this.#lost.watch(link.socket);
  }

  #onGone(address: string, hasFailed: () => boolean): void {
    this.#failures.delete(address);
    for (const [link, at] of this.#all) {
      if (at !== address) continue;
      this.#retire(address, link);
      if (!link.isReady) link.session.destroy();
      for (const [stream, activity] of link.streams)
        closeWhenStalled({
          isOpen: () => !stream.destroyed,
          willFinish: () => !hasFailed() && !activity.isResponseStream,
          // Data can be sent to a frozen process too.
          progress: () => activity.bytesReceived + (hasFailed() ? 0 : activity.bytesSent),
          isPaused: () => stream.isPaused(),
          close: () => {
            this.#router.failures.afterWithdrawal(address);
            stream.destroy(new Error('the owner has left'));
          },
        });
    }
  }
}
