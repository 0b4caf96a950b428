/** Follows the node for all of its watchers, so that each change is detected once. It is idle without watchers. */
import type { NodeHandle } from '../../api/node-handle.ts';
import type { WatchResponse } from '../../gen/funk/v1/WatchResponse.ts';
import type { NodeEvent } from '../../model/node/node-event.ts';
import { AGES_VALID_MS, shared } from './shared-responses.ts';
import { noticeText, WatchState } from './watch-state.ts';

/** The view is also polled, because some changes to it do not emit an event. */
const POLL_MS = 1_000;
/** The minimum interval between two updates. Events arrive in bursts, and each update compares all members. */
const UPDATE_MS_MIN = 50;
/** The number of notices kept for slow watchers. When it is exceeded, the oldest are dropped. */
const NOTICES_MAX = 64;

export interface FeedListener {
  onChange(): void;
  onStopped(reason: string): void;
  onFailure(error: unknown): void;
}

export class WatchFeed {
  readonly #handle: NodeHandle;
  readonly #listeners: Set<FeedListener> = new Set();
  /** The latest state that differed from the one before it. */
  #state: WatchState | undefined;
  /** The same state with more recent ages. */
  #fresh: WatchState | undefined;
  #updatedAt: number = Number.NEGATIVE_INFINITY;
  readonly #notices: WatchResponse[] = [];
  #noticeCount = 0;
  #hasNewNotices = false;
  #scheduled: NodeJS.Timeout | undefined;
  #stopFollowing: (() => void) | undefined;

  constructor(handle: NodeHandle) {
    this.#handle = handle;
  }

  /** It is valid after `freshState` has been called. */
  get state(): WatchState {
    return this.#state as WatchState;
  }

  /** The number of notices so far. */
  get noticeCount(): number {
    return this.#noticeCount;
  }

  noticesAfter(count: number): readonly WatchResponse[] {
    return count === this.#noticeCount ? [] : this.#notices.slice(count - this.#noticeCount);
  }

  /** Returns the state for a new watcher, which reflects every event so far and is equivalent to `state`. */
  freshState(): WatchState {
    if (this.#scheduled !== undefined || performance.now() - this.#updatedAt >= AGES_VALID_MS) this.#update();
    return this.#fresh as WatchState;
  }

  add(listener: FeedListener): void {
    this.#listeners.add(listener);
    if (this.#stopFollowing !== undefined) return;
    const unsubscribe = this.#handle.subscribe((event) => this.#onEvent(event));
    const timer = setInterval(() => this.#schedule(), POLL_MS).unref();
    this.#stopFollowing = () => {
      unsubscribe();
      clearInterval(timer);
    };
  }

  delete(listener: FeedListener): void {
    this.#listeners.delete(listener);
    if (this.#listeners.size > 0) return;
    this.#stopFollowing?.();
    this.#stopFollowing = undefined;
    this.#unschedule();
    this.#updatedAt = Number.NEGATIVE_INFINITY;
  }

  #onEvent(event: NodeEvent): void {
    const text = noticeText(event);
    if (text !== undefined) {
      this.#notices.push(shared({ notice: { kind: event.kind, text } }));
      if (this.#notices.length > NOTICES_MAX) this.#notices.shift();
      this.#noticeCount += 1;
      this.#hasNewNotices = true;
    }
    if (event.kind !== 'stopped') return this.#schedule();
    this.#tryUpdate();
    for (const listener of this.#listeners) listener.onStopped(event.reason);
  }

  #schedule(): void {
    const waitMs = Math.max(0, this.#updatedAt + UPDATE_MS_MIN - performance.now());
    this.#scheduled ??= setTimeout(() => this.#tryUpdate(), waitMs);
  }

  #unschedule(): void {
    clearTimeout(this.#scheduled);
    this.#scheduled = undefined;
  }

  #tryUpdate(): void {
    try {
      this.#update();
    } catch (error) {
      for (const listener of this.#listeners) listener.onFailure(error);
    }
  }

  #update(): void {
    this.#unschedule();
    this.#fresh = new WatchState(this.#handle.view(), this.#handle.now(), this.#state);
    this.#updatedAt = performance.now();
    const isUnchanged = this.#state !== undefined && this.#fresh.isLike(this.#state);
    if (isUnchanged && !this.#hasNewNotices) return;
    this.#state = this.#fresh;
    this.#hasNewNotices = false;
    for (const listener of this.#listeners) listener.onChange();
  }
}
