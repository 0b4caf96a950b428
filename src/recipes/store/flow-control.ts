/**
 * Decides which waiting requests are sent to the store next. It bounds the requests and bytes in flight, so that an
 * overloaded process queues its calls here, where they cost nothing and cannot time out.
 *
 * A request's key tells which recipe it belongs to. The requests for one directory of one recipe form a *flow*, and are
 * sent in order. The flows of one kind of recipe, such as all locks, form two *groups*, so that its reads do not wait
 * behind its writes. Groups take turns, and so do the flows in a group.
 */
import { assert } from '../../base/assert.ts';

/** The requests that a group may have in flight. A flow that has none in flight may use as many again. */
export const REQUESTS_MAX = 64;
/** The calls that the requests of a group may carry. This limit is also doubled for a flow that has none in flight. */
const CALLS_MAX = 1_024;
/** Larger calls have a byte window for each direction, so that they do not hold up the small ones. */
const SMALL_BYTES_MAX = 4_096;
const WINDOW_BYTES_MIN = 256 * 1_024;
export const WINDOW_BYTES_MAX: number = 8 * 1_024 * 1_024;
/** A window shrinks when a request takes longer than this. */
const LATENCY_MS_MAX = 500;
/** The search for calls that can share a request ends after this many that cannot. */
const MISFITS_MAX = 16;
/** The number of flows whose large responses are remembered. */
const ESTIMATES_MAX = 10_000;
/** Matches `namespace/.kind/name/directory/`. */
const RECIPE_KEY = /^.*?\/\.([a-z-]+)\/(?:[^/]*\/){0,2}/s;

export interface FlowCall {
  readonly key: string;
  /** The size of the request. */
  readonly bytes: number;
  /** Whether the call is a session's write. Only those can share a request. */
  readonly isWrite?: boolean;
}

/** The permission to send one request, which carries one or more calls. */
export interface Permit<T> {
  readonly calls: readonly T[];
  /** Reports the size of the response to a call. The flow's next calls are expected to get as much. */
  received(call: T, bytes: number): void;
  /** Must be called when the request has ended. */
  release(): void;
}

/** Adds a call to a request, or returns false. It must accept the first call. `bytes` includes the response. */
export type Combine<T> = (call: T, bytes: number) => boolean;

interface Group<T> {
  readonly kind: string;
  readonly flows: Map<string, Flow<T>>;
  /** The flows that have waiting calls, in the order of their turns. */
  readonly turns: Set<Flow<T>>;
  requests: number;
  calls: number;
}

interface Flow<T> {
  readonly name: string;
  readonly group: Group<T>;
  first: Queued<T> | undefined;
  last: Queued<T> | undefined;
  inFlight: number;
}

interface Queued<T> {
  readonly call: T;
  next: Queued<T> | undefined;
}

interface Charge<T> {
  readonly call: T;
  readonly flow: Flow<T>;
  /** The size of the request and its expected response. */
  readonly bytes: number;
  readonly window: ByteWindow;
}

/** Keeps about as many bytes in flight as the link and the store can handle in {@link LATENCY_MS_MAX}. */
class ByteWindow {
  used = 0;
  #size = 2 * WINDOW_BYTES_MIN;

  /** The last call may exceed the window, so that a call of any size gets its turn. */
  get isOpen(): boolean {
    return this.used < this.#size;
  }

  release(bytes: number, tookMs: number): void {
    if (tookMs > LATENCY_MS_MAX) this.#size = Math.max(WINDOW_BYTES_MIN, this.#size / 2);
    else if (2 * this.used >= this.#size) this.#size = Math.min(WINDOW_BYTES_MAX, this.#size + bytes);
    this.used -= bytes;
  }
}

type CallClass = 'writes' | 'others';
type Windows = Readonly<Record<'small' | 'uploads' | 'downloads', ByteWindow>>;

function createWindows(): Windows {
  return { small: new ByteWindow(), uploads: new ByteWindow(), downloads: new ByteWindow() };
}

export class FlowControl<T extends FlowCall> {
  readonly #now: () => number;
  /** The groups that have calls, in the order of their turns. */
  readonly #groups: Map<string, Group<T>> = new Map();
  /** Without a quorum, writes keep their permits for as long as their lease, and reads must still time out. */
  readonly #windows: Readonly<Record<CallClass, Windows>> = { writes: createWindows(), others: createWindows() };
  /** The expected size of a response, for each flow whose responses have been large. */
  readonly #estimates: Map<string, number> = new Map();
  readonly #waiting = { writes: 0, others: 0 };

  constructor(now: () => number) {
    this.#now = now;
  }

  get hasWaiting(): boolean {
    return this.#waiting.writes + this.#waiting.others > 0;
  }

  /** Returns a permit if the call can be sent now, and would overtake none of its class. Otherwise, it is enqueued. */
  admit(call: T): Permit<T> | undefined {
    const charge = this.#chargeFor(this.#flowOf(call), call);
    if (this.#waiting[classOf(call)] === 0 && allows(charge)) return this.#permit(charge.flow.group, [apply(charge)]);
    this.enqueue(call);
    return undefined;
  }

  /** Makes the call wait for {@link next}. */
  enqueue(call: T): void {
    const flow = this.#flowOf(call);
    const queued = { call, next: undefined };
    if (flow.last === undefined) flow.first = queued;
    else flow.last.next = queued;
    flow.last = queued;
    flow.group.turns.add(flow);
    this.#waiting[classOf(call)] += 1;
  }

  /** Returns the permit for the next request, if one can be sent. With `combine`, it may carry several calls. */
  next(combine?: Combine<T>): Permit<T> | undefined {
    for (const group of this.#groups.values()) {
      if (group.requests >= 2 * REQUESTS_MAX || group.calls >= 2 * CALLS_MAX) continue;
      const charges = this.#take(group, combine);
      if (charges.length === 0) continue;
      this.#groups.delete(group.kind);
      this.#groups.set(group.kind, group);
      return this.#permit(group, charges);
    }
    return undefined;
  }

  #take({ turns }: Group<T>, combine: Combine<T> | undefined): Charge<T>[] {
    const charges: Charge<T>[] = [];
    let misfits = 0;
    // A flow that is added again during the iteration is visited again, after the others.
    for (const flow of turns) {
      const { call, next } = flow.first as Queued<T>;
      const charge = this.#chargeFor(flow, call);
      // The limits apply when a request is started. It is then filled, because a larger batch is more efficient.
      const isAllowed = charges.length === 0 ? allows(charge) : charge.window.isOpen;
      if (!isAllowed || combine?.(call, charge.bytes) === false) {
        if (charges.length > 0) misfits += 1;
        if (misfits === MISFITS_MAX) break;
        continue;
      }
      charges.push(apply(charge));
      this.#waiting[classOf(call)] -= 1;
      flow.first = next;
      turns.delete(flow);
      if (next === undefined) flow.last = undefined;
      else turns.add(flow);
      if (combine === undefined || call.isWrite !== true) break;
    }
    return charges;
  }

  #permit(group: Group<T>, charges: readonly Charge<T>[]): Permit<T> {
    const startedAt = this.#now();
    group.requests += 1;
    return {
      calls: charges.map(({ call }) => call),
      received: (call, bytes) => {
        if (bytes > SMALL_BYTES_MAX || this.#estimates.size > 0) this.#estimate(identify(call).name, bytes);
      },
      release: () => {
        assert(group.requests > 0, 'a permit must be released only once, or the limits would stop holding');
        const tookMs = this.#now() - startedAt;
        for (const { flow, bytes, window } of charges) {
          window.release(bytes, tookMs);
          flow.inFlight -= 1;
          if (flow.inFlight === 0 && flow.first === undefined) group.flows.delete(flow.name);
        }
        group.requests -= 1;
        group.calls -= charges.length;
        if (group.flows.size === 0) this.#groups.delete(group.kind);
      },
    };
  }

  /** An estimate decays, because a flow may alternate between large and small responses. */
  #estimate(name: string, received: number): void {
    const bytes = Math.max(received, (this.#estimates.get(name) ?? 0) / 2);
    this.#estimates.delete(name);
    if (bytes > SMALL_BYTES_MAX) this.#estimates.set(name, bytes);
    if (this.#estimates.size > ESTIMATES_MAX) this.#estimates.delete(this.#estimates.keys().next().value as string);
  }

  #chargeFor(flow: Flow<T>, call: T): Charge<T> {
    const expected = Math.ceil(this.#estimates.get(flow.name) ?? 0);
    const bytes = call.bytes + expected;
    const { small, uploads, downloads } = this.#windows[classOf(call)];
    const large = expected > call.bytes ? downloads : uploads;
    return { call, flow, bytes, window: bytes > SMALL_BYTES_MAX ? large : small };
  }

  #flowOf(call: T): Flow<T> {
    const { kind, name } = identify(call);
    const group = this.#groups.get(kind) ?? { kind, flows: new Map(), turns: new Set(), requests: 0, calls: 0 };
    const flow = group.flows.get(name) ?? { name, group, first: undefined, last: undefined, inFlight: 0 };
    this.#groups.set(kind, group);
    group.flows.set(name, flow);
    return flow;
  }
}

function classOf({ isWrite }: FlowCall): CallClass {
  return isWrite === true ? 'writes' : 'others';
}

function allows<T>({ flow: { group, inFlight }, window }: Charge<T>): boolean {
  const factor = inFlight === 0 ? 2 : 1;
  return group.requests < factor * REQUESTS_MAX && group.calls < factor * CALLS_MAX && window.isOpen;
}

function apply<T>(charge: Charge<T>): Charge<T> {
  charge.flow.inFlight += 1;
  charge.flow.group.calls += 1;
  charge.window.used += charge.bytes;
  return charge;
}

/**
 * Returns the group and the flow for a key. The application's own keys form one group. A directory and the keys in it
 * are different flows, so that a release does not wait behind the calls that join the same wait queue.
 */
function identify({ key, isWrite }: FlowCall): { readonly kind: string; readonly name: string } {
  const [directory = key.slice(0, key.lastIndexOf('/') + 1), kind = ''] = RECIPE_KEY.exec(key) ?? [];
  const name = directory.length === key.length ? directory : `${directory}*`;
  return isWrite === true ? { kind: `+${kind}`, name: `+${name}` } : { kind, name };
}
