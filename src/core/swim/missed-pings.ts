/**
 * Finds members that are alive but do not respond to direct UDP pings. Indirect pings and TCP hide this from the
 * failure detector. The result is only reported, and never affects a member's state.
 */
import type { Row } from './member-table.ts';

/** With 10% packet loss in each direction, fewer than one in a thousand probes reaches this score. */
const SCORE_MIN = 6;
/** A response through TCP alone counts twice, because the indirect pings were lost too. */
const SCORES = { indirect: 1, tcp: 2 } as const;

export class MissedPings {
  readonly #scores: WeakMap<Row, number> = new WeakMap();
  /** The score since any member last responded directly. In a large cluster, each member is probed only rarely. */
  #total = 0;

  onResponse(row: Row, path: 'direct' | keyof typeof SCORES): void {
    this.#scores.set(row, path === 'direct' ? 0 : (this.#scores.get(row) ?? 0) + SCORES[path]);
    this.#total = path === 'direct' ? 0 : this.#total + SCORES[path];
  }

  includes(row: Row): boolean {
    return (this.#scores.get(row) ?? 0) >= SCORE_MIN || this.#total >= 2 * SCORE_MIN;
  }
}
