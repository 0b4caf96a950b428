/**
 * Chooses a node's address at startup. A machine that is still booting may not have one yet, in which case the node
 * waits.
 */
import { isIP } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { type IpNetwork, isHostIn } from '../wire/memberlist/network.ts';
import { ConfigError } from './config-error.ts';
import { withInterface } from './options/endpoints.ts';
import {
  candidates,
  chooseInterface,
  type Host,
  type HostInterface,
  isOnPhysicalInterface,
  PENDING_INTERFACE,
  thisHost,
  describeUnreadyInterfaces,
} from './host-interface.ts';
import { formatExactDuration } from '../model/text/durations.ts';
import type { NodeConfig } from './resolved-config.ts';

/** How long to wait for a network interface to get an address before falling back to a tunnel or loopback. */
export const ADDRESS_TIMEOUT_MS = 60_000;
const POLL_INTERVAL_MS = 500;
/** The interval between log messages while waiting. */
const LOG_EVERY_MS = 60_000;

export interface AddressWait {
  /** Aborts the wait with the signal's reason. */
  readonly signal: AbortSignal;
  /** Writes a line to the log. */
  readonly report: (text: string) => void;
  readonly host?: () => Host;
  readonly pollIntervalMs?: number;
  readonly timeoutMs?: number;
}

/**
 * Returns the address to use given the machine's current state. A VPN's interface can appear at any time, so it returns
 * an error message only if `option` can never match.
 */
export function firstInterface(
  option: string | undefined,
  host: Host,
  networks: readonly IpNetwork[],
): HostInterface | string {
  if (option === undefined) {
    const allowed = candidates(host).find(({ address }) => isAllowed(address, networks));
    if (allowed !== undefined) return withoutRank(allowed);
    return describeUnreadyInterfaces(host).length > 0 ? PENDING_INTERFACE : chooseInterface(undefined, host);
  }
  if (isIP(option) === 0 && describeUnreadyInterfaces(host, option).length > 0) return PENDING_INTERFACE;
  const chosen = chooseInterface(option, host);
  return typeof chosen === 'string' && mayAppear(option, host) ? PENDING_INTERFACE : chosen;
}

/**
 * Throws {@link ConfigError} if nothing on the machine suggests that the given interface or address will appear. A check
 * of the settings reports this as the typo that it probably is, although a node would wait first.
 */
export function requireKnownInterface(config: NodeConfig, host: Host = thisHost()): void {
  const option = config.wantedInterface;
  if (option === undefined || (isIP(option) > 0 && describeUnreadyInterfaces(host).length > 0)) return;
  searchForAddress(config, host, true);
}

/**
 * Resolves with the settings, with the node's address filled in. It resolves immediately if the machine has an address
 * that other machines can probably reach. Rejects with {@link ConfigError} if the address or interface given by
 * `--interface` does not appear in time.
 */
export async function withAddress(config: NodeConfig, wait: AddressWait): Promise<NodeConfig> {
  const { signal, report, host = thisHost, pollIntervalMs = POLL_INTERVAL_MS, timeoutMs = ADDRESS_TIMEOUT_MS } = wait;
  const startedAt = performance.now();
  let loggedAt = Number.NEGATIVE_INFINITY;
  for (;;) {
    signal.throwIfAborted();
    const waitedMs = performance.now() - startedAt;
    const search = searchForAddress(config, host(), waitedMs >= timeoutMs);
    if (search.chosen !== undefined) {
      const { name, address, chosenBy } = search.chosen;
      if (chosenBy === 'loopback') {
        const outcome = `this node will use ${address} until an address is available, and no other machine can reach it`;
        report(`${search.lacks}: ${outcome}${search.advice ?? ''}`);
      } else if (loggedAt > 0) report(`${name} now has the address ${address}: starting this node on that address`);
      return withInterface(config, search.chosen);
    }
    if (performance.now() - loggedAt >= LOG_EVERY_MS) {
      const leftS = Math.max(1, Math.round((timeoutMs - waitedMs) / 1_000));
      report(`${search.lacks}: ${search.plan?.(leftS) ?? 'this node will start as soon as an address is available'}`);
      loggedAt = performance.now();
    }
    await sleep(pollIntervalMs, undefined, { signal }).catch(() => undefined);
  }
}

interface AddressSearch {
  /** The chosen interface, or undefined to keep waiting. */
  readonly chosen?: HostInterface;
  readonly lacks: string;
  /**
   * Describes what the node will do if nothing changes within the given number of seconds. If undefined, the node keeps
   * waiting.
   */
  readonly plan?: (leftS: number) => string;
  /** Advice for the operator if the node falls back to loopback. */
  readonly advice?: string;
}

function searchForAddress(
  { wantedInterface: option, networksAllowed }: NodeConfig,
  host: Host,
  isTimedOut: boolean,
): AddressSearch {
  if (option === undefined) {
    const best = candidates(host).find(({ address }) => isAllowed(address, networksAllowed));
    const unreadyInterfaces = describeUnreadyInterfaces(host).join(', ');
    const lacks = unreadyInterfaces === '' ? 'this machine has no network interface' : unreadyInterfaces;
    if (best === undefined) return { lacks: `${lacks}, and there is no address in the allowed networks` };
    if (unreadyInterfaces === '') return { chosen: withoutRank(best), lacks };
    if (isOnPhysicalInterface(best) || isTimedOut)
      return { chosen: withoutRank(best), lacks, advice: ': check the network cable and DHCP' };
    return {
      lacks,
      plan: (leftS) =>
        `this node will start as soon as an address is available, or in ${formatExactDuration(leftS * 1_000)} on ${best.address}`,
    };
  }
  const [lacking] = isIP(option) === 0 ? describeUnreadyInterfaces(host, option) : [];
  if (lacking !== undefined) return { lacks: lacking };
  const chosen = chooseInterface(option, host);
  if (typeof chosen !== 'string') return { chosen, lacks: '' };
  const lacks = `no interface matches ${option}; ${chosen}`;
  if (isTimedOut) throw new ConfigError([`interface: ${lacks}`]);
  return {
    lacks,
    plan: (leftS) => `this node will wait ${formatExactDuration(leftS * 1_000)} for it, then stop (exit code 78)`,
  };
}

function isAllowed(address: string, networks: readonly IpNetwork[]): boolean {
  return networks.length === 0 || isHostIn(address, networks);
}

/** Returns false for the addresses that no interface can have, and for the machine's own name. */
function mayAppear(option: string, host: Host): boolean {
  return !/^(?:0\.0\.0\.0|::|255\.255\.255\.255)$/.test(option) && host.isOwnName?.(option) !== true;
}

function withoutRank({ name, address, chosenBy }: HostInterface): HostInterface {
  return { name, address, chosenBy };
}
