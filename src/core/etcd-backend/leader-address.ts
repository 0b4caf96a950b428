/**
 * Looks up the leader's gossip address in etcd, so that nodes that know only etcd's endpoints join the same gossip
 * pool.
 */
import { fromUtf8 } from '../../base/bytes.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import { type MemberId, nodeIdOf } from '../../model/ids.ts';
import type { EtcdRequests } from './etcd-requests.ts';
import { tryDecode, type KeyLayout } from './key-layout.ts';
import type { EtcdResponse, EtcdLogEffect } from './messages.ts';

/** The lookup is retried because a new leader may not have written its address yet. */
const RETRY_MS = 1_000;

export class LeaderAddress {
  readonly #layout: KeyLayout;
  readonly #requests: EtcdRequests;
  readonly #onFound: (address: string, now: MonotonicMs) => void;
  /** The member whose address is known or being looked up. */
  #lookupTarget: MemberId | undefined;
  #retryAt: MonotonicMs = Number.POSITIVE_INFINITY;

  constructor(layout: KeyLayout, requests: EtcdRequests, onFound: (address: string, now: MonotonicMs) => void) {
    this.#layout = layout;
    this.#requests = requests;
    this.#onFound = onFound;
  }

  nextDeadline(): MonotonicMs {
    return this.#retryAt;
  }

  /** `leader` is undefined if the leader is unknown or is this node. */
  tick(leader: MemberId | undefined, now: MonotonicMs, effects: EtcdLogEffect[]): void {
    if (leader === undefined) this.#retryAt = Number.POSITIVE_INFINITY;
    if (leader === undefined || (leader === this.#lookupTarget && now < this.#retryAt)) return;
    this.#lookupTarget = leader;
    this.#retryAt = Number.POSITIVE_INFINITY;
    const from = this.#layout.address(nodeIdOf(leader));
    const onResponse = (response: EtcdResponse, at: MonotonicMs): void => {
      if (this.#lookupTarget !== leader) return;
      const value = response.kind === 'range' ? response.kvs[0]?.value : undefined;
      const address = value && tryDecode(() => fromUtf8(value));
      if (address === undefined) this.#retryAt = at + RETRY_MS;
      else this.#onFound(address, at);
    };
    this.#requests.send({ kind: 'range', range: { from, to: `${from}\0` }, limit: 1 }, onResponse, effects);
  }
}
