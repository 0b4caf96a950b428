/** Detects that a node has been without a lease for so long that its process should be replaced. */
import type { NodeHandle } from '../../api/node-handle.ts';

export class LeaseWatch {
  readonly #handle: NodeHandle;
  readonly #longestMs: number;
  readonly #unsubscribe: () => void;
  /**
   * The time at which the node lost its lease, on the node's clock. Until the first lease is acquired, this is the
   * start time.
   */
  #since: number;

  /** A `longestMs` of 0 disables the check. */
  constructor(handle: NodeHandle, longestMs: number) {
    this.#handle = handle;
    this.#longestMs = longestMs;
    this.#since = handle.now();
    this.#unsubscribe = handle.subscribe((event) => {
      if (event.kind === 'leaseLost') this.#since = handle.now();
    });
  }

  get isLost(): boolean {
    // Nodes that only take part in gossip never hold a lease.
    const { holdsLease, kind } = this.#handle.view();
    if (this.#longestMs === 0 || holdsLease || kind === 'non-member') return false;
    return this.#handle.now() - this.#since >= this.#longestMs;
  }

  close(): void {
    this.#unsubscribe();
  }
}
