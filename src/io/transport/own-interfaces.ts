/** Tests addresses against this machine's interfaces, which are read at most once a second. */
import { networkInterfaces } from 'node:os';
import { type IpNetwork, isHostIn, parseNetwork } from '../../wire/memberlist/network.ts';

const CACHED_MS = 1_000;

export class OwnInterfaces {
  #addresses: readonly string[] = [];
  #subnets: readonly IpNetwork[] = [];
  #readAt: number = Number.NEGATIVE_INFINITY;

  /** Returns true if the host is an address of this machine. */
  has(host: string): boolean {
    this.#refresh();
    return this.#addresses.includes(host.replace(/%.*/, ''));
  }

  /** Returns true if the host is in the subnet of one of the interfaces. */
  isOnLink(host: string): boolean {
    this.#refresh();
    return isHostIn(host, this.#subnets);
  }

  #refresh(): void {
    const now = performance.now();
    if (now - this.#readAt < CACHED_MS) return;
    this.#readAt = now;
    try {
      const entries = Object.values(networkInterfaces()).flatMap((list) => list ?? []);
      this.#addresses = entries.map(({ address }) => address);
      this.#subnets = entries.flatMap(({ cidr }) => parseNetwork(cidr ?? '') ?? []);
    } catch {
      // Listing the interfaces needs a file descriptor. Without one, the previous list is the best that is known.
    }
  }
}
