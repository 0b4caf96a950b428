/**
 * Each funknode keeps one idle TCP stream open to its neighbor, which is the next funknode in name order, wrapping
 * around at the end. When a process exits, the kernel closes its streams immediately, so both of its neighbors notice
 * and check on it (`refusals.ts`). No packets are sent in the meantime.
 *
 * A broken stream alone does not prove that a member has failed. A member that is unreachable over TCP, or that closes
 * the stream at once, is not suspected because of that.
 */
import { assert } from '../../base/assert.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import type { StreamId } from '../../model/ids.ts';
import { encodePing, type Ping } from '../../wire/memberlist/messages.ts';
import { isPresent } from './claim.ts';
import type { SwimContext } from './context.ts';
import { sourceFields } from './pings.ts';
import type { Refusals } from './refusals.ts';
import type { HeldStream, Streams } from './streams.ts';

/**
 * The maximum number of idle incoming streams. A member has only one predecessor, but extra streams accumulate when new
 * members join between the two or when streams break unnoticed.
 */
const ACCEPTED_MAX = 32;

interface Neighbor {
  readonly name: string;
  readonly stream: StreamId;
  readonly since: MonotonicMs;
}

export class Neighbors {
  readonly #context: SwimContext;
  readonly #streams: Streams;
  readonly #refusals: Refusals;
  #next: Neighbor | undefined;
  /**
   * A member whose stream could not be opened, or was closed soon after it was opened. It is not retried until its
   * state changes.
   */
  #avoided: { readonly name: string; readonly changedAt: MonotonicMs } | undefined;
  /** The streams from members that have chosen this node as their neighbor, keyed by name. */
  readonly #incomingStreams: Map<string, StreamId> = new Map();
  /** The member table's change count when `#next` was last chosen. */
  #changesAtLastChoice = 0;

  constructor(context: SwimContext, streams: Streams, refusals: Refusals) {
    this.#context = context;
    this.#streams = streams;
    this.#refusals = refusals;
    refusals.onResponded = () => {
      this.#changesAtLastChoice = -1;
    };
  }

  /** Updates the neighbor if the membership has changed. It must be called at the end of each turn. */
  settle(): void {
    const { changes } = this.#context.table;
    if (changes === this.#changesAtLastChoice) return;
    this.#changesAtLastChoice = changes;
    const name = this.#choose();
    if (name === this.#next?.name) return;
    if (this.#next !== undefined) this.#streams.end(this.#next.stream);
    this.#next = name === undefined ? undefined : this.#open(name);
  }

  /**
   * Accepts a request from the member `name` to hold the stream open. This node may not know the member yet. Returns
   * undefined if too many streams are already open.
   */
  accept(name: string, stream: StreamId): HeldStream | undefined {
    const older = this.#incomingStreams.get(name);
    if (older !== undefined) {
      this.#incomingStreams.delete(name);
      this.#streams.end(older);
    }
    if (this.#incomingStreams.size >= ACCEPTED_MAX || this.#context.isLeaving) return undefined;
    this.#incomingStreams.set(name, stream);
    return {
      onClosed: () => {
        if (this.#incomingStreams.get(name) !== stream) return;
        this.#incomingStreams.delete(name);
        // The member's own connection does not show that its firewall accepts this node's.
        this.#refusals.doubt(name, false);
      },
    };
  }

  check(): void {
    assert(
      this.#incomingStreams.size <= ACCEPTED_MAX,
      'the number of members that have this node as a neighbor must not exceed its limit',
    );
    assert(this.#next === undefined || !this.#context.isSelf(this.#next.name), 'a node must not be its own neighbor');
  }

  /** Returns the next funknode in name order that is alive or suspect. */
  #choose(): string | undefined {
    const { config, delegate, isLeaving, table } = this.#context;
    if (isLeaving || !config.tcpPing || config.refusalMs === 0) return undefined;
    let first: string | undefined;
    let next: string | undefined;
    for (const { name, state } of table.rows()) {
      const isFirst = first === undefined || name < first;
      const isNext = name > config.name && (next === undefined || name < next);
      // This runs after every change of the membership, so only the few candidates are looked up.
      if (!isFirst && !isNext) continue;
      if (this.#context.isSelf(name) || !isPresent(state) || !delegate.isFunknode(name)) continue;
      if (isFirst) first = name;
      if (isNext) next = name;
    }
    const chosen = next ?? first;
    if (chosen === undefined || this.#refusals.isBeingChecked(chosen)) return undefined;
    const isAvoided = chosen === this.#avoided?.name && table.get(chosen)?.changedAt === this.#avoided.changedAt;
    return isAvoided ? undefined : chosen;
  }

  #open(name: string): Neighbor | undefined {
    const { config, now, table } = this.#context;
    const row = table.get(name);
    if (row === undefined) return undefined;
    const onClosed = (wasOpen: boolean): void => {
      if (this.#next?.stream !== stream) return;
      if (this.#context.now - this.#next.since < 2 * config.tcpTimeoutMs)
        this.#avoided = { name, changedAt: row.changedAt };
      this.#next = undefined;
      this.#refusals.doubt(name, wasOpen);
    };
    const ping: Ping = { kind: 'ping', node: name, sequence: this.#context.nextSequence(), ...sourceFields(config) };
    const stream = this.#streams.hold(row.endpoint, encodePing({ ...ping, isHeld: true }), { onClosed });
    return { name, stream, since: now };
  }
}
