/**
 * Keeps peers from the internet away from an unsecured node's gossip, Raft and liveness ports, because a peer can read
 * and change everything.
 */
import { isIP } from 'node:net';
import type { NodeConfig } from '../config/node-config.ts';
import { OwnInterfaces } from '../io/transport/own-interfaces.ts';
import type { Endpoint } from '../model/endpoint.ts';
import type { Logger } from '../model/ports/logger.ts';
import { type NameService, resolveJoin } from '../servers/discovery/resolve-join.ts';
import { type IpNetwork, isHostIn, parseNetwork } from '../wire/memberlist/network.ts';

/**
 * The ranges in IANA's special-purpose registries that the internet does not route, and in which operators number
 * hosts: loopback, link-local, private (RFC 1918 and 4193), shared (RFC 6598, which Tailscale uses), benchmarking
 * (RFC 2544 and 5180) and reserved (RFC 1112), which container networks use when private addresses run out.
 *
 * The other ranges that are not globally reachable stay out. A source in 64:ff9b:1::/48, 2002::/16, 2001::/32 or
 * 192.0.0.0/24 can be an internet host behind a translator or a tunnel, and no host belongs in a documentation range.
 */
const PRIVATE_NETWORKS: readonly IpNetwork[] = [
  ...['127.0.0.0/8', '169.254.0.0/16', '10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16', '100.64.0.0/10'],
  ...['198.18.0.0/15', '240.0.0.0/4'],
  ...['::1/128', 'fe80::/10', 'fc00::/7', '2001:2::/48'],
].flatMap((text) => parseNetwork(text) ?? []);

/** How long an accepted address is not checked again. */
const CACHED_MS = 60_000;
const CACHED_MAX = 16_384;
/** The minimum interval between two lookups of the names in `--join`. */
const LOOKUP_INTERVAL_MS = 2_000;
const LOG_INTERVAL_MS = 10_000;

export interface PeerFilterOptions {
  readonly config: Pick<NodeConfig, 'join' | 'networksAllowed'>;
  /** Returns true once the node accepts only peers that have a certificate. */
  readonly isSecured: () => boolean;
  /** Returns the gossip addresses of the members, including those from the node's previous run. */
  readonly members: () => readonly Endpoint[];
  readonly logger: Logger;
  readonly now: () => number;
  readonly names?: NameService;
}

export class PeerFilter {
  readonly #options: PeerFilterOptions;
  readonly #own: OwnInterfaces = new OwnInterfaces();
  readonly #accepted: Set<string> = new Set();
  #clearedAt: number = Number.NEGATIVE_INFINITY;
  /** The addresses that `--join` resolved to. */
  #named: readonly IpNetwork[] = [];
  #nextLookupAt: number = Number.NEGATIVE_INFINITY;
  #loggedAt: number = Number.NEGATIVE_INFINITY;

  constructor(options: PeerFilterOptions) {
    this.#options = options;
    // Resolve the names in advance, so that the first attempt of a peer that they name succeeds.
    if (!options.isSecured()) void this.#lookUp();
  }

  /** `source` is the remote address of a socket or a packet. */
  accepts(source: string): boolean {
    const { isSecured, now } = this.#options;
    if (isSecured()) return true;
    const time = now();
    if (time - this.#clearedAt >= CACHED_MS || this.#accepted.size >= CACHED_MAX) {
      this.#accepted.clear();
      this.#clearedAt = time;
    }
    if (this.#accepted.has(source)) return true;
    const host = source.replace(/^::ffff:(?=\d+\.)/i, '');
    const isAllowed = this.#isAllowed(host);
    if (isAllowed) this.#accepted.add(source);
    // A name in `--join` may have a new address, as that of a Kubernetes Service does for each pod. The peer retries.
    else if (time >= this.#nextLookupAt && isIP(host) !== 0) void this.#lookUp().then(() => this.#warn(host));
    return isAllowed;
  }

  #isAllowed(host: string): boolean {
    const { config, members } = this.#options;
    return (
      [PRIVATE_NETWORKS, config.networksAllowed, this.#named].some((networks) => isHostIn(host, networks)) ||
      this.#own.isOnLink(host) ||
      members().some((member) => member.host === host)
    );
  }

  async #lookUp(): Promise<void> {
    const { config, names, now } = this.#options;
    this.#nextLookupAt = Number.POSITIVE_INFINITY;
    const addresses = config.join.map((address) => address.replace(/^https?:\/\//, ''));
    const { endpoints } = await resolveJoin(addresses, names);
    this.#named = endpoints.flatMap(({ host }) => parseNetwork(networkOf(host)) ?? []);
    this.#nextLookupAt = now() + LOOKUP_INTERVAL_MS;
  }

  #warn(host: string): void {
    const { logger, now } = this.#options;
    if (now() - this.#loggedAt < LOG_INTERVAL_MS || this.#isAllowed(host)) return;
    this.#loggedAt = now();
    const text =
      `refused a peer at ${host}, because this node is not secured, and that is a public address on another network: ` +
      "if it is one of your nodes, give the nodes the same secret in FUNKNODE_SECRET, name it in --join, or list all nodes' networks in --cidrs-allowed";
    logger.log('warn', 'peerRefused', { text });
  }
}

function networkOf(host: string): string {
  return `${host}/${host.includes(':') ? 128 : 32}`;
}
