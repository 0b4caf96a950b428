/**
 * Fetches tag sets that are too large for gossip, which only carries their digest: a few at a time, from the owner and from other members that
 * may have them. It retries until the set has come or gossip carries another digest.
 */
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
  /** Other present funknodes. A plain Serf agent would log the request as an error. */
  readonly others: readonly Endpoint[];
}

export interface TagFetcherHost {
  readonly random: Random;
  /** How long one request may take. */
  readonly timeoutMs: number;
  /** Where to fetch the tags of `node`; undefined if it is not a funknode, or gone. */
  sources(node: string): TagSources | undefined;
  request(to: Endpoint, request: SwimRequest): void;
  notify(event: SerfEvent): void;
  /** Whether the memory limit allows a set of `size` bytes. */
  mayHold(node: string, size: number): boolean;
  /** Stores a set that has come. Returns why it was refused, or undefined. */
  accept(
    node: string,
    digest: TagDigest,
    carried: ReadonlyMap<string, string>,
    set: Uint8Array,
  ): { readonly problem: string; readonly isHostile: boolean } | undefined;
}

interface Want {
  readonly node: string;
  /** The digest as gossip carries it; another text replaces this entry. */
  readonly text: string;
  /** Undefined: it cannot be fetched. */
  readonly digest: TagDigest | undefined;
  /** The tags of the same node that gossip carries. */
  readonly carried: ReadonlyMap<string, string>;
  /** Why it cannot be fetched, until that was reported. */
  unreported: string | undefined;
  attempts: number;
}

/** Open requests at a time, and the least time between two starts. */
const OPEN_MAX = 8;
const BETWEEN_MS = 10;
/** All members learn of a change at about the same time: their requests are spread over this time per member, up to a limit. */
const SPREAD_PER_MEMBER_MS = 5;
const SPREAD_MAX_MS = 2_000;
/** Delay after a failed request, doubled each time. */
const RETRY_MIN_MS = 250;
const RETRY_MAX_MS = 30_000;
/** Failed attempts before a warning. */
const WARN_FROM_ATTEMPTS = 4;
/** Time between two warnings, whatever number of members they are about. */
const BETWEEN_WARNINGS_MS = 30_000;
/** Size of message headers and encryption around a set. */
const ANSWER_OVERHEAD_BYTES = 2_048;

export const NO_ROOM = "the limit on the total size of all members' tags has been reached";

export class TagFetcher {
  readonly #host: TagFetcherHost;
  readonly #wants: Map<string, Want> = new Map();
  readonly #waiting: DeadlineHeap<string> = new DeadlineHeap();
  /** Added in this turn: `pump` sets their time. */
  #fresh: Want[] = [];
  #open = 0;
  #nextStartAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  #nextWarningAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  #unwarned = 0;
  /** Sets that were fetched and accepted. */
  fetched = 0;
  /** Failed requests. */
  failed = 0;
  /** Sets that did not match the digest; included in `failed`. */
  refused = 0;

  constructor(host: TagFetcherHost) {
    this.#host = host;
  }

  want(node: string, digest: TagDigest, carried: ReadonlyMap<string, string>): void {
    this.#add({ node, text: digest.text, digest, carried, unreported: undefined, attempts: 0 });
  }

  /** The set cannot be fetched, for a reason that is reported. */
  giveUp(node: string, text: string, reason: string): void {
    this.#add({ node, text, digest: undefined, carried: new Map(), unreported: reason, attempts: 0 });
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
    assert(this.#fresh.length === 0, 'every wanted tag set must be scheduled by the end of a turn');
    assert(this.#waiting.size <= this.#wants.size, 'every awaited tag set must still be wanted');
  }

  #add(want: Want): void {
    const known = this.#wants.get(want.node);
    if (known?.text === want.text) return;
    this.#waiting.delete(want.node);
    this.#wants.set(want.node, want);
    this.#fresh.push(want);
  }

  /** A random delay, so that later requests can be answered by members that have the set already. */
  #spread(node: string): number {
    const members = this.#host.sources(node)?.others.length ?? 0;
    return this.#host.random.next() * Math.min(SPREAD_MAX_MS, members * SPREAD_PER_MEMBER_MS);
  }

  #start(want: Want | undefined, now: MonotonicMs): void {
    const digest = want?.digest;
    if (want === undefined || digest === undefined) return;
    const sources = this.#host.sources(want.node);
    if (sources === undefined) return this.#onFailed(want, 'no member that supports large tag sets is present', now);
    if (!this.#host.mayHold(want.node, digest.size)) return this.#onFailed(want, NO_ROOM, now);
    this.#open += 1;
    this.#nextStartAt = now + BETWEEN_MS;
    // False if the entry was replaced or removed while the request was open.
    const end = (): boolean => {
      this.#open -= 1;
      return this.#wants.get(want.node) === want;
    };
    this.#host.request(this.#choose(sources, want.attempts), {
      bytes: encodeTagSetMessage({ kind: 'tagSetRequest', node: want.node, digest: digest.text }),
      deadline: now + this.#host.timeoutMs,
      answerBytesMax: digest.size + ANSWER_OVERHEAD_BYTES,
      client: {
        onAnswer: (bytes, at) => {
          if (end()) this.#onAnswer(want, digest, bytes, at);
        },
        onFailed: (reason, at) => {
          if (end()) this.#onFailed(want, reason, at);
        },
      },
    });
  }

  /** The owner first, then alternately another member and the owner: the owner may be unreachable from here only. */
  #choose({ owner, others }: TagSources, attempts: number): Endpoint {
    const other = attempts % 2 === 0 ? undefined : others[randomBelow(this.#host.random, Math.max(1, others.length))];
    return other ?? owner;
  }

  #onAnswer(want: Want, digest: TagDigest, bytes: Uint8Array, now: MonotonicMs): void {
    const answer = decodeTagSetMessage(bytes);
    if (answer?.kind !== 'tagSetAnswer' || answer.digest !== digest.text) {
      this.refused += 1;
      return this.#onFailed(want, 'the response does not match the request', now);
    }
    if (answer.set === undefined) return this.#onFailed(want, 'the contacted node does not have them', now);
    const refusal = this.#host.accept(want.node, digest, want.carried, answer.set);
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

  #onFailed(want: Want, reason: string, now: MonotonicMs): void {
    this.failed += 1;
    want.attempts += 1;
    const backOffMs = Math.min(RETRY_MAX_MS, RETRY_MIN_MS * 2 ** Math.min(want.attempts - 1, 16));
    this.#waiting.set(want.node, now + backOffMs * (0.5 + this.#host.random.next()));
    if (want.attempts >= WARN_FROM_ATTEMPTS) this.#warn(want.node, `after ${want.attempts} attempts: ${reason}`, now);
  }

  #warn(node: string, reason: string, now: MonotonicMs): void {
    if (now < this.#nextWarningAt) {
      this.#unwarned += 1;
      return;
    }
    this.#nextWarningAt = now + BETWEEN_WARNINGS_MS;
    this.#host.notify({ kind: 'tagsMissing', node, reason, unwarned: this.#unwarned });
    this.#unwarned = 0;
  }
}
