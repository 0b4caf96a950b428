/**
 * Keeps the quorum while nodes that stop together finish their work. If the idle voters left first, the others could
 * not record their finished jobs, which would then run again.
 *
 * A stopping node writes a key that is `busy` while it has work, and `idle` afterward. A voter then reads all keys, so
 * of any two voters, at least one sees the other. It leaves at once if the voters that are not idle form a majority.
 */
import { nodeIdOf } from '../model/ids.ts';
import type { LeaseId } from '../model/kv/kv.ts';
import type { NodeView } from '../model/node/node-view.ts';
import type { Context } from './context.ts';
import { pause, retryDuringOutage } from './store/outage-retry.ts';
import { decodeText, encodeText, putting, reading } from './store/store.ts';

const BUSY = 'busy';
const IDLE = 'idle';
/** An idle node's key outlives its session, until gossip has reported that the node has left. */
const IDLE_TTL_MS = 3_000;
const IDLE_RENEW_MS = 1_000;
/** How long a voter that the quorum depends on waits for the other nodes to begin their stops. */
const SIGNAL_SKEW_MS = 500;
const POLL_MS = 50;
/** The interval at which a node that waits for the store checks whether it can still respond. */
const STORE_WAIT_MS = 1_000;
/** A store that takes longer than this has a problem that an election does not solve. */
const STORE_WAIT_MS_MAX = 5_000;

export class StopQuorum {
  readonly #context: Context;
  readonly #view: () => NodeView | undefined;
  readonly #prefix: string;
  #announcing: Promise<void> | undefined;

  /** `view` returns undefined if the node has not started. */
  constructor(context: Context, view: () => NodeView | undefined) {
    this.#context = context;
    this.#view = view;
    // Released versions hide this directory from `observe` and `sync`, whereas they would list a new one.
    this.#prefix = context.key('.writes/stopping/');
  }

  /** Whether the cluster may have a quorum, as far as gossip shows. */
  get isPresent(): boolean {
    const view = this.#view();
    if (view === undefined) return false;
    return view.leader !== undefined || view.configuration.voters.length === 0 || isMajority(view, aliveNodes(view));
  }

  /** Asks the other stopping nodes to wait for this one. */
  announceWork(): void {
    const view = this.#view();
    if (view === undefined || aliveNodes(view).length <= 1) return;
    this.#announcing = this.#context
      .session()
      .then(({ lease }) => this.#put(view.id, BUSY, lease))
      // The other nodes then stop without waiting.
      .catch(() => undefined);
  }

  /** Reports that this node has finished its work, and resolves when it may leave, at the latest at `deadline`. */
  async awaitOthers(deadline: number): Promise<void> {
    const context = this.#context;
    const view = this.#view();
    if (view === undefined || aliveNodes(view).length <= 1 || !this.isPresent) return;
    const isVoter = view.configuration.voters.some((voter) => nodeIdOf(voter) === view.id);
    if (!isVoter && this.#announcing === undefined) return;
    const hasAnnounced = await this.#request(() => this.#announceIdle(view.id), isVoter ? deadline : 0);
    if (hasAnnounced !== true || !isVoter) return;
    // A slow store has delayed the other nodes' keys too.
    const skewUntil = context.timers.now() + SIGNAL_SKEW_MS;
    const idle = new Map<string, string>();
    for (;;) {
      const isEarly = context.timers.now() < skewUntil;
      const states = await this.#request(() => this.#readStates(), deadline);
      if (states === undefined || context.timers.now() >= deadline) return;
      // The key of a node whose event loop is blocked expires, which must not make it count as staying.
      for (const [node, state] of states) if (state === IDLE) idle.set(node, state);
      if (this.#mayLeave(new Map([...idle, ...states]), isEarly)) return;
      await pause(context, POLL_MS);
    }
  }

  #mayLeave(states: ReadonlyMap<string, string>, isEarly: boolean): boolean {
    const view = this.#view() as NodeView;
    const others = aliveNodes(view).filter((node) => node !== view.id);
    const staying = others.filter((node) => states.get(node) !== IDLE);
    if (isMajority(view, staying)) return true;
    return isEarly ? staying.length === 0 : !staying.some((node) => states.get(node) === BUSY);
  }

  async #announceIdle(node: string): Promise<true> {
    const [lease] = await Promise.all([this.#context.grantTimer(IDLE_TTL_MS), this.#announcing]);
    await this.#put(node, IDLE, lease);
    this.#renewUntilClosed(lease);
    return true;
  }

  /** A node that finishes its work later must still find the key of one that is slow to leave. */
  #renewUntilClosed(lease: LeaseId): void {
    const { timers, store, closed } = this.#context;
    const timer = timers.after(IDLE_RENEW_MS, () => {
      if (closed.aborted) return;
      store.renew(lease, IDLE_RENEW_MS).catch(() => undefined);
      this.#renewUntilClosed(lease);
    });
    timer.keepAlive(false);
  }

  async #put(node: string, state: string, lease: string): Promise<void> {
    const success = [putting(this.#prefix + node, encodeText(state), lease)];
    await this.#context.store.txn({ kind: 'txn', compares: [], success, failure: [] });
  }

  async #readStates(): Promise<ReadonlyMap<string, string>> {
    const { kvs } = await this.#context.store.read(reading({ prefix: this.#prefix }));
    return new Map(kvs.map(({ key, value }) => [decodeText(key).slice(this.#prefix.length), decodeText(value)]));
  }

  /**
   * Resolves with undefined if the store refuses the request or does not respond. An election or a stalled voter only
   * delays the response, so the wait continues for some time while a majority of the voters is alive.
   */
  async #request<Result>(send: () => Promise<Result>, deadline: number): Promise<Result | undefined> {
    const context = this.#context;
    const until = Math.min(deadline, context.timers.now() + STORE_WAIT_MS_MAX);
    const ended = new AbortController();
    let result: Result | undefined;
    const storing = retryDuringOutage(context, send, ended.signal)
      .then((value) => {
        result = value;
      })
      .finally(() => ended.abort());
    while (!ended.signal.aborted) {
      await context.awaitAll([storing], STORE_WAIT_MS);
      const view = this.#view() as NodeView;
      if (context.timers.now() >= until || !isMajority(view, aliveNodes(view))) ended.abort();
    }
    return result;
  }
}

function aliveNodes({ members }: NodeView): string[] {
  return members.filter(({ status }) => status === 'alive').map(({ name }) => name);
}

function isMajority({ configuration: { voters } }: NodeView, nodes: readonly string[]): boolean {
  return voters.filter((voter) => nodes.includes(nodeIdOf(voter))).length > voters.length / 2;
}
