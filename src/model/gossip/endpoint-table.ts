/**
 * Tracks a cluster's published endpoints as a table and as a stream of changes. A new subscriber first receives the
 * current endpoints.
 */
import type { SeenMember } from '../node/cluster-source.ts';
import { parseEndpointTag, sameEndpoint, type Endpoint } from '../endpoint.ts';
import { isPresent } from './member.ts';
import type { NodeEvent } from '../node/node-event.ts';

export interface EndpointChange {
  readonly change: 'added' | 'changed' | 'removed';
  /** The node that publishes the endpoint. */
  readonly node: string;
  /** The endpoint's tag name, in the form `ep.<name>`. */
  readonly name: string;
  /** The new value, or the last value if the endpoint was removed. */
  readonly endpoint: Endpoint;
}

/** Returns the `ep.*` tags of all running members as additions, sorted by member and name. */
export function currentEndpoints(members: readonly SeenMember[]): EndpointChange[] {
  const found: EndpointChange[] = [];
  for (const member of members) {
    if (!isPresent(member)) continue;
    for (const [name, value] of [...member.tags].sort(([a], [b]) => (a < b ? -1 : 1))) {
      const endpoint = name.startsWith('ep.') ? parseEndpointTag(value, member.address.host) : undefined;
      if (endpoint !== undefined) found.push({ change: 'added', node: member.name, name, endpoint });
    }
  }
  return found;
}

/** Converts a node's `endpointChanged` event by dropping its `kind`. */
export function toEndpointChange(event: Extract<NodeEvent, { kind: 'endpointChanged' }>): EndpointChange {
  return { change: event.change, node: event.node, name: event.name, endpoint: event.endpoint };
}

/** Applies changes to a table of endpoints, and discards those that have no effect. */
export class EndpointTable {
  readonly #known: Map<string, EndpointChange> = new Map();

  constructor(present: readonly EndpointChange[]) {
    for (const one of present) this.#known.set(keyOf(one), one);
  }

  /** Returns all currently published endpoints as additions. */
  present(): EndpointChange[] {
    return [...this.#known.values()].map((one) => ({ ...one, change: 'added' }));
  }

  /**
   * Applies a change, and returns the change to report to subscribers, based on the table's previous contents. Returns
   * undefined if it has no effect.
   */
  apply(change: EndpointChange): EndpointChange | undefined {
    const key = keyOf(change);
    const held = this.#known.get(key);
    if (change.change === 'removed') {
      this.#known.delete(key);
      return held === undefined ? undefined : change;
    }
    if (held !== undefined && sameEndpoint(held.endpoint, change.endpoint)) return undefined;
    this.#known.set(key, change);
    return { ...change, change: held === undefined ? 'added' : 'changed' };
  }

  /** Replaces the whole table, and returns the changes for subscribers. */
  replace(present: readonly EndpointChange[]): EndpointChange[] {
    const kept = new Set(present.map(keyOf));
    const gone = [...this.#known.values()].filter((held) => !kept.has(keyOf(held)));
    const removals = gone.map((held): EndpointChange => ({ ...held, change: 'removed' }));
    return [...removals, ...present].flatMap((change) => this.apply(change) ?? []);
  }
}

function keyOf(change: EndpointChange): string {
  return `${change.node}/${change.name}`;
}
