/**
 * A small network with one namespace per node. All nodes are attached to a bridge in a separate namespace, where the
 * test also runs. Moving ports to a second bridge and back partitions and heals the network, while the test can still
 * reach every node.
 */
import { execFileSync } from 'node:child_process';
import { skipWithout } from '../../peers/peer.ts';
import { removeAbandonedNamespaces } from '../../tools/leftovers.ts';

export const MIDDLE = '10.91.0.254';
/** The value of `--trusted-clients` for nodes that a test calls from the bridge's namespace. */
export const TEST_CLIENTS: string = `${MIDDLE}/32,${addressOf6(254)}/128`;
const MIDDLE_MAC = '02:00:0a:5b:00:fe';

/** Returns the reason that namespaces are unavailable on this machine, or false if they are available. */
export function skipWithoutNamespaces(): string | false {
  const missing = skipWithout('ip');
  if (missing !== false) return missing;
  return process.getuid?.() === 0 ? false : 'only root makes network namespaces';
}

/** Manages the namespaces from the outside. */
export class Namespaces implements Disposable {
  readonly #prefix: string = `funk${process.pid}`;
  readonly #names: string[] = [];

  /**
   * Creates namespaces for `count` nodes, and removes the partially built network on failure. In the `bare` state, each
   * namespace has a container bridge but is not connected yet, like a machine that is booting.
   */
  constructor(count: number, state: 'plugged' | 'bare' = 'plugged') {
    removeAbandonedNamespaces();
    try {
      const middle = this.#add('m');
      ip('netns', 'exec', middle, 'sh', '-c', 'echo 0 >/proc/sys/net/ipv4/ip_forward');
      ip('-n', middle, 'link', 'set', 'lo', 'up');
      for (const bridge of ['left', 'right']) {
        // With snooping enabled and no querier, multicast would stop after a few minutes.
        ip('-n', middle, 'link', 'add', bridge, 'type', 'bridge', 'mcast_snooping', '0');
        // Without a fixed address, the bridge uses the address of one of its ports. It would change when ports move,
        // and the nodes would lose contact with the test for a while.
        ip('-n', middle, 'link', 'set', bridge, 'address', MIDDLE_MAC);
        ip('-n', middle, 'link', 'set', bridge, 'up');
      }
      ip('-n', middle, 'address', 'add', `${MIDDLE}/24`, 'dev', 'left');
      for (let at = 1; at <= count; at++) {
        const namespace = this.#add(String(at));
        ip('-n', namespace, 'link', 'set', 'lo', 'up');
        if (state === 'plugged') connect(middle, namespace, at);
        else {
          ip('-n', namespace, 'link', 'add', 'docker0', 'type', 'bridge');
          ip('-n', namespace, 'address', 'add', '172.17.0.1/16', 'dev', 'docker0');
          ip('-n', namespace, 'link', 'set', 'docker0', 'up');
        }
      }
    } catch (error) {
      this[Symbol.dispose]();
      throw error;
    }
  }

  /** Adds an interface to the namespace, optionally with an address. */
  plug(at: number, address?: string): void {
    connect(this.middle, namespaceOf(this.#prefix, at), at, []);
    if (address !== undefined) this.readdress(at, undefined, address);
  }

  /** Deletes the interface along with its addresses. */
  unplug(at: number): void {
    ip('-n', namespaceOf(this.#prefix, at), 'link', 'delete', 'eth0');
  }

  /** Replaces an address on the namespace's interface, as a new DHCP lease does. */
  readdress(at: number, from: string | undefined, to: string): void {
    const namespace = namespaceOf(this.#prefix, at);
    const width = to.includes(':') ? 64 : 24;
    if (from !== undefined) ip('-n', namespace, 'address', 'delete', `${from}/${width}`, 'dev', 'eth0');
    // Skip duplicate address detection, because no other interface on this network has the address.
    ip('-n', namespace, 'address', 'add', `${to}/${width}`, 'dev', 'eth0', ...(width === 64 ? ['nodad'] : []));
  }

  /** The bridge's namespace, in which the test runs. */
  get middle(): string {
    return this.#names[0] as string;
  }

  /** The prefix that code inside the namespaces passes to {@link namespaceOf}. */
  get prefix(): string {
    return this.#prefix;
  }

  /** Kills any processes that are still running in the namespaces, and removes the namespaces. */
  [Symbol.dispose](): void {
    for (const name of this.#names.splice(0).reverse()) {
      for (const pid of ip('netns', 'pids', name).split('\n').filter(Boolean)) kill(Number(pid));
      ip('netns', 'delete', name);
    }
  }

  #add(suffix: string): string {
    const name = namespaceOf(this.#prefix, suffix);
    ip('netns', 'add', name);
    this.#names.push(name);
    return name;
  }
}

export function namespaceOf(prefix: string, at: number | string): string {
  return `${prefix}-${at}`;
}

export function addressOf(at: number): string {
  return `10.91.0.${at}`;
}

/**
 * Moves the given ports into a separate partition, where the test can still reach them but the other nodes cannot. Call
 * this from the bridge's namespace.
 */
export function split(minority: readonly number[]): void {
  for (const at of minority) ip('link', 'set', portOf(at), 'master', 'right');
  for (const at of minority) ip('route', 'replace', `${addressOf(at)}/32`, 'dev', 'right', 'src', MIDDLE);
}

export function heal(minority: readonly number[]): void {
  for (const at of minority) ip('link', 'set', portOf(at), 'master', 'left');
  for (const at of minority) ip('route', 'delete', `${addressOf(at)}/32`, 'dev', 'right');
}

export function addressOf6(at: number): string {
  return `fd00:91::${at}`;
}

/**
 * Replaces a namespace's IPv4 address with an IPv6 address. Call this from the bridge's namespace, so that it can reach
 * the new address.
 */
export function useIPv6Alone(prefix: string, at: number): void {
  ip('address', 'replace', `${addressOf6(254)}/64`, 'dev', 'left', 'nodad');
  ip('-n', namespaceOf(prefix, at), 'address', 'delete', `${addressOf(at)}/24`, 'dev', 'eth0');
  ip('-n', namespaceOf(prefix, at), 'address', 'add', `${addressOf6(at)}/64`, 'dev', 'eth0');
}

/**
 * Adds a second interface to a namespace. It is connected to an otherwise empty network and carries the default route.
 */
export function addOtherNetwork(prefix: string, at: number): void {
  const namespace = namespaceOf(prefix, at);
  ip('-n', namespace, 'link', 'add', 'eth1', 'type', 'veth', 'peer', 'name', 'far1');
  ip('-n', namespace, 'address', 'add', `10.92.0.${at}/24`, 'dev', 'eth1');
  for (const name of ['eth1', 'far1']) ip('-n', namespace, 'link', 'set', name, 'up');
  ip('-n', namespace, 'route', 'add', 'default', 'via', '10.92.0.254');
}

/**
 * Deletes a namespace's interface and recreates it with the same name and address, as a VPN or a bridge does when it
 * restarts.
 */
export function remakeInterface(prefix: string, at: number): void {
  const middle = namespaceOf(prefix, 'm');
  const namespace = namespaceOf(prefix, at);
  ip('-n', namespace, 'link', 'delete', 'eth0');
  connect(middle, namespace, at);
}

/**
 * Drops the packets that a namespace sends to the others (`output`) or receives from them (`input`), until
 * {@link reconnect} is called. Each namespace can have only one such rule at a time.
 */
export function cutOff(cut: {
  readonly prefix: string;
  readonly at: number;
  readonly hook: 'input' | 'output';
  readonly others: readonly number[];
}): void {
  const field = cut.hook === 'input' ? 'saddr' : 'daddr';
  const addresses = cut.others.map(addressOf).join(', ');
  const input = `table ip cut { chain c { type filter hook ${cut.hook} priority 0; ip ${field} { ${addresses} } drop; }; }`;
  execFileSync('ip', ['netns', 'exec', namespaceOf(cut.prefix, cut.at), 'nft', '-f', '-'], { input });
}

export function reconnect(prefix: string, at: number): void {
  execFileSync('ip', ['netns', 'exec', namespaceOf(prefix, at), 'nft', 'delete', 'table', 'ip', 'cut']);
}

function connect(middle: string, namespace: string, at: number, addresses = [addressOf(at)]): void {
  // A recreated interface keeps its MAC address, as a VPN or bridge interface does. Otherwise, peers would send to the
  // old address for 5 to 10 s.
  const mac = `02:00:0a:5b:01:${at.toString(16).padStart(2, '0')}`;
  ip(
    ...['-n', middle, 'link', 'add', portOf(at), 'type', 'veth'],
    ...['peer', 'name', 'eth0', 'address', mac, 'netns', namespace],
  );
  ip('-n', middle, 'link', 'set', portOf(at), 'master', 'left', 'up');
  for (const address of addresses) ip('-n', namespace, 'address', 'add', `${address}/24`, 'dev', 'eth0');
  ip('-n', namespace, 'link', 'set', 'eth0', 'up');
}

function portOf(at: number): string {
  return `port${at}`;
}

function ip(...args: readonly string[]): string {
  return execFileSync('ip', args, { encoding: 'utf8' });
}

function kill(pid: number): void {
  try {
    process.kill(pid, 'SIGKILL');
  } catch (error) {
    // The process has already exited.
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
  }
}
