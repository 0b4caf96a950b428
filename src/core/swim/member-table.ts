/**
 * The member table, which holds every known node in any state and the order in which they are probed (serf-wire.md 8,
 * 9.1, 10.4).
 */
import { assert, present } from '../../base/assert.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import { randomBelow, shuffle } from '../../base/random.ts';
import type { Random } from '../../base/random.ts';
import { formatEndpoint } from '../../model/endpoint.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import { formatIpAddress } from '../../wire/memberlist/address.ts';
import { isPresent } from './claim.ts';
import type { SwimClaim, SwimMember, SwimMemberState } from './messages.ts';
import type { Suspicion } from './suspicion.ts';

/** A row of the table. It must be changed only through the table. */
export interface Row {
  readonly name: string;
  addressBytes: Uint8Array;
  port: number;
  /** The address in text form, which is cached because every packet needs it. */
  endpoint: Endpoint;
  meta: Uint8Array;
  versions: Uint8Array;
  incarnation: number;
  state: SwimMemberState;
  changedAt: MonotonicMs;
  suspicion: Suspicion | undefined;
  /** The time at which the member was last notified that it is considered suspect or dead. */
  notifiedAt: MonotonicMs;
}

export class MemberTable {
  readonly #random: Random;
  readonly #rows: Map<string, Row> = new Map();
  /** All rows in probing order. */
  #order: Row[] = [];
  #cursor = 0;
  /** The rows for each endpoint. There can be several, because two names may have been seen at one address. */
  readonly #byEndpoint: Map<string, Set<Row>> = new Map();
  readonly #counts: Record<SwimMemberState, number> = { alive: 0, suspect: 0, dead: 0, left: 0 };
  /** The number of times that any member has joined, failed or left. */
  changes = 0;

  constructor(random: Random) {
    this.#random = random;
  }

  /** The number of rows in any state, including this node. This is the n in the protocol's formulas. */
  get size(): number {
    return this.#rows.size;
  }

  get presentCount(): number {
    return this.#counts.alive + this.#counts.suspect;
  }

  count(state: SwimMemberState): number {
    return this.#counts[state];
  }

  get(name: string): Row | undefined {
    return this.#rows.get(name);
  }

  /** Returns the member at `endpoint`. If there are several, one that is alive or suspect is preferred. */
  at(endpoint: Endpoint): Row | undefined {
    const rows = this.#byEndpoint.get(formatEndpoint(endpoint));
    if (rows === undefined) return undefined;
    let any: Row | undefined;
    for (const row of rows) {
      if (isPresent(row.state)) return row;
      any ??= row;
    }
    return any;
  }

  rows(): IterableIterator<Row> {
    return this.#rows.values();
  }

  /**
   * Inserts a row at a random position in the probing order. It starts as dead with incarnation 0, so that any alive
   * claim supersedes it (serf-wire.md 8.1).
   */
  insert(claim: SwimClaim, now: MonotonicMs): Row {
    assert(!this.#rows.has(claim.name), 'a member name must be unique in the table');
    const { name, addressBytes, port, meta, versions } = claim;
    const endpoint = endpointFromBytes(addressBytes, port);
    const row: Row = {
      name,
      addressBytes,
      port,
      endpoint,
      meta,
      versions,
      incarnation: 0,
      state: 'dead',
      changedAt: now,
      suspicion: undefined,
      notifiedAt: Number.NEGATIVE_INFINITY,
    };
    this.#rows.set(name, row);
    this.#order.push(row);
    const at = randomBelow(this.#random, this.#order.length);
    this.#order[this.#order.length - 1] = present(this.#order[at], 'a random position must be within the list');
    this.#order[at] = row;
    this.#index(row);
    this.#counts.dead += 1;
    return row;
  }

  setState(row: Row, state: SwimMemberState, now: MonotonicMs): void {
    if (row.state === state) return;
    this.#counts[row.state] -= 1;
    this.#counts[state] += 1;
    if (isPresent(row.state) !== isPresent(state)) this.changes += 1;
    row.state = state;
    row.changedAt = now;
  }

  setAddress(row: Row, addressBytes: Uint8Array, port: number): void {
    this.#unindex(row);
    row.addressBytes = addressBytes;
    row.port = port;
    row.endpoint = endpointFromBytes(addressBytes, port);
    this.#index(row);
  }

  /**
   * Returns the next row in probing order that satisfies `isWanted`, or undefined if there is none. Calls
   * `onWrapAround` when the order wraps around.
   */
  nextInOrder(isWanted: (row: Row) => boolean, onWrapAround: () => void): Row | undefined {
    for (let checked = 0; checked < this.#order.length; checked++) {
      if (this.#cursor >= this.#order.length) {
        onWrapAround();
        this.#cursor = 0;
      }
      const row = this.#order[this.#cursor];
      this.#cursor += 1;
      if (row !== undefined && isWanted(row)) return row;
    }
    return undefined;
  }

  /** Removes and returns the rows that satisfy `isGone`, and shuffles the probing order (serf-wire.md 8.7). */
  sweep(isGone: (row: Row) => boolean): Row[] {
    const gone = this.#order.filter(isGone);
    for (const row of gone) {
      this.#rows.delete(row.name);
      this.#unindex(row);
      this.#counts[row.state] -= 1;
    }
    if (gone.length > 0) this.#order = this.#order.filter((row) => this.#rows.has(row.name));
    shuffle(this.#random, this.#order);
    return gone;
  }

  /** Returns up to `count` distinct random rows that satisfy `isWanted` (the newer rule in serf-wire.md 10.4). */
  pick(count: number, isWanted: (row: Row) => boolean): Row[] {
    const size = this.#order.length;
    if (size < 3 * count) return shuffle(this.#random, this.#order.filter(isWanted)).slice(0, count);
    const picked = new Set<Row>();
    for (let draw = 0; draw < 3 * size && picked.size < count; draw++) {
      const row = present(this.#order[randomBelow(this.#random, size)], 'a random index must be within the list');
      if (isWanted(row)) picked.add(row);
    }
    return [...picked];
  }

  check(): void {
    assert(this.#order.length === this.#rows.size, 'the probe order must contain every member exactly once');
    const counted: Record<SwimMemberState, number> = { alive: 0, suspect: 0, dead: 0, left: 0 };
    for (const row of this.#order) {
      assert(this.#rows.get(row.name) === row, 'the probe order must contain only members that are in the table');
      assert(
        this.#byEndpoint.get(formatEndpoint(row.endpoint))?.has(row) === true,
        'a member must be indexed by its endpoint',
      );
      counted[row.state] += 1;
    }
    for (const state of ['alive', 'suspect', 'dead', 'left'] as const) {
      assert(counted[state] === this.#counts[state], `the count of ${state} members must be accurate`);
    }
  }

  #index(row: Row): void {
    const key = formatEndpoint(row.endpoint);
    this.#byEndpoint.getOrInsertComputed(key, () => new Set()).add(row);
  }

  #unindex(row: Row): void {
    const key = formatEndpoint(row.endpoint);
    const rows = present(this.#byEndpoint.get(key), 'a member must be indexed by its endpoint');
    rows.delete(row);
    if (rows.size === 0) this.#byEndpoint.delete(key);
  }
}

export function toSwimMember(row: Row): SwimMember {
  return {
    name: row.name,
    addressBytes: row.addressBytes,
    address: row.endpoint,
    meta: row.meta,
    versions: row.versions,
    incarnation: row.incarnation,
    state: row.state,
    changedAt: row.changedAt,
  };
}

/**
 * Converts address bytes to an endpoint. Claims are validated before they reach the table, so the bytes are always a
 * valid address.
 */
export function endpointFromBytes(addressBytes: Uint8Array, port: number): Endpoint {
  return { host: present(formatIpAddress(addressBytes), 'an address must have 4 or 16 bytes'), port };
}
