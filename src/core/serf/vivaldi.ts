/**
 * Network coordinates, which are points whose distance estimates the round-trip time between two nodes. This implements
 * Vivaldi with heights (Dabek et al., 2004, §5.4), with the adjustment term and gravity of Ledlie et al. (2007, §4 and
 * §5), using the same arithmetic as Serf (serf-wire.md 18.3).
 *
 * All values are in seconds. The order of operations is part of the format, so that peers that see the same samples
 * compute bit-identical coordinates.
 */
import type { Random } from '../../base/random.ts';
import type { NetworkCoordinate } from '../../model/gossip/gossip-request.ts';

export const DIMENSIONS = 8;
/** The error estimate for a node without any measurements, which is also the maximum error. */
export const ERROR_MAX = 1.5;
export const HEIGHT_MIN = 1e-5;
/** The weight of one sample when updating the error and the position (c_e and c_c in Dabek §3.3). */
const ERROR_SHARE = 0.25;
const FORCE_SHARE = 0.25;
/**
 * The scale of the pull toward the origin, which prevents all coordinates from drifting away together. A larger value
 * means a weaker pull (Ledlie §5).
 */
const GRAVITY_RHO = 150;
const ZERO_BELOW = 1e-6;
const NS_PER_S = 1e9;

/** The initial coordinate for a node without any measurements, which is the origin. */
export const START: NetworkCoordinate = {
  vec: new Array<number>(DIMENSIONS).fill(0),
  error: ERROR_MAX,
  adjustment: 0,
  height: HEIGHT_MIN,
};

/** Returns true if all components are finite. */
export function isFiniteCoordinate({ vec, error, adjustment, height }: NetworkCoordinate): boolean {
  return vec.every(Number.isFinite) && Number.isFinite(error) && Number.isFinite(adjustment) && Number.isFinite(height);
}

/** Returns the estimated round-trip time without the adjustment terms. */
export function rawDistance(a: NetworkCoordinate, b: NetworkCoordinate): number {
  return magnitude(difference(a.vec, b.vec)) + a.height + b.height;
}

/** Returns the estimated round-trip time in seconds, truncated to whole nanoseconds like Serf's durations. */
export function distance(a: NetworkCoordinate, b: NetworkCoordinate): number {
  const raw = rawDistance(a, b);
  const adjusted = raw + a.adjustment + b.adjustment;
  const ns = Math.trunc((adjusted > 0 ? adjusted : raw) * NS_PER_S);
  // Convert whole seconds and the remainder separately, like Go's Duration.Seconds().
  return Math.trunc(ns / NS_PER_S) + (ns % NS_PER_S) / NS_PER_S;
}

/** Returns this node's coordinate after a round trip to `peer` that took `seconds` (Dabek, figure 4). */
export function updateVivaldi(
  own: NetworkCoordinate,
  peer: NetworkCoordinate,
  seconds: number,
  random: Random,
): NetworkCoordinate {
  const estimate = distance(own, peer);
  const measured = Math.max(seconds, ZERO_BELOW);
  const relativeError = Math.abs(estimate - measured) / measured;
  const weight = own.error / Math.max(own.error + peer.error, ZERO_BELOW);
  const error = ERROR_SHARE * weight * relativeError + own.error * (1 - ERROR_SHARE * weight);
  const force = FORCE_SHARE * weight * (measured - estimate);
  return applyForce({ ...own, error: Math.min(error, ERROR_MAX) }, force, peer, random);
}

/** Moves a coordinate slightly toward the origin. The pull increases with the distance. */
export function applyGravity(own: NetworkCoordinate, random: Random): NetworkCoordinate {
  const away = distance(START, own);
  return applyForce(own, -1 * (away / GRAVITY_RHO) ** 2, START, random);
}

/** Moves a coordinate by `force`, directly away from `other`. */
function applyForce(
  own: NetworkCoordinate,
  force: number,
  other: NetworkCoordinate,
  random: Random,
): NetworkCoordinate {
  const { unit, length } = direction(own.vec, other.vec, random);
  const vec = own.vec.map((part, at) => part + (unit[at] as number) * force);
  if (length <= ZERO_BELOW) return { ...own, vec };
  const height = ((own.height + other.height) * force) / length + own.height;
  return { ...own, vec, height: Math.max(height, HEIGHT_MIN) };
}

/** Returns the unit vector from `to` to `from`, or a random one if the points coincide. */
function direction(
  from: readonly number[],
  to: readonly number[],
  random: Random,
): { readonly unit: readonly number[]; readonly length: number } {
  const line = difference(from, to);
  const length = magnitude(line);
  if (length > ZERO_BELOW) return { unit: scaled(line, 1 / length), length };
  const randomVector = from.map(() => random.next() - 0.5);
  const size = magnitude(randomVector);
  if (size > ZERO_BELOW) return { unit: scaled(randomVector, 1 / size), length: 0 };
  return { unit: from.map((_, at) => (at === 0 ? 1 : 0)), length: 0 };
}

function difference(a: readonly number[], b: readonly number[]): number[] {
  return a.map((part, at) => part - (b[at] as number));
}

function scaled(vec: readonly number[], factor: number): number[] {
  return vec.map((part) => part * factor);
}

function magnitude(vec: readonly number[]): number {
  let sum = 0;
  for (const part of vec) sum += part * part;
  return Math.sqrt(sum);
}
