/**
 * Restores the quorum when voters on this machine have exited. A node without a leader runs those voters in its own
 * process, using their unlocked default data directories.
 *
 * A stand-in is the same Raft member as the original voter, with the same log and vote, and it holds the directory's
 * lock. To Raft, this is therefore an ordinary restart. Once the cluster has a leader, the stand-ins stop gracefully
 * one at a time, and the leader reassigns their votes or shrinks the cluster (raft.md 9.6, 9.7). If another process
 * needs a borrowed directory, it is released immediately (`borrowed-directory.ts`).
 */
import { isOnMachine } from '../config/host-interface.ts';
import type { NodeConfig } from '../config/node-config.ts';
import { mayRunStandIns, standInConfig } from '../config/stand-in-config.ts';
import { toRaftConfig } from '../config/options/shards.ts';
import type { NodeHandle } from '../api/node-handle.ts';
import { isBorrowed } from '../io/storage/borrowed-directory.ts';
import { peekDirectory } from '../io/storage/data-directory.ts';
import type { SlotChoice } from '../io/storage/data-slots.ts';
import type { DirectoryLock } from '../io/storage/directory-lock.ts';
import {
  borrowSlots,
  listSiblingSlots,
  onlySiblingCluster,
  returnSlot,
  type SiblingSlot,
} from '../io/storage/sibling-slots.ts';
import { isLoopback } from '../model/endpoint.ts';
import { type ClusterId, type MemberId, nodeIdOf } from '../model/ids.ts';
import type { NodeView } from '../model/node/node-view.ts';
import type { Logger } from '../model/ports/logger.ts';
import { TAG_EP_SERF } from '../model/gossip/tags.ts';
import { errorMessage } from '../model/text/error-text.ts';
import { readFollowed } from './effect-runner.ts';
import type { NodeRunner, NodeRunnerHooks } from './node-runner.ts';

const POLL_MS = 100;
/** The time allowed for an election, or for a process manager to restart a worker, before stand-ins are started. */
const LEADERLESS_MS = 1_500;
const LEADERLESS_ELECTIONS = 1.5;
/**
 * The bounds on the interval between directory searches. The interval is a quarter of the time that the outage has
 * lasted so far.
 */
const SEARCH_MS_MIN = 500;
const SEARCH_MS_MAX = 5_000;
/**
 * After this long without a leader, the known configuration may be outdated, so the logs in the other directories are
 * read.
 */
const READ_LOGS_AFTER_MS = 4_000;
/**
 * The time that stand-ins keep running after an election. This lets workers that are still starting keep their votes,
 * so the cluster does not need to shrink.
 */
const LINGER_MS = 3_000;
/**
 * How long a directory is skipped after another process has reclaimed it, and after its stand-in has failed,
 * respectively.
 */
const RECLAIMED_MS = 2_000;
const FAILED_MS = 30_000;

export interface StandInHooks {
  /** The data directory's lock, if the caller already holds it. */
  readonly lock?: DirectoryLock;
}

interface StandInRunner extends Pick<NodeRunner, 'start' | 'stop' | 'handle'> {
  /** Closes the node without leaving the cluster, so that it keeps its vote. */
  halt(): Promise<void>;
}

export interface StandInsOptions {
  readonly handle: NodeHandle;
  readonly dataDir: string | undefined;
  /** Returns the host node's settings, including its current addresses. */
  readonly config: () => NodeConfig;
  readonly logger: Logger;
  /** The `LocalNode` class. It is passed in to avoid a circular import. */
  readonly Node: new (
    config: NodeConfig,
    hooks: NodeRunnerHooks & StandInHooks,
  ) => StandInRunner;
}

interface Host extends StandInsOptions {
  readonly dataDir: string;
  /** The cluster that the host followed before it was restarted. */
  readonly followed: ClusterId | undefined;
}

/** Runs stand-ins whenever the node needs them. Resolves with a function that stops them. */
export async function runStandIns(options: StandInsOptions): Promise<() => Promise<void>> {
  const { dataDir, config } = options;
  if (dataDir === undefined || !mayRunStandIns(config())) return async () => undefined;
  const standIns = new StandIns({ ...options, dataDir, followed: await readFollowed(dataDir) });
  return () => standIns.close();
}

interface StandIn {
  readonly slot: SiblingSlot & SlotChoice;
  readonly node: StandInRunner;
  /** Set when the stand-in starts to stop. It resolves when the directory has been released. */
  ended?: Promise<void>;
}

class StandIns {
  readonly #host: Host;
  readonly #running: Map<string, StandIn> = new Map();
  /** For each directory, the time until which it is skipped. */
  readonly #avoided: Map<string, number> = new Map();
  /** The directories whose logs were read during this outage and showed that their member is not a voter. */
  readonly #withoutVote: Set<string> = new Set();
  readonly #unsubscribe: () => void;
  #timer: NodeJS.Timeout | undefined;
  #hasLeader = false;
  /** The time at which `#hasLeader` last changed. */
  #since: number;
  #searchAt = 0;
  #search: Promise<void> | undefined;
  #isClosed = false;

  constructor(host: Host) {
    this.#host = host;
    this.#since = host.handle.now();
    this.#unsubscribe = host.handle.subscribe(({ kind }) => {
      if (kind === 'leaderLost' || kind === 'stateChanged') this.#wake();
    });
    this.#wake();
  }

  /** Halts the stand-ins, which keep their votes. Another node on this machine runs them again if they are needed. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#unsubscribe();
    clearTimeout(this.#timer);
    await this.#search;
    await Promise.all([...this.#running.values()].map((standIn) => this.#end(standIn, standIn.node.halt())));
  }

  #wake(): void {
    this.#timer ??= setTimeout(() => this.#poll(), POLL_MS);
  }

  /** Updates the stand-ins. Polling stops while the node has a leader and is not running any stand-ins. */
  #poll(): void {
    this.#timer = undefined;
    const { handle } = this.#host;
    const view = handle.view();
    const now = handle.now();
    if (this.#hasLeader !== (view.leader !== undefined)) {
      this.#hasLeader = !this.#hasLeader;
      this.#since = now;
      this.#withoutVote.clear();
    }
    for (const standIn of this.#running.values()) if (!isBorrowed(standIn.slot.path)) this.#handBack(standIn);
    if (!this.#hasLeader) this.#searchIfDue(view, now);
    else if (now - this.#since >= LINGER_MS) this.#retireOne(view);
    if (!this.#hasLeader || this.#running.size > 0 || this.#search !== undefined) this.#wake();
  }

  #searchIfDue(view: NodeView, now: number): void {
    const outageMs = now - this.#since;
    const { electionMs } = view.timing ?? toRaftConfig(this.#host.config());
    if (outageMs < Math.max(LEADERLESS_MS, LEADERLESS_ELECTIONS * electionMs)) return;
    if (this.#search !== undefined || now < this.#searchAt || !lacksVoters(view)) return;
    this.#searchAt = now + Math.min(SEARCH_MS_MAX, Math.max(SEARCH_MS_MIN, outageMs / 4));
    this.#search = this.#startMissing(view, outageMs)
      .catch((error: unknown) => {
        this.#searchAt = now + FAILED_MS;
        this.#log('warn', `cannot search this machine for the directories of missing voters: ${errorMessage(error)}`);
      })
      .finally(() => {
        this.#search = undefined;
      });
  }

  async #startMissing(view: NodeView, outageMs: number): Promise<void> {
    const { handle, dataDir, followed } = this.#host;
    const clusterId = view.clusterId ?? followed ?? (await onlySiblingCluster(dataDir));
    const voters = this.#knownVoters(view);
    const readsLogs = voters.size === 0 || outageMs >= READ_LOGS_AFTER_MS;
    const candidates = listSiblingSlots(dataDir)
      .filter((slot) => slot.clusterId === clusterId && !hasMovedAway(slot.member, view))
      .filter(({ path }) => !this.#running.has(path) && (this.#avoided.get(path) ?? 0) <= handle.now())
      .filter(({ path, member }) => voters.has(member) || (readsLogs && !this.#withoutVote.has(path)));
    const borrowed = await borrowSlots(candidates, (slot) => {
      const isWanted = voters.has(slot.member) || peekDirectory(slot.path).mayVote;
      if (!isWanted) this.#withoutVote.add(slot.path);
      return isWanted;
    });
    for (const slot of borrowed) {
      if (this.#isClosed) returnSlot(slot);
      else this.#start(slot, view);
    }
  }

  /**
   * Returns the voters known to the host or to any stand-in, because a stand-in's log may have a newer configuration
   * than the host's.
   */
  #knownVoters(own: NodeView): ReadonlySet<MemberId> {
    const views = [own, ...[...this.#running.values()].flatMap(({ node }) => node.handle?.view() ?? [])];
    return new Set(views.flatMap(({ configuration }) => [...configuration.voters, ...configuration.votersOutgoing]));
  }

  #start(slot: SiblingSlot & SlotChoice, view: NodeView): void {
    const { config, Node, handle } = this.#host;
    const hostGossip = view.endpoints.get(TAG_EP_SERF) ?? config().endpoints.serf.advertise;
    const onFailed = (reason: string): void => {
      if (standIn.ended !== undefined) return;
      this.#avoided.set(slot.path, handle.now() + FAILED_MS);
      this.#log('warn', `the stand-in for voter ${nodeIdOf(slot.member)} failed: ${reason}`);
      void this.#end(standIn, node.halt());
    };
    const node = new Node(standInConfig(config(), { dataDir: slot.path, hostId: view.id, hostGossip }), {
      lock: slot.lock,
      // Defer the handler, because the node emits this event while it is still stopping.
      onEvent: (event) => void (event.kind === 'stopped' && setImmediate(onFailed, event.reason)),
    });
    const standIn: StandIn = { slot, node };
    this.#running.set(slot.path, standIn);
    const what = `this process is temporarily running voter ${nodeIdOf(slot.member)} from ${slot.path}`;
    this.#log('info', `the cluster has no leader, so ${what}`);
    node.start().catch((error: unknown) => onFailed(errorMessage(error)));
  }

  /** Halts a stand-in so that another process can use its directory. This also interrupts a graceful stop. */
  #handBack(standIn: StandIn): void {
    const { path, member } = standIn.slot;
    this.#avoided.set(path, this.#host.handle.now() + RECLAIMED_MS);
    if (standIn.ended === undefined)
      this.#log('info', `stopping the stand-in for voter ${nodeIdOf(member)}, because another process needs ${path}`);
    void this.#end(standIn, standIn.node.halt());
  }

  /** Stops one stand-in. A stand-in that is the leader is stopped last, so that leadership moves only once. */
  #retireOne({ leader }: NodeView): void {
    const all = [...this.#running.values()];
    if (all.some(({ ended }) => ended !== undefined)) return;
    const standIn = all.find(({ slot }) => nodeIdOf(slot.member) !== leader) ?? all[0];
    if (standIn === undefined) return;
    this.#log('info', `stopping the stand-in for voter ${nodeIdOf(standIn.slot.member)}: the cluster has a leader`);
    void this.#end(standIn, standIn.node.stop());
  }

  #end(standIn: StandIn, closing: Promise<void>): Promise<void> {
    const { slot } = standIn;
    const closed = closing.catch((error: unknown) =>
      this.#log('warn', `cannot close ${slot.path}: ${errorMessage(error)}`),
    );
    standIn.ended ??= closed
      .then(() => returnSlot(slot))
      .catch((error: unknown) => this.#log('warn', `cannot release ${slot.path}: ${errorMessage(error)}`))
      .finally(() => this.#running.delete(slot.path));
    return standIn.ended;
  }

  #log(level: 'info' | 'warn', text: string): void {
    this.#host.logger.log(level, 'standIn', { text });
  }
}

/**
 * Returns whether stand-ins could help. It returns false while the node is still checking for copies of its data, and
 * in states that additional voters would not resolve.
 */
function lacksVoters({ clusterId, waiting, isRemoved, minVoters = 0 }: NodeView): boolean {
  if (isRemoved === true || minVoters > 1) return false;
  return (
    clusterId === undefined || (waiting !== undefined && waiting.reason !== 'conflict' && waiting.reason !== 'data')
  );
}

/**
 * Returns true if gossip last saw the node on another machine. The local directory is then an old copy, which may be
 * missing votes and entries.
 */
function hasMovedAway(member: MemberId, { members }: NodeView): boolean {
  const host = members.find(({ name }) => name === nodeIdOf(member))?.address.host;
  return host !== undefined && !isLoopback(host) && !isOnMachine(host);
}
