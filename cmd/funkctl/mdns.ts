/** Searches with mDNS on the interface given by `--interface`, or on all interfaces by default. */
import type { Endpoint } from '../../src/model/endpoint.ts';
import { errorMessage } from '../../src/model/text/error-text.ts';
import { browse } from '../../src/servers/discovery/browse.ts';
import { announcedCluster, parseInstanceLabel } from '../../src/servers/discovery/records.ts';
import type { FoundService } from '../../src/servers/discovery/service-table.ts';
import { chooseInterface, type HostInterface, thisHost } from '../../src/config/host-interface.ts';
import { EXIT_REFUSED, EXIT_USAGE, ExitError } from './exit-codes.ts';
import type { GlobalOptions } from './options.ts';

export interface SearchOptions {
  readonly forMs: number;
  /** What to search for: the management endpoints of one cluster, or all services. */
  readonly wanted: { readonly clusterName: string } | 'everything';
  /** When to stop searching. `first` stops at the first result. */
  readonly until: 'first' | 'timeout';
}

/** Returns the services found, sorted by instance name. Rejects only if mDNS fails on every interface. */
export async function searchMdns(
  options: GlobalOptions,
  { forMs, wanted, until }: SearchOptions,
): Promise<readonly FoundService[]> {
  const enough = new AbortController();
  const searches = interfacesFor(options).map((on) =>
    browse({
      interface: on,
      // Unlike a node, funkctl does not have to be reachable at a single address, so it can use nodes on any network
      // link.
      reach: options.interface === undefined ? 'every interface' : 'own interface',
      forMs,
      random: { next: () => Math.random() },
      signal: enough.signal,
      ...(wanted === 'everything' ? {} : { clusterName: wanted.clusterName, kind: 'mgmt' as const }),
      isEnough: (found) => {
        if (until === 'first' && found.length > 0) enough.abort();
        return enough.signal.aborted;
      },
    }),
  );
  const results = await Promise.allSettled(searches);
  const found = results.flatMap((result) => (result.status === 'fulfilled' ? result.value : []));
  const failure = results.find((result) => result.status === 'rejected');
  if (failure !== undefined && results.every((result) => result.status === 'rejected')) {
    throw new ExitError(EXIT_REFUSED, `mDNS cannot be used: ${errorMessage(failure.reason)}`, {
      cause: failure.reason,
    });
  }
  const byInstance = new Map(found.map((service) => [service.instance, service]));
  return [...byInstance.values()].sort((a, b) => (a.instance < b.instance ? -1 : 1));
}

/** Returns the management endpoints that respond within `forMs`, each with the name of its cluster. */
export async function searchClusters(
  options: GlobalOptions,
  forMs: number,
): Promise<readonly { readonly clusterName: string; readonly endpoint: Endpoint }[]> {
  const found = await searchMdns(options, { forMs, wanted: 'everything', until: 'timeout' });
  return found.flatMap(({ instance, text, endpoint }) => {
    const clusterName = announcedCluster(text) ?? '';
    return parseInstanceLabel(instance, clusterName, text)?.kind === 'mgmt' ? [{ clusterName, endpoint }] : [];
  });
}

function interfacesFor(options: GlobalOptions): readonly HostInterface[] {
  const host = thisHost();
  const chosen = chooseInterface(options.interface, host);
  if (typeof chosen === 'string') throw new ExitError(EXIT_USAGE, `--interface ${options.interface ?? ''}: ${chosen}`);
  if (options.interface !== undefined) return [chosen];
  // Also search on loopback, because test nodes often listen only there.
  const loopback = chooseInterface('127.0.0.1', host);
  return typeof loopback === 'string' || loopback.address === chosen.address ? [chosen] : [chosen, loopback];
}
