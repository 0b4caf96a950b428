/**
 * Remembers recently reported name conflicts. Two processes with the same name keep gossiping, and must not trigger a
 * report for every message.
 */
import type { MonotonicMs } from '../../base/machine.ts';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';

const REPEAT_MS = 30_000;
/**
 * The maximum number of conflicts to remember, which limits the memory that forged conflicts can use. Beyond this, the
 * oldest is dropped.
 */
const CONFLICTS_MAX = 64;

export class ConflictLog {
  readonly #reportedAt: Map<string, MonotonicMs> = new Map();

  /** Returns true if a process at `theirs` has recently claimed `name`. */
  has(name: string, theirs: Endpoint): boolean {
    return this.#reportedAt.has(`${name} ${formatEndpoint(theirs)}`);
  }

  /** Returns true if this conflict has not been reported within `REPEAT_MS`, and then marks it as reported. */
  shouldReport(name: string, theirs: Endpoint, now: MonotonicMs): boolean {
    const key = `${name} ${formatEndpoint(theirs)}`;
    const reportedAt = this.#reportedAt.get(key);
    if (reportedAt !== undefined && now - reportedAt < REPEAT_MS) return false;
    this.#reportedAt.delete(key);
    this.#reportedAt.set(key, now);
    if (this.#reportedAt.size > CONFLICTS_MAX) {
      const oldest = this.#reportedAt.keys().next();
      if (!oldest.done) this.#reportedAt.delete(oldest.value);
    }
    return true;
  }
}
