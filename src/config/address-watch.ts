/**
 * Watches the machine's addresses while a node runs, and moves the node to another address when necessary.
 *
 * An address given with `--interface` is never replaced. Any other address is kept for as long as the machine has it,
 * with these exceptions:
 * - If loopback was chosen as a last resort, the node switches as soon as another address appears.
 * - During the first minute, and whenever the node is not on its original interface, it switches to a better address if
 *   there is one (IPv4 over IPv6, a physical interface over a tunnel).
 * - A node moves to the interface where mDNS discovers its peers.
 */
import { isIP } from 'node:net';
import { isIPv6Address } from '../base/ip-family.ts';
import { networkInterfaces } from 'node:os';
import { isZoned } from '../model/endpoint.ts';
import { errorMessage } from '../model/text/error-text.ts';
import type { NodeConfig } from './node-config.ts';
import { usableAddresses } from './peer-network.ts';
import { chooseInterface, type Host, type HostInterface, isOnMachine, thisHost } from './host-interface.ts';

const POLL_INTERVAL_MS = 1_000;
/**
 * How long after startup a node still switches to better addresses. A booting machine acquires its addresses one at a
 * time.
 */
const SETTLING_MS = 60_000;
/** How long to wait for an interface to regain an address before switching to another interface. */
const SWITCH_INTERFACE_AFTER_MS = 10_000;

export interface AddressWatchHost {
  /** Moves the node. If this rejects, the watch retries. */
  readonly move: (to: HostInterface) => Promise<void>;
  /** Reports why other nodes cannot reach this one. It is called with undefined once the node is reachable again. */
  readonly cutOff: (why: string | undefined) => void;
  /** Writes a line to the log. */
  readonly tell: (text: string) => void;
  readonly now: () => number;
  readonly host?: () => Host;
}

export class AddressWatch implements AsyncDisposable {
  readonly #config: NodeConfig;
  readonly #host: AddressWatchHost;
  readonly #startedAt: number;
  readonly #timer: NodeJS.Timeout;
  /** The interface to return to. This is either the original one or the one where the cluster was discovered. */
  #homeInterface: string | undefined;
  /** Whether the node has moved to its cluster's interface, after which it stops switching to better addresses. */
  #isSettled: boolean;
  #current: HostInterface;
  /** The time at which the machine lost the node's address. */
  #lostAt: number | undefined;
  #isLossReported = false;
  #seen = '';
  #pendingCheck: Promise<void> | undefined;
  #failure = '';

  constructor(config: NodeConfig, host: AddressWatchHost) {
    this.#config = config;
    this.#host = host;
    this.#startedAt = host.now();
    this.#current = config.interface;
    this.#homeInterface = config.interface.name;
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
    this.#homeInterface = found.name;
    const moving = this.#moveTo(
      { ...found, defaultAddress: this.#current.defaultAddress ?? this.#current.address },
      `the cluster was discovered on ${found.name}, where this machine has the address ${address}`,
    );
    const ended = moving.then(
      () => true,
      (error: Error) => {
        this.#host.tell(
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
   * Reevaluates the node's address. It does nothing unless the machine's addresses have changed, the node is waiting
   * for an address, or a failed move must be retried.
   */
  async #checkAddresses(): Promise<void> {
    const seen = this.#host.host === undefined ? JSON.stringify(networkInterfaces()) : '';
    const isSettling = !this.#isSettled && this.#host.now() - this.#startedAt < SETTLING_MS;
    if (seen !== '' && seen === this.#seen && !isSettling && this.#lostAt === undefined && this.#failure === '') return;
    this.#seen = seen;
    try {
      await this.#decide((this.#host.host ?? thisHost)(), isSettling);
      this.#failure = '';
    } catch (error) {
      const text = errorMessage(error);
      if (text !== this.#failure)
        this.#host.tell(`this node cannot listen on its new address yet and will retry every second: ${text}`);
      this.#failure = text;
    }
  }

  async #decide(host: Host, isSettling: boolean): Promise<void> {
    const { name, address } = this.#current;
    if (isOnMachine(address, host)) {
      if (this.#lostAt !== undefined) this.#onReturn();
      const better = this.#findBetter(host, isSettling);
      if (better !== undefined) await this.#moveTo(better, `${better.name} has the address ${better.address}`);
      return;
    }
    const now = this.#host.now();
    this.#lostAt ??= now;
    const next = this.#next(host, now - this.#lostAt);
    if (next !== undefined) {
      const where = next.name === name ? address : `${address} of ${name}`;
      await this.#moveTo(next, `${next.name} has the address ${next.address} instead of ${where}`);
    } else if (!this.#isLossReported && now > this.#lostAt) {
      // The address may disappear briefly while a DHCP lease is being renewed.
      this.#isLossReported = true;
      const text = `${name ?? 'this machine'} has lost the address ${address}: this node is unreachable until it has an address`;
      this.#host.tell(text);
      this.#host.cutOff(text);
    }
  }

  #onReturn(): void {
    const { name, address } = this.#current;
    this.#lostAt = undefined;
    if (this.#isLossReported) {
      this.#host.cutOff(undefined);
      this.#host.tell(`${name} has the address ${address} again`);
    }
    this.#isLossReported = false;
  }

  async #moveTo(to: HostInterface, why: string): Promise<void> {
    const { name, address, chosenBy, defaultAddress = this.#current.defaultAddress } = to;
    const next: HostInterface = { name, address, chosenBy, ...(defaultAddress !== undefined && { defaultAddress }) };
    await this.#host.move(next);
    if (this.#current.chosenBy === 'loopback') this.#homeInterface = name;
    this.#current = next;
    this.#lostAt = undefined;
    this.#isLossReported = false;
    this.#host.tell(`${why}: this node has switched to that address`);
  }

  /** Returns the address that should replace the lost one. */
  #next(host: Host, lostMs: number): HostInterface | undefined {
    const { wantedInterface: option } = this.#config;
    const { name, address } = this.#current;
    const usable = option === undefined ? usableAddresses(this.#config, host) : namedAddress(option, host);
    const same = usable.find((found) => found.name === name && isIPv6Address(found.address) === isIPv6Address(address));
    return same ?? (lostMs >= SWITCH_INTERFACE_AFTER_MS ? usable[0] : undefined);
  }

  #findBetter(host: Host, isSettling: boolean): HostInterface | undefined {
    const { chosenBy, name, address } = this.#current;
    const { wantedInterface: option } = this.#config;
    if (option !== undefined) {
      const [named] = namedAddress(option, host);
      return named !== undefined && isIPv6Address(address) && !isIPv6Address(named.address) ? named : undefined;
    }
    const isAway = name !== this.#homeInterface;
    if (!isSettling && !isAway && chosenBy !== 'loopback') return undefined;
    const usable = usableAddresses(this.#config, host);
    const rank = usable.find((found) => found.address === address)?.rank ?? Number.POSITIVE_INFINITY;
    const home = isAway ? usable.find((found) => found.name === this.#homeInterface) : undefined;
    if (home !== undefined && (this.#isSettled || Math.floor(home.rank) <= Math.floor(rank))) return home;
    const [best] = usable;
    return best !== undefined && Math.floor(best.rank) < Math.floor(rank) ? best : undefined;
  }
}

/**
 * Returns the address of the interface specified by `--interface`, or an empty list if the option is an address rather
 * than a name.
 */
function namedAddress(option: string, host: Host): readonly HostInterface[] {
  const chosen = isIP(option) > 0 ? '' : chooseInterface(option, host);
  return typeof chosen === 'string' || isZoned(chosen.address) ? [] : [chosen];
}
