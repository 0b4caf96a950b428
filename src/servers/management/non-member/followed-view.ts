/**
 * Adds the cluster's replicated state to a non-member's view, for its watchers. They share one watch on another node,
 * which is open only while there are watchers. If no node responds, they keep the last known state, without a leader.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Metadata } from '@grpc/grpc-js';
import { loadProtos } from '../../../api/management/protos.ts';
import type { NodeHandle } from '../../../api/node-handle.ts';
import { backoffMs } from '../../../base/backoff.ts';
import type { WatchResponse__Output } from '../../../gen/funk/v1/WatchResponse.ts';
import { settledWithin } from '../../../io/with-timeout.ts';
import type { NodeEvent } from '../../../model/node/node-event.ts';
import { ReportedState } from './reported-state.ts';
import type { Upstream } from './upstream.ts';

/** Readers give a node 3 s to send its state. */
const FIRST_STATE_TIMEOUT_MS = 1_500;
/** A node that has had no leader for this long may be cut off, so another one is tried. */
const LEADERLESS_MS = 3_000;
const RETRY_MIN_MS = 100;
const RETRY_MAX_MS = 2_000;
/** Notifies listeners that they should read the view again. */
const VIEW_CHANGED: NodeEvent = { kind: 'eventsForgotten', count: 0 };

export class FollowedView {
  /** The node's handle, with the completed view. */
  readonly handle: NodeHandle;
  readonly #upstream: Upstream;
  readonly #listeners: Set<(event: NodeEvent) => void> = new Set();
  #state: ReportedState | undefined;
  #watchers = 0;
  #aborter: AbortController | undefined;
  #firstState: Promise<unknown> = Promise.resolve();

  constructor(own: NodeHandle, upstream: Upstream) {
    this.#upstream = upstream;
    const overrides: Pick<NodeHandle, 'view' | 'subscribe'> = {
      view: () => this.#state?.addTo(own.view()) ?? own.view(),
      subscribe: (listener) => {
        const unsubscribe = own.subscribe(listener);
        this.#listeners.add(listener);
        return () => {
          unsubscribe();
          this.#listeners.delete(listener);
        };
      },
    };
    this.handle = new Proxy(own, {
      get: (target, key) => {
        const value: unknown = Reflect.get(Object.hasOwn(overrides, key) ? overrides : target, key);
        return typeof value === 'function' ? (value.bind(target) as unknown) : value;
      },
    });
  }

  /** Adds a watcher, which must call `release`. Resolves when the state has arrived, or has failed to. */
  async acquire(): Promise<void> {
    this.#watchers += 1;
    if (this.#watchers === 1) {
      this.#aborter = new AbortController();
      const { signal } = this.#aborter;
      const arrived = new Promise<void>((resolve) => void this.#run(signal, resolve));
      this.#firstState = settledWithin(arrived, FIRST_STATE_TIMEOUT_MS);
    }
    await this.#firstState;
  }

  release(): void {
    this.#watchers -= 1;
    if (this.#watchers > 0) return;
    this.#aborter?.abort();
    this.#state = undefined;
  }

  async #run(signal: AbortSignal, onResult: () => void): Promise<void> {
    let retries = 0;
    while (!signal.aborted) {
      const state = new ReportedState();
      // Whatever has ended the watch, the remedy is to try again.
      await this.#watch(state, signal, onResult).catch(() => undefined);
      onResult();
      if (signal.aborted) return;
      if (state.isSynced) retries = 0;
      else {
        this.#state?.forgetLeader();
        this.#notify();
      }
      await sleep(backoffMs(retries, RETRY_MIN_MS, RETRY_MAX_MS), undefined, { ref: false });
      retries += 1;
    }
  }

  async #watch(state: ReportedState, signal: AbortSignal, onSynced: () => void): Promise<void> {
    const node = await this.#upstream.find();
    signal.throwIfAborted();
    const { path, requestSerialize, responseDeserialize } = loadProtos().node.Watch;
    // The shared channel is closed regularly, so the watch moves to a new connection, whose peer is verified again.
    const stream = node
      .channel()
      .makeServerStreamRequest(path, requestSerialize, responseDeserialize, { packed: true }, new Metadata());
    // Canceling emits an error, possibly after the loop below has ended.
    stream.on('error', () => undefined);
    const cancel = (): void => stream.cancel();
    signal.addEventListener('abort', cancel);
    let leaderless: NodeJS.Timeout | undefined = setTimeout(cancel, LEADERLESS_MS);
    try {
      for await (const message of stream) {
        state.take(message as WatchResponse__Output, this.handle.now());
        if (!state.isSynced || signal.aborted) continue;
        if (state.hasLeader) {
          clearTimeout(leaderless);
          leaderless = undefined;
        } else leaderless ??= setTimeout(cancel, LEADERLESS_MS);
        state.keepNewerMap(this.#state);
        this.#state = state;
        this.#notify();
        onSynced();
      }
    } finally {
      clearTimeout(leaderless);
      signal.removeEventListener('abort', cancel);
      cancel();
      if (!signal.aborted) this.#upstream.forget(node);
    }
  }

  #notify(): void {
    for (const listener of this.#listeners) listener(VIEW_CHANGED);
  }
}
