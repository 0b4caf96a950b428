/** The page's state store, which holds the current cluster state and its history. */
import type { Action } from '../view/action.ts';
import { type TimelineEvent, timelineEventsBetween } from '../view/timeline-events.ts';
import type { StateSpan } from '../view/events.ts';
import type { ClusterStateMessage } from '../view/messages.ts';
import { type ClusterState, withMessage } from '../view/cluster-state.ts';
import type { PageCaller } from '../view/messages.ts';
import { bestResponding, otherConsoles } from '../view/other-consoles.ts';
import type { TaskValue } from '../view/task-actions.ts';
import { fetchFromNode } from './calls.ts';
import { type Follower, followNode, readState, responds } from './follow.ts';
import { whileVisible } from './visibility.ts';

/** The maximum number of past states to keep. Unchanged parts are shared between states. */
const PAST_MAX = 1_000;
const TIMELINE_EVENTS_MAX = 500;
/** A hidden tab has no stream, but its title still shows an outage. Browsers may stretch this to a minute. */
const HIDDEN_POLL_MS = 10_000;
const CALLER_TIMEOUT_MS = 30_000;

export interface HistoryEntry extends StateSpan {
  readonly clusterState: ClusterState;
  readonly events: readonly TimelineEvent[];
}

export interface PageState {
  /** The cluster state that is being shown. */
  readonly clusterState: ClusterState | undefined;
  /** The time at which the shown state was last known to be current, on the page's clock. */
  readonly heardAt: number;
  /** The reason why updates have stopped, or undefined while they are arriving. */
  readonly broken: { readonly reason: string; readonly isRefused: boolean; readonly needsLogin: boolean } | undefined;
  /** The past states, oldest first. */
  readonly past: readonly HistoryEntry[];
  /** The past time that is being viewed, or undefined if the current state is shown. */
  readonly viewedAt: number | undefined;
  /** The user, or undefined until the node has identified them. */
  readonly caller: PageCaller | undefined;
  /** The action that is awaiting the user's confirmation. */
  readonly action: Action | undefined;
  /** The unsaved edits of tasks, by the JSON of `[set, key, label]`. They may hold secrets, so they stay in this page. */
  readonly drafts: ReadonlyMap<string, TaskValue>;
  /** Views refetch their data when this changes: after an action, a reconnect or a change of the user's permissions. */
  readonly refreshes: number;
}

const INITIAL_STATE: PageState = {
  clusterState: undefined,
  heardAt: performance.now(),
  broken: undefined,
  past: [],
  viewedAt: undefined,
  caller: undefined,
  action: undefined,
  drafts: new Map(),
  refreshes: 0,
};

export class PageStore {
  #known: PageState = INITIAL_STATE;
  #newest: ClusterState | undefined;
  /** The time at which `#newest` arrived, on the page's clock. */
  #newestAt = 0;
  #breaks = 0;
  readonly #listeners: Set<() => void> = new Set();

  get known(): PageState {
    return this.#known;
  }

  subscribe(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  run(): void {
    const follower: Follower = {
      onMessage: (message) => this.take(message),
      onAccessChange: () => {
        this.#readCaller();
        this.refresh();
      },
      onBreak: (reason, { isRefused, needsLogin }) => {
        this.#breaks += 1;
        this.#change({ broken: { reason, isRefused, needsLogin } });
        // A node that is restarting comes back almost immediately, so switch to another node only if reconnecting has
        // failed.
        if (!isRefused && this.#breaks > 1) void this.#failOver();
      },
    };
    whileVisible((signal) => {
      if (this.#known.broken?.needsLogin !== true) void followNode(follower, signal);
    });
    setInterval(() => {
      if (document.hidden && this.#known.broken?.needsLogin !== true) void readState(follower);
    }, HIDDEN_POLL_MS);
  }

  take(message: ClusterStateMessage): void {
    const before = this.#newest;
    const clusterState = withMessage(before, message);
    if (clusterState === undefined) return;
    this.#newest = clusterState;
    this.#breaks = 0;
    this.#newestAt = performance.now();
    const isHeartbeat =
      message.node === undefined &&
      message.members === undefined &&
      message.map === undefined &&
      message.gone === undefined;
    const events = isHeartbeat ? [] : timelineEventsBetween(before, clusterState);
    // A hidden tab reads the whole state again and again, which must not push the real changes out of the history.
    const isUnchanged = isHeartbeat || (message.isWhole === true && before !== undefined && events.length === 0);
    const span = { wall: clusterState.wall, previousWall: before?.wall ?? clusterState.wall };
    const past = isUnchanged ? this.#known.past : this.#withPast({ ...span, clusterState, events });
    const refreshes = this.#known.refreshes + (this.#known.broken === undefined ? 0 : 1);
    const shown = this.#known.viewedAt === undefined ? { clusterState } : {};
    this.#change({ ...shown, past, heardAt: this.#heardAt(this.#known.viewedAt), refreshes, broken: undefined });
    // Fetch the user's permissions again when the leader changes, because a node may not know them until it has a
    // leader.
    if (message.isWhole === true || clusterState.node.leader !== before?.node.leader) this.#readCaller();
  }

  /**
   * Shows the cluster as it was at `at`, in milliseconds since the Unix epoch, or its current state if `at` is
   * undefined.
   */
  viewAt(at: number | undefined): void {
    const { past } = this.#known;
    const then = at === undefined ? this.#newest : (past.findLast(({ wall }) => wall <= at) ?? past[0])?.clusterState;
    this.#change({ viewedAt: at, clusterState: then, heardAt: this.#heardAt(at) });
  }

  propose(action: Action | undefined): void {
    this.#change({ action });
  }

  /** Without a draft, it discards the edit. */
  edit(id: string, draft: TaskValue | undefined): void {
    const drafts = new Map(this.#known.drafts);
    if (draft === undefined) drafts.delete(id);
    else drafts.set(id, draft);
    this.#change({ drafts });
  }

  refresh(): void {
    this.#change({ refreshes: this.#known.refreshes + 1 });
  }

  #heardAt(viewedAt: number | undefined): number {
    return this.#newestAt - (viewedAt === undefined ? 0 : (this.#newest?.wall ?? viewedAt) - viewedAt);
  }

  #readCaller(): void {
    fetchFromNode<PageCaller>('console/caller', AbortSignal.timeout(CALLER_TIMEOUT_MS)).then(
      (caller) => this.#change({ caller }),
      () => undefined, // The stream reports that the node is unreachable, or that access is denied.
    );
  }

  #withPast(next: HistoryEntry): readonly HistoryEntry[] {
    return [...this.#known.past, next].slice(-PAST_MAX);
  }

  #change(change: Partial<PageState>): void {
    this.#known = { ...this.#known, ...change };
    for (const listener of this.#listeners) listener();
  }

  async #failOver(): Promise<void> {
    // Do not fail over automatically on HTTPS, because the browser might unexpectedly prompt for a password or
    // certificate for the other node.
    if (location.protocol !== 'http:' || this.#newest?.node.certificate !== null) return;
    if (!this.#mayNavigate()) return;
    const other = await bestResponding(otherConsoles(this.#newest), responds);
    if (other !== undefined && this.#mayNavigate()) location.replace(`${other.origin}/${location.hash}`);
  }

  /** Navigating away would lose the user's unsaved edits, or the result of their pending action. */
  #mayNavigate(): boolean {
    const { broken, action, drafts } = this.#known;
    return broken !== undefined && action === undefined && drafts.size === 0;
  }
}

export function newestTimelineEvents(past: readonly HistoryEntry[]): readonly TimelineEvent[] {
  return past
    .flatMap(({ events }) => events)
    .slice(-TIMELINE_EVENTS_MAX)
    .reverse();
}
