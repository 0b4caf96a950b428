/** Sends liveness probes without a node. */
import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';
import { callback, text } from '../../base/arguments.ts';
import { DEFAULT_LIVENESS_CONFIG, validateLivenessConfig, type LivenessConfig } from '../../core/liveness/config.ts';
import { LivenessSettingsError } from '../../core/liveness/errors.ts';
import type { LivenessEvent } from '../../core/liveness/messages.ts';
import { parseEndpoint, type Endpoint } from '../../model/endpoint.ts';
import type { LivenessStats } from '../../model/node-stats.ts';
import { checkArguments } from '../../api/checked-methods.ts';
import { address } from '../../api/shared-checks.ts';
import { callGuarded } from '../../api/guarded-calls.ts';
import { LivenessRuntime } from './liveness-runtime.ts';

export interface LivenessCheckerOptions {
  /** The interval between probes of a peer, in milliseconds, from 10 to 60,000. Default: 150. */
  readonly intervalMs?: number;
  /**
   * A peer is considered dead when its missed replies outnumber the received ones by this many, from 1 to 100. Default:
   * 3.
   */
  readonly retries?: number;
}

/** For a host name that has no address yet: such a peer does not answer. */
const NOWHERE: Endpoint = { host: '0.0.0.0', port: 0 };

/**
 * Probes peers with short UDP packets, several times a second. A peer counts as alive when it is added; `onDead` reports it when it has stopped
 * answering, `onAlive` when it answers again. Peers are endpoints of funknode or of
 * clusterfunk; nodes of a secured cluster answer their members alone. Several listeners may be added; one must not throw.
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
  readonly #onDead: Set<(id: string) => void> = new Set();
  readonly #onAlive: Set<(id: string) => void> = new Set();
  /** The endpoint of the newest `add` of each id. A lookup that ends after `remove` is ignored. */
  readonly #wanted: Map<string, Endpoint> = new Map();
  readonly #retries: Map<string, NodeJS.Timeout> = new Map();
  #closed = false;

  /** Throws {@link LivenessSettingsError} that names every setting out of range. */
  constructor(options: LivenessCheckerOptions = {}) {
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
   * Checks `id` at `endpoint` from now on; a known id moves there. `id` is any name, used only in events. A host name is
   * looked up; until it has an address the peer counts as not answering. Throws {@link LivenessSettingsError} when `endpoint` is
   * no host and port, or more peers are watched than a checker can: nothing changed.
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

  /** Stops checking `id`; does nothing when it is unknown. No event follows. */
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

  /** Calls `listener` with the id of each peer that stops answering. Returns the function that ends it. */
  onDead(listener: (id: string) => void): () => void {
    this.#onDead.add(listener);
    return () => void this.#onDead.delete(listener);
  }

  /** Calls `listener` with the id of each dead peer that answers again. Returns the function that ends it. */
  onAlive(listener: (id: string) => void): () => void {
    this.#onAlive.add(listener);
    return () => void this.#onAlive.delete(listener);
  }

  /** Ends everything; no event follows, and `add` does nothing any more. */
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
    lookup(at.host).then(
      (found) => {
        if (isWanted()) this.#runtime.step({ kind: 'watch', id, endpoint: { host: found.address, port: at.port } });
      },
      () => {
        if (!isWanted()) return;
        this.#runtime.step({ kind: 'watch', id, endpoint: NOWHERE });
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
        for (const listener of this.#onDead) callGuarded(() => listener(event.id));
        break;
      case 'alive':
        for (const listener of this.#onAlive) callGuarded(() => listener(event.id));
        break;
      case 'dropped':
        // Counted in `stats`.
        break;
    }
  }
}
