/** The HTTP endpoint's counters. Paths, codes and reasons come from fixed sets. */
import type { HttpReading } from './server-stats.ts';

export type HttpPath =
  '/metrics' | '/metrics/clusterfunk' | '/healthz' | '/readyz' | '/sd' | '/status.json' | '/' | '/console' | 'other';

export type BadConnectionReason =
  | 'malformed'
  | 'header-overflow'
  | 'timeout'
  | 'reset'
  | 'error'
  // Nothing has this reason, but it is a released label value.
  | 'upgrade'
  | 'connect'
  | 'too-many-connections';

export class HttpCounts {
  readonly #requests: Map<string, { readonly path: HttpPath; readonly code: string; count: number }> = new Map();
  readonly #garbage: Record<BadConnectionReason, number> = {
    malformed: 0,
    'header-overflow': 0,
    timeout: 0,
    reset: 0,
    error: 0,
    upgrade: 0,
    connect: 0,
    'too-many-connections': 0,
  };

  onRequest(path: HttpPath, status: number): void {
    const key = `${path} ${status}`;
    this.#requests.getOrInsertComputed(key, () => ({ path, code: String(status), count: 0 })).count += 1;
  }

  onGarbage(reason: BadConnectionReason): void {
    this.#garbage[reason] += 1;
  }

  reading(connections: number): HttpReading {
    return {
      connections,
      requests: [...this.#requests.values()].map((row) => ({ ...row })),
      garbage: { ...this.#garbage },
    };
  }
}
