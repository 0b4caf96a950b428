/** Tracks what a node knows about the cluster's users, revocations and authentication setting. */
import type { StoreAccess } from '../../api/store-access.ts';
import type { AuthView } from '../../model/security/auth.ts';

/**
 * The state is `unknown` until a leader of the node's current cluster has confirmed it. The node's own store is no
 * substitute: it is empty on a non-member, and lacks the changes that were made while the node was down.
 */
export type SecurityState =
  | { readonly kind: 'unknown' }
  | { readonly kind: 'confirmed'; readonly view: AuthView; readonly clusterId: string | undefined };

const UNKNOWN: SecurityState = { kind: 'unknown' };

export interface SecurityStateOptions {
  readonly store: StoreAccess;
  /** Whether the node replicates the store. If not, it fetches users and roles from other nodes. */
  readonly followsStore: boolean;
  /** Whether the node rejects plaintext connections. */
  readonly isSecured: boolean;
  /** Returns the ID of the node's cluster, which changes after a restore or a merge. */
  readonly clusterId?: () => string | undefined;
  /** Returns the current time in Unix milliseconds. */
  readonly wall: () => number;
  /** Called with each state that a leader has confirmed, before any request is checked against it. */
  readonly onConfirmed?: (auth: AuthView) => void;
}

export class SecurityStateTracker {
  readonly #options: SecurityStateOptions;
  readonly #onChange: () => void;
  #state: SecurityState = UNKNOWN;
  #refreshing: Promise<void> | undefined;
  /** The wall clock advances while the machine is suspended, and the monotonic clock cannot be set back. */
  #readAt: { readonly wall: number; readonly monotonic: number } | undefined;
  #hasReadFailed = false;
  #refusalReason: string | undefined;

  constructor(options: SecurityStateOptions, onChange: () => void) {
    this.#options = options;
    this.#onChange = onChange;
    const { store, followsStore } = options;
    store.onAuthChange(() => {
      const { state } = this;
      // A node that is catching up passes through older states, in which a deleted user still exists.
      if (followsStore && state.kind === 'confirmed' && store.auth.revision >= state.view.revision)
        this.#state = { ...state, view: store.auth };
      onChange();
    });
  }

  get state(): SecurityState {
    const state = this.#state;
    return state.kind === 'confirmed' && state.clusterId !== this.#options.clusterId?.() ? UNKNOWN : state;
  }

  /** The time since the last read ended, whether or not it succeeded. */
  get readAgeMs(): number {
    const at = this.#readAt;
    if (at === undefined) return Number.POSITIVE_INFINITY;
    return Math.max(this.#options.wall() - at.wall, performance.now() - at.monotonic);
  }

  get hasReadFailed(): boolean {
    return this.#hasReadFailed;
  }

  /** Why the state is unknown, or why the last read has failed. */
  get failureCause(): string {
    if (this.#options.followsStore && this.state.kind === 'unknown') return 'it has had no leader since it started';
    return this.#refusalReason ?? "it cannot reach a leader through the voters' Raft port";
  }

  /** Reads the state through a leader. Concurrent callers share one request. */
  refresh(): Promise<void> {
    const { store } = this.#options;
    this.#refreshing ??= new Promise<void>((resolve) => {
      store.submit({ kind: 'readAuth' }, (response) => {
        this.#refreshing = undefined;
        const refusal = response.kind === 'refused' ? response : undefined;
        this.#refusalReason = refusal?.code === 'NOT_A_MEMBER' ? refusal.reason : undefined;
        if (response.kind === 'done' && response.result.kind === 'auth') this.onRead(response.result.auth);
        else this.onRead(undefined);
        resolve();
      });
    });
    return this.#refreshing;
  }

  /** Takes a state that was read through a leader, or undefined if the read has failed. */
  onRead(read: AuthView | undefined): void {
    const { store, followsStore, clusterId, wall, onConfirmed } = this.#options;
    this.#readAt = { wall: wall(), monotonic: performance.now() };
    this.#hasReadFailed = read === undefined;
    if (read === undefined) return;
    const { state } = this;
    const known = followsStore ? store.auth : state.kind === 'confirmed' ? state.view : undefined;
    // Reads can overtake each other, and an unchanged view keeps the caches that are based on it.
    const view = known !== undefined && known.revision >= read.revision ? known : read;
    onConfirmed?.(view);
    this.#state = { kind: 'confirmed', view, clusterId: clusterId?.() };
    this.#onChange();
  }
}
