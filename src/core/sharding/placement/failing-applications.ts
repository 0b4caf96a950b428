/**
 * Places shards according to the health of the nodes' applications, which the nodes publish in their tags. A node whose
 * application is failing gives up its shards as if it were drained. If most applications fail at the same time, they
 * probably have a common cause, such as a database outage, so their shards stay in place.
 */
import type { NodeId } from '../../../model/ids.ts';
import type { Owner } from '../../../model/shards/shard-map.ts';
import type { Candidates } from '../leases/grants.ts';
import { keyOf } from '../leases/holders.ts';
import type { FailingApplications } from '../messages.ts';
import type { NodeTraits } from './targets.ts';

/** Applications that failed together recover one at a time, so the slowest ones keep their shards for this long. */
const RECOVERY_MS = 30_000;

export class ApplicationHealth {
  #sparedUntil: number = Number.NEGATIVE_INFINITY;
  #spared: FailingApplications | undefined;

  /** Set while most applications are failing and their shards are being left in place. */
  get spared(): FailingApplications | undefined {
    return this.#spared;
  }

  /** Returns the candidates for the next map, excluding those whose applications are failing. */
  filterCandidates(
    candidates: Candidates,
    owners: readonly Owner[],
    traits: ReadonlyMap<NodeId, NodeTraits>,
    now: number,
  ): Candidates {
    const { eligible, statuses, nextChangeAt } = candidates;
    const stateOf = (node: NodeId): NodeTraits['application'] => traits.get(node)?.application;
    const absent = eligible.filter(({ node }) => stateOf(node) === 'down' || stateOf(node) === 'starting');
    const owned = new Set(owners.map(keyOf));
    // An application that has never been healthy and does not own any shards does not indicate a common failure, so do
    // not count it.
    const counted = eligible.filter((pair) => stateOf(pair.node) !== 'starting' || owned.has(keyOf(pair)));
    // Also count applications that have only started to fail, because when several fail together, one is always
    // declared down first.
    const failing = counted.filter(({ node }) => stateOf(node) !== undefined).length;
    if (absent.length > 0 && counted.length > 1 && failing * 2 > counted.length) {
      this.#sparedUntil = now + RECOVERY_MS;
      this.#spared ??= { failing, of: counted.length };
    }
    if (absent.length === 0 || now >= this.#sparedUntil) this.#spared = undefined;
    const isSpared = this.#spared !== undefined;
    const nodes = new Set(absent.map(({ node }) => node));
    const left = eligible.filter((pair) => !nodes.has(pair.node) || (isSpared && owned.has(keyOf(pair))));
    if (absent.length === 0 || left.length === 0) return candidates;
    return {
      eligible: left,
      statuses: statuses.map((status, at) =>
        !isSpared && status === 'candidate' && nodes.has((owners[at] as Owner).node) ? 'leaving' : status,
      ),
      nextChangeAt: isSpared ? Math.min(nextChangeAt, this.#sparedUntil) : nextChangeAt,
    };
  }
}
