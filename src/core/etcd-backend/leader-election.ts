/**
 * Elects the leader, which is the node that has created the leadership key and attached it to its lease. etcd restarts
 * the lease's TTL when it receives a keep-alive. This node counts from when it *sent* the keep-alive and allows for
 * clock drift, so it steps down before etcd lets another node create the key (docs/internals/ownership.md, C-22).
 */
import type { MonotonicMs } from '../../base/machine.ts';
import { randomBelow, type Random } from '../../base/random.ts';
import type { KeyLayout } from './key-layout.ts';
import type { EtcdResponse, EtcdKeyValue, EtcdLogEffect, EtcdRequest } from './messages.ts';
import type { EtcdRequests } from './etcd-requests.ts';

/** The maximum random delay before a campaign, so that candidates do not all campaign at once. */
const SPREAD_MS = 150;
const RETRY_MS = 500;
/** How long a node waits after stepping down, so that another node becomes the leader. */
const RESIGN_BACKOFF_MS = 1_000;
/**
 * The number of keep-alives sent per TTL. Keep-alives fail while etcd elects its own leader, so they are sent
 * frequently to ensure that one succeeds soon afterward.
 */
const KEEP_ALIVES_PER_LEASE = 15;

export interface LeaderElectionConfig {
  readonly ttlSeconds: number;
  mayLead(): boolean;
  /** This node's name, which is the value of the key. */
  readonly name: Uint8Array;
}

export class LeaderElection {
  readonly #config: LeaderElectionConfig;
  readonly #layout: KeyLayout;
  readonly #requests: EtcdRequests;
  readonly #random: Random;
  clockDrift: number;
  /** The number of times that this node has campaigned. */
  tries = 0;
  /** The ID of the lease used for the latest campaign or the current leadership, or 0 if there is none. */
  #lease = 0;
  #until: MonotonicMs = Number.NEGATIVE_INFINITY;
  #isEmpty = false;
  #campaignAt: MonotonicMs = Number.POSITIVE_INFINITY;
  #backoffUntil: MonotonicMs = Number.NEGATIVE_INFINITY;
  #keepAliveAt: MonotonicMs = Number.POSITIVE_INFINITY;
  /** The total amount by which the wall clock has jumped forward. */
  #jumpedMs = 0;

  constructor(
    config: LeaderElectionConfig & { readonly clockDrift: number },
    { layout, requests, random }: { layout: KeyLayout; requests: EtcdRequests; random: Random },
  ) {
    this.#config = config;
    this.clockDrift = config.clockDrift;
    this.#layout = layout;
    this.#requests = requests;
    this.#random = random;
  }

  /**
   * The time until which no other node can create the leadership key, or -Infinity if this node does not hold a lease.
   */
  get until(): MonotonicMs {
    return this.#until;
  }

  /** Returns true if the key is attached to this node's lease. */
  isOurs(leader: EtcdKeyValue): boolean {
    return this.#lease !== 0 && leader.lease === this.#lease;
  }

  nextDeadline(): MonotonicMs {
    return Math.min(this.#campaignAt, this.#keepAliveAt);
  }

  /** Called when the leadership key has changed. `leader` is undefined if it was deleted. */
  onKeyChanged(leader: EtcdKeyValue | undefined, now: MonotonicMs, effects: EtcdLogEffect[]): void {
    const isEmpty = leader === undefined;
    // Another node won, so this node's lease is not needed.
    if (leader !== undefined && !this.isOurs(leader)) this.#revokeLease(effects);
    if (this.#isEmpty === isEmpty) return;
    this.#isEmpty = isEmpty;
    this.#campaignAt = Number.POSITIVE_INFINITY;
    if (isEmpty) this.#tryAt(Math.max(now, this.#backoffUntil));
  }

  tick(now: MonotonicMs, effects: EtcdLogEffect[]): void {
    if (now >= this.#campaignAt) this.#campaign(now, effects);
    if (now >= this.#keepAliveAt) {
      this.#keepAliveAt = now + this.#keepAliveIntervalMs();
      this.#requestLease({ kind: 'keepAlive', lease: this.#lease }, now, effects);
    }
  }

  onClockJumped(byMs: number): void {
    this.#jumpedMs += byMs;
    this.#until -= byMs;
  }

  /**
   * Revokes the lease, which deletes the key so that other nodes do not have to wait for it to expire. This node then
   * backs off to let them campaign first.
   */
  resign(now: MonotonicMs, effects: EtcdLogEffect[]): void {
    this.#backoffUntil = now + RESIGN_BACKOFF_MS;
    this.#revokeLease(effects);
  }

  #revokeLease(effects: EtcdLogEffect[]): void {
    if (this.#lease === 0) return;
    const lease = this.#lease;
    this.#lease = 0;
    this.#until = Number.NEGATIVE_INFINITY;
    this.#keepAliveAt = Number.POSITIVE_INFINITY;
    this.#requests.send({ kind: 'revoke', lease }, () => undefined, effects);
  }

  #tryAt(from: MonotonicMs): void {
    this.#campaignAt = from + randomBelow(this.#random, SPREAD_MS);
  }

  #keepAliveIntervalMs(): number {
    return (this.#config.ttlSeconds * 1_000) / KEEP_ALIVES_PER_LEASE;
  }

  #campaign(now: MonotonicMs, effects: EtcdLogEffect[]): void {
    // A campaign does not time out, because starting a new one would revoke the lease of a campaign that may be about
    // to succeed.
    this.#campaignAt = Number.POSITIVE_INFINITY;
    this.#revokeLease(effects);
    if (!this.#config.mayLead()) {
      this.#tryAt(now + RETRY_MS);
      return;
    }
    const lease = 1 + randomBelow(this.#random, Number.MAX_SAFE_INTEGER - 1);
    this.#lease = lease;
    this.tries += 1;
    this.#requestLease({ kind: 'grant', lease, ttlSeconds: this.#config.ttlSeconds }, now, effects);
  }

  #requestLease(
    request: Extract<EtcdRequest, { kind: 'grant' | 'keepAlive' }>,
    sentAt: MonotonicMs,
    effects: EtcdLogEffect[],
  ): void {
    const { lease } = request;
    const jumpedBefore = this.#jumpedMs;
    const onResponse = (response: EtcdResponse, now: MonotonicMs, out: EtcdLogEffect[]): void => {
      if (lease !== this.#lease) return;
      // A failed keep-alive does not end the leadership, because an etcd member that was stalled may report a valid
      // lease as expired. If the lease has really expired, the key is deleted.
      if (response.kind !== 'lease' || response.ttlSeconds <= 0) {
        if (request.kind === 'grant') this.#fail(now, out);
        return;
      }
      const d = this.clockDrift;
      const until = sentAt + ((response.ttlSeconds * 1_000) / (1 + d)) * (1 - d) - (this.#jumpedMs - jumpedBefore);
      this.#until = Math.max(this.#until, until);
      if (request.kind === 'grant') this.#createKey(lease, now, out);
    };
    this.#requests.send(request, onResponse, effects);
  }

  /** Tries to create the leadership key. The watch reports whether that succeeded. */
  #createKey(lease: number, now: MonotonicMs, effects: EtcdLogEffect[]): void {
    this.#keepAliveAt = now + this.#keepAliveIntervalMs();
    const { leader } = this.#layout;
    const request: EtcdRequest = {
      kind: 'txn',
      guards: [{ key: leader, createRevision: 0 }],
      puts: [{ key: leader, value: this.#config.name, lease }],
      deletes: [],
    };
    const onResponse = (response: EtcdResponse, at: MonotonicMs, out: EtcdLogEffect[]): void => {
      if (lease !== this.#lease) return;
      if (response.kind === 'failed' && response.isRefused) this.#fail(at, out);
      // The transaction may have been lost or may still be in flight. It cannot succeed after the lease has expired.
      else if (this.#isEmpty) this.#tryAt(Math.max(at, this.#until) + RETRY_MS);
    };
    this.#requests.send(request, onResponse, effects);
  }

  #fail(now: MonotonicMs, effects: EtcdLogEffect[]): void {
    this.#revokeLease(effects);
    if (this.#isEmpty) this.#tryAt(now + RETRY_MS);
  }
}
