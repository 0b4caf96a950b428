/** Tells a node that has had no lease for so long that its process should be replaced. */
import type { NodeHandle } from '../../api/node-handle.ts';

export class LeaseWatch {
  readonly #handle: NodeHandle;
  readonly #longestMs: number;
  readonly #unsubscribe: () => void;
  /** By the clock of the node. The first lease is awaited, too. */
  #since: number;

  /** 0: there is no limit. */
  constructor(handle: NodeHandle, longestMs: number) {
    this.#handle = handle;
    this.#longestMs = longestMs;
    this.#since = handle.now();
    this.#unsubscribe = handle.subscribe((event) => {
      if (event.kind === 'leaseLost') this.#since = handle.now();
    });
  }

  get isLost(): boolean {
    // Nodes that only gossip never have one.
    const { holdsLease, kind } = this.#handle.view();
    if (this.#longestMs === 0 || holdsLease || kind === 'non-member') return false;
    return this.#handle.now() - this.#since >= this.#longestMs;
  }

  close(): void {
    this.#unsubscribe();
  }
}
