/** Checks that a read never returns an older revision than the same node returned before it began (raft.md 7.3). */
import type { Revision } from '../../../src/model/kv/kv.ts';
import type { StoreRequest } from '../../../src/model/kv/store-request.ts';
import type { SimulatedProcess } from '../world/process.ts';
import { Violation } from './violation.ts';

export class ReturnedRevisions {
  /** The highest revision by cluster and machine. It outlives the machine's processes and its disk. */
  readonly #highest: Map<string, Revision> = new Map();

  /** Returns the function to call with the revision in the response. */
  onRequest(process: SimulatedProcess, request: StoreRequest): (revision: Revision) => void {
    const keyOf = (): string => `${process.cluster.clusterId} ${process.machine}`;
    const key = keyOf();
    const before = this.#highest.get(key) ?? 0;
    // A retried write returns the revision of its first attempt.
    const isChecked = 'consistency' in request && !('mayRegress' in request);
    return (revision) => {
      if (keyOf() !== key || !(isChecked || request.kind === 'mutate')) return;
      if (isChecked && revision < before)
        throw new Violation(`MONOTONIC: ${process.name} returned revision ${revision} after revision ${before}`);
      this.#highest.set(key, Math.max(revision, this.#highest.get(key) ?? 0));
    };
  }
}
