import type { Endpoint } from '../endpoint.ts';
import { isPresent, type Member } from './member.ts';

/** Another node that mDNS advertises with this cluster's name, whether or not it is a member. */
export interface AdvertisedNode {
  readonly nodeId: string;
  /** Its gossip address. */
  readonly endpoint: Endpoint;
  /** The cluster that it says it belongs to, if any. */
  readonly clusterId?: string | undefined;
  /** The time since its last announcement or response. */
  readonly silentMs: number;
  /** Whether it is on another interface or uses another IP version, so that this node does not try to join it. */
  readonly isStranded: boolean;
}

/**
 * Returns true if the node is not a running member. `member` is the member with its ID, if there is one. A process that
 * has this node's own ID, as on a machine with the same host name, is never a member.
 */
export function isOutsider(
  { nodeId }: AdvertisedNode,
  self: string,
  member: Pick<Member, 'status'> | undefined,
): boolean {
  return nodeId === self || member === undefined || !isPresent(member);
}
