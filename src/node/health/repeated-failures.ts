/**
 * Counts each node's recent failures. Gossip misses a crash if a supervisor restarts the node within a few seconds, so
 * a shard owner whose process is replaced without a leave has also failed.
 */
import { type Boot, isSameProcess } from '../../model/ids.ts';
import type { NodeEvent } from '../../model/node/node-event.ts';
import type { Owner } from '../../model/shards/shard-map.ts';

const FLAPS = 4;
const FLAPS_WINDOW_MS = 600_000;
const FAILURES_MAX = 1_024;

interface OwnerProcess {
  readonly boot: Boot;
  /** Whether gossip has reported that the process left or failed. */
  hasEnded: boolean;
}

export class RepeatedFailures {
  /** The last process of each member that owned shards. */
  readonly #processes: Map<string, OwnerProcess> = new Map();
  #failures: { readonly node: string; readonly at: number }[] = [];

  onEvent(event: NodeEvent, now: number): void {
    if (event.kind === 'memberReaped') this.#processes.delete(event.member.name);
    if (event.kind !== 'memberFailed' && event.kind !== 'memberLeft') return;
    const known = this.#processes.get(event.member.name);
    if (known !== undefined) known.hasEnded = true;
    if (event.kind === 'memberFailed') this.#count(event.member.name, now);
  }

  onOwners(owners: readonly Pick<Owner, 'node' | 'boot'>[], now: number): void {
    for (const { node, boot } of owners) {
      const known = this.#processes.get(node);
      if (known !== undefined && isSameProcess(known.boot, boot)) continue;
      if (known?.hasEnded === false) this.#count(node, now);
      this.#processes.set(node, { boot, hasEnded: false });
    }
  }

  flapping(now: number): string[] {
    this.#failures = this.#failures.filter(({ at }) => now - at < FLAPS_WINDOW_MS);
    const counts = new Map<string, number>();
    for (const { node } of this.#failures) counts.set(node, (counts.get(node) ?? 0) + 1);
    return [...counts].flatMap(([node, count]) => (count >= FLAPS ? [node] : []));
  }

  #count(node: string, at: number): void {
    this.#failures.push({ node, at });
    if (this.#failures.length > FAILURES_MAX) this.#failures.shift();
  }
}
