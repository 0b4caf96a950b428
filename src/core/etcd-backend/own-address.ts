/**
 * Writes this node's gossip address to etcd under its node ID. Another process with the same ID, such as one started
 * from a copy of the data, finds the address there and can check whether this process is alive.
 */
import { equalBytes, fromUtf8, utf8 } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import type { EtcdResponse, EtcdGuard, EtcdKeyValue, EtcdLogEffect } from './messages.ts';
import type { EtcdRequests } from './etcd-requests.ts';

export interface OwnAddressConfig {
  /** Returns the current gossip address, as `host:port`. */
  address(): string;
  /** Called if etcd had a different address for this node ID, which belongs to an earlier or concurrent process. */
  onOther(address: string, now: MonotonicMs): void;
  /** Called with the leader's gossip address, if the leader is another node. */
  onLeader?(address: string, now: MonotonicMs): void;
}

const RETRY_MS = 1_000;

export class OwnAddress {
  readonly #config: OwnAddressConfig;
  readonly #key: string;
  readonly #requests: EtcdRequests;
  #written = '';
  #isWaiting = false;
  #retryAt: MonotonicMs = Number.NEGATIVE_INFINITY;

  constructor(config: OwnAddressConfig, key: string, requests: EtcdRequests) {
    this.#config = config;
    this.#key = key;
    this.#requests = requests;
  }

  nextDeadline(): MonotonicMs {
    return this.#isWaiting || this.#written === this.#config.address() ? Number.POSITIVE_INFINITY : this.#retryAt;
  }

  tick(now: MonotonicMs, effects: EtcdLogEffect[]): void {
    if (now < this.nextDeadline()) return;
    this.#isWaiting = true;
    const range = { from: this.#key, to: `${this.#key}\0` };
    const onResponse = (response: EtcdResponse, at: MonotonicMs, out: EtcdLogEffect[]): void => {
      if (response.kind === 'range') this.#write(response.kvs[0], at, out);
      else this.#end(at + RETRY_MS);
    };
    this.#requests.send({ kind: 'range', range, limit: 1 }, onResponse, effects);
  }

  /**
   * Writes the address only if the value has not changed since it was read. If two processes start at the same time,
   * the second therefore finds the first one's address.
   */
  #write(held: EtcdKeyValue | undefined, now: MonotonicMs, effects: EtcdLogEffect[]): void {
    const address = this.#config.address();
    if (held !== undefined && equalBytes(held.value, utf8(address))) {
      this.#written = address;
      return this.#end(now);
    }
    if (held !== undefined && !equalBytes(held.value, utf8(this.#written))) this.#report(held.value, now);
    const key = this.#key;
    const guard: EtcdGuard = held === undefined ? { key, createRevision: 0 } : { key, value: held.value };
    const onResponse = (response: EtcdResponse, at: MonotonicMs): void => {
      if (response.kind === 'txn' && response.succeeded) this.#written = address;
      this.#end(response.kind === 'txn' ? at : at + RETRY_MS);
    };
    const puts = [{ key, value: utf8(address) }];
    this.#requests.send({ kind: 'txn', guards: [guard], puts, deletes: [] }, onResponse, effects);
  }

  #report(value: Uint8Array, now: MonotonicMs): void {
    let address: string;
    try {
      address = fromUtf8(value);
    } catch (error) {
      // The value was not written by a node, so overwrite it.
      if (error instanceof DecodeError) return;
      throw error;
    }
    this.#config.onOther(address, now);
  }

  #end(retryAt: MonotonicMs): void {
    this.#isWaiting = false;
    this.#retryAt = retryAt;
  }
}
