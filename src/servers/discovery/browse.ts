/** Searches for mDNS services for a limited time. This is used by `funkctl`. */
import { sleep } from '../../api/abortable.ts';
import type { Random } from '../../base/random.ts';
import { SYSTEM_TIMERS } from '../../io/system-timers.ts';
import type { MdnsInterface, InterfaceScope } from './links.ts';
import { MdnsLinks, type MoveOffer } from './mdns-links.ts';
import { parseInstanceLabel, SERVICE_TYPE, type ServiceKind } from './records.ts';
import { Schedule } from './schedule.ts';
import { type FoundService, ServiceTable } from './service-table.ts';

export interface BrowseOptions {
  readonly interface: MdnsInterface;
  /** The interfaces to search on. By default, only the interface that has the given address is used. */
  readonly reach?: InterfaceScope;
  readonly forMs: number;
  readonly random: Random;
  /** Restricts the search to this cluster. By default, services of all clusters are returned. */
  readonly clusterName?: string;
  /** Restricts the search to this kind of service. Requires `clusterName`. */
  readonly kind?: ServiceKind;
  /** Invites nodes that have no peers yet to move to a network that they share with this machine. */
  readonly offer?: MoveOffer | undefined;
  /** Return true to end the search early. */
  readonly isEnough?: (found: readonly FoundService[]) => boolean;
  readonly signal?: AbortSignal;
}

/**
 * Returns the services that respond within `forMs`, sorted by instance name. Rejects with `DiscoveryError` if mDNS is
 * unavailable. If aborted, resolves with the services found so far.
 */
export async function browse(options: BrowseOptions): Promise<FoundService[]> {
  const table = new ServiceTable(() => true);
  const found = (): FoundService[] =>
    table
      .found()
      .filter((service) => isWanted(service, options))
      .sort(byInstance);
  const enough = new AbortController();
  let schedule = new Schedule(options.random, performance.now());
  const links = await MdnsLinks.open({
    on: options.interface,
    reach: options.reach ?? 'own interface',
    listener: {
      onQuery: () => undefined,
      onResponse: (records) => {
        table.take(records, performance.now());
        if (options.isEnough?.(found()) === true) enough.abort();
      },
      onWarning: () => undefined,
      onLink: () => {
        schedule = new Schedule(options.random, performance.now());
      },
    },
  });
  try {
    await queryUntil(links, table, () => schedule, options, enough.signal);
    return found();
  } finally {
    await links.close();
  }
}

async function queryUntil(
  links: MdnsLinks,
  table: ServiceTable,
  scheduleNow: () => Schedule,
  { forMs, offer, signal }: BrowseOptions,
  enough: AbortSignal,
): Promise<void> {
  const endsAt = performance.now() + forMs;
  const isOver = (): boolean => performance.now() >= endsAt || enough.aborted || signal?.aborted === true;
  while (!isOver()) {
    const schedule = scheduleNow();
    if (schedule.takeQuery(performance.now())) {
      const details = table.unresolved().map((label) => ({ name: `${label}.${SERVICE_TYPE}`, type: 'SRV' }));
      links.query([{ name: SERVICE_TYPE, type: 'PTR' }, ...details.slice(0, 8)], undefined, offer);
    }
    schedule.takeSearched(performance.now());
    // Wake up at least once a second to pick up new links.
    const waitMs = Math.min(endsAt - performance.now(), schedule.next() - performance.now(), 1_000);
    await sleep(Math.max(1, waitMs), signal, SYSTEM_TIMERS, enough).catch(() => undefined);
  }
}

function isWanted(service: FoundService, { clusterName, kind }: BrowseOptions): boolean {
  if (clusterName === undefined) return true;
  const owner = parseInstanceLabel(service.instance, clusterName, service.text);
  return owner !== undefined && (kind === undefined || owner.kind === kind);
}

function byInstance(a: FoundService, b: FoundService): number {
  return a.instance < b.instance ? -1 : 1;
}
