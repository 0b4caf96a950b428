/** Tracks whether this process asks for shards, and how far it has come in giving them up. */

/**
 * - `active`: nobody has asked the node to give up its shards.
 * - `draining`: an operator or a graceful stop has, and the leader has not moved them all yet.
 * - `drained`: it has moved all that can be moved, and this has been reported.
 *
 * Only an `undrain` leads back to `active`.
 */
type DrainPhase = { readonly kind: 'active' } | { readonly kind: 'draining' | 'drained'; readonly isStopping: boolean };

export class Participation {
  /** Whether the node takes no shards because its application is not ready for them. */
  isWithheld = false;
  /** The last lease renewal that asked for shards. A response to a later one shows that the leader knows better. */
  wantedSeq = 0;
  #drain: DrainPhase = { kind: 'active' };

  get phase(): DrainPhase['kind'] {
    return this.#drain.kind;
  }

  get acceptsShards(): boolean {
    return this.#drain.kind === 'active' && !this.isWithheld;
  }

  /** Whether the shards must move without regard to the move cap, because their owner cannot wait. */
  get isStopping(): boolean {
    return this.isWithheld || (this.#drain.kind !== 'active' && this.#drain.isStopping);
  }

  drain(isStopping: boolean): void {
    if (this.#drain.kind === 'active') this.#drain = { kind: 'draining', isStopping };
    else if (isStopping) this.#drain = { ...this.#drain, isStopping };
  }

  onDrained(): void {
    if (this.#drain.kind === 'draining') this.#drain = { ...this.#drain, kind: 'drained' };
  }

  undrain(): void {
    this.#drain = { kind: 'active' };
  }
}
