/** The benchmark's LAN, on which each host is a network namespace with the kernel's defaults. */
import { execFileSync } from 'node:child_process';
import { Lan } from '../../test/e2e/support/lan.ts';
import { addressOf, namespaceOf } from '../../test/e2e/support/network-namespaces.ts';

/** The address from which the benchmark calls the members. */
export const CLIENT: string = addressOf(253);

export class Hosts extends Lan {
  readonly numbers: readonly number[];

  /** Connects this process's own namespace to the LAN, and counts the UDP packets that hosts send from `ports`. */
  constructor(count: number, ports: readonly number[]) {
    super(count);
    this.numbers = Array.from({ length: count }, (_, index) => index + 1);
    const { middle } = this.namespaces;
    ip('link', 'add', 'eth0', 'type', 'veth', 'peer', 'name', 'client', 'netns', middle);
    ip('-n', middle, 'link', 'set', 'client', 'master', 'left', 'up');
    ip('address', 'add', `${CLIENT}/24`, 'dev', 'eth0');
    ip('link', 'set', 'eth0', 'up');
    const rules = ports.map((port) => `udp sport ${port} counter;`).join(' ');
    ip(
      'netns',
      'exec',
      middle,
      'nft',
      `table bridge lan { chain c { type filter hook prerouting priority 0; ${rules} }; }`,
    );
  }

  packetsFrom(port: number): number {
    const rules = ip('netns', 'exec', this.namespaces.middle, 'nft', 'list ruleset');
    return Number(new RegExp(`sport ${port} counter packets (\\d+)`).exec(rules)?.[1]);
  }

  /** Makes a host silent, as if its cable were pulled, but without telling its kernel. */
  setPlugged(at: number, isPlugged: boolean): void {
    const link = isPlugged ? ['master', 'left'] : ['nomaster'];
    ip('-n', this.namespaces.middle, 'link', 'set', `port${at}`, ...link);
    if (isPlugged)
      for (const other of this.numbers) ip('-n', namespaceOf(this.namespaces.prefix, other), 'neigh', 'flush', 'all');
  }
}

function ip(...args: readonly string[]): string {
  return execFileSync('ip', args, { encoding: 'utf8' });
}
