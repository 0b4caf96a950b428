/**
 * A call's place among the calls that use the same keys (call-order.ts). A call can simply wait until it is first.
 *
 * A call that consists of one write can instead be *pipelined*: it is sent as soon as the writes before it have been
 * sent, together with their IDs, and the store rejects it unless those have been applied. When an attempt fails, the
 * writes behind it therefore fail too, and all are sent again in order.
 *
 * ```
 * waiting ── begin ──► starting ── sent ──► sent ── applied ──► (the call ends)
 *    ▲                                        │
 *    ├── it fails as the first write, or an ──┤
 *    │   earlier write's attempt fails        │ it fails, although no earlier write has
 *    └── it becomes first ◄──── rejected ◄────┘
 * ```
 */
import { EARLIER_WRITES_MAX } from '../model/kv/kv.ts';
import type { PipelineWindow, WindowSlot } from './pipeline-window.ts';

/** The search for the writes to follow gives up after this many calls, so that mass timeouts stay cheap. */
const SEARCH_MAX = 64;

type Phase<Id> = { readonly kind: 'waiting' | 'starting' | 'rejected' } | { readonly kind: 'sent'; readonly id: Id };

export class Turn<Id = unknown> {
  /** The error that an earlier call has passed on. */
  outage: Error | undefined;
  /** The calls directly before this one that have not left yet. */
  readonly #earlier: Set<Turn<Id>>;
  #later: Turn<Id>[] = [];
  readonly #window: PipelineWindow;
  readonly #onLeft: () => void;
  #phase: Phase<Id> = { kind: 'waiting' };
  #attempt: { readonly slot: WindowSlot; readonly isFollowing: boolean } | undefined;
  /** Whether the last attempt has failed, and has taken later writes with it. */
  #hasFailedOthers = false;
  #hasEnded = false;
  #onChanged: (() => void) | undefined;
  readonly #wake = (): void => this.#onChanged?.();

  constructor(earlier: readonly Turn<Id>[], window: PipelineWindow, onLeft: () => void) {
    this.#earlier = new Set(earlier);
    this.#window = window;
    this.#onLeft = onLeft;
    for (const turn of this.#earlier) turn.#later.push(this);
  }

  /** Whether all earlier calls have ended. */
  get isFirst(): boolean {
    return this.#earlier.size === 0;
  }

  get hasLater(): boolean {
    return this.#later.length > 0;
  }

  /** Resolves when `isFirst` or `begin` may have a new result. Only the latest promise resolves. */
  changed(): Promise<void> {
    return new Promise((resolve) => {
      this.#onChanged = resolve;
    });
  }

  async untilFirst(): Promise<void> {
    while (!this.isFirst) await this.changed();
  }

  /**
   * Begins an attempt, which must end with `applied` or `failed`. Returns the IDs of the writes that it must follow, or
   * undefined if it cannot begin yet. `bytes` counts toward the window.
   */
  begin(bytes: number): readonly Id[] | undefined {
    this.#window.stopWaiting(this.#wake);
    if (this.#phase.kind === 'rejected') {
      if (!this.isFirst) return undefined;
      this.#window.onRejected();
    }
    const isFollowing = !this.isFirst;
    const ids = isFollowing ? this.#earlierIds() : [];
    if (ids === undefined) return undefined;
    const slot = isFollowing ? this.#window.take(bytes, this.#wake) : this.#window.bypass(bytes);
    if (slot === undefined) return undefined;
    this.#attempt = { slot, isFollowing };
    this.#hasFailedOthers = false;
    this.#phase = { kind: 'starting' };
    return ids;
  }

  /** Lets later writes follow the attempt, unless it is already bound to fail. */
  sent(id: Id): void {
    if (this.#phase.kind !== 'starting') return;
    this.#phase = { kind: 'sent', id };
    if (this.hasLater) this.#wakeLater();
  }

  /** Reports that the store has accepted the attempt, and will accept the writes that follow it. */
  applied(): void {
    this.#attempt?.slot.release(true);
    this.#attempt = undefined;
  }

  failed(): void {
    const isFirstFailure = this.#attempt?.isFollowing === true && this.#phase.kind !== 'waiting';
    this.#attempt?.slot.release(false);
    this.#attempt = undefined;
    this.#phase = { kind: isFirstFailure ? 'rejected' : 'waiting' };
    // New writes must not follow attempts that are bound to fail, or every write would be sent twice from now on.
    const behind = new Set(this.#later);
    for (const turn of behind) {
      if (turn.#phase.kind === 'waiting' && !turn.#hasEnded) continue;
      this.#hasFailedOthers ||= !turn.#hasEnded;
      turn.#phase = { kind: 'waiting' };
      for (const next of turn.#later) behind.add(next);
    }
  }

  /** Ends the call. It keeps its place until the earlier calls have ended, so that later calls still wait for them. */
  end(outage?: Error): void {
    this.outage = outage ?? this.outage;
    this.#hasEnded = true;
    this.#window.stopWaiting(this.#wake);
    if (this.#hasFailedOthers) this.#window.shrink();
    if (!this.isFirst) this.#wakeLater();
    const leaving: Turn<Id>[] = this.isFirst ? [this] : [];
    for (const turn of leaving) {
      turn.#onLeft();
      for (const next of turn.#later) {
        next.#earlier.delete(turn);
        next.outage ??= turn.outage;
        if (next.#hasEnded && next.isFirst) leaving.push(next);
        else if (next.#hasEnded) next.#wakeLater();
        else next.#wake();
      }
      turn.#later = [];
    }
  }

  /** Later writes skip a call that has ended without success, and follow the writes before it. */
  get #isSkipped(): boolean {
    return this.#hasEnded && this.#phase.kind !== 'sent';
  }

  /** Returns undefined if an earlier write has not been sent, or if there are too many. */
  #earlierIds(): Id[] | undefined {
    const ids: Id[] = [];
    const searched = new Set<Turn<Id>>([this]);
    for (const turn of searched) {
      if (turn === this || turn.#isSkipped) {
        if (searched.size + turn.#earlier.size > SEARCH_MAX) return undefined;
        for (const earlier of turn.#earlier) searched.add(earlier);
      } else if (turn.#phase.kind === 'sent') ids.push(turn.#phase.id);
      else return undefined;
    }
    return ids.length <= EARLIER_WRITES_MAX ? ids : undefined;
  }

  #wakeLater(): void {
    const behind = new Set(this.#later);
    for (const turn of behind) {
      if (!turn.#isSkipped) turn.#wake();
      else if (behind.size < SEARCH_MAX) for (const next of turn.#later) behind.add(next);
    }
  }
}
