/**
 * Connects to the first usable address of an endpoint. The name is looked up again while the attempts are pending,
 * because an attempt to reach an address that drops packets, such as a deleted pod's, takes two minutes to fail.
 */
import { randomInt } from 'node:crypto';
import { isIP } from 'node:net';
import { type ChannelInterface, connectivityState } from '@grpc/grpc-js';
import { backoffMs } from '../../base/backoff.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import { errorMessage } from '../../model/text/error-text.ts';
import { statusOf } from '../grpc-status.ts';
import { lookUpAddresses } from '../host-names.ts';
import { dial, type DialOptions } from './dial.ts';
import { Handshake } from './handshake.ts';
import { type HomeCluster, labelOf } from './home-cluster.ts';

/** The delay before the next address is tried, and before a slow lookup gives way to the last known addresses. */
const STEP_MS = 250;
/** The same delay for one of a fleet of clients, if a host has accepted its connection and so may just be busy. */
const BUSY_STEP_MS = 3_000;
/** The longest time between two lookups, or two attempts at one address. */
const RETRY_MS = 1_000;
/** How long a slow lookup is awaited if the last known addresses have failed. */
const SLOW_LOOKUP_MS = 3_000;
/** The time for a connected server to identify its cluster, in addition to the round trips. */
const ADMISSION_MS = 10_000;
const ADMISSION_ROUND_TRIPS = 4;
/** How many connections that close before they are admitted are replaced, as when a proxy reloads. */
const REDIALS_MAX = 3;
/** The start of the error for a call that was never sent, in the words of grpc-js. */
const NOT_CONNECTED = 'No connection established';

export interface Destination extends DialOptions {
  readonly at: Endpoint;
  /** The only address to use, for as long as the name lists it. Default: any. */
  readonly pinned?: string | undefined;
  /** Verifies each connection. Default: any server is accepted. */
  readonly home?: HomeCluster | undefined;
  /** The credentials for the connections that `home` opens itself. Default: `credentials`. */
  readonly surveyWith?: DialOptions['credentials'];
  /** The result of each host name's last successful lookup, which is used while DNS is unavailable. */
  readonly known: Map<string, readonly string[]>;
}

export interface Connection {
  readonly channel: ChannelInterface;
  /** It is aborted to close the connection, and when the connection is lost. Calls in flight continue. */
  readonly lifetime: AbortController;
  readonly handshake: Handshake;
}

export class AddressRace {
  /** Whether a server has closed a connection without responding. */
  wasTurnedAway = false;
  readonly #to: Destination;
  readonly #onEnd: (result: Connection | string) => void;
  readonly #pending: Map<string, Omit<Connection, 'channel'>> = new Map();
  readonly #failedAt: Map<string, number> = new Map();
  readonly #timer: NodeJS.Timeout = setInterval(() => this.#onTick(), STEP_MS);
  readonly #startedAt: number = performance.now();
  #lookUpAt = Number.POSITIVE_INFINITY;
  #lookups = 0;
  #redials = 0;
  #failure = '';
  #isOver = false;

  /** `onEnd` is called once, and never synchronously, with the connection or the reason that there is none. */
  constructor(to: Destination, onEnd: (result: Connection | string) => void) {
    this.#to = to;
    this.#onEnd = onEnd;
    void this.#lookUp();
  }

  cancel(): void {
    this.#isOver = true;
    clearInterval(this.#timer);
    for (const attempt of this.#pending.values()) attempt.lifetime.abort();
  }

  /** The handshake that has most recently made progress. */
  get handshake(): Handshake | undefined {
    return [...this.#pending.values()].map((one) => one.handshake).sort((a, b) => b.steppedAt - a.steppedAt)[0];
  }

  get #addresses(): readonly string[] {
    const { at, known, pinned } = this.#to;
    const listed = isIP(at.host) === 0 ? known.get(at.host) : [at.host];
    return pinned !== undefined && listed?.includes(pinned) !== false ? [pinned] : (listed ?? []);
  }

  #onTick(): void {
    if (performance.now() >= this.#lookUpAt) void this.#lookUp();
    const isQueued = performance.now() < (this.handshake?.steppedAt ?? Number.NEGATIVE_INFINITY) + BUSY_STEP_MS;
    if (!isQueued || this.#to.home?.spreadsLoad !== true) this.#advance();
  }

  async #lookUp(): Promise<void> {
    const { at, known } = this.#to;
    this.#lookUpAt = Number.POSITIVE_INFINITY;
    const found = await lookUpAddresses(at.host).catch(errorMessage);
    if (typeof found === 'string') this.#failure ||= `Name resolution failed for ${at.host}: ${found}`;
    else if (isIP(at.host) === 0) known.set(at.host, found);
    this.#lookUpAt = performance.now() + backoffMs(this.#lookups++, STEP_MS, RETRY_MS) - STEP_MS;
    for (const [address, attempt] of this.#pending) if (!this.#addresses.includes(address)) attempt.lifetime.abort();
    if (this.#pending.size === 0) this.#advance();
  }

  /** Tries another address, or ends the race if all have failed. */
  #advance(): void {
    if (this.#isOver) return;
    const now = performance.now();
    const idle = this.#addresses.filter((address) => !this.#pending.has(address));
    const untried = this.#pick(idle.filter((address) => !this.#failedAt.has(address)));
    const awaitsLookup = this.#lookups === 0 && (idle.length === 0 || now - this.#startedAt < SLOW_LOOKUP_MS);
    if (untried === undefined && this.#pending.size === 0 && !awaitsLookup) return this.#end(this.#failure);
    const next = untried ?? idle.find((address) => now - (this.#failedAt.get(address) ?? 0) >= RETRY_MS);
    if (next !== undefined) void this.#try(next);
  }

  /** A random choice keeps to the address family that the resolver prefers. */
  #pick(addresses: readonly string[]): string | undefined {
    const [first] = addresses;
    if (first === undefined || this.#to.home?.spreadsLoad !== true) return first;
    const preferred = addresses.filter((address) => isIP(address) === isIP(first));
    return preferred[randomInt(preferred.length)];
  }

  async #try(address: string): Promise<void> {
    const { at, home, options, surveyWith: credentials = this.#to.credentials } = this.#to;
    const lifetime = new AbortController();
    const handshake = new Handshake();
    this.#pending.set(address, { lifetime, handshake });
    let timeout: NodeJS.Timeout | undefined;
    let isClosedByServer = false;
    try {
      const how = { credentials: handshake.observe(this.#to.credentials), options: handshake.extendPings(options) };
      home?.onConnecting({ credentials, options }, labelOf({ at, address }));
      const client = await dial(at, address, how, lifetime.signal);
      handshake.onEstablished();
      const channel = client.getChannel();
      // grpc-js would reconnect by itself, to whichever server has the address by then.
      channel.watchConnectivityState(connectivityState.READY, Number.POSITIVE_INFINITY, () => {
        isClosedByServer = !lifetime.signal.aborted;
        lifetime.abort();
      });
      timeout = setTimeout(() => lifetime.abort(), ADMISSION_MS + ADMISSION_ROUND_TRIPS * handshake.roundTripMs);
      await home?.admit(client, labelOf({ at, address }), handshake, lifetime);
      lifetime.signal.throwIfAborted();
      this.#pending.delete(address);
      this.#end({ channel, lifetime, handshake });
    } catch (error) {
      const reason = lifetime.signal.aborted ? 'the connection was closed or timed out' : statusOf(error).details;
      this.#failure = reason.startsWith(NOT_CONNECTED) ? reason : `${NOT_CONNECTED}. Last error: ${reason}`;
      this.wasTurnedAway ||= !lifetime.signal.aborted && handshake.awaitsResponse;
      home?.onFailed(labelOf({ at, address }), reason);
      lifetime.abort();
      this.#pending.delete(address);
      if (isClosedByServer && this.#redials < REDIALS_MAX) this.#redials += 1;
      else this.#failedAt.set(address, performance.now());
      this.#advance();
    } finally {
      clearTimeout(timeout);
    }
  }

  #end(result: Connection | string): void {
    this.cancel();
    this.#onEnd(result);
  }
}
