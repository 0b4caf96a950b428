/**
 * Fetches tag sets that are too large for gossip, which carries only their digests. It fetches a few at a time, from
 * the owner and from other members that may have them. It retries until the set arrives or gossip announces a different
 * digest.
 */
import { backoffMs, withJitter } from '../../base/backoff.ts';
import { assert } from '../../base/assert.ts';
import { DeadlineHeap } from '../../base/deadline-heap.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import { type Random, randomBelow } from '../../base/random.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import type { SwimRequest } from '../swim/messages.ts';
import { decodeTagSetMessage, encodeTagSetMessage, type TagDigest } from '../../wire/serf/tag-set.ts';
import type { SerfEvent } from './messages.ts';

export interface TagSources {
  readonly owner: Endpoint;
  /**
   * The other current members that are funknodes. Plain Serf agents are omitted, because they would log the request as
   * an error.
   */
  readonly others: readonly Endpoint[];
}

export interface TagFetcherHost {
  readonly random: Random;
  /** The timeout for each request. */
  readonly timeoutMs: number;
  /** Returns the addresses from which to fetch the tags of `node`, or undefined if it is gone or is not a funknode. */
  sources(node: string): TagSources | undefined;
  request(to: Endpoint, request: SwimRequest): void;
  notify(event: SerfEvent): void;
  /** Returns true if the memory limit allows storing a set of `size` bytes. */
  mayHold(node: string, size: number): boolean;
  /** Stores a fetched set. Returns the reason if it was rejected, and undefined otherwise. */
  accept(
    node: string,
    digest: TagDigest,
    inlineTags: ReadonlyMap<string, string>,
    set: Uint8Array,
  ): { readonly problem: string; readonly isHostile: boolean } | undefined;
}

interface WantedSet {
  readonly node: string;
  /** The digest as it appears in gossip. A different digest replaces this entry. */
  readonly text: string;
  /** The parsed digest, or undefined if the set cannot be fetched. */
  readonly digest: TagDigest | undefined;
  /** The node's tags that gossip carries directly. */
  readonly inlineTags: ReadonlyMap<string, string>;
  /** The reason that the set cannot be fetched. It is cleared once it has been reported. */
  unreported: string | undefined;
  attempts: number;
}

/**
 * The maximum number of concurrent requests, and the minimum interval between the start of one request and the next.
 */
const OPEN_MAX = 8;
const START_INTERVAL_MS = 10;
/**
 * All members learn of a change at about the same time, so their requests are spread over a period that grows by this
 * much per member, up to a limit.
 */
const SPREAD_PER_MEMBER_MS = 5;
const SPREAD_MAX_MS = 2_000;
/** The back-off after a failed request, which doubles each time. */
const RETRY_MIN_MS = 250;
const RETRY_MAX_MS = 30_000;
/** The number of failed attempts that triggers a warning. */
const WARN_FROM_ATTEMPTS = 4;
/** The minimum interval between warnings, across all members. */
const BETWEEN_WARNINGS_MS = 30_000;
/** The overhead of the message headers and encryption around a set. */
const RESPONSE_OVERHEAD_BYTES = 2_048;

export const TAG_LIMIT_REACHED = "the limit on the total size of all members' tags has been reached";

export class TagFetcher {
  readonly #host: TagFetcherHost;
  readonly #wants: Map<string, WantedSet> = new Map();
  readonly #waiting: DeadlineHeap<string> = new DeadlineHeap();
  /** The entries added in this turn, which `pump` schedules. */
  #fresh: WantedSet[] = [];
  #open = 0;
  #nextStartAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  #nextWarningAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  #suppressedWarnings = 0;
  /** The number of sets that were fetched and accepted. */
  fetched = 0;
  /** The number of failed requests. */
  failed = 0;
  /** The number of sets that did not match their digest. These also count toward `failed`. */
  refused = 0;

  constructor(host: TagFetcherHost) {
    this.#host = host;
  }

  want(node: string, digest: TagDigest, inlineTags: ReadonlyMap<string, string>): void {
    this.#add({ node, text: digest.text, digest, inlineTags, unreported: undefined, attempts: 0 });
  }

  /** Records that the set cannot be fetched, and reports the reason. */
  giveUp(node: string, text: string, reason: string): void {
    this.#add({ node, text, digest: undefined, inlineTags: new Map(), unreported: reason, attempts: 0 });
  }

  forget(node: string): void {
    this.#wants.delete(node);
    this.#waiting.delete(node);
  }

  pump(now: MonotonicMs): void {
    for (const want of this.#fresh.splice(0)) {
      if (this.#wants.get(want.node) !== want) continue;
      if (want.unreported !== undefined) this.#warn(want.node, want.unreported, now);
      else this.#waiting.set(want.node, now + this.#spread(want.node));
      want.unreported = undefined;
    }
    while (this.#open < OPEN_MAX && this.#nextStartAt <= now) {
      const node = this.#waiting.popDue(now);
      if (node === undefined) return;
      this.#start(this.#wants.get(node), now);
    }
  }

  nextDeadline(): MonotonicMs {
    return this.#open >= OPEN_MAX ? Number.POSITIVE_INFINITY : Math.max(this.#waiting.next(), this.#nextStartAt);
  }

  check(): void {
    assert(this.#open >= 0 && this.#open <= OPEN_MAX, 'the number of open tag requests must not exceed its limit');
    assert(this.#fresh.length === 0, 'every pending tag fetch must be scheduled by the end of a loop iteration');
    assert(this.#waiting.size <= this.#wants.size, 'every scheduled tag fetch must still be needed');
  }

  #add(want: WantedSet): void {
    const known = this.#wants.get(want.node);
    if (known?.text === want.text) return;
    this.#waiting.delete(want.node);
    this.#wants.set(want.node, want);
    this.#fresh.push(want);
  }

  /** Returns a random delay, so that later requests can be served by members that already have the set. */
  #spread(node: string): number {
    const members = this.#host.sources(node)?.others.length ?? 0;
    return this.#host.random.next() * Math.min(SPREAD_MAX_MS, members * SPREAD_PER_MEMBER_MS);
  }

  #start(want: WantedSet | undefined, now: MonotonicMs): void {
    const digest = want?.digest;
    if (want === undefined || digest === undefined) return;
    const sources = this.#host.sources(want.node);
    if (sources === undefined) return this.#onFailed(want, 'no current member supports large tag sets', now);
    if (!this.#host.mayHold(want.node, digest.size)) return this.#onFailed(want, TAG_LIMIT_REACHED, now);
    this.#open += 1;
    this.#nextStartAt = now + START_INTERVAL_MS;
    // Returns false if the entry was replaced or removed while the request was pending.
    const end = (): boolean => {
      this.#open -= 1;
      return this.#wants.get(want.node) === want;
    };
    this.#host.request(this.#choose(sources, want.attempts), {
      bytes: encodeTagSetMessage({ kind: 'tagSetRequest', node: want.node, digest: digest.text }),
      deadline: now + this.#host.timeoutMs,
      responseBytesMax: digest.size + RESPONSE_OVERHEAD_BYTES,
      client: {
        onResponse: (bytes, at) => {
          if (end()) this.#onResponse(want, digest, bytes, at);
        },
        onFailed: (reason, at) => {
          if (end()) this.#onFailed(want, reason, at);
        },
      },
    });
  }

  /**
   * Tries the owner first, and then alternates between another member and the owner, because the owner may be
   * unreachable only from this node.
   */
  #choose({ owner, others }: TagSources, attempts: number): Endpoint {
    const other = attempts % 2 === 0 ? undefined : others[randomBelow(this.#host.random, Math.max(1, others.length))];
    return other ?? owner;
  }

  #onResponse(want: WantedSet, digest: TagDigest, bytes: Uint8Array, now: MonotonicMs): void {
    const response = decodeTagSetMessage(bytes);
    if (response?.kind !== 'tagSetResponse' || response.digest !== digest.text) {
      this.refused += 1;
      return this.#onFailed(want, 'the response does not match the request', now);
    }
    if (response.set === undefined)
      return this.#onFailed(want, 'the contacted node does not have the requested tags', now);
    const refusal = this.#host.accept(want.node, digest, want.inlineTags, response.set);
    if (refusal === undefined) {
      this.fetched += 1;
      this.forget(want.node);
      return;
    }
    if (refusal.isHostile) this.refused += 1;
    const text = refusal.isHostile ? `the fetched tags do not match their digest: ${refusal.problem}` : undefined;
    this.#onFailed(want, text ?? refusal.problem, now);
    if (text !== undefined) this.#warn(want.node, text, now);
  }

  #onFailed(want: WantedSet, reason: string, now: MonotonicMs): void {
    this.failed += 1;
    want.attempts += 1;
    const delayMs = backoffMs(want.attempts - 1, RETRY_MIN_MS, RETRY_MAX_MS);
    this.#waiting.set(want.node, now + withJitter(delayMs, this.#host.random.next()));
    if (want.attempts >= WARN_FROM_ATTEMPTS) this.#warn(want.node, `after ${want.attempts} attempts: ${reason}`, now);
  }

  #warn(node: string, reason: string, now: MonotonicMs): void {
    if (now < this.#nextWarningAt) {
      this.#suppressedWarnings += 1;
      return;
    }
    this.#nextWarningAt = now + BETWEEN_WARNINGS_MS;
    this.#host.notify({ kind: 'tagsMissing', node, reason, unwarned: this.#suppressedWarnings });
    this.#suppressedWarnings = 0;
  }
}
