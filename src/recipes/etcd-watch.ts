/** One watch on one connection. When that is lost, or another endpoint is in use, it waits for the store and ends with `reconnected`. */
import type * as grpc from '@grpc/grpc-js';
import type { WatchDefinition } from '../gen/etcdserverpb/Watch.ts';
import type { WatchRequest as WatchMessage } from '../gen/etcdserverpb/WatchRequest.ts';
import type { WatchResponse__Output } from '../gen/etcdserverpb/WatchResponse.ts';
import type { EtcdMember } from '../io/etcd-client/etcd-members.ts';
import type { WatchRequest } from '../model/store-request.ts';
import { StoreRefusedError } from './errors.ts';
import { failureOf } from './etcd-calls.ts';
import { eventOf, keysOf } from './etcd-messages.ts';
import type { StoreWatchOutcome } from './store.ts';

const AGAIN_MS = 100;
const AGAIN_MS_MAX = 2_000;

export interface WatchParts {
  readonly method: WatchDefinition['Watch'];
  /** Resolves when an endpoint answers, with that one; rejects when it refuses, or nobody answers for a while. */
  readonly member: () => Promise<{ readonly member: EtcdMember; readonly mayBeRestored: boolean }>;
  readonly metadata: () => grpc.Metadata;
  readonly onOutcome: (outcome: StoreWatchOutcome) => void;
}

export class EtcdWatch {
  readonly #request: WatchRequest;
  readonly #parts: WatchParts;
  #call: grpc.ClientDuplexStream<WatchMessage, WatchResponse__Output> | undefined;
  #again: NodeJS.Timeout | undefined;
  #pauseMs = AGAIN_MS;
  #wasInterrupted = false;
  #isOver = false;

  constructor(request: WatchRequest, parts: WatchParts) {
    this.#request = request;
    this.#parts = parts;
    void this.#open();
  }

  /** Leaves an endpoint that is no longer in use. */
  move(): void {
    const former = this.#call;
    if (former === undefined) return;
    this.#call = undefined;
    former.cancel();
    this.#openLater();
  }

  close(): void {
    this.#isOver = true;
    clearTimeout(this.#again);
    this.#call?.cancel();
  }

  async #open(): Promise<void> {
    let member: EtcdMember;
    try {
      const found = await this.#parts.member();
      if (this.#wasInterrupted || found.mayBeRestored) return this.#end({ kind: 'reconnected' });
      member = found.member;
    } catch (error) {
      if (error instanceof StoreRefusedError) this.#end({ kind: 'ended', reason: error.message });
      else this.#openLater();
      return;
    }
    if (this.#isOver) return;
    const { path, requestSerialize, responseDeserialize } = this.#parts.method;
    const metadata = this.#parts.metadata();
    // The endpoint ends the watch when it is cut off from the others.
    metadata.set('hasleader', 'true');
    const call = member.bulk.makeBidiStreamRequest(path, requestSerialize, responseDeserialize, metadata);
    this.#call = call;
    call.on('data', (response: WatchResponse__Output) => {
      if (this.#call === call && !this.#isOver) this.#onResponse(response);
    });
    const onBroken = (error: grpc.ServiceError | null): void => {
      if (this.#call !== call || this.#isOver) return;
      this.#call = undefined;
      const { isRefused, reason } = failureOf(error);
      if (isRefused) this.#end({ kind: 'ended', reason });
      else this.#openLater();
    };
    call.on('error', onBroken);
    call.on('end', () => onBroken(null));
    const { prevKv, startRevision, without = [] } = this.#request;
    const filters = without.map((kind) => (kind === 'put' ? ('NOPUT' as const) : ('NODELETE' as const)));
    const createRequest = { ...keysOf(this.#request), prevKv, filters, startRevision };
    call.write({ createRequest });
  }

  #onResponse({ canceled, compactRevision, cancelReason, events }: WatchResponse__Output): void {
    if (canceled) {
      if (compactRevision > 0) this.#end({ kind: 'compacted', compacted: compactRevision });
      else if (/no leader/.test(cancelReason)) this.move();
      else this.#end({ kind: 'ended', reason: cancelReason });
      return;
    }
    if (events.length === 0) return;
    const told = events.map(eventOf);
    const revision = told.reduce((newest, { kv }) => Math.max(newest, kv.modRevision), 0);
    this.#parts.onOutcome({ kind: 'events', revision, events: told });
  }

  #openLater(): void {
    if (this.#isOver) return;
    this.#wasInterrupted = true;
    this.#again = setTimeout(() => void this.#open(), this.#pauseMs);
    this.#pauseMs = Math.min(2 * this.#pauseMs, AGAIN_MS_MAX);
  }

  #end(outcome: StoreWatchOutcome): void {
    if (this.#isOver) return;
    this.close();
    this.#parts.onOutcome(outcome);
  }
}
