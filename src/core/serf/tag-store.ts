/**
 * Stores the members' complete tags. Gossip carries up to 512 bytes of tags. For a larger set it carries a digest, and
 * the set itself is fetched from its owner or another funknode (tag-fetcher.ts). The format is defined in
 * wire/serf/tag-set.ts.
 *
 * Until a changed set has been fetched, a member keeps its previous tags, merged with the tags that gossip carries.
 * Otherwise, its endpoints would disappear and reappear with every change.
 */
import { assert } from '../../base/assert.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import type { TagStats } from '../../model/node/node-stats.ts';
import { TAG_SET } from '../../model/gossip/tags.ts';
import {
  checkTags,
  decodeTagSetMessage,
  encodeTagSetMessage,
  gossipedTags,
  parseDigest,
  type TagDigest,
  type TagSetRequest,
  verifyTagSet,
} from '../../wire/serf/tag-set.ts';
import { encodeTags } from '../../wire/serf/tags.ts';
import { TAG_LIMIT_REACHED, TagFetcher, type TagFetcherHost } from './tag-fetcher.ts';

export interface TagStoreHost extends Omit<TagFetcherHost, 'accept' | 'mayHold'> {
  readonly selfName: string;
  /** The maximum size of one node's set, including this node's. */
  readonly bytesMax: number;
  /** The maximum total size of all stored sets. */
  readonly heldBytesMax: number;
  /** Called when a member's set has arrived, so that the host can call `read` again. */
  changed(node: string): void;
}

export interface TagReading {
  readonly tags: ReadonlyMap<string, string>;
  /** False if there are more tags that have not arrived yet. */
  readonly isComplete: boolean;
}

interface HeldSet {
  readonly digest: TagDigest;
  readonly tags: ReadonlyMap<string, string>;
}

/** Requests beyond this rate get an empty response, and the requester can try another member. */
const RESPONSES_PER_SECOND = 200;

const NO_TAGS: ReadonlyMap<string, string> = new Map();

export class TagStore {
  readonly #host: TagStoreHost;
  readonly #fetcher: TagFetcher;
  /** The stored sets, keyed by member name. */
  readonly #held: Map<string, HeldSet> = new Map();
  #heldBytes = 0;
  #own: ReadonlyMap<string, string> = NO_TAGS;
  #ownDigest: TagDigest | undefined;
  #responses = 0;
  #responsesSince: MonotonicMs = Number.NEGATIVE_INFINITY;
  #responded = 0;

  constructor(host: TagStoreHost) {
    this.#host = host;
    this.#fetcher = new TagFetcher({
      random: host.random,
      timeoutMs: host.timeoutMs,
      sources: (node) => host.sources(node),
      request: (to, request) => host.request(to, request),
      notify: (event) => host.notify(event),
      mayHold: (node, size) => this.#mayHold(node, size),
      accept: (node, digest, inlineTags, set) => this.#accept(node, digest, inlineTags, set),
    });
  }

  get stats(): Readonly<TagStats> {
    const { fetched, failed, refused } = this.#fetcher;
    const { size: sets } = this.#held;
    return { sets, setBytes: this.#heldBytes, fetched, failed, refused, answered: this.#responded };
  }

  /** Sets this node's tags, and returns the part that gossip carries. The tags must have passed {@link checkTags}. */
  setOwn(tags: ReadonlyMap<string, string>): Uint8Array {
    // A longer address or the cluster ID can push accepted tags over the limit. Peers then see only the gossiped part.
    const problem = checkTags(tags, Number.POSITIVE_INFINITY);
    assert(problem === undefined, problem ?? 'the tags must be valid');
    const { meta, digest } = gossipedTags(tags);
    this.#own = new Map(tags);
    this.#ownDigest = digest;
    return meta;
  }

  /**
   * Returns a member's full tags, given the tags that it has gossiped. `previous` holds its tags until now, and is
   * undefined if the member has just joined or rejoined.
   */
  read(
    node: string,
    gossiped: ReadonlyMap<string, string>,
    previous: ReadonlyMap<string, string> | undefined,
  ): TagReading {
    if (node === this.#host.selfName) return this.#readSelf(gossiped);
    const text = gossiped.get(TAG_SET);
    const held = this.#held.get(node);
    if (text === undefined) {
      this.forget(node);
      return { tags: gossiped, isComplete: true };
    }
    if (held?.digest.text === text) {
      this.#fetcher.forget(node);
      return { tags: held.tags, isComplete: true };
    }
    const digest = parseDigest(text);
    if (digest === undefined || digest.size > this.#host.bytesMax) {
      this.forget(node);
      const reason =
        digest === undefined
          ? 'the tag digest is in a format that this version does not support'
          : `the tags total ${digest.size} bytes, but this node accepts at most ${this.#host.bytesMax}`;
      this.#fetcher.giveUp(node, text, reason);
      return { tags: gossiped, isComplete: false };
    }
    this.#fetcher.want(node, digest, gossiped);
    if (previous === undefined) {
      this.#drop(node);
      return { tags: gossiped, isComplete: false };
    }
    const merged = new Map([...(held?.tags ?? previous), ...gossiped]);
    // Without a limit, a member whose set can never be fetched would accumulate tags.
    const isTooLarge = held === undefined && encodeTags(merged).length > this.#host.bytesMax;
    return { tags: isTooLarge ? gossiped : merged, isComplete: false };
  }

  /** Stops fetching the tags of a member that is gone. Its known tags remain visible. */
  onGone(node: string): void {
    this.#fetcher.forget(node);
  }

  forget(node: string): void {
    this.#fetcher.forget(node);
    this.#drop(node);
  }

  /** Returns the response to a tag set request, or undefined if the message is not such a request. */
  respond(bytes: Uint8Array, now: MonotonicMs): Uint8Array | undefined {
    const message = decodeTagSetMessage(bytes);
    if (message?.kind !== 'tagSetRequest') return undefined;
    const tags = this.#mayRespond(now) ? this.#find(message) : undefined;
    if (tags !== undefined) this.#responded += 1;
    const set = tags === undefined ? undefined : encodeTags(tags);
    return encodeTagSetMessage({ kind: 'tagSetResponse', digest: message.digest, set });
  }

  /** Starts the requests that are due. It must be called at the end of every turn. */
  pump(now: MonotonicMs): void {
    this.#fetcher.pump(now);
  }

  nextDeadline(): MonotonicMs {
    return this.#fetcher.nextDeadline();
  }

  check(): void {
    this.#fetcher.check();
    let bytes = 0;
    for (const { digest } of this.#held.values()) bytes += digest.size;
    assert(bytes === this.#heldBytes, 'the byte count must match the stored tag sets');
    assert(bytes <= this.#host.heldBytesMax, 'the stored tag sets must not exceed their limit');
  }

  #readSelf(gossiped: ReadonlyMap<string, string>): TagReading {
    // Gossip may still carry the tags from an earlier run of this node.
    const isOurs = gossiped.get(TAG_SET) === this.#ownDigest?.text;
    return { tags: isOurs ? this.#own : gossiped, isComplete: isOurs };
  }

  #find({ node, digest }: TagSetRequest): ReadonlyMap<string, string> | undefined {
    if (node === this.#host.selfName) return digest === this.#ownDigest?.text ? this.#own : undefined;
    const held = this.#held.get(node);
    return held?.digest.text === digest ? held.tags : undefined;
  }

  #mayRespond(now: MonotonicMs): boolean {
    if (now - this.#responsesSince >= 1_000) {
      this.#responsesSince = now;
      this.#responses = 0;
    }
    this.#responses += 1;
    return this.#responses <= RESPONSES_PER_SECOND;
  }

  #mayHold(node: string, size: number): boolean {
    return this.#heldBytes - (this.#held.get(node)?.digest.size ?? 0) + size <= this.#host.heldBytesMax;
  }

  /** Verifies and stores a fetched set. Returns the reason if it was rejected, and undefined otherwise. */
  #accept(
    node: string,
    digest: TagDigest,
    inlineTags: ReadonlyMap<string, string>,
    set: Uint8Array,
  ): { readonly problem: string; readonly isHostile: boolean } | undefined {
    const tags = verifyTagSet(set, digest, inlineTags);
    if (typeof tags === 'string') return { problem: tags, isHostile: true };
    if (!this.#mayHold(node, digest.size)) return { problem: TAG_LIMIT_REACHED, isHostile: false };
    this.#drop(node);
    this.#held.set(node, { digest, tags });
    this.#heldBytes += digest.size;
    this.#host.changed(node);
    return undefined;
  }

  #drop(node: string): void {
    this.#heldBytes -= this.#held.get(node)?.digest.size ?? 0;
    this.#held.delete(node);
  }
}
