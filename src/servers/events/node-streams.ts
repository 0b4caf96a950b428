/**
 * Builds a node's RxJS streams from its events. The streams are hot, never emit an error, and complete when the node
 * stops. Events are delivered from a bounded queue outside the node's turn, so subscribers can call the node and slow
 * subscribers do not affect it. For up-to-date values, use `view` and `owns`. RxJS treats an exception in a subscriber
 * as an unhandled error, which terminates the process unless it is caught.
 */
import type { ReplaySubject, Subject } from 'rxjs';
import {
  EndpointTable,
  toEndpointChange,
  currentEndpoints,
  type EndpointChange,
} from '../../model/gossip/endpoint-table.ts';
import type { NodeId } from '../../model/ids.ts';
import type { NodeEvent } from '../../model/node/node-event.ts';
import type { NodeState } from '../../model/node/node-state.ts';
import type { MemberView, NodeView } from '../../model/node/node-view.ts';
import type { ShardMap } from '../../model/shards/shard-map.ts';
import { type IncomingQuery, incomingQuery } from './incoming-query.ts';
import type { NodeEvents } from './node-events.ts';
import { BUFFERED_MAX, loadRxjs, observableStream, type Stream } from '../../api/stream.ts';
import { timersOf } from '../../api/timers-of.ts';

/**
 * Hot streams that never emit an error, and complete when the node stops or fails to start. Catch exceptions inside your
 * subscribers, because RxJS rethrows them as uncaught exceptions. A slow `for await` loop skips to the latest shard map,
 * members and endpoints. The other streams buffer 10,000 values for it.
 */
export interface NodeStreams {
  /**
   * Emits all events from the time of subscription, in order. The first subscription may start earlier, with the events
   * since the last view that the application read. If more than 10,000 events are waiting for delivery, the oldest are
   * dropped.
   */
  readonly events: Stream<NodeEvent>;
  /** Emits the current state, which is `Invalid` before `start`, and then every new state. */
  readonly states: Stream<NodeState>;
  /**
   * Emits the current leader, and then every change of leader. The value is undefined while no leader is known. On a
   * non-member, use `openReader` for the leader and the shard map.
   */
  readonly leaders: Stream<NodeId | undefined>;
  /** Emits the current shard map as soon as there is one, and then every new map. */
  readonly shardMaps: Stream<ShardMap>;
  /**
   * Emits the current members, sorted by name, and then a new list after each change. Changes that arrive together
   * produce a single list. A new `lastHeard` time or the brief status `leaving` does not count as a change.
   */
  readonly members: Stream<readonly MemberView[]>;
  /** Emits an `added` change for every current endpoint, and then every later change. */
  readonly endpoints: Stream<EndpointChange>;
  /** Emits each Serf user event at most once, including the events that this node sends. */
  readonly userEvents: Stream<NodeEvent & { readonly kind: 'userEvent' }>;
  /** Emits the Serf queries addressed to this node. Call `respond` to reply to one. */
  readonly queries: Stream<IncomingQuery>;
  /** Completes all streams. They also complete when the node stops. */
  close(): void;
}

/** `select` returns what `events` emits for an event, or undefined to omit it. */
export function nodeStreams(
  source: NodeEvents,
  select: (event: NodeEvent) => NodeEvent | undefined = (event) => event,
): NodeStreams {
  const rxjs = loadRxjs();
  const { concat, defer, filter, from, map } = rxjs;
  const feed = new StreamFeed(source, rxjs);
  const picked = <T>(pick: (event: NodeEvent) => T | undefined): Stream<T> =>
    observableStream(
      feed.events.pipe(
        map(pick),
        filter((value) => value !== undefined),
      ),
    );
  // Reading the table and subscribing happen in the same tick, so no change is missed.
  const endpoints = defer(() => concat(from(feed.endpointTable.present()), feed.endpoints));
  return {
    events: picked(select),
    states: observableStream(feed.states.asObservable()),
    leaders: observableStream(feed.leaders.asObservable()),
    shardMaps: observableStream(feed.shardMaps.asObservable(), 1),
    members: observableStream(feed.members.asObservable(), 1),
    endpoints: Object.assign(endpoints, {
      // A dropped change would leave the reader with a wrong list, so it gets the differences from what it has read.
      async *[Symbol.asyncIterator](): AsyncGenerator<EndpointChange> {
        const yielded = new EndpointTable([]);
        for await (const _change of observableStream(endpoints.pipe(map(() => true)), 1))
          yield* yielded.replace(feed.endpointTable.present());
      },
    }),
    userEvents: picked((event) => (event.kind === 'userEvent' ? event : undefined)),
    queries: picked((event) => incomingQuery(event, source.handle())),
    close: () => feed.close(),
  };
}

class StreamFeed {
  readonly events: Subject<NodeEvent>;
  readonly states: ReplaySubject<NodeState>;
  readonly leaders: ReplaySubject<NodeId | undefined>;
  readonly shardMaps: ReplaySubject<ShardMap>;
  readonly members: ReplaySubject<readonly MemberView[]>;
  readonly endpoints: Subject<EndpointChange>;
  readonly endpointTable: EndpointTable;
  readonly #source: NodeEvents;
  readonly #unsubscribe: () => void;
  /** The events that the initial view does not reflect. Any other event would take a stream back to an older value. */
  readonly #newerThanView: WeakSet<NodeEvent> = new WeakSet();
  #queue: NodeEvent[] = [];
  #scheduled = false;
  #closed = false;
  /** Whether events were dropped, in which case the last published values must be compared with the node's view. */
  #lost = false;
  #state: NodeState;
  #leader: NodeId | undefined;
  #shardMap: ShardMap | undefined;

  constructor(source: NodeEvents, { ReplaySubject, Subject }: ReturnType<typeof loadRxjs>) {
    this.events = new Subject();
    this.states = new ReplaySubject(1);
    this.leaders = new ReplaySubject(1);
    this.shardMaps = new ReplaySubject(1);
    this.members = new ReplaySubject(1);
    this.endpoints = new Subject();
    this.#source = source;
    // A node in its own thread keeps running, and a subscription starts after the latest view. Subscribing first keeps
    // the events between the application's last view and this one.
    const unsubscribe = source.subscribe((event) => this.#enqueue(event));
    const view = this.#view();
    const unsubscribeFromNewer = source.subscribe((event) => this.#newerThanView.add(event));
    this.#unsubscribe = () => {
      unsubscribe();
      unsubscribeFromNewer();
    };
    this.#state = view.state;
    this.states.next(view.state);
    this.#leader = view.leader;
    this.leaders.next(view.leader);
    this.#publishShardMap(view.shardMap);
    this.members.next(view.members);
    this.endpointTable = new EndpointTable(currentEndpoints(view.members));
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#unsubscribe();
    this.#queue = [];
    for (const stream of [this.events, this.states, this.leaders, this.shardMaps, this.members, this.endpoints]) {
      stream.complete();
    }
  }

  #view(): Pick<NodeView, 'state' | 'leader' | 'shardMap' | 'members'> {
    return this.#source.handle()?.view() ?? { state: 'Invalid', leader: undefined, shardMap: undefined, members: [] };
  }

  #enqueue(event: NodeEvent): void {
    this.#queue.push(event);
    if (this.#queue.length > BUFFERED_MAX) {
      this.#queue.shift();
      this.#lost = true;
    }
    if (this.#scheduled) return;
    this.#scheduled = true;
    timersOf(this.#source.handle()).soon(() => this.#deliver());
  }

  #deliver(): void {
    this.#scheduled = false;
    const batch = this.#queue;
    this.#queue = [];
    let membersChanged = false;
    for (const event of batch) {
      if (this.#closed) return;
      membersChanged ||= isMemberEvent(event);
      if (event.kind === 'eventsForgotten') this.#lost = true;
      if (this.#newerThanView.has(event)) this.#publishValue(event);
      this.events.next(event);
      if (event.kind === 'stopped') {
        this.#publishMembers(membersChanged);
        this.close();
        return;
      }
    }
    this.#publishMembers(membersChanged || this.#lost);
    if (this.#lost) this.#catchUp();
  }

  /** Publishes the current values after events have been dropped. */
  #catchUp(): void {
    this.#lost = false;
    const view = this.#view();
    this.#publishState(view.state);
    this.#publishLeader(view.leader);
    this.#publishShardMap(view.shardMap);
    for (const change of this.endpointTable.replace(currentEndpoints(view.members))) this.endpoints.next(change);
  }

  #publishValue(event: NodeEvent): void {
    switch (event.kind) {
      case 'stateChanged':
        // No event announces the first state.
        if (this.#state === 'Invalid') this.#publishState(event.from);
        this.#publishState(event.to);
        break;
      case 'leaderChanged':
        this.#publishLeader(event.leader);
        break;
      case 'leaderLost':
        this.#publishLeader(undefined);
        break;
      case 'shardMapChanged':
        this.#publishShardMap(event.map);
        break;
      case 'endpointChanged': {
        const change = this.endpointTable.apply(toEndpointChange(event));
        if (change !== undefined) this.endpoints.next(change);
        break;
      }
      default:
        break;
    }
  }

  #publishState(state: NodeState): void {
    if (state === this.#state) return;
    this.#state = state;
    this.states.next(state);
  }

  #publishShardMap(map: ShardMap | undefined): void {
    if (map === undefined || map === this.#shardMap) return;
    this.#shardMap = map;
    this.shardMaps.next(map);
  }

  #publishLeader(leader: NodeId | undefined): void {
    if (leader === this.#leader) return;
    this.#leader = leader;
    this.leaders.next(leader);
  }

  /**
   * Publishes the members once per batch, so that a push/pull sync that adds a thousand members produces only one new
   * list.
   */
  #publishMembers(changed: boolean): void {
    if (changed && !this.#closed) this.members.next(this.#view().members);
  }
}

function isMemberEvent(event: NodeEvent): boolean {
  switch (event.kind) {
    case 'memberJoined':
    case 'memberLeft':
    case 'memberFailed':
    case 'memberUpdated':
    case 'memberReaped':
    case 'configurationChanged':
      return true;
    default:
      return false;
  }
}
