/**
 * Decides which addresses an unsecured node trusts: those of this machine, of the members, and of `--trusted-clients`.
 * Protected mode gives all other callers only the `read` permission.
 */
import { isLoopback } from '../../model/endpoint.ts';
import { contained, type ReportFailure } from '../../model/node/contained-failures.ts';
import type { NodeEvent } from '../../model/node/node-event.ts';
import type { MemberView } from '../../model/node/node-view.ts';
import { type IpNetwork, isHostIn } from '../../wire/memberlist/network.ts';
import { OwnInterfaces } from './own-interfaces.ts';

/** While a node restarts, the programs on its machine fail over to other nodes, which must not refuse them. */
const RESTART_MS = 30_000;
/** The interval at which the addresses that have called are checked again. */
const RECHECK_MS = 2_000;
/** Further addresses are looked up for each call. */
const CACHED_MAX = 16_384;

export interface TrustedHostsOptions {
  readonly members: () => readonly MemberView[];
  readonly subscribe: (listener: (event: NodeEvent) => void) => () => void;
  /** Returns the networks in `--trusted-clients`. */
  readonly networks: () => readonly IpNetwork[];
  /**
   * Returns the source addresses of the members' peer links. Behind NAT, or with several addresses, a member does not
   * connect from the address that it advertises.
   */
  readonly linkedHosts?: () => readonly { readonly node: string; readonly host: string }[];
  /** Called when an address has lost its access. */
  readonly onRevoked?: () => void;
  readonly reportFailure: ReportFailure;
  /** Returns monotonic milliseconds. */
  readonly now?: () => number;
}

export class TrustedHosts implements Disposable {
  readonly #options: TrustedHostsOptions;
  readonly #now: () => number;
  readonly #own: OwnInterfaces = new OwnInterfaces();
  /** The other machines that have called and are trusted, so that an allowed call needs only one lookup. */
  readonly #cached: Set<string> = new Set();
  /** When each member that has recently left did so, oldest first. */
  readonly #leftAt: Map<string, number> = new Map();
  /** The address of each member's latest link, which stays trusted while the link is closed. */
  readonly #sources: Map<string, string> = new Map();
  readonly #unsubscribe: () => void;
  #timer: NodeJS.Timeout | undefined;

  constructor(options: TrustedHostsOptions) {
    this.#options = options;
    this.#now = options.now ?? (() => performance.now());
    this.#unsubscribe = options.subscribe((event) => event.kind === 'memberLeft' && this.#onLeft(event.member.name));
  }

  /** `address` is the `host:port` of a connection's remote end, as `peerOf` formats it. */
  includes(address: string): boolean {
    if (address.startsWith('127.')) return true;
    const host = hostOf(address);
    if (this.#cached.has(host)) return true;
    if (!this.#isTrusted(host, this.#memberHosts())) return false;
    if (this.#cached.size < CACHED_MAX) this.#cached.add(host);
    this.#timer ??= setInterval(
      contained(this.#options.reportFailure, 'checking the trusted addresses', () => this.recheck()),
      RECHECK_MS,
    ).unref();
    return true;
  }

  /** Applies changes to the members and the trusted networks now, instead of within {@link RECHECK_MS}. */
  recheck(): void {
    const members = this.#memberHosts();
    const revoked = [...this.#cached].filter((host) => !this.#isTrusted(host, members));
    for (const host of revoked) this.#cached.delete(host);
    if (revoked.length > 0) this.#options.onRevoked?.();
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
    this.#unsubscribe();
  }

  #isTrusted(host: string, members: ReadonlySet<string>): boolean {
    return isLoopback(host) || members.has(host) || isHostIn(host, this.#options.networks()) || this.#own.has(host);
  }

  #memberHosts(): Set<string> {
    const since = this.#now() - RESTART_MS;
    // A voter that was stopped is a member until it is removed or replaced.
    const members = this.#options
      .members()
      .filter(
        ({ name, status, raft }) => status !== 'left' || raft !== '' || (this.#leftAt.get(name) ?? since) > since,
      );
    const hosts = new Set(members.map(({ address }) => address.host));
    const names = new Set(members.map(({ name }) => name));
    for (const { node, host } of this.#options.linkedHosts?.() ?? []) this.#sources.set(node, host);
    for (const [node, host] of this.#sources) {
      if (names.has(node)) hosts.add(host);
      else this.#sources.delete(node);
    }
    return hosts;
  }

  #onLeft(name: string): void {
    const now = this.#now();
    for (const [earlier, at] of this.#leftAt) {
      if (now - at < RESTART_MS) break;
      this.#leftAt.delete(earlier);
    }
    this.#leftAt.delete(name);
    this.#leftAt.set(name, now);
  }
}

/** Returns the host in `host:port` or `[host]:port`. */
export function hostOf(address: string): string {
  const colon = address.lastIndexOf(':');
  return address.startsWith('[') ? address.slice(1, colon - 1) : address.slice(0, colon);
}

/** Stands for a client whose address a proxy does not pass on. */
export const UNKNOWN_CLIENT = '0.0.0.0';

/** Explains to a caller why it is refused, and how to get access. */
export function untrustedText(address: string): string {
  const host = hostOf(address);
  if (host === UNKNOWN_CLIENT)
    return (
      "the proxy does not pass on its client's IP address, so protected mode lets the client only read the cluster's " +
      'status: let the proxy set X-Forwarded-For, and start the nodes with --trusted-clients'
    );
  const network = `${host.replace(/%.*/, '')}/${host.includes(':') ? 128 : 32}`;
  return (
    `${host} is neither this node's machine nor a member, so protected mode lets it only read the cluster's status: ` +
    'give the nodes and their clients the same secret in FUNKNODE_SECRET, or start the nodes with ' +
    `--trusted-clients ${network} (trustedClients in the library)`
  );
}
