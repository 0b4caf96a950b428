/**
 * etcd API clients for fault injection tests: a client that never retries a write, a watch that records all events, and
 * a lease that is kept alive.
 */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import * as grpc from '@grpc/grpc-js';
import { fromUtf8, utf8 } from '../../../../src/base/bytes.ts';
import { FunkError } from '../../../../src/base/errors.ts';
import type { KeyValue } from '../../../../src/client.ts';
import {
  codecFor,
  type EtcdPath,
  type RequestFor,
  type ResponseFor,
  RPC,
} from '../../../../src/io/etcd-client/etcd-rpc.ts';
import type { KvEvent, StoreCompare, StoreOperation } from '../../../../src/model/kv/kv.ts';
import { toKeyValue, rangeRequest, toKvResult, txnRequest } from '../../../../src/io/etcd-client/etcd-messages.ts';
import { EtcdStore } from '../../../../src/recipes/store/etcd-store.ts';
import { putting, reading } from '../../../../src/recipes/store/store.ts';
import type { LoadClient } from '../../support/kv-load.ts';
import { testRandom } from '../../support/test-random.ts';
import { QueuedStore } from '../../../../src/recipes/store/queued-store.ts';
import { SYSTEM_TIMERS } from '../../../../src/io/system-timers.ts';

const random = testRandom('etcd-clients');

const CHANNEL = { 'grpc.initial_reconnect_backoff_ms': 100, 'grpc.max_reconnect_backoff_ms': 300 } as const;
/** The timeout after which a read is retried on another node. */
const READ_MS = 1_000;
/** Matches errors that occur before the request reaches any log. */
const NEVER_PROPOSED = /^No connection established|^etcdserver: no leader$/;

/** A state of a key that a client observed. It must appear in the store's history. */
export interface ObservedValue {
  readonly key: string;
  readonly value: string;
  readonly revision: number;
}

export class EtcdLoadClient implements LoadClient {
  readonly #nodes: grpc.Client[];
  readonly #seen: ObservedValue[];

  constructor(endpoints: readonly string[], seen: ObservedValue[]) {
    this.#nodes = endpoints.map((endpoint) => new grpc.Client(endpoint, grpc.credentials.createInsecure(), CHANNEL));
    this.#seen = seen;
  }

  async get(key: string, { timeoutMs }: { readonly timeoutMs: number }): Promise<KeyValue | undefined> {
    const end = performance.now() + timeoutMs;
    for (;;) {
      try {
        const { kvs } = await this.#ask(RPC.range, rangeRequest(reading(key)), READ_MS);
        return this.#see(key, kvs.map(toKeyValue)[0]);
      } catch (error) {
        if (performance.now() > end) throw refusal('FUNK_TIMED_OUT', error);
        this.#turn();
        await sleep(20);
      }
    }
  }

  async put(key: string, value: string, { timeoutMs }: { readonly timeoutMs: number }): Promise<void> {
    const { header } = await this.#write('/etcdserverpb.KV/Put', { key: utf8(key), value: utf8(value) }, timeoutMs);
    this.#seen.push({ key, value, revision: header?.revision ?? 0 });
  }

  async compareAndSet(
    key: string,
    expected: string | undefined,
    value: string,
    { timeoutMs }: { readonly timeoutMs: number },
  ): Promise<{ succeeded: boolean; current?: KeyValue | undefined }> {
    const compare: StoreCompare =
      expected === undefined
        ? { key: utf8(key), relation: 'equal', target: 'version', operand: 0 }
        : { key: utf8(key), relation: 'equal', target: 'value', operand: utf8(expected) };
    const failure: StoreOperation[] = [{ kind: 'range', ...reading(key) }];
    const request = txnRequest({ kind: 'txn', compares: [compare], success: [putting(key, utf8(value))], failure });
    const answer = await this.#write(RPC.txn, request, timeoutMs);
    if (answer.succeeded) {
      this.#seen.push({ key, value, revision: answer.header?.revision ?? 0 });
      return { succeeded: true };
    }
    const [read] = answer.responses.map(toKvResult);
    return { succeeded: false, current: this.#see(key, read?.kind === 'range' ? read.kvs[0] : undefined) };
  }

  async close(): Promise<void> {
    for (const node of this.#nodes) node.close();
  }

  #see(key: string, kv: KeyValue | undefined): KeyValue | undefined {
    if (kv !== undefined) this.#seen.push({ key, value: fromUtf8(kv.value), revision: kv.modRevision });
    return kv;
  }

  /** Sends a write exactly once. If there is no response, the write may or may not have taken effect. */
  async #write<Path extends EtcdPath>(
    path: Path,
    request: RequestFor<Path>,
    timeoutMs: number,
  ): Promise<ResponseFor<Path>> {
    try {
      return await this.#ask(path, request, timeoutMs);
    } catch (error) {
      this.#turn();
      const { details = '' } = error as Partial<grpc.ServiceError>;
      throw refusal(NEVER_PROPOSED.test(details) ? 'FUNK_NO_LEADER' : 'FUNK_OUTCOME_UNKNOWN', error);
    }
  }

  #turn(): void {
    this.#nodes.push(this.#nodes.shift() as grpc.Client);
  }

  #ask<Path extends EtcdPath>(path: Path, request: RequestFor<Path>, timeoutMs: number): Promise<ResponseFor<Path>> {
    const { encode, decode } = codecFor(path);
    return new Promise((resolve, reject) => {
      (this.#nodes[0] as grpc.Client).makeUnaryRequest(
        path,
        encode,
        decode,
        request,
        { deadline: Date.now() + timeoutMs },
        (error, response) => (response === undefined ? reject(error ?? new Error('no response')) : resolve(response)),
      );
    });
  }
}

function refusal(code: string, cause: unknown): Error {
  return Object.assign(new Error(code, { cause }), { code });
}

/** Records all of the store's events from a given revision, as a program that uses the recipes would receive them. */
export class WatchedLog {
  readonly events: KvEvent[] = [];
  readonly #store: QueuedStore;
  #end = '';

  constructor(
    endpoints: readonly string[],
    startRevision: number,
    onEvent: (event: KvEvent) => void = () => undefined,
  ) {
    this.#store = new QueuedStore(
      new EtcdStore(() => ({ endpoints: endpoints.map((endpoint) => `http://${endpoint}`) })),
      SYSTEM_TIMERS,
    );
    const everything = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };
    this.#store.watch({ ...everything, startRevision, prevKv: false }, (outcome) => {
      if (outcome.kind !== 'events') this.#end = JSON.stringify(outcome);
      else
        for (const event of outcome.events) {
          this.events.push(event);
          onEvent(event);
        }
    });
  }

  /** Resolves when the event for `revision` has arrived. */
  async reached(revision: number, withinMs: number): Promise<void> {
    const end = performance.now() + withinMs;
    while ((this.events.at(-1)?.kv.modRevision ?? 0) < revision) {
      assert.equal(this.#end, '', 'the watch goes on');
      assert(performance.now() < end, `revision ${revision} is not told within ${withinMs} ms`);
      await sleep(50);
    }
  }

  close(): void {
    this.#store.close();
  }
}

/**
 * A key attached to a lease that is renewed the way etcd clients renew leases. The key must exist as long as renewals
 * are acknowledged in time.
 */
export class RenewedKey {
  readonly name: string;
  readonly #store: QueuedStore;
  readonly #ttlMs: number;
  #lease = '';
  /** The earliest time at which the lease may expire. */
  #heldUntil = 0;
  #isOver = false;
  #renewing: Promise<void> | undefined;
  /** The number of leases that expired because no renewal succeeded in time. */
  lost = 0;
  readonly problems: string[] = [];

  constructor(endpoints: readonly string[], name: string, ttlSeconds: number) {
    this.#store = new QueuedStore(
      new EtcdStore(() => ({ endpoints: endpoints.map((endpoint) => `http://${endpoint}`) })),
      SYSTEM_TIMERS,
    );
    this.name = name;
    this.#ttlMs = ttlSeconds * 1_000;
  }

  begin(): void {
    this.#renewing = this.#renew();
  }

  /** Checks an event that a watcher received. */
  onEvent({ kind, kv }: KvEvent): void {
    if (kind === 'delete' && fromUtf8(kv.key) === this.name) this.#mustBeOver('its key is deleted');
  }

  /** Stops renewing the lease. The key remains until the lease expires. */
  async stopRenewing(): Promise<void> {
    this.#isOver = true;
    await this.#renewing;
    this.#store.close();
  }

  #mustBeOver(what: string): void {
    const early = Math.round(this.#heldUntil - performance.now());
    if (early > 0) this.problems.push(`${this.name}: ${what} ${early} ms before the lease can have run out`);
  }

  async #renew(): Promise<void> {
    for (let made = 0; !this.#isOver; await sleep(this.#ttlMs / 6)) {
      const sentAt = performance.now();
      try {
        if (this.#lease === '') {
          made += 1;
          const lease = String(1 + Math.floor(random.next() * 2 ** 48));
          await this.#store.grant(lease, this.#ttlMs / 1_000);
          const put = putting(this.name, utf8(`${made}`), lease);
          await this.#store.txn({ kind: 'txn', compares: [], success: [put], failure: [] }, this.#ttlMs);
          this.#lease = lease;
        } else if ((await this.#store.renew(this.#lease, this.#ttlMs)) > 0) this.#heldUntil = sentAt + this.#ttlMs;
        else {
          this.#mustBeOver('the lease is gone');
          this.#lease = '';
          this.lost += 1;
        }
      } catch (error) {
        // No node responds without a quorum. The next renewal shows whether the lease still exists.
        if (!(error instanceof FunkError)) throw error;
      }
    }
  }
}
