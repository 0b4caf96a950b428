/**
 * Collects the vitals (health metrics) of the members that are displayed in the console. All open pages share one cache
 * and one request budget, so the cost does not grow with the cluster size or the number of viewers. There is no
 * background polling: members are queried only when a page requests their vitals.
 */
import { type VitalsMessage, type Vitals, VITALS_NAMES_MAX, parseVitals } from './view/vitals.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import type { Member } from '../../model/gossip/member.ts';
import { TAG_FEATURES, TAG_ROLE } from '../../model/gossip/tags.ts';

/** The sustained rate and burst size for requests to other members. */
const REQUESTS_PER_SECOND = 2;
const BUDGET_MAX = 4 * VITALS_NAMES_MAX;
/** A call to the management port counts as this many requests against the budget. */
const STATUS_COST = 4;
/** The minimum interval between requests to one member. If a page shows many members, they are queried in turn. */
const FRESH_MS = 4_000;
const TURN_MS = 900;
/** Responses older than this are discarded. */
const CACHE_TTL_MS = 120_000;
/** The maximum number of concurrent requests, so that TLS handshakes do not stall the node. */
const CONCURRENCY_MAX = 6;
/** The time limit for one round of queries. Any remaining members are queried on the page's next request. */
const ROUND_MS = 1_500;

export interface VitalsDependencies {
  readonly handle: NodeHandle;
  /** Reads the vitals of this node or another member. Never rejects. */
  readonly read: (member: Member) => Promise<unknown>;
}

/**
 * Fetches a member's `funk.v1.Status`, as a fallback when its HTTP port is unreachable. Never rejects, and resolves
 * with undefined if there is no response.
 */
export type FetchStatus = (name: string) => Promise<Readonly<Record<string, unknown>> | undefined>;

export class MemberVitals {
  readonly #dependencies: VitalsDependencies;
  readonly #known: Map<string, { readonly at: number; readonly vitals: Promise<Vitals | null> }> = new Map();
  #budget = BUDGET_MAX;
  #budgetAt = Number.NEGATIVE_INFINITY;

  constructor(dependencies: VitalsDependencies) {
    this.#dependencies = dependencies;
  }

  async collect(names: readonly string[], fetchStatus: FetchStatus): Promise<VitalsMessage> {
    const { handle } = this.#dependencies;
    const now = handle.now();
    this.#refillAndExpire(now);
    const wanted = new Set(names.slice(0, VITALS_NAMES_MAX));
    const members = handle.view().members.filter(({ name }) => wanted.has(name));
    const ageOf = ({ name }: Member): number => now - (this.#known.get(name)?.at ?? now - CACHE_TTL_MS);
    const queue = members.filter(canReportVitals).sort((a, b) => ageOf(b) - ageOf(a));
    const freshMs = Math.max(FRESH_MS, queue.length * TURN_MS);
    const fetchInTurn = async (): Promise<void> => {
      for (let member = queue.shift(); member !== undefined; member = queue.shift()) {
        if (this.#budget < 1 || handle.now() - now > ROUND_MS) return;
        if (ageOf(member) < freshMs) continue;
        const vitals = this.#fetch(member, fetchStatus);
        this.#known.set(member.name, { at: now, vitals });
        await vitals;
      }
    };
    await Promise.all(Array.from({ length: CONCURRENCY_MAX }, fetchInTurn));
    const results: [string, Vitals | null][] = [];
    for (const member of members) {
      const vitals = canReportVitals(member) ? await this.#known.get(member.name)?.vitals : null;
      if (vitals !== undefined) results.push([member.name, vitals]);
    }
    return { members: results };
  }

  #refillAndExpire(now: number): void {
    this.#budget = Math.min(BUDGET_MAX, this.#budget + ((now - this.#budgetAt) / 1_000) * REQUESTS_PER_SECOND);
    this.#budgetAt = now;
    for (const [name, { at }] of this.#known) if (now - at >= CACHE_TTL_MS) this.#known.delete(name);
  }

  async #fetch(member: Member, fetchStatus: FetchStatus): Promise<Vitals | null> {
    this.#budget -= 1;
    const vitals = parseVitals(await this.#dependencies.read(member));
    if (vitals !== null) return vitals;
    this.#budget -= STATUS_COST;
    const { version, loopDelayMs, holdsLease, certificateEndsInMs } = (await fetchStatus(member.name)) ?? {};
    return parseVitals({
      version,
      loopDelayMs,
      ...(member.tags.get(TAG_ROLE) !== 'non-member' && { holdsLease }),
      ...(certificateEndsInMs !== 0 && { certificateLeftMs: certificateEndsInMs }),
    });
  }
}

/** Serf agents cannot report vitals, and are recognized by their missing features tag. */
function canReportVitals({ status, tags }: Member): boolean {
  return status === 'alive' && tags.has(TAG_FEATURES);
}
