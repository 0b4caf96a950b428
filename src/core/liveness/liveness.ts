/**
 * The liveness checker sends short UDP probes to every watched peer, which echoes them (as in clusterfunk), and reports
 * peers as dead or alive. It implements both sides of the protocol on one socket, so it also echoes other nodes'
 * probes.
 *
 * Its inputs are the peers to watch and incoming packets (`LivenessInput`). Its outputs are packets and the `alive` and
 * `dead` events (`LivenessEffect`). Start reading at `watched-peer.ts`.
 *
 * ```
 * watch -> alive --(misses exceed echoes by `retries`)--> dead --(echoes make up for the misses)--> alive
 * ```
 *
 * Invariants:
 *
 * - An echo counts only if it comes from the watched endpoint, and only once per probe.
 * - An echo is never echoed, and is never longer than its probe.
 * - The `dead` and `alive` events for an ID alternate, starting with `dead`.
 */
import { assert } from '../../base/assert.ts';
import { DeadlineHeap } from '../../base/deadline-heap.ts';
import type { Machine, MonotonicMs } from '../../base/machine.ts';
import { formatEndpoint, sameEndpoint, type Endpoint } from '../../model/endpoint.ts';
import type { LivenessStats } from '../../model/node/node-stats.ts';
import { echoOf, isFullEcho, createProbe, SHORT_ECHO_BYTES } from '../../wire/liveness/packet.ts';
import type { LivenessConfig } from './config.ts';
import type { LivenessEffect, LivenessInput } from './messages.ts';
import { WatchedPeer, type Verdict } from './watched-peer.ts';

/**
 * The size of the secret that makes probes unpredictable. A real node generates the secret randomly, and a simulation
 * derives it from the seed.
 */
export const LIVENESS_SECRET_BYTES = 32;

export class Liveness implements Machine<LivenessInput, LivenessEffect> {
  readonly #config: LivenessConfig;
  readonly #secret: Uint8Array;
  readonly #limiter: EchoLimiter;
  readonly #peers: Map<string, WatchedPeer> = new Map();
  /** The watched peers, indexed by address. Several IDs may share an address. */
  readonly #byAddress: Map<string, Set<WatchedPeer>> = new Map();
  readonly #deadlines: DeadlineHeap<string> = new DeadlineHeap();
  readonly #stats: LivenessStats = { watched: 0, alive: 0, checksSent: 0, echoesReceived: 0, deaths: 0, dropped: 0 };
  #sequence = 0;
  /** The last time at which a suspect peer was checked. */
  suspectedAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  /** The peers that have fallen silent, each with the time at which it was last heard. */
  readonly silent: Map<string, MonotonicMs> = new Map();
  #discountedAt: MonotonicMs = Number.NEGATIVE_INFINITY;

  /** `config` must have passed `validateLivenessConfig`. */
  constructor(config: LivenessConfig, secret: Uint8Array) {
    assert(secret.length >= LIVENESS_SECRET_BYTES, 'a liveness secret must have at least 32 bytes');
    this.#config = config;
    this.#secret = secret;
    this.#limiter = new EchoLimiter(config.echoesPerSourceMax);
  }

  get stats(): Readonly<LivenessStats> {
    return this.#stats;
  }

  /** Returns whether the peer is alive, or undefined if `id` is not watched. A new peer is considered alive. */
  isAlive(id: string): boolean | undefined {
    return this.#peers.get(id)?.alive;
  }

  step(input: LivenessInput, now: MonotonicMs, effects: LivenessEffect[]): void {
    this.#discountPause(now);
    switch (input.kind) {
      case 'watch':
        this.#watch(input.id, input.endpoint, now, effects);
        if (input.expectedMs !== undefined) this.#onHeard(input.id, input.expectedMs, now);
        break;
      case 'unwatch':
        this.#unwatch(input.id);
        break;
      case 'clear':
        for (const id of [...this.#peers.keys()]) this.#unwatch(id);
        break;
      case 'heard':
        this.#onHeard(input.id, input.expectedMs, now);
        break;
      case 'datagram':
        this.#onDatagram(input.from, input.bytes, now, effects);
        break;
    }
  }

  tick(now: MonotonicMs, effects: LivenessEffect[]): void {
    this.#discountPause(now);
    for (;;) {
      const id = this.#deadlines.popDue(now);
      if (id === undefined) return;
      const peer = this.#peers.get(id);
      assert(peer !== undefined, 'a deadline must belong to a watched peer');
      this.#report(peer, peer.judge(now), effects);
      if (peer.isSuspect) this.suspectedAt = now;
      if (peer.isSilent(now)) this.silent.set(id, peer.heardAt);
      if (peer.isProbeDue(now)) this.#probe(peer, now, effects);
      this.#deadlines.set(id, peer.wakeAt);
    }
  }

  nextDeadline(): MonotonicMs {
    return this.#deadlines.next();
  }

  check(): void {
    let alive = 0;
    for (const peer of this.#peers.values()) {
      peer.check();
      if (peer.alive) alive += 1;
      assert(
        this.#deadlines.deadlineOf(peer.id) === peer.wakeAt,
        'every watched peer must have its deadline in the heap',
      );
      assert(
        this.#byAddress.get(addressKey(peer.endpoint))?.has(peer) === true,
        'every watched peer must be indexed by its address',
      );
    }
    assert(this.#deadlines.size === this.#peers.size, 'only watched peers may have deadlines');
    assert(
      this.#stats.watched === this.#peers.size && this.#stats.alive === alive,
      'the status counts must match the peers',
    );
  }

  #watch(id: string, endpoint: Endpoint, now: MonotonicMs, effects: LivenessEffect[]): void {
    const known = this.#peers.get(id);
    if (known !== undefined) {
      if (sameEndpoint(known.endpoint, endpoint)) return;
      this.#removeFromAddressIndex(known);
      known.move(endpoint, now);
      this.#noteHeard(known, now);
      this.#addToAddressIndex(known);
      this.#deadlines.set(id, known.wakeAt);
      return;
    }
    if (this.#peers.size >= this.#config.watchedMax) {
      this.#drop('too many peers to watch', effects);
      return;
    }
    const peer = new WatchedPeer(id, endpoint, this.#config, now);
    this.#peers.set(id, peer);
    this.#addToAddressIndex(peer);
    this.#deadlines.set(id, peer.wakeAt);
    this.#stats.watched += 1;
    this.#stats.alive += 1;
  }

  #unwatch(id: string): void {
    const peer = this.#peers.get(id);
    if (peer === undefined) return;
    this.#peers.delete(id);
    this.silent.delete(id);
    this.#removeFromAddressIndex(peer);
    this.#deadlines.delete(id);
    this.#stats.watched -= 1;
    if (peer.alive) this.#stats.alive -= 1;
  }

  #onHeard(id: string, expectedMs: number | undefined, now: MonotonicMs): void {
    const peer = this.#peers.get(id);
    if (peer === undefined) return;
    this.#noteHeard(peer, now);
    const isPostponed = expectedMs === undefined ? peer.onHeard(now) : peer.onPeriodicMessage(expectedMs, now);
    if (isPostponed) this.#deadlines.set(id, peer.wakeAt);
  }

  #noteHeard(peer: WatchedPeer, now: MonotonicMs): void {
    peer.heardAt = now;
    if (this.silent.size > 0) this.silent.delete(peer.id);
  }

  #onDatagram(from: Endpoint, bytes: Uint8Array, now: MonotonicMs, effects: LivenessEffect[]): void {
    const source = addressKey(from);
    const candidates = this.#byAddress.get(source);
    for (const peer of candidates ?? []) {
      const verdict = peer.onEcho(bytes, now);
      if (verdict === undefined) continue;
      this.#noteHeard(peer, now);
      this.#stats.echoesReceived += 1;
      this.#report(peer, verdict, effects);
      this.#deadlines.set(peer.id, peer.wakeAt);
      return;
    }
    if (isFullEcho(bytes)) {
      this.#drop(
        candidates === undefined ? 'an echo from an unknown address' : 'an echo that does not match any probe',
        effects,
      );
      return;
    }
    // This must be a late echo, because clusterfunk does not send probes from its echo endpoint, and funknode's probes
    // are longer.
    if (candidates !== undefined && bytes.length <= SHORT_ECHO_BYTES) {
      this.#drop('an echo that does not match any probe', effects);
      return;
    }
    this.#respond({ from, bytes, source }, now, effects);
  }

  #respond(received: Received, now: MonotonicMs, effects: LivenessEffect[]): void {
    const echo = echoOf(received.bytes);
    if (echo === undefined) {
      this.#drop(received.bytes.length === 0 ? 'an empty packet' : 'a packet that is too long to echo', effects);
      return;
    }
    if (!this.#limiter.admit(received.source, now)) {
      this.#drop('too many probes from one source', effects);
      return;
    }
    effects.push({ kind: 'sendDatagram', to: received.from, bytes: echo });
  }

  #probe(peer: WatchedPeer, now: MonotonicMs, effects: LivenessEffect[]): void {
    this.#sequence += 1;
    const bytes = createProbe(this.#secret, peer.id, this.#sequence);
    peer.probe(bytes, now);
    this.#stats.checksSent += 1;
    effects.push({ kind: 'sendDatagram', to: peer.endpoint, bytes });
  }

  #report(peer: WatchedPeer, verdict: Verdict, effects: LivenessEffect[]): void {
    if (verdict === 'unchanged') return;
    this.#stats.alive += verdict === 'alive' ? 1 : -1;
    if (verdict === 'dead') this.#stats.deaths += 1;
    effects.push({ kind: 'notify', event: { kind: verdict, id: peer.id } });
  }

  #drop(reason: string, effects: LivenessEffect[]): void {
    this.#stats.dropped += 1;
    effects.push({ kind: 'notify', event: { kind: 'dropped', reason } });
  }

  /**
   * A deadline that is overdue by more than one interval means that this process was paused, so missed echoes are not
   * counted.
   */
  #discountPause(now: MonotonicMs): void {
    // Overdue probes stay overdue until the next tick, so one pass must cover all inputs that arrive together.
    if (now === this.#discountedAt || now - this.#deadlines.next() <= this.#config.intervalMs) return;
    this.#discountedAt = now;
    for (const peer of this.#peers.values()) {
      peer.discountPause(now);
      this.#deadlines.set(peer.id, peer.wakeAt);
    }
  }

  #addToAddressIndex(peer: WatchedPeer): void {
    const key = addressKey(peer.endpoint);
    this.#byAddress.getOrInsertComputed(key, () => new Set()).add(peer);
  }

  #removeFromAddressIndex(peer: WatchedPeer): void {
    const key = addressKey(peer.endpoint);
    const sharing = this.#byAddress.get(key);
    sharing?.delete(peer);
    if (sharing?.size === 0) this.#byAddress.delete(key);
  }
}

interface Received {
  readonly from: Endpoint;
  readonly bytes: Uint8Array;
  /** `from`, formatted as a string. */
  readonly source: string;
}

/** Returns the same key for an IPv4 address and for its IPv4-mapped IPv6 form, which dual-stack sockets report. */
function addressKey(endpoint: Endpoint): string {
  const host = endpoint.host.toLowerCase();
  return formatEndpoint({ host: host.startsWith('::ffff:') ? host.slice(7) : host, port: endpoint.port });
}

const BUCKETS = 4_096;
const WINDOW_MS = 1_000;

/**
 * Limits the rate of echoes per source. A forged packet can make two echo endpoints respond to each other indefinitely,
 * and dropping a single response breaks the loop. Sources share a fixed number of buckets, so a flood of forged sources
 * does not use extra memory and barely affects real ones.
 */
class EchoLimiter {
  readonly #perSourceMax: number;
  readonly #counts: Uint16Array = new Uint16Array(BUCKETS);
  #windowEnd: MonotonicMs = Number.NEGATIVE_INFINITY;

  constructor(perSourceMax: number) {
    this.#perSourceMax = perSourceMax;
  }

  /** Counts one echo to `source`. Returns false if it would exceed the limit. */
  admit(source: string, now: MonotonicMs): boolean {
    if (now >= this.#windowEnd) {
      this.#counts.fill(0);
      this.#windowEnd = now + WINDOW_MS;
    }
    const bucket = bucketOf(source);
    const count = this.#counts[bucket] ?? 0;
    if (count >= this.#perSourceMax) return false;
    this.#counts[bucket] = count + 1;
    return true;
  }
}

/** Hashes the source with FNV-1a (Fowler, Noll, Vo). */
function bucketOf(source: string): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < source.length; i++) hash = Math.imul(hash ^ source.charCodeAt(i), 0x01000193);
  return (hash >>> 0) % BUCKETS;
}
