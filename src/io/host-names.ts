/**
 * Makes gRPC channels follow a host name to its current addresses.
 *
 * The resolver in grpc-js waits 30 s between lookups. A shorter interval would not be enough, because it does not look
 * a name up at all while a connection attempt is pending, and an attempt to reach an address that drops packets, such
 * as a deleted pod's, takes two minutes to fail. This resolver repeats the lookup while the channel is connecting.
 */
import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';
import * as grpc from '@grpc/grpc-js';
import { backoffMs } from '../base/backoff.ts';
import { shuffle } from '../base/random.ts';
import { type Endpoint, parseEndpoint } from '../model/endpoint.ts';
import { errorMessage } from '../model/text/error-text.ts';
import { SystemRandom } from './system-random.ts';

const SCHEME = 'funknode-dns';
/** The channel option that lets the resolver read the channel's state. The prefix hides it from the subchannels. */
const STATE_OPTION = 'grpc.internal.no_subchannel.funknode_state';
const LOOKUP_BACKOFF_MS = 250;
const LOOKUP_BACKOFF_MS_MAX = 1_000;
/** Further addresses of a name are ignored. */
const ADDRESSES_MAX = 64;

/** Parses `host:port`, and returns undefined unless the host is a name rather than an IP address. */
export function namedEndpoint(address: string): Endpoint | undefined {
  const endpoint = parseEndpoint(address);
  return endpoint !== undefined && isIP(endpoint.host) === 0 ? endpoint : undefined;
}

/**
 * Returns a name's addresses, starting with the address family that the system prefers. Within a family the order is
 * random, so that clients spread out and do not keep returning to a server that has just failed them.
 */
export async function lookUpAddresses(host: string): Promise<string[]> {
  const found = (await lookup(host, { all: true })).slice(0, ADDRESSES_MAX);
  const addresses = [...new Set(found.map(({ address }) => address))];
  const preferred = isIP(addresses[0] ?? '');
  shuffle(new SystemRandom(), addresses);
  return addresses.sort((a, b) => Number(isIP(b) === preferred) - Number(isIP(a) === preferred));
}

/**
 * Creates a channel that connects on its first call. If the target is `dns:///NAME:PORT`, the channel uses the first of
 * the name's addresses that responds. Credentials that verify a host name are still given the name.
 */
export function openChannel(
  target: string,
  credentials: grpc.ChannelCredentials,
  options: grpc.ChannelOptions,
): grpc.Channel {
  const address = /^dns:\/\/\/(.+)$/.exec(target)?.[1] ?? '';
  if (namedEndpoint(address) === undefined) return new grpc.Channel(target, credentials, options);
  grpc.experimental.registerResolver(SCHEME, NameResolver);
  const channel: grpc.Channel = new grpc.Channel(`${SCHEME}:///${address}`, credentials, {
    ...options,
    [STATE_OPTION]: () => channel.getConnectivityState(false),
  });
  return channel;
}

class NameResolver implements grpc.experimental.Resolver {
  readonly #at: Endpoint;
  readonly #listener: grpc.experimental.ResolverListener;
  readonly #state: () => grpc.connectivityState;
  #addresses: readonly string[] = [];
  /** Identifies the series of lookups that is in progress, if there is one. */
  #series: object | undefined;
  #timer: NodeJS.Timeout | undefined;

  constructor(
    target: grpc.experimental.GrpcUri,
    listener: grpc.experimental.ResolverListener,
    options: grpc.ChannelOptions,
  ) {
    this.#at = parseEndpoint(target.path) as Endpoint;
    this.#listener = listener;
    this.#state = options[STATE_OPTION];
  }

  static getDefaultAuthority(target: grpc.experimental.GrpcUri): string {
    return target.path;
  }

  /** grpc-js calls this when a call finds the channel disconnected, and when all addresses have failed. */
  updateResolution(): void {
    if (this.#series !== undefined) return;
    this.#series = {};
    void this.#lookUp(this.#series, 0);
  }

  /** A channel that becomes idle destroys its resolver, and later reactivates it by calling `updateResolution`. */
  destroy(): void {
    clearTimeout(this.#timer);
    this.#series = undefined;
    this.#addresses = [];
  }

  async #lookUp(series: object, retries: number): Promise<void> {
    const found = await lookUpAddresses(this.#at.host).catch(errorMessage);
    if (this.#series !== series) return;
    const again = (): void => {
      const state = this.#state();
      if (state === grpc.connectivityState.CONNECTING || state === grpc.connectivityState.TRANSIENT_FAILURE)
        void this.#lookUp(series, retries + 1);
      else this.#series = undefined;
    };
    this.#timer = setTimeout(again, backoffMs(retries, LOOKUP_BACKOFF_MS, LOOKUP_BACKOFF_MS_MAX)).unref();
    if (typeof found === 'string') this.#onFailed(found);
    else this.#onFound(found);
  }

  /** The known addresses remain in use while DNS is unavailable. */
  #onFailed(reason: string): void {
    if (this.#addresses.length > 0) return;
    const details = `Name resolution failed for ${this.#at.host}: ${reason}`;
    const error = { code: grpc.status.UNAVAILABLE, details, metadata: new grpc.Metadata() };
    this.#listener(grpc.experimental.statusOrFromError(error), {}, null, '');
  }

  /** An unchanged list is not reported, because grpc-js would start again with its first address. */
  #onFound(found: readonly string[]): void {
    const added = found.filter((address) => !this.#addresses.includes(address));
    if (added.length === 0 && found.length === this.#addresses.length) return;
    this.#addresses = [...new Set([...added, ...found])];
    const endpoints = this.#addresses.map((host) => ({ addresses: [{ host, port: this.#at.port }] }));
    this.#listener(grpc.experimental.statusOrFromValue(endpoints), {}, null, '');
  }
}
