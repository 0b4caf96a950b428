/** Where a node last ran, so that a message can name the machine that an operator has to go to. */
import { type Endpoint, formatEndpoint, parseEndpoint } from '../endpoint.ts';
import { isNodeId, type NodeId } from '../ids.ts';
import { TAG_HOST } from '../gossip/tags.ts';

export interface NodeLocation {
  readonly node: NodeId;
  readonly gossip: Endpoint;
  readonly hostName: string | undefined;
}

/** Returns the text if it is a plain host name. Any member can publish one, and it appears in advice. */
export function parseHostName(text: string | undefined): string | undefined {
  return /^\w[\w.-]{0,62}$/.test(text ?? '') ? text : undefined;
}

/** Returns `n1 on kitchen (10.0.0.3:7946)`, `n1 at 10.0.0.3:7946` or `n1`, depending on what is known. */
export function describeNode(node: string, address: string | undefined, hostName: string | undefined): string {
  return address === undefined ? node : `${node} ${formatWhere(address, hostName)}`;
}

interface LocatedMember {
  readonly name: string;
  readonly address: Endpoint;
  readonly tags: ReadonlyMap<string, string>;
}

/** Like {@link describeNode}, with the location that the member list shows. */
export function describeMember(node: string, members: readonly LocatedMember[]): string {
  const member = members.find(({ name }) => name === node);
  return describeNode(node, member && formatEndpoint(member.address), parseHostName(member?.tags.get(TAG_HOST)));
}

export function formatWhere(address: string, hostName: string | undefined): string {
  return hostName === undefined ? `at ${address}` : `on ${hostName} (${address})`;
}

export function formatLocation({ node, gossip, hostName = '' }: NodeLocation): string {
  return `${node} ${formatEndpoint(gossip)} ${hostName}`.trimEnd();
}

export function parseLocation(text: string): NodeLocation | undefined {
  const [node = '', address = '', hostName] = text.split(' ');
  const gossip = /^[\w.:%[\]-]{1,260}$/.test(address) ? parseEndpoint(address) : undefined;
  return gossip && isNodeId(node) ? { node, gossip, hostName: parseHostName(hostName) } : undefined;
}

/** Returns a phrase such as `n2 with its`, `n2 or n3 with its` or `2 of n2, n3, n4 with their`. */
export function formatNodesToStart(missing: readonly string[], needed: number = missing.length): string {
  if (needed === 1) return `${missing.join(' or ')} with its`;
  return `${needed === missing.length ? missing.join(' and ') : `${needed} of ${missing.join(', ')}`} with their`;
}
