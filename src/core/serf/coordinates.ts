/**
 * Maintains this node's network coordinate, which is updated from acks, and the latest known coordinate of every member
 * (serf-wire.md 18.3).
 *
 * Invalid samples are counted as rejected and otherwise ignored. Unlike Serf, this class also rejects a coordinate that
 * is farther from the origin than the longest accepted round trip. Otherwise, a single ack from a malicious member
 * could move this node far away from all others.
 */
import { assert } from '../../base/assert.ts';
import type { Random } from '../../base/random.ts';
import type { NetworkCoordinate } from '../../model/gossip/gossip-request.ts';
import type { CoordinateStats } from '../../model/node/node-stats.ts';
import { decodeCoordinatePayload, encodeCoordinatePayload } from '../../wire/serf/coordinate.ts';
import {
  DIMENSIONS,
  distance,
  applyGravity,
  isFiniteCoordinate,
  updateVivaldi,
  rawDistance,
  START,
} from './vivaldi.ts';

/** The number of samples kept per member. Using their median filters out isolated slow samples (Ledlie §3). */
const LATENCIES_KEPT = 3;
const ADJUSTMENT_WINDOW = 20;
/** The longest round-trip time that Serf accepts. */
export const ROUND_TRIP_SECONDS_MAX = 10;
/**
 * The maximum magnitude of a coordinate component. A well-behaved node never exceeds it, because longer round trips are
 * rejected.
 */
const COMPONENT_SECONDS_MAX = ROUND_TRIP_SECONDS_MAX;

export class Coordinates {
  readonly #selfName: string;
  readonly #random: Random;
  #own: NetworkCoordinate;
  /** The members' coordinates, keyed by name. */
  readonly #cache: Map<string, NetworkCoordinate> = new Map();
  /** The most recent round-trip times of each member, oldest first. */
  readonly #latencies: Map<string, number[]> = new Map();
  readonly #samples: number[] = new Array<number>(ADJUSTMENT_WINDOW).fill(0);
  #sampleAt = 0;
  #rejected = 0;
  #resets = 0;
  #movedSeconds = 0;

  constructor(selfName: string, random: Random, start: NetworkCoordinate = START) {
    this.#own = start;
    this.#selfName = selfName;
    this.#random = random;
  }

  get own(): NetworkCoordinate {
    return this.#own;
  }

  get stats(): CoordinateStats {
    const { error, adjustment, height } = this.#own;
    return {
      error,
      adjustmentMs: adjustment * 1_000,
      heightMs: height * 1_000,
      movedMs: this.#movedSeconds * 1_000,
      known: this.#cache.size,
      rejected: this.#rejected,
      resets: this.#resets,
    };
  }

  /** Returns the coordinate of this node or of a member, or undefined if it is unknown. */
  of(name: string): NetworkCoordinate | undefined {
    return name === this.#selfName ? this.#own : this.#cache.get(name);
  }

  /** The payload of this node's acks. */
  get payload(): Uint8Array {
    return encodeCoordinatePayload(this.#own);
  }

  /**
   * Handles the ack of a direct ping to the member `name`. If the round-trip time was not measured, it only stores the
   * member's coordinate.
   */
  onAck(name: string, payload: Uint8Array, roundTripMs: number | undefined): void {
    const read = decodeCoordinatePayload(payload);
    if (read.kind !== 'coordinate') this.#rejected += 1;
    else if (roundTripMs === undefined) this.#keep(name, read.coordinate);
    else this.learn(name, read.coordinate, roundTripMs / 1_000);
  }

  /**
   * Updates this node's coordinate from an ack that took `seconds` to arrive from the member `name`. Returns false if
   * the sample was rejected.
   */
  learn(name: string, peer: NetworkCoordinate, seconds: number): boolean {
    if (!isPlausibleCoordinate(peer) || !(seconds >= 0 && seconds <= ROUND_TRIP_SECONDS_MAX)) {
      this.#rejected += 1;
      return false;
    }
    const before = this.#own;
    const filtered = this.#median(name, seconds);
    const moved = updateVivaldi(before, peer, filtered, this.#random);
    const adjusted = { ...moved, adjustment: this.#adjustment(filtered - rawDistance(moved, peer)) };
    const next = applyGravity(adjusted, this.#random);
    if (isFiniteCoordinate(next)) this.#own = next;
    else {
      this.#own = START;
      this.#resets += 1;
    }
    this.#movedSeconds = distance(before, this.#own);
    this.#cache.set(name, peer);
    return true;
  }

  #keep(name: string, peer: NetworkCoordinate): void {
    if (isPlausibleCoordinate(peer)) this.#cache.set(name, peer);
    else this.#rejected += 1;
  }

  /** Forgets a member that has been erased. */
  forget(name: string): void {
    this.#cache.delete(name);
    this.#latencies.delete(name);
  }

  check(isMember: (name: string) => boolean): void {
    for (const name of this.#cache.keys()) assert(isMember(name), 'coordinates must be stored only for members');
    for (const name of this.#latencies.keys())
      assert(this.#cache.has(name), 'latencies must be stored only for members with a known coordinate');
    assert(isFiniteCoordinate(this.#own), "this node's coordinate must be finite");
  }

  #median(name: string, seconds: number): number {
    const samples = this.#latencies.getOrInsert(name, []);
    samples.push(seconds);
    if (samples.length > LATENCIES_KEPT) samples.shift();
    const sorted = [...samples].sort((a, b) => a - b);
    return sorted[Math.floor(sorted.length / 2)] as number;
  }

  /** Returns half the mean error of the recent estimates. Missing samples count as 0. */
  #adjustment(sample: number): number {
    this.#samples[this.#sampleAt] = sample;
    this.#sampleAt = (this.#sampleAt + 1) % ADJUSTMENT_WINDOW;
    let sum = 0;
    for (const short of this.#samples) sum += short;
    return sum / (2 * ADJUSTMENT_WINDOW);
  }
}

function isPlausibleCoordinate(peer: NetworkCoordinate): boolean {
  if (peer.vec.length !== DIMENSIONS || !isFiniteCoordinate(peer)) return false;
  const isNear = [...peer.vec, peer.adjustment, peer.height].every((part) => Math.abs(part) <= COMPONENT_SECONDS_MAX);
  // A negative error would give the peer's coordinate more weight than this node's can ever have. The height only has
  // to be non-negative, because other agents may use a different minimum.
  return isNear && peer.error >= 0 && peer.height >= 0;
}
