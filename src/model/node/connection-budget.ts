/**
 * Divides the process's file descriptors among a node's listeners, so that connections to one port cannot use up the
 * descriptors that storage or another port needs. Each listener has a guaranteed share, and the remainder is shared by
 * all listeners.
 */
import type { Logger } from '../ports/logger.ts';

/** The values of the `listener` metric label. */
export type ListenerName = 'etcd' | 'management' | 'http' | 'serf_rpc' | 'gossip' | 'peer';

/** The part of `net.Socket` that the budget uses. */
export interface BudgetedSocket {
  readonly remoteAddress?: string | undefined;
  readonly bytesRead: number;
  readonly destroyed: boolean;
  destroy(): unknown;
  once(event: 'close', listener: () => void): unknown;
}

/** Decides whether to admit an accepted connection. If it returns false, it has already closed the connection. */
export type AdmitConnection = (socket: BudgetedSocket) => boolean;

export interface ListenerUsage {
  readonly listener: ListenerName;
  readonly open: number;
  /** The number of connections that the listener can have as long as no other listener exceeds its guaranteed share. */
  readonly limit: number;
  readonly refused: number;
  readonly evicted: number;
}

interface Policy {
  /** The maximum number of connections, regardless of how many descriptors are available. */
  readonly max: number;
  /** The fraction of the available descriptors that is reserved for this listener. */
  readonly guaranteed: number;
  /** The number of descriptors per connection. It is 2 if this node also opens a connection in the other direction. */
  readonly cost: number;
  /**
   * The idle time after which a connection may be evicted. If this is not set, only connections that have never
   * received any data may be evicted.
   */
  readonly quietMs?: number;
}

const POLICIES: Readonly<Record<ListenerName, Policy>> = {
  etcd: { max: 10_000, guaranteed: 1 / 8, cost: 1 },
  // A connection costs more garbage collection time than on the etcd port, which has its own HTTP/2 implementation.
  management: { max: 6_144, guaranteed: 1 / 32, cost: 1 },
  // Health probes must get through, and scrapers and the console reconnect if they are evicted.
  http: { max: 128, guaranteed: 1 / 32, cost: 1, quietMs: 2_000 },
  serf_rpc: { max: 128, guaranteed: 1 / 64, cost: 1 },
  // The maximum is below the gossip core's limit of 128 streams, because the core is notified of the new connection
  // before the eviction.
  gossip: { max: 120, guaranteed: 1 / 16, cost: 2 },
  // Active links carry several frames per second, and a peer reconnects if its link is closed.
  peer: { max: 4_096, guaranteed: 1 / 4, cost: 2, quietMs: 2_000 },
};

/**
 * The minimum number of descriptors reserved for the log, snapshots, other files, event handlers and the runtime. The
 * actual reserve is this value or an eighth of the limit, whichever is larger.
 */
const RESERVE_MIN = 96;
/**
 * The minimum number of descriptors to divide among the listeners. With fewer, at least one listener could not accept
 * any connections.
 */
const LISTENER_DESCRIPTORS_MIN = 64;
/** The minimum interval between warnings for each listener. */
const WARNING_INTERVAL_MS = 10_000;

interface Activity {
  bytesRead: number;
  /** The last time that a change in `bytesRead` was observed. */
  at: number;
}

class Pool {
  readonly policy: Policy;
  /** The number of guaranteed connections. */
  readonly guaranteed: number;
  /** The open connections, oldest first. */
  readonly open: Map<BudgetedSocket, Activity> = new Map();
  /** The connections that had not received any data when they were last checked, oldest first. */
  readonly silent: Set<BudgetedSocket> = new Set();
  refused = 0;
  evicted = 0;
  loggedAt: number = Number.NEGATIVE_INFINITY;

  constructor(policy: Policy, descriptors: number) {
    this.policy = policy;
    this.guaranteed = Math.min(policy.max, Math.floor((descriptors * policy.guaranteed) / policy.cost));
  }

  /** The number of shared descriptors that this pool is using. */
  get borrowed(): number {
    return Math.max(0, this.open.size - this.guaranteed) * this.policy.cost;
  }

  remove(socket: BudgetedSocket): void {
    this.open.delete(socket);
    this.silent.delete(socket);
  }

  findIdle(now: number): BudgetedSocket | undefined {
    for (const socket of this.silent) {
      if (socket.bytesRead === 0) return socket;
      this.silent.delete(socket);
    }
    const { quietMs } = this.policy;
    if (quietMs === undefined) return undefined;
    for (const [socket, activity] of this.open) {
      if (socket.bytesRead !== activity.bytesRead) Object.assign(activity, { bytesRead: socket.bytesRead, at: now });
      else if (now - activity.at >= quietMs) return socket;
    }
    return undefined;
  }
}

export class ConnectionBudget {
  readonly #descriptorLimit: number;
  readonly #logger: Logger;
  readonly #now: () => number;
  readonly #pools: Readonly<Record<ListenerName, Pool>>;
  readonly #all: readonly Pool[];
  /** The number of descriptors that are not guaranteed to any listener. */
  readonly #shared: number;

  /** `descriptorLimit` is the process's file descriptor limit. `now` returns monotonic milliseconds. */
  constructor(descriptorLimit: number, logger: Logger, now: () => number) {
    this.#descriptorLimit = descriptorLimit;
    this.#logger = logger;
    this.#now = now;
    const reserve = Math.max(RESERVE_MIN, Math.ceil(descriptorLimit / 8));
    const descriptors = Math.max(LISTENER_DESCRIPTORS_MIN, descriptorLimit - reserve);
    const pools = Object.entries(POLICIES).map(([name, policy]) => [name, new Pool(policy, descriptors)] as const);
    this.#pools = Object.fromEntries(pools) as Record<ListenerName, Pool>;
    this.#all = pools.map(([, pool]) => pool);
    this.#shared = this.#all.reduce((rest, { guaranteed, policy }) => rest - guaranteed * policy.cost, descriptors);
  }

  /** Returns the function that a listener calls to admit its connections. */
  gate(listener: ListenerName): AdmitConnection {
    return (socket) => this.#admit(listener, socket);
  }

  usage(): readonly ListenerUsage[] {
    return Object.entries(this.#pools).map(([listener, { open, guaranteed, policy, refused, evicted }]) => {
      const limit = Math.min(policy.max, guaranteed + Math.floor(this.#shared / policy.cost));
      return { listener: listener as ListenerName, open: open.size, limit, refused, evicted };
    });
  }

  #admit(listener: ListenerName, socket: BudgetedSocket): boolean {
    // The socket may already be in another pool, because a secured node's gossip port hands connections over to the
    // management server.
    for (const other of this.#all) other.remove(socket);
    if (socket.destroyed) return false;
    const pool = this.#pools[listener];
    const now = this.#now();
    if (!this.#hasCapacity(pool)) {
      const idle = pool.findIdle(now);
      if (idle === undefined) pool.refused += 1;
      else pool.evicted += 1;
      this.#warn(listener, now);
      (idle ?? socket).destroy();
      if (idle === undefined) return false;
      pool.remove(idle);
    }
    pool.open.set(socket, { bytesRead: 0, at: now });
    pool.silent.add(socket);
    socket.once('close', () => pool.remove(socket));
    return true;
  }

  #hasCapacity({ open, guaranteed, policy }: Pool): boolean {
    if (open.size < guaranteed) return true;
    const borrowed = this.#all.reduce((sum, pool) => sum + pool.borrowed, 0);
    return open.size < policy.max && borrowed + policy.cost <= this.#shared;
  }

  #warn(listener: ListenerName, now: number): void {
    const pool = this.#pools[listener];
    if (now - pool.loggedAt < WARNING_INTERVAL_MS) return;
    pool.loggedAt = now;
    const { open, policy, refused, evicted } = pool;
    const cause =
      open.size >= policy.max
        ? 'its maximum'
        : `its share of the process's ${this.#descriptorLimit} file descriptors (raise the limit with ulimit -n or LimitNOFILE)`;
    const text = `the ${listener} port has ${open.size} connections, ${cause}: closing idle connections or refusing new ones`;
    this.#logger.log('warn', 'connectionLimit', { text, listener, refused, evicted });
  }
}
