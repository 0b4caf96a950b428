/** Derives endpoint change events from changes in members' tags. */
import { type Endpoint, parseEndpointTag, sameEndpoint } from '../../../model/endpoint.ts';
import { isPresent, type Member } from '../../../model/gossip/member.ts';
import type { NodeEvent } from '../../../model/node/node-event.ts';

type EndpointChanged = Extract<NodeEvent, { kind: 'endpointChanged' }>;

export class EndpointChanges {
  /** The present members. They are shared with gossip, unlike parsed endpoints. */
  readonly #published: Map<string, Member> = new Map();

  /**
   * Returns the changes to the endpoints of `member` since the last call. A member that has left or failed is treated
   * as having no endpoints.
   */
  onMember(member: Member): EndpointChanged[] {
    const before = this.#published.get(member.name);
    const after = isPresent(member) ? member : undefined;
    if (after === undefined) this.#published.delete(member.name);
    else this.#published.set(member.name, after);
    return differences(member.name, changedEndpoints(before, after), changedEndpoints(after, before));
  }
}

function differences(
  node: string,
  before: ReadonlyMap<string, Endpoint>,
  after: ReadonlyMap<string, Endpoint>,
): EndpointChanged[] {
  const changes: EndpointChanged[] = [];
  for (const [name, endpoint] of after) {
    const old = before.get(name);
    if (old !== undefined && sameEndpoint(old, endpoint)) continue;
    changes.push({ kind: 'endpointChanged', change: old === undefined ? 'added' : 'changed', node, name, endpoint });
  }
  for (const [name, endpoint] of before) {
    if (!after.has(name)) changes.push({ kind: 'endpointChanged', change: 'removed', node, name, endpoint });
  }
  return changes;
}

/** Returns the endpoints of `member` that may differ in `other`. Parsing all of them would be slow for large sets. */
function changedEndpoints(member: Member | undefined, other: Member | undefined): ReadonlyMap<string, Endpoint> {
  const found = new Map<string, Endpoint>();
  if (member === undefined) return found;
  const known = other?.address.host === member.address.host ? other.tags : undefined;
  if (known === member.tags) return found;
  for (const [name, value] of member.tags) {
    if (known?.get(name) === value || !name.startsWith('ep.')) continue;
    const endpoint = parseEndpointTag(value, member.address.host);
    if (endpoint !== undefined) found.set(name, endpoint);
  }
  return found;
}
