/** The status of a gossip member, as Serf reports it. */
import type { Endpoint } from '../endpoint.ts';

export type MemberStatus = 'none' | 'alive' | 'leaving' | 'left' | 'failed';

export interface Member {
  /** The member's Serf name. For a funknode node, it is the node ID. */
  readonly name: string;
  readonly address: Endpoint;
  readonly status: MemberStatus;
  readonly tags: ReadonlyMap<string, string>;
  /**
   * False if gossip indicates that the member has more tags that have not been fetched yet. `tags` then contains only
   * the known ones.
   */
  readonly tagsComplete: boolean;
  /**
   * The protocol version bytes: the minimum, maximum and current version for memberlist and for Serf (serf-wire.md
   * 3.1).
   */
  readonly versions: readonly number[];
}

/** Returns true if the member is running. A `leaving` member still is, and may refute the leave. */
export function isPresent({ status }: Pick<Member, 'status'>): boolean {
  return status === 'alive' || status === 'leaving';
}
