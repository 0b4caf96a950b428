/**
 * Watches the machine's addresses while a node runs, and moves the node to another address when necessary.
 *
 * An address given with `--interface` is never replaced. Any other address is kept for as long as the machine has it,
 * with these exceptions:
 * - If loopback was chosen as a last resort, the node switches as soon as another address appears.
 * - It leaves a link-local or temporary address as soon as its interface has a permanent one.
 * - It returns to the interface, the IP version and the address that it has lost.
 * - During the first minute, and whenever the node is not on its original interface, it switches to a better address if
 *   there is one (IPv4 over IPv6, a physical interface over a tunnel).
 * - A node moves to the interface where mDNS discovers its peers.
 * - If the advertised address appears on the machine, as a VPN's does, it then counts as given with `--interface`.
 */
import { isIP } from 'node:net';
import { isIPv6Address } from '../base/ip-family.ts';
import { networkInterfaces } from 'node:os';
import { isSelfAssigned, isZoned } from '../model/endpoint.ts';
import { errorMessage } from '../model/text/error-text.ts';
import { followsPeers, usableAddresses } from './peer-network.ts';
import {
  addressOrder,
  chooseInterface,
  type Host,
  type HostInterface,
  isOnMachine,
  thisHost,
} from './host-interface.ts';
import type { NodeConfig } from './resolved-config.ts';

const POLL_INTERVAL_MS = 1_000;
/**
 * How long after startup a node still switches to better addresses. A booting machine acquires its addresses one at a
 * time.
 */
const SETTLING_MS = 60_000;
/**
 * How long to wait for an interface to regain an address before switching to another interface, another IP version or
 * a link-local address.
 */
const FALL_BACK_AFTER_MS = 10_000;
/**
 * How long the choice is reevaluated after the addresses have changed. A new address is listed before it has passed
 * duplicate address detection, and before its routes exist.
 */
const RECHECK_MS = 10_000;
/** The number of lost addresses that the node would return to. */
const LOST_MAX = 8;

export interface AddressWatchHost {
  /** Moves the node. If this rejects, the watch retries. */
  readonly move: (to: HostInterface) => Promise<void>;
  /** Reports why other nodes cannot reach this one. It is called with undefined once the node is reachable again. */
  readonly cutOff: (why: string | undefined) => void;
  /** Writes a line to the log. */
  readonly report: (text: string) => void;
  readonly now: () => number;
  /** Returns the addresses of the members that this node knows. */
  readonly peers?: () => readonly string[];
  readonly host?: () => Host;
  /** Lists the machine's addresses, which is cheaper than `host`. */
  readonly listed?: () => Host['interfaces'];
}

export class AddressWatch implements AsyncDisposable {
  #config: NodeConfig;
  readonly #host: AddressWatchHost;
  readonly #startedAt: number;
  readonly #timer: NodeJS.Timeout;
  /**
   * The interface and IP version to return to. These are either the original ones or those with which the cluster was
   * discovered.
   */
  #home: HostInterface;
  /** The addresses that the node had to give up, oldest first. */
  #lost: readonly string[] = [];
  /** The addresses that the machine had when discovery chose a link-local one, because the peers are there. */
  #passedOver: readonly string[] = [];
  /** Whether the node has moved to its cluster's interface, after which it stops switching to better addresses. */
  #isSettled: boolean;
  #current: HostInterface;
  /** The time at which the machine lost the node's address. */
  #lostAt: number | undefined;
  #isLossReported = false;
  #seen = '';
  #changedAt = 0;
  #pendingCheck: Promise<void> | undefined;
  #failure = '';

  constructor(config: NodeConfig, host: AddressWatchHost) {
    this.#config = config;
    this.#host = host;
    this.#startedAt = host.now();
    this.#current = config.interface;
    this.#home = config.interface;
    this.#isSettled = config.interface.defaultAddress !== undefined;
    this.#timer = setInterval(() => void this.look(), POLL_INTERVAL_MS).unref();
  }

  /**
   * Moves the node to the given local address, which is on the network where mDNS discovered the cluster.
   * Returns false if `--interface` is set or the address cannot be used.
   */
  async goTo(address: string): Promise<boolean> {
    await this.#pendingCheck;
    const usable =
      this.#config.wantedInterface === undefined ? usableAddresses(this.#config, (this.#host.host ?? thisHost)()) : [];
    const found = usable.find((candidate) => candidate.address === address);
    if (found === undefined) return false;
    this.#isSettled = true;
    this.#home = found;
    this.#lost = [];
    this.#passedOver = isSelfAssigned(address) ? usable.map((other) => other.address) : [];
    const moving = this.#moveTo(
      { ...found, defaultAddress: this.#current.defaultAddress ?? this.#current.address },
      `the cluster was discovered on ${found.name}, where this machine has the address ${address}`,
    );
    const ended = moving.then(
      () => true,
      (error: Error) => {
        this.#host.report(
          `the cluster was discovered on ${found.name}, but the node cannot move there: ${error.message}`,
        );
        return false;
      },
    );
    this.#pendingCheck = ended.then(() => {
      this.#pendingCheck = undefined;
    });
    return await ended;
  }

  /** Stops watching, and resolves once no move is in progress. */
  async [Symbol.asyncDispose](): Promise<void> {
    clearInterval(this.#timer);
    await this.#pendingCheck;
  }

  look(): Promise<void> {
    this.#pendingCheck ??= this.#checkAddresses().finally(() => {
      this.#pendingCheck = undefined;
    });
    return this.#pendingCheck;
  }

  /**
   * Reevaluates the node's address. It does nothing unless the machine's addresses have changed recently, the node
   * is waiting for an address, or a failed move must be retried.
   */
  async #checkAddresses(): Promise<void> {
    const seen = this.#listAddresses();
    if (seen === undefined) return;
    const now = this.#host.now();
    if (seen !== this.#seen) this.#changedAt = now;
    this.#seen = seen;
    const isSettling = !this.#isSettled && now - this.#startedAt < SETTLING_MS;
    const isStable = now - this.#changedAt > RECHECK_MS && !isSettling;
    const hasProblem = this.#lostAt !== undefined || this.#failure !== '';
    if (isStable && !hasProblem) return;
    try {
      await this.#decide((this.#host.host ?? thisHost)(), isSettling);
      this.#failure = '';
    } catch (error) {
      const text = errorMessage(error);
      if (text !== this.#failure)
        this.#host.report(`this node cannot listen on its new address yet and will retry every second: ${text}`);
      this.#failure = text;
    }
  }

  /** Returns undefined if the addresses cannot be listed, as happens while the process has no free file descriptors. */
  #listAddresses(): string | undefined {
    const { host, listed = host === undefined ? networkInterfaces : () => host().interfaces } = this.#host;
    try {
      return JSON.stringify(listed());
    } catch {
      return undefined;
    }
  }

  async #decide(host: Host, isSettling: boolean): Promise<void> {
    const { name, address } = this.#current;
    const { wantedInterface, advertisedHost } = this.#config;
    const advertised = wantedInterface === undefined && advertisedHost && chooseInterface(advertisedHost, host);
    if (typeof advertised === 'object') {
      if (advertised.address !== address)
        await this.#moveTo(advertised, `${advertised.name} has the advertised address ${advertised.address}`);
      this.#config = { ...this.#config, wantedInterface: advertised.address };
      return;
    }
    if (isOnMachine(address, host)) {
      if (this.#lostAt !== undefined) this.#onReturn();
      const better = this.#findBetter(host, isSettling);
      if (better === undefined) return;
      await this.#moveTo(better, `${better.name} has the address ${better.address}`);
      if (isSettling && this.#lost.length === 0) this.#adoptHome(better);
      return;
    }
    const now = this.#host.now();
    this.#lostAt ??= now;
    const next = this.#next(host, now - this.#lostAt);
    if (next !== undefined) {
      const where = next.name === name ? address : `${address} of ${name}`;
      await this.#moveTo(next, `${next.name} has the address ${next.address} instead of ${where}`);
      this.#lost = [...this.#lost, address].slice(-LOST_MAX);
    } else if (!this.#isLossReported && now > this.#lostAt) {
      // The address may disappear briefly while a DHCP lease is being renewed.
      this.#isLossReported = true;
      const where = name === undefined ? 'this machine' : `the interface ${name}`;
      const text =
        name !== undefined && host.isDisconnected?.(name)
          ? `${where} is disconnected, so this node is unreachable: check its cable or wireless connection`
          : `${where} has lost the address ${address}: this node is unreachable until it has an address`;
      this.#host.report(text);
      this.#host.cutOff(text);
    }
  }

  #onReturn(): void {
    const { name, address } = this.#current;
    this.#lostAt = undefined;
    if (this.#isLossReported) {
      this.#host.cutOff(undefined);
      this.#host.report(`${name} has the address ${address} again`);
    }
    this.#isLossReported = false;
  }

  async #moveTo(to: HostInterface, why: string): Promise<void> {
    const { name, address, chosenBy, defaultAddress = this.#current.defaultAddress } = to;
    const next: HostInterface = { name, address, chosenBy, ...(defaultAddress !== undefined && { defaultAddress }) };
    await this.#host.move(next);
    const isUpgrade = isSameDevice(name, this.#home.name) && isSelfAssigned(this.#home.address);
    if (this.#current.chosenBy === 'loopback' || isUpgrade) this.#adoptHome(next);
    if (!isSelfAssigned(address)) this.#passedOver = [];
    if (this.#lost.includes(address)) this.#lost = this.#lost.slice(0, this.#lost.indexOf(address));
    this.#current = next;
    this.#lostAt = undefined;
    this.#isLossReported = false;
    this.#host.report(`${why}: this node has switched to that address`);
  }

  /** IPv6 does not replace a home on IPv4, even a link-local one, because DHCP may still provide an address. */
  #adoptHome(next: HostInterface): void {
    const { address, chosenBy } = this.#home;
    if (chosenBy === 'loopback' || isIPv6Address(address) || !isIPv6Address(next.address)) this.#home = next;
  }

  /** Returns the address that should replace the lost one. */
  #next(host: Host, lostMs: number): HostInterface | undefined {
    const { wantedInterface: option } = this.#config;
    const { name, address } = this.#current;
    const usable = option === undefined ? usableAddresses(this.#config, host) : namedAddress(option, host);
    const same = usable.find((found) => isSameDevice(found.name, name) && isSubstitute(found.address, address));
    return same ?? (lostMs >= FALL_BACK_AFTER_MS ? usable[0] : undefined);
  }

  #findBetter(host: Host, isSettling: boolean): HostInterface | undefined {
    const { chosenBy, name, address } = this.#current;
    const { wantedInterface: option } = this.#config;
    if (option !== undefined) {
      const [named] = namedAddress(option, host);
      if (named === undefined) return undefined;
      if (addressOrder(named.address) < addressOrder(address)) return named;
      const all = host.interfaces[option] ?? [];
      return this.#betterOnInterface(
        all.map((entry) => ({ ...named, address: entry.address })),
        host,
      );
    }
    const usable = usableAddresses(this.#config, host);
    const onInterface = this.#betterOnInterface(
      usable.filter((found) => isSameDevice(found.name, name) && !this.#passedOver.includes(found.address)),
      host,
    );
    if (onInterface !== undefined) return onInterface;
    const isAway = name !== this.#home.name;
    const atHome = usable.filter((found) => found.name === this.#home.name);
    const substitute = atHome.find((found) => isSubstitute(found.address, this.#home.address));
    const hasRegular = substitute !== undefined && !isSelfAssigned(substitute.address);
    const isSettledAtHome = !isAway && !isSettling;
    if (isSettledAtHome && hasRegular && !isSubstitute(address, this.#home.address)) return substitute;
    // With discovery, the peers may be on the link-local network. If they are not, discovery moves the node.
    const hasPeersHere = (): boolean =>
      this.#host.peers?.().some((peer) => peer !== address && isSelfAssigned(peer)) === true;
    const isLastResort =
      chosenBy === 'loopback' || (isSelfAssigned(address) && !followsPeers(this.#config) && !hasPeersHere());
    if (!isSettling && !isAway && !isLastResort) return undefined;
    const rank = usable.find((found) => found.address === address)?.rank ?? Number.POSITIVE_INFINITY;
    const home = isAway ? (substitute ?? atHome.find((found) => !isSelfAssigned(found.address))) : undefined;
    if (home !== undefined && (this.#isSettled || Math.floor(home.rank) <= Math.floor(rank))) return home;
    const [best] = usable;
    return best !== undefined && Math.floor(best.rank) < Math.floor(rank) ? best : undefined;
  }

  /** Returns an address of the same interface and IP version that the node has lost, or that is valid for longer. */
  #betterOnInterface(addresses: readonly HostInterface[], host: Host): HostInterface | undefined {
    const { address } = this.#current;
    const isTransient = (one: string): boolean => isSelfAssigned(one) || host.temporary?.includes(one) === true;
    const permanent = addresses.filter(
      (found) => found.address !== address && isSubstitute(found.address, address) && !isTransient(found.address),
    );
    const [returned] = this.#lost.flatMap((lost) => permanent.filter((found) => found.address === lost));
    return returned ?? (isTransient(address) ? permanent[0] : undefined);
  }
}

/** Treats an alias as its interface. avahi-autoipd puts the link-local address on an alias such as `eth0:avahi`. */
function isSameDevice(a: string | undefined, b: string | undefined): boolean {
  return a?.split(':')[0] === b?.split(':')[0];
}

/** Returns true if the peers that can reach `original` can probably also reach `address` on the same interface. */
function isSubstitute(address: string, original: string): boolean {
  return isIPv6Address(address) === isIPv6Address(original) && addressOrder(address) <= addressOrder(original);
}

/**
 * Returns the address of the interface specified by `--interface`, or an empty list if the option is an address rather
 * than a name.
 */
function namedAddress(option: string, host: Host): readonly HostInterface[] {
  const chosen = isIP(option) > 0 ? '' : chooseInterface(option, host);
  return typeof chosen === 'string' || isZoned(chosen.address) ? [] : [chosen];
}
