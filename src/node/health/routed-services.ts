/** Finds the shard owners that do not publish a service whose requests are routed to them. */
import { endpointTag } from '../../model/node/cluster-source.ts';
import { type MissingEndpoint, parseHealthReport } from '../../model/health/health-report.ts';
import type { RoutingStats } from '../../model/node/node-stats.ts';
import type { MemberView, NodeView } from '../../model/node/node-view.ts';
import { TAG_HEALTH } from '../../model/gossip/tags.ts';

/** How long a failed request counts as evidence that a service is routed to a node. */
const FAILURE_MEMORY_MS = 300_000;

export class RoutedServices {
  /** For each service and destination, the errors so far, and when a request last found no endpoint there. */
  #failures: Map<string, { readonly errors: number; readonly at: number }> = new Map();

  /** Returns the services that this node's routers need on these peers if they own shards, but do not find. */
  findMissing(view: NodeView, routing: RoutingStats, peers: readonly MemberView[], now: number): MissingEndpoint[] {
    this.#recordFailures(routing, now);
    // Placement rules can give each service its own nodes. Without them, any shard can move to any owner.
    const { pins = [], avoided = [] } = view.shardSettings ?? {};
    const isNeededEverywhere = pins.length === 0 && avoided.length === 0;
    const hasFailed = (service: string, node: string): boolean =>
      now - (this.#failures.get(`${service} ${node}`)?.at ?? Number.NEGATIVE_INFINITY) < FAILURE_MEMORY_MS;
    const running = peers.filter(
      ({ name, status, tagsComplete }) => name !== view.id && status === 'alive' && tagsComplete,
    );
    return (routing.services ?? []).flatMap((service) =>
      running
        .filter(({ name, tags }) => !tags.has(endpointTag(service)) && (isNeededEverywhere || hasFailed(service, name)))
        .map(({ name }) => ({ node: name, service })),
    );
  }

  #recordFailures({ troubles = [] }: RoutingStats, now: number): void {
    const before = this.#failures;
    this.#failures = new Map();
    for (const { service, destination, errors, lastError } of troubles) {
      const key = `${service} ${destination}`;
      const known = before.get(key) ?? { errors: 0, at: Number.NEGATIVE_INFINITY };
      const isNew = errors > known.errors && lastError === 'no-endpoint';
      this.#failures.set(key, { errors, at: isNew ? now : known.at });
    }
  }
}

/**
 * Returns the services that other nodes miss on this one. Repeating them puts the problem in this node's log, although
 * its application may have failed before it created a router.
 */
export function missedByOthers({ id, members }: NodeView): MissingEndpoint[] {
  const ownTags = members.find(({ name }) => name === id)?.tags;
  return members
    .filter(({ name, status, tags }) => name !== id && status === 'alive' && tags.has(TAG_HEALTH))
    .flatMap(({ tags }) => parseHealthReport(tags.get(TAG_HEALTH) ?? '').noEndpoint)
    .filter(({ node, service }) => node === id && ownTags?.has(endpointTag(service)) === false);
}
