/** Lists the endpoints that members publish in `ep.*` tags, including any aliases for those tags. */
import { parseEndpointTag, resolveEndpointTag } from '../endpoint.ts';
import { type EndpointHealth, endpointHealth } from './endpoint-health.ts';
import type { Member, MemberStatus } from './member.ts';
import { ENDPOINT_ALIASES, TAG_SERVICE_NAME } from './tags.ts';

type Publisher = Pick<Member, 'name' | 'status' | 'tags'> & { readonly address: { readonly host: string } };

export interface DirectoryEntry {
  readonly node: string;
  /** The value of `meta.serviceName`, or an empty string if the member has none. */
  readonly service: string;
  readonly name: string;
  readonly address: string;
  /** The tag that an alias stands for, or an empty string if this is not an alias. */
  readonly aliasOf: string;
  readonly status: MemberStatus;
  readonly health: EndpointHealth | 'inactive' | 'invalid';
}

export interface DirectoryQuery {
  /** A substring of the name, with or without `ep.`. An empty string matches all endpoints. */
  readonly fragment: string;
  readonly members: 'alive' | 'all';
}

/** Returns the matching endpoints, sorted by node and then by name. */
export function lookUpEndpoints(members: readonly Publisher[], query: DirectoryQuery): readonly DirectoryEntry[] {
  return members
    .filter((member) => query.members === 'all' || member.status === 'alive')
    .flatMap((member) => entriesOf(member))
    .filter((entry) => entry.name.includes(query.fragment))
    .sort((a, b) => compare(a.node, b.node) || compare(a.name, b.name));
}

/** Returns the address that `member` publishes under `name` or its alias, or an empty string if there is none. */
export function endpointOf(member: Publisher, name: string): string {
  return member.tags.get(name) ?? member.tags.get(ENDPOINT_ALIASES[name] ?? '') ?? '';
}

function entriesOf(member: Publisher): DirectoryEntry[] {
  const published = [...member.tags.keys()].filter((tag) => tag.startsWith('ep.'));
  const aliases = Object.entries(ENDPOINT_ALIASES).filter(
    ([alias, tag]) => !member.tags.has(alias) && member.tags.has(tag),
  );
  const service = member.tags.get(TAG_SERVICE_NAME) ?? '';
  const entry = (name: string, aliasOf: string): DirectoryEntry => ({
    node: member.name,
    service,
    name,
    address: resolveEndpointTag(endpointOf(member, name), member.address.host),
    aliasOf,
    status: member.status,
    health: healthOf(member, name),
  });
  return [...published.map((name) => entry(name, '')), ...aliases.map(([alias, tag]) => entry(alias, tag))];
}

function healthOf(member: Publisher, name: string): DirectoryEntry['health'] {
  if (member.status !== 'alive') return 'inactive';
  if (parseEndpointTag(endpointOf(member, name), member.address.host) === undefined) return 'invalid';
  return endpointHealth((tag) => member.tags.get(tag));
}

function compare(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}
