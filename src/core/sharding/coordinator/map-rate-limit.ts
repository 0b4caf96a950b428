/** Limits how often the leader proposes a map, because every owner receives and acknowledges every map (O-22). */
import type { ShardingConfig } from '../config.ts';

/**
 * The rounding error to tolerate when checking whether the token bucket holds a whole token. Without it, the wait for
 * the missing fraction could be so short that the deadline equals `now`.
 */
const TOKEN_TOLERANCE = 1e-6;
/** The limit for maps times owners, which gives a large cluster fewer maps per second. */
const DELIVERIES_PER_SECOND = 400;

/** All maps keep a minimum distance. Those that are not caused by a failure or a drain also need a token. */
export class MapRateLimit {
  readonly #config: ShardingConfig;
  #tokens: { readonly left: number; readonly at: number };
  #nextTokenAt: number = Number.NEGATIVE_INFINITY;
  #proposedAt: number = Number.NEGATIVE_INFINITY;

  constructor(config: ShardingConfig, now: number) {
    this.#config = config;
    this.#tokens = { left: Math.max(1, config.mapsPerSecond), at: now };
  }

  /** The time until which the bucket was last found to be empty. */
  get nextTokenAt(): number {
    return this.#nextTokenAt;
  }

  /** Returns the earliest time at which the next map may be planned. */
  mayPlanFrom(isUrgent: boolean): number {
    const spacedAt = this.#proposedAt + this.#config.planSpacingMs;
    return isUrgent ? spacedAt : Math.max(spacedAt, this.#nextTokenAt);
  }

  /** Returns false if the bucket is empty. */
  takeToken(ownerCount: number, now: number): boolean {
    const perMs = Math.min(this.#config.mapsPerSecond, DELIVERIES_PER_SECOND / Math.max(1, ownerCount)) / 1_000;
    const capacity = Math.max(1, this.#config.mapsPerSecond);
    const left = Math.min(capacity, this.#tokens.left + (now - this.#tokens.at) * perMs);
    if (left < 1 - TOKEN_TOLERANCE) {
      this.#tokens = { left, at: now };
      this.#nextTokenAt = now + (1 - left) / perMs;
      return false;
    }
    this.#tokens = { left: left - 1, at: now };
    return true;
  }

  onProposed(now: number): void {
    this.#proposedAt = now;
  }
}
