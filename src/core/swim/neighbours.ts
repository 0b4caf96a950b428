/**
 * Each funknode keeps one silent TCP stream open to its neighbour, the next funknode by name, the first one after the last. When a process ends, its
 * kernel closes its streams at once, so both of its neighbours know that something has happened, and look (`refusals.ts`). No packet is sent meanwhile.
 *
 * A broken stream is no proof of anything. Who cannot be reached by TCP, or closes the stream because it is of an older version, is left in peace.
 */
import { assert } from '../../base/assert.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import type { StreamId } from '../../model/ids.ts';
import { encodePing, type Ping } from '../../wire/memberlist/messages.ts';
import { isPresent } from './claim.ts';
import type { SwimContext } from './context.ts';
import { sourceFields } from './prober.ts';
import type { Refusals } from './refusals.ts';
import type { HeldStream, Streams } from './streams.ts';

/** One member has one neighbour before it; more come when members join in between, and when streams break without notice. */
const ACCEPTED_MAX = 32;

interface Neighbour {
  readonly name: string;
  readonly stream: StreamId;
  readonly since: MonotonicMs;
}

export class Neighbours {
  readonly #context: SwimContext;
  readonly #streams: Streams;
  readonly #refusals: Refusals;
  #next: Neighbour | undefined;
  /** Its stream has ended soon after it began, or could not be opened: it is not tried again until its state changes. */
  #avoided: { readonly name: string; readonly changedAt: MonotonicMs } | undefined;
  /** The members whose neighbour is this node, by name. */
  readonly #before: Map<string, StreamId> = new Map();
  /** The number of changes in the table of members that `#next` was chosen by. */
  #chosenAt = 0;

  constructor(context: SwimContext, streams: Streams, refusals: Refusals) {
    this.#context = context;
    this.#streams = streams;
    this.#refusals = refusals;
    refusals.onAnswered = () => {
      this.#chosenAt = -1;
    };
  }

  /** To be called at the end of each turn. */
  settle(): void {
    const { changes } = this.#context.table;
    if (changes === this.#chosenAt) return;
    this.#chosenAt = changes;
    const name = this.#choose();
    if (name === this.#next?.name) return;
    if (this.#next !== undefined) this.#streams.end(this.#next.stream);
    this.#next = name === undefined ? undefined : this.#open(name);
  }

  /** The member `name`, which this one may not know yet, asks to hold the stream. Undefined: there are too many. */
  accept(name: string, stream: StreamId): HeldStream | undefined {
    const older = this.#before.get(name);
    if (older !== undefined) {
      this.#before.delete(name);
      this.#streams.end(older);
    }
    if (this.#before.size >= ACCEPTED_MAX || this.#context.isLeaving) return undefined;
    this.#before.set(name, stream);
    return {
      onClosed: () => {
        if (this.#before.get(name) !== stream) return;
        this.#before.delete(name);
        this.#refusals.doubt(name);
      },
    };
  }

  check(): void {
    assert(
      this.#before.size <= ACCEPTED_MAX,
      'the number of members that have this node as a neighbor must not exceed its limit',
    );
    assert(this.#next === undefined || !this.#context.isSelf(this.#next.name), 'a node must not be its own neighbor');
  }

  /** The next present funknode by name. */
  #choose(): string | undefined {
    const { config, delegate, isLeaving, table } = this.#context;
    if (isLeaving || !config.tcpPing || config.refusalMs === 0) return undefined;
    let first: string | undefined;
    let next: string | undefined;
    for (const { name, state } of table.rows()) {
      if (this.#context.isSelf(name) || !isPresent(state) || !delegate.isFunknode(name)) continue;
      if (first === undefined || name < first) first = name;
      if (name > config.name && (next === undefined || name < next)) next = name;
    }
    const chosen = next ?? first;
    if (chosen === undefined || this.#refusals.isDoubted(chosen)) return undefined;
    const isAvoided = chosen === this.#avoided?.name && table.get(chosen)?.changedAt === this.#avoided.changedAt;
    return isAvoided ? undefined : chosen;
  }

  #open(name: string): Neighbour | undefined {
    const { config, now, table } = this.#context;
    const row = table.get(name);
    if (row === undefined) return undefined;
    const onClosed = (): void => {
      if (this.#next?.stream !== stream) return;
      if (this.#context.now - this.#next.since < 2 * config.tcpTimeoutMs)
        this.#avoided = { name, changedAt: row.changedAt };
      this.#next = undefined;
      this.#refusals.doubt(name);
    };
    // Older versions answer as they answer any ping, and close the stream.
    const ping: Ping = { kind: 'ping', node: name, sequence: this.#context.nextSequence(), ...sourceFields(config) };
    const stream = this.#streams.hold(row.endpoint, encodePing({ ...ping, isHeld: true }), { onClosed });
    return { name, stream, since: now };
  }
}
