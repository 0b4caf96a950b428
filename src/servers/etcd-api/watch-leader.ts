/**
 * Notifies calls that require a leader (`hasleader` in their metadata) when the node has been without one for too long,
 * so that their clients can try another node.
 */
import type { NodeHandle } from '../../api/node-handle.ts';

/** The timeout is three times etcd's election timeout. */
const NO_LEADER_TIMEOUT_MS = 3_000;

export class LeaderPresence {
  readonly #handle: Pick<NodeHandle, 'view' | 'subscribe'>;
  readonly #calls: Set<() => void> = new Set();
  #unsubscribe: (() => void) | undefined;
  #timer: NodeJS.Timeout | undefined;

  constructor(handle: Pick<NodeHandle, 'view' | 'subscribe'>) {
    this.#handle = handle;
  }

  /**
   * Calls `onLost` once when the leader has been missing for too long, unless the returned function is called first.
   */
  watch(onLost: () => void): () => void {
    const call = (): void => onLost();
    this.#calls.add(call);
    this.#unsubscribe ??= this.#subscribe();
    return () => {
      this.#calls.delete(call);
      if (this.#calls.size > 0) return;
      this.#unsubscribe?.();
      this.#unsubscribe = undefined;
      this.#onLeader(true);
    };
  }

  #subscribe(): () => void {
    this.#onLeader(this.#handle.view().leader !== undefined);
    return this.#handle.subscribe(({ kind }) => {
      if (kind === 'leaderChanged' || kind === 'leaderLost') this.#onLeader(kind === 'leaderChanged');
    });
  }

  #onLeader(hasLeader: boolean): void {
    clearTimeout(this.#timer);
    if (!hasLeader) this.#timer = setTimeout(() => this.#end(), NO_LEADER_TIMEOUT_MS).unref();
  }

  #end(): void {
    for (const call of [...this.#calls]) call();
  }
}
