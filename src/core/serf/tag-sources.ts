/** Determines the nodes from which a member's complete tags can be fetched. */
import { TAG_DATA_ID } from '../../model/gossip/tags.ts';
import { isPresent, type MemberRecord, type MemberRecords } from './member-records.ts';
import type { TagSources } from './tag-fetcher.ts';

/** Returns the addresses to fetch the member's tags from, or undefined if the member is gone or is not a funknode. */
export function tagSources(memberRecords: MemberRecords, node: string, selfName: string): TagSources | undefined {
  const owner = memberRecords.get(node);
  if (owner === undefined || !isFunknode(owner)) return undefined;
  const others = [...memberRecords.records()].filter(
    (record) => record !== owner && record.name !== selfName && isFunknode(record),
  );
  return { owner: owner.address, others: others.map(({ address }) => address) };
}

/**
 * Returns true for a current member that has a data ID, which only funknodes do. A plain Serf agent would not
 * understand a tag set request.
 */
export function isFunknode(record: MemberRecord | undefined): boolean {
  return record !== undefined && isPresent(record) && record.gossipedTags.has(TAG_DATA_ID);
}
