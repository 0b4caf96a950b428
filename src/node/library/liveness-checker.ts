/** Sends liveness probes without running a node. */
import { isIP } from 'node:net';
import { callback, checkCall, text } from '../../base/arguments.ts';
import { DEFAULT_LIVENESS_CONFIG, validateLivenessConfig, type LivenessConfig } from '../../core/liveness/config.ts';
import { LivenessSettingsError } from '../../core/liveness/errors.ts';
import type { LivenessEvent } from '../../core/liveness/messages.ts';
import { lookUpHost } from '../../io/host-names.ts';
import { optionFields } from '../../io/option-fields.ts';
import { parseEndpoint, type Endpoint } from '../../model/endpoint.ts';
import type { LivenessStats } from '../../model/node/node-stats.ts';
import { checkArguments } from '../../api/checked-methods.ts';
import { address } from '../../api/shared-checks.ts';
import { guardListener } from '../../api/guarded-calls.ts';
import { LivenessRuntime } from './liveness-runtime.ts';

export interface LivenessCheckerOptions {
  /** The interval between probes of a peer, in milliseconds, from 10 to 60,000. Default: 150. */
  readonly intervalMs?: number;
  /**
   * The failure threshold, from 1 to 100. A peer is considered dead when its missed replies exceed its received replies
   * by this number. Default: 3.
   */
  readonly retries?: number;
}

/** A placeholder for a host name that has not been resolved yet. Such a peer counts as not responding. */
const UNRESOLVED_ENDPOINT: Endpoint = { host: '0.0.0.0', port: 0 };

/**
 * Probes peers with short UDP packets, several times per second. A peer is considered alive when it is added. `onDead`
 * reports when it stops responding, and `onAlive` reports when it responds again. You can add several listeners, and
 * they must not throw.
 *
 * Peers can be funknode or clusterfunk liveness endpoints. Nodes in a secured cluster respond only to members of that
 * cluster.
 */
export class LivenessChecker implements AsyncDisposable {
  static {
    const listening = { listener: callback };
    checkArguments(LivenessChecker, {
      rejecting: {},
      throwing: { add: { id: text, endpoint: address }, remove: { id: text }, onDead: listening, onAlive: listening },
    });
  }

  readonly #config: LivenessConfig;
  readonly #runtime: LivenessRuntime;
  readonly #onDead: Map<unknown, (id: string) => void> = new Map();
  readonly #onAlive: Map<unknown, (id: string) => void> = new Map();
  /** The endpoint from the most recent `add` for each ID. A lookup that completes after `remove` is ignored. */
  readonly #wanted: Map<string, Endpoint> = new Map();
  readonly #retries: Map<string, NodeJS.Timeout> = new Map();
  #closed = false;

  /** Creates a checker. Throws a {@link LivenessSettingsError} that lists every setting that is out of range. */
  constructor(options: LivenessCheckerOptions = {}) {
    checkCall({ options: optionFields({}, ['intervalMs', 'retries']) }, options);
    const intervalMs = options.intervalMs ?? DEFAULT_LIVENESS_CONFIG.intervalMs;
    const config: LivenessConfig = {
      ...DEFAULT_LIVENESS_CONFIG,
      intervalMs,
      retries: options.retries ?? DEFAULT_LIVENESS_CONFIG.retries,
      deadIntervalMs: Math.max(DEFAULT_LIVENESS_CONFIG.deadIntervalMs, intervalMs),
    };
    const problems = validateLivenessConfig(config);
    if (problems.length > 0) throw new LivenessSettingsError(problems.join('; '));
    this.#config = config;
    this.#runtime = new LivenessRuntime(config, (event) => this.#report(event));
  }

  get stats(): Readonly<LivenessStats> {
    return this.#runtime.stats;
  }

  /**
   * Starts checking the peer `id` at `endpoint`. If the ID is already known, its endpoint is updated. `id` can be any
   * name, and is used only in events. A host name is resolved, and the peer counts as not responding until it has an
   * address.
   *
   * Throws {@link LivenessSettingsError}, without changing anything, if `endpoint` is not a host and port or the
   * checker already has the maximum number of peers.
   */
  add(id: string, endpoint: Endpoint | string): void {
    const at = typeof endpoint === 'string' ? parseEndpoint(endpoint) : endpoint;
    if (at === undefined || at.port === 0) {
      throw new LivenessSettingsError(`${id}: the address to check must be host:port, not ${JSON.stringify(endpoint)}`);
    }
    if (!this.#wanted.has(id) && this.#wanted.size >= this.#config.watchedMax) {
      throw new LivenessSettingsError(`${id}: a checker can watch at most ${this.#config.watchedMax} peers`);
    }
    if (this.#closed) return;
    this.#wanted.set(id, at);
    this.#stopRetry(id);
    if (isIP(at.host) !== 0) this.#runtime.step({ kind: 'watch', id, endpoint: at });
    else this.#resolve(id, at);
  }

  /** Stops checking `id`, after which no more events are reported for it. Does nothing if the ID is unknown. */
  remove(id: string): void {
    this.#wanted.delete(id);
    this.#stopRetry(id);
    this.#runtime.step({ kind: 'unwatch', id });
  }

  /** Stops checking all peers. */
  clear(): void {
    for (const id of this.#retries.keys()) this.#stopRetry(id);
    this.#wanted.clear();
    this.#runtime.step({ kind: 'clear' });
  }

  /** Calls `listener` with the ID of each peer that stops responding. Returns a function that removes the listener. */
  onDead(listener: (id: string) => void): () => void {
    this.#onDead.set(listener, guardListener('onDead', listener));
    return () => void this.#onDead.delete(listener);
  }

  /**
   * Calls `listener` with the ID of each dead peer that responds again. Returns a function that removes the listener.
   */
  onAlive(listener: (id: string) => void): () => void {
    this.#onAlive.set(listener, guardListener('onAlive', listener));
    return () => void this.#onAlive.delete(listener);
  }

  /** Stops the checker. No more events are reported, and later calls to `add` have no effect. */
  shutdown(): Promise<void> {
    if (this.#closed) return Promise.resolve();
    this.clear();
    this.#closed = true;
    this.#onDead.clear();
    this.#onAlive.clear();
    return this.#runtime.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.shutdown();
  }

  #resolve(id: string, at: Endpoint): void {
    const isWanted = (): boolean => !this.#closed && this.#wanted.get(id) === at;
    lookUpHost(at.host).then(
      ([host = at.host]) => {
        if (isWanted()) this.#runtime.step({ kind: 'watch', id, endpoint: { host, port: at.port } });
      },
      () => {
        if (!isWanted()) return;
        this.#runtime.step({ kind: 'watch', id, endpoint: UNRESOLVED_ENDPOINT });
        this.#retries.set(
          id,
          setTimeout(() => this.#resolve(id, at), this.#config.deadIntervalMs),
        );
      },
    );
  }

  #stopRetry(id: string): void {
    clearTimeout(this.#retries.get(id));
    this.#retries.delete(id);
  }

  #report(event: LivenessEvent): void {
    switch (event.kind) {
      case 'dead':
        for (const listener of this.#onDead.values()) listener(event.id);
        break;
      case 'alive':
        for (const listener of this.#onAlive.values()) listener(event.id);
        break;
      case 'dropped':
        // Dropped packets are counted in `stats`.
        break;
    }
  }
}
