/**
 * Keeps the gossip of two clusters apart when one of them reuses an address that the other still contacts. Most
 * messages name only a node, and both clusters may have a node with that name, so they are filtered by their sender.
 */
import { equalBytes } from '../../base/bytes.ts';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';
import type { NameClaim } from '../../model/gossip/name-claim.ts';
import { TAG_DATA_ID } from '../../model/gossip/tags.ts';
import { formatIpAddress } from '../../wire/memberlist/address.ts';
import { decodeTags } from '../../wire/serf/tags.ts';
import type { SwimClaim, SwimMember } from '../swim/messages.ts';
import type { MemberRecords } from './member-records.ts';

type Tags = ReadonlyMap<string, string>;

/**
 * How a node relates to this node's cluster. A `rival` belongs to another cluster, but is accepted as a member so that
 * one of the two can yield. A `stranger` is ignored. `none` means that it does not belong to any cluster.
 */
export type Relation = 'own' | 'none' | 'rival' | 'stranger';

/** The decisions that the layer above makes about other clusters. */
export interface ClusterRelations {
  relationTo(tags: Tags): Relation;
  /** Called for each live member in the response to a push/pull that this node started, before it is classified. */
  onListed(tags: Tags, dialed: Endpoint): void;
  /** Called for a member that is not a stranger, although it may have been one. */
  onAccepted(address: Endpoint): void;
  /** Called for a stranger that is reported to be alive. */
  onStranger(tags: Tags, name: string, address: Endpoint): void;
  /** Handles a process that has this node's name. Returns true if it competes for the name in the same cluster. */
  onNameClaim(claim: NameClaim): boolean;
}

interface SenderFilterDependencies {
  readonly relations: ClusterRelations;
  readonly records: MemberRecords;
  readonly held: (name: string) => SwimMember | undefined;
}

const ADDRESSES_MAX = 4_096;
const NO_TAGS: Tags = new Map();
const REFUSAL = 'it belongs to another cluster';

export class SenderFilter {
  /** The members that have turned out to belong to another cluster. The owner removes them, and clears the set. */
  readonly evictions: Set<string> = new Set();
  readonly #dependencies: SenderFilterDependencies;
  readonly #addresses: Set<string> = new Set();

  constructor(dependencies: SenderFilterDependencies) {
    this.#dependencies = dependencies;
  }

  /** A current member's address is never ignored, because the other cluster may still list its previous user. */
  isIgnored(address: Endpoint): boolean {
    if (this.#addresses.size === 0 || !this.#addresses.has(formatEndpoint(address))) return false;
    return this.#dependencies.records.at(address) === undefined;
  }

  refuseAlive(claim: SwimClaim): string | undefined {
    const { relations, records } = this.#dependencies;
    const tags = this.#tagsOf(claim);
    const relation = relations.relationTo(tags);
    const address = addressOf(claim);
    const held = records.get(claim.name)?.gossipedTags;
    if (relation !== 'stranger') {
      if (this.#addresses.delete(formatEndpoint(address))) relations.onAccepted(address);
      if (relation === 'own' && held !== undefined && this.#isNameTaken(claim, held)) this.evictions.add(claim.name);
      return undefined;
    }
    this.#ignore(address);
    // The member was accepted before it joined the other cluster.
    const isHeld = held?.has(TAG_DATA_ID) === true && held.get(TAG_DATA_ID) === tags.get(TAG_DATA_ID);
    if (isHeld && relations.relationTo(held) !== 'own') this.evictions.add(claim.name);
    relations.onStranger(tags, claim.name, address);
    return REFUSAL;
  }

  /** A member list does not say who sent it, so the sender is taken to be a stranger if most of its members are. */
  filterState(claims: readonly SwimClaim[], dialed: Endpoint | undefined): readonly SwimClaim[] | string {
    const { relations } = this.#dependencies;
    const listed = claims.map((claim) => ({ claim, tags: this.#tagsOf(claim) }));
    if (dialed !== undefined) for (const { claim, tags } of listed) if (isLive(claim)) relations.onListed(tags, dialed);
    const accepted: SwimClaim[] = [];
    const live = { own: 0, none: 0, rival: 0, stranger: 0 };
    for (const { claim, tags } of listed) {
      const relation = relations.relationTo(tags);
      if (isLive(claim)) live[relation] += 1;
      if (relation !== 'stranger') accepted.push(claim);
      else if (isLive(claim)) this.refuseAlive(claim);
    }
    return live.stranger > live.own + live.rival ? REFUSAL : accepted;
  }

  /** Finds the members that have become strangers because this node has changed. */
  review(): void {
    const { relations, records, held } = this.#dependencies;
    for (const { name, gossipedTags, address } of records.records()) {
      if (relations.relationTo(gossipedTags) !== 'stranger') continue;
      this.#ignore(address);
      this.evictions.add(name);
      const member = held(name);
      if (member !== undefined && isLive(member)) relations.onStranger(gossipedTags, name, address);
    }
  }

  /** Returns true if another cluster's node took the claimant's name while the claimant was down. */
  #isNameTaken(claim: SwimClaim, held: Tags): boolean {
    const { relations, records } = this.#dependencies;
    const holder = this.#dependencies.held(claim.name);
    const isElsewhere = records.at(addressOf(claim))?.name !== claim.name;
    return holder !== undefined && isLive(holder) && isElsewhere && relations.relationTo(held) === 'rival';
  }

  #ignore(address: Endpoint): void {
    if (this.#addresses.size >= ADDRESSES_MAX) this.#addresses.clear();
    this.#addresses.add(formatEndpoint(address));
  }

  #tagsOf({ name, meta }: SwimClaim): Tags {
    const { held, records } = this.#dependencies;
    const member = held(name);
    const known = member !== undefined && equalBytes(member.meta, meta) ? records.get(name)?.gossipedTags : undefined;
    return known ?? decodeTags(meta) ?? NO_TAGS;
  }
}

function isLive({ state }: Pick<SwimClaim, 'state'>): boolean {
  return state === 'alive' || state === 'suspect';
}

function addressOf({ addressBytes, port }: SwimClaim): Endpoint {
  return { host: formatIpAddress(addressBytes) ?? '', port };
}
