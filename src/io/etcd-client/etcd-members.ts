/**
 * Selects which member of a standalone etcd cluster to use. Requests and watches go to one member at a time. The client
 * switches to another member if the current one fails, or if the other member responds first despite being tried later.
 * Each node orders the members differently, which spreads the load. Each address of a host name counts as a member, and
 * the names are looked up again whenever a member fails or is slow.
 */
import { randomInt } from 'node:crypto';
import { isIP } from 'node:net';
import type * as grpc from '@grpc/grpc-js';
import { type Endpoint, parseEndpoint } from '../../model/endpoint.ts';
import type { Logger } from '../../model/ports/logger.ts';
import { errorMessage } from '../../model/text/error-text.ts';
import { handshakeOf } from '../channels/channel.ts';
import { HomeCluster, type HomeClusterOptions } from '../channels/home-cluster.ts';
import { lookUpAddresses, namedEndpoint } from '../host-names.ts';
import { settledWithin } from '../with-timeout.ts';
import { hostAndPortOf, EtcdConnection, type EtcdTarget } from './etcd-connection.ts';
import type { EtcdFailure } from './etcd-failures.ts';
import { identifyEtcd } from './etcd-identity.ts';
import type { CallResult, EtcdPath } from './etcd-rpc.ts';

/**
 * The delay before the preferred member is tried first again. The client switches back to it if it responds in time.
 */
const RETURN_MS = 15_000;
/**
 * A ping waits behind an upload on a slow link, and behind other responses in a busy process. Dropping the connection
 * would leave its writes with unknown outcomes, and requests have their own timeouts.
 */
const REQUEST_PING_TIMEOUT_MS = 30_000;
/** The minimum time between two lookups of a name. */
const LOOKUP_INTERVAL_MS = 500;
/** How long the first request waits for the names to be looked up. */
const FIRST_LOOKUP_MS = 1_000;
/**
 * If a member has sent nothing during a failed request that took this long, the client connects again. A firewall may
 * have forgotten the connection, or a load balancer may send the new one to another server.
 */
const RECONNECT_AFTER_MS = 1_000;

export class EtcdMember {
  /** The endpoint's URL, followed by the member's address if the host name has several. */
  readonly url: string;
  /** The reason why the member is not being used, or undefined while it is responding. */
  failure: string | undefined;
  /** The time of the oldest pending request, or Infinity if there is none. */
  awaitedSince: number = Number.POSITIVE_INFINITY;
  readonly #target: EtcdTarget;
  #credentials: grpc.ChannelCredentials;
  #connections: Partial<Record<'brief' | 'bulk' | 'urgent' | 'upload' | 'direct', EtcdConnection>> = {};
  #isClosed = false;

  constructor(target: EtcdTarget, credentials: grpc.ChannelCredentials, url: string = target.url) {
    this.url = url;
    this.#target = target;
    this.#credentials = credentials;
  }

  /** The connection for lease renewals and other short messages. */
  get brief(): EtcdConnection {
    this.#connections.brief ??= this.#connect(REQUEST_PING_TIMEOUT_MS);
    return this.#connections.brief;
  }

  /** The connection for log entries, snapshots and watches. */
  get bulk(): EtcdConnection {
    this.#connections.bulk ??= this.#connect();
    return this.#connections.bulk;
  }

  /** The connection for the recipes' lease renewals while {@link brief} is busy. */
  get urgent(): EtcdConnection {
    this.#connections.urgent ??= this.#connect();
    return this.#connections.urgent;
  }

  /** The connection for the recipes' writes of large values. */
  get upload(): EtcdConnection {
    this.#connections.upload ??= this.#connect(REQUEST_PING_TIMEOUT_MS);
    return this.#connections.upload;
  }

  /** The connection for writes to a leader that is not the current member. It lasts until {@link closeDirect}. */
  get direct(): EtcdConnection {
    this.#connections.direct ??= this.#connect(REQUEST_PING_TIMEOUT_MS);
    return this.#connections.direct;
  }

  /** The number of bytes received on {@link brief}, or 0 if it is not connected. */
  get bytesRead(): number {
    return this.#connections.brief?.bytesRead ?? 0;
  }

  /** The estimated round trip on {@link brief}, or 0 if it is not connected. */
  get roundTripMs(): number {
    const { brief } = this.#connections;
    return (brief && handshakeOf(brief)?.roundTripMs) ?? 0;
  }

  /** Uses the given credentials for new requests. Requests in flight continue. */
  reconnect(credentials: grpc.ChannelCredentials): void {
    for (const connection of Object.values(this.#connections)) connection.close();
    this.#connections = {};
    this.#credentials = credentials;
  }

  closeBrief(): void {
    this.#connections.brief?.close();
    delete this.#connections.brief;
  }

  closeDirect(): void {
    this.#connections.direct?.close();
    delete this.#connections.direct;
  }

  close(): void {
    this.#isClosed = true;
    for (const connection of Object.values(this.#connections)) connection.close();
  }

  #connect(pingTimeoutMs?: number): EtcdConnection {
    const connection = new EtcdConnection(this.#target, this.#credentials, pingTimeoutMs);
    if (this.#isClosed) connection.close();
    return connection;
  }
}

/**
 * The timeouts for a request. If a member has not responded after `hedgeMs`, another one is tried. `limitMs` is the
 * total time allowed for all attempts.
 */
export interface HedgeTimeouts {
  readonly hedgeMs: number;
  readonly limitMs: number;
  /** If this returns false, the hedge is postponed by `hedgeMs`. Default: it is never postponed. */
  readonly mayHedge?: () => boolean;
}

/** Sends the request to one member. The attempt must complete by the deadline. */
export type CallMember<Result extends { readonly kind: string }> = (
  member: EtcdMember,
  deadline: number,
  onEnd: (response: Result | EtcdFailure) => void,
) => void;

/** One of the URLs that the client was given. */
interface EtcdEndpoint {
  readonly url: string;
  /** The host name and port, or undefined if the URL has an IP address. */
  readonly name: Endpoint | undefined;
  /** The members, keyed by their addresses. Until a lookup has succeeded, there is one, which connects by name. */
  members: ReadonlyMap<string, EtcdMember>;
  /** The earliest time for the next lookup, or Infinity while one is in progress. */
  lookUpAt: number;
}

export interface EtcdMembersOptions
  extends Partial<Pick<HomeClusterOptions, 'identify' | 'warn' | 'onReplaced' | 'stayAdvice'>> {
  readonly logger: Logger;
  /** Called when the current member changes. */
  readonly onMoved: () => void;
}

export class EtcdMembers {
  readonly home: HomeCluster;
  readonly #endpoints: readonly EtcdEndpoint[];
  readonly #hasNames: boolean;
  #all: readonly EtcdMember[];
  #credentials: grpc.ChannelCredentials;
  readonly #logger: Logger;
  readonly #onMoved: () => void;
  /** While it is connected, it remains in use even if its name has stopped listing it. */
  #current: EtcdMember;
  #returnAt = Number.POSITIVE_INFINITY;
  #isClosed = false;

  constructor(
    urls: readonly string[],
    credentials: grpc.ChannelCredentials,
    { logger, onMoved, ...options }: EtcdMembersOptions,
  ) {
    const endpoints = (): Endpoint[] => urls.flatMap((url) => parseEndpoint(hostAndPortOf(url)) ?? []);
    this.home = new HomeCluster({ endpoints, identify: identifyEtcd, refusesTie: true, ...options });
    this.#endpoints = shuffled(urls).map((url) => ({
      url,
      name: namedEndpoint(hostAndPortOf(url)),
      members: new Map([['', new EtcdMember({ url, home: this.home }, credentials)]]),
      lookUpAt: 0,
    }));
    this.#hasNames = this.#endpoints.some(({ name }) => name !== undefined);
    this.#all = this.#endpoints.flatMap(({ members }) => [...members.values()]);
    this.#credentials = credentials;
    this.#current = this.all[0] as EtcdMember;
    this.#logger = logger;
    this.#onMoved = onMoved;
  }

  get all(): readonly EtcdMember[] {
    return this.#all;
  }

  get current(): EtcdMember {
    return this.#current;
  }

  /** Finds the addresses of the host names. Call it before the first request. It never rejects. */
  async open(): Promise<void> {
    if (!this.#hasNames) return;
    await settledWithin(this.#lookUpNames(), FIRST_LOOKUP_MS);
    this.#setCurrent(this.all[0] as EtcdMember);
  }

  /**
   * Tries the members in turn until one responds, moving on when a member fails or is slow. A request may therefore be
   * executed twice, and must be idempotent. `shortcut` is tried first, but does not become the current member.
   */
  call<Result extends { readonly kind: string }>(
    { hedgeMs, limitMs, mayHedge }: HedgeTimeouts,
    callMember: CallMember<Result>,
    onResponse: (response: Result | EtcdFailure) => void,
    shortcut?: EtcdMember,
  ): void {
    const first = shortcut ?? this.#first();
    const deadline = Date.now() + limitMs;
    const failures = new Map<EtcdMember, string>();
    const called = new Set<EtcdMember>();
    let isOver = false;
    let hedge: NodeJS.Timeout | undefined;
    const finish = (response: Result | EtcdFailure): void => {
      isOver = true;
      clearTimeout(hedge);
      onResponse(response);
    };
    const onEnd = (member: EtcdMember, response: Result | EtcdFailure): void => {
      if (Date.now() < deadline) member.awaitedSince = Number.POSITIVE_INFINITY;
      if (!isFailure(response) || response.isRefused) {
        this.#onResponded(member);
        if (isOver) return;
        for (const [other, reason] of failures) this.#onFailed(other, reason);
        if (member !== shortcut) this.#prefer(member);
        finish(response);
        return;
      }
      void this.#lookUpNames();
      // If no member responds, none is marked as failed, because etcd may be electing a leader.
      if (isOver) return this.#onFailed(member, response.reason);
      failures.set(member, response.reason);
      callNext();
    };
    const next = (): EtcdMember | undefined =>
      called.size === 0 ? first : this.#order().find((member) => !called.has(member));
    const onSlow = (): void => {
      void this.#lookUpNames();
      if (Date.now() >= deadline || next() === undefined || mayHedge?.() !== false) callNext();
      else hedge = setTimeout(onSlow, hedgeMs).unref();
    };
    const callNext = (): void => {
      clearTimeout(hedge);
      const member = next();
      // The deadline may have passed while the process was paused. Attempts in flight are always awaited.
      const isTooLate = this.#isClosed || (called.size > 0 && Date.now() >= deadline);
      if (member === undefined || isTooLate) {
        // A lookup may yet find another member.
        if (!isTooLate && this.#hasNames) hedge = setTimeout(onSlow, LOOKUP_INTERVAL_MS / 2).unref();
        if (failures.size < called.size) return;
        const reasons = [...failures].map(([{ url }, why]) => `${url}: ${why}`).join('; ');
        return finish({ kind: 'failed', reason: this.#isClosed ? 'the client is closed' : reasons, isRefused: false });
      }
      called.add(member);
      const now = performance.now();
      const silentMs = Math.max(0, now - member.awaitedSince);
      member.awaitedSince = Math.min(member.awaitedSince, now);
      if (this.#hasNames || called.size < this.all.length)
        hedge = setTimeout(onSlow, Math.max(0, hedgeMs - silentMs)).unref();
      const { bytesRead } = member;
      try {
        callMember(member, deadline, (response) => {
          const wasSilent = bytesRead > 0 && isFailure(response) && member.bytesRead === bytesRead;
          if (wasSilent && performance.now() - now >= RECONNECT_AFTER_MS + member.roundTripMs) this.#onSilent(member);
          onEnd(member, response);
        });
      } catch (error) {
        // Later attempts start from a timer or a callback, where no caller could catch the error.
        queueMicrotask(() => onEnd(member, { kind: 'failed', reason: errorMessage(error), isRefused: false }));
      }
    };
    callNext();
  }

  /** Only `brief` is known to be silent. The other connections are kept if their requests can go to another member. */
  #onSilent(member: EtcdMember): void {
    if (this.all.length === 1) member.reconnect(this.#credentials);
    else member.closeBrief();
  }

  /**
   * Returns a failure if a response is from another cluster, and has the member verified again. This can happen on an
   * admitted connection if it leads to a proxy.
   */
  checkCluster<Path extends EtcdPath>(member: EtcdMember, result: CallResult<Path>): CallResult<Path> {
    const id = result.kind === 'response' ? result.response.header?.clusterId : undefined;
    if (id === undefined || id === '0') return result;
    this.home.id ??= id;
    if (id === this.home.id) return result;
    member.reconnect(this.#credentials);
    return { kind: 'failed', reason: 'the response came from a different cluster', isRefused: false, isDoubtful: true };
  }

  reconnect(credentials: grpc.ChannelCredentials): void {
    if (this.#isClosed) return;
    this.#credentials = credentials;
    for (const member of new Set([this.#current, ...this.all])) member.reconnect(credentials);
  }

  [Symbol.dispose](): void {
    this.#isClosed = true;
    this.home.close();
    for (const member of new Set([this.#current, ...this.all])) member.close();
  }

  #order(): EtcdMember[] {
    const others = this.all.filter((member) => member !== this.#current);
    return [
      this.#current,
      ...others.filter(({ failure }) => failure === undefined),
      ...others.filter(({ failure }) => failure !== undefined),
    ];
  }

  #first(): EtcdMember {
    const preferred = this.all[0] as EtcdMember;
    const now = performance.now();
    if (now < this.#returnAt) return this.#current;
    this.#returnAt = now + RETURN_MS;
    return preferred;
  }

  #setCurrent(member: EtcdMember): void {
    if (!this.all.includes(this.#current)) this.#current.close();
    this.#current = member;
  }

  async #lookUpNames(): Promise<void> {
    if (this.#hasNames && !this.#isClosed) await Promise.all(this.#endpoints.map((one) => this.#lookUp(one)));
  }

  async #lookUp(endpoint: EtcdEndpoint): Promise<void> {
    const { url, name, members: before } = endpoint;
    if (name === undefined || performance.now() < endpoint.lookUpAt) return;
    endpoint.lookUpAt = Number.POSITIVE_INFINITY;
    // The known members remain in use while DNS is unavailable. One that connects by name reports the error itself.
    const addresses = await lookUpAddresses(name.host).catch(() => []);
    endpoint.lookUpAt = performance.now() + LOOKUP_INTERVAL_MS;
    if (addresses.length === 0 || this.#isClosed) return;
    this.home.addresses.set(name.host, addresses);
    // One IPv4 and one IPv6 address, as `localhost` has, are taken to be the same server.
    const isOneServer = new Set(addresses.map((address) => isIP(address))).size === addresses.length;
    const create = (address: string): EtcdMember =>
      isOneServer
        ? new EtcdMember({ url, home: this.home }, this.#credentials)
        : new EtcdMember({ url, pinned: address, home: this.home }, this.#credentials, `${url} (${address})`);
    const keys = isOneServer ? [addresses.join(' ')] : addresses;
    endpoint.members = new Map(keys.map((key) => [key, before.get(key) ?? create(key)]));
    const listed = new Set(this.#endpoints.flatMap(({ members }) => [...members.values()]));
    for (const member of this.all) if (!listed.has(member) && member !== this.#current) member.close();
    this.#all = [...new Set([...this.all.filter((member) => listed.has(member)), ...listed])];
    // Leaving an address that is neither listed nor connected also ends the attempts that are waiting for it.
    const successor = this.#order()[1];
    if (successor !== undefined && !listed.has(this.#current) && this.#current.bytesRead === 0) this.#prefer(successor);
  }

  #prefer(member: EtcdMember): void {
    if (member === this.#current || !this.all.includes(member)) return;
    this.#setCurrent(member);
    this.#returnAt = member === this.all[0] ? Number.POSITIVE_INFINITY : performance.now() + RETURN_MS;
    this.#onMoved();
  }

  #onResponded(member: EtcdMember): void {
    if (member.failure === undefined) return;
    member.failure = undefined;
    this.#logger.log('info', 'etcd', { text: `${member.url} is responding again` });
  }

  #onFailed(member: EtcdMember, reason: string): void {
    if (member.failure === undefined && this.all.includes(member))
      this.#logger.log('warn', 'etcd', { text: `${member.url} is not responding, but other endpoints are: ${reason}` });
    member.failure = reason;
  }
}

function isFailure(response: { readonly kind: string }): response is EtcdFailure {
  return response.kind === 'failed';
}

function shuffled<T>(items: readonly T[]): T[] {
  const rest = [...items];
  return items.map(() => rest.splice(randomInt(rest.length), 1)[0] as T);
}
