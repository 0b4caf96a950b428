/**
 * Builds a node's RxJS streams from its events. The streams are hot, never emit an error, and complete when the node
 * stops. Events are delivered from a bounded queue outside the node's turn, so subscribers can call the node and slow
 * subscribers do not affect it. For up-to-date values, use `view` and `owns`. RxJS treats an exception in a subscriber
 * as an unhandled error, which terminates the process unless it is caught.
 */
import { createRequire } from 'node:module';
import type { Observable, ReplaySubject, Subject } from 'rxjs';
import {
  EndpointTable,
  toEndpointChange,
  currentEndpoints,
  type EndpointChange,
} from '../../model/gossip/endpoint-table.ts';
import type { NodeId } from '../../model/ids.ts';
import type { NodeEvent } from '../../model/node/node-event.ts';
import type { NodeState } from '../../model/node/node-state.ts';
import type { MemberView } from '../../model/node/node-view.ts';
import type { ShardMap } from '../../model/shards/shard-map.ts';
import { type IncomingQuery, incomingQuery } from './incoming-query.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import { timersOf } from '../../api/timers-of.ts';

/**
 * Hot streams that never emit an error, and complete when the node stops. Catch exceptions inside your subscribers,
 * because RxJS rethrows them as uncaught exceptions.
 */
export interface NodeStreams {
  /**
   * Emits all events from the time of subscription, in order. The first subscription may start earlier, with the events
   * since the last view that the application read. If more than 10,000 events are waiting for delivery, the oldest are
   * dropped.
   */
  readonly events: Observable<NodeEvent>;
  /** Emits the current state, and then every new state. */
  readonly states: Observable<NodeState>;
  /**
   * Emits the current leader, and then every change of leader. The value is undefined while no leader is known. On a
   * non-member, use `openReader` for the leader and the shard map.
   */
  readonly leaders: Observable<NodeId | undefined>;
  /** Emits the current shard map as soon as there is one, and then every new map. */
  readonly shardMaps: Observable<ShardMap>;
  /**
   * Emits the current members, sorted by name, and then a new list after each change. Changes that arrive together
   * produce a single list. A new `lastHeard` time or the brief status `leaving` does not count as a change.
   */
  readonly members: Observable<readonly MemberView[]>;
  /** Emits an `added` change for every current endpoint, and then every later change. */
  readonly endpoints: Observable<EndpointChange>;
  /** Emits each Serf user event at most once, including the events that this node sends. */
  readonly userEvents: Observable<NodeEvent & { readonly kind: 'userEvent' }>;
  /** Emits the Serf queries addressed to this node. Call `respond` to reply to one. */
  readonly queries: Observable<IncomingQuery>;
  /** Completes all streams. They also complete when the node stops. */
  close(): void;
}

/**
 * The maximum number of undelivered events. When it is exceeded, the oldest are dropped. A single turn of the node's
 * loop produces only a handful.
 */
const QUEUED_MAX = 10_000;

/**
 * Loads RxJS lazily, when the first stream is needed. It consists of two hundred files, and loading it eagerly would
 * account for a tenth of the startup time.
 */
function loadRxjs(): typeof import('rxjs') {
  return createRequire(import.meta.url)('rxjs') as typeof import('rxjs');
}

/** `select` returns what `events` emits for an event, or undefined to omit it. */
export function nodeStreams(
  handle: NodeHandle,
  select: (event: NodeEvent) => NodeEvent | undefined = (event) => event,
): NodeStreams {
  const rxjs = loadRxjs();
  const { concat, defer, filter, from, map, mergeMap } = rxjs;
  const feed = new StreamFeed(handle, rxjs);
  return {
    events: feed.events.pipe(
      map(select),
      filter((event) => event !== undefined),
    ),
    states: feed.states.asObservable(),
    leaders: feed.leaders.asObservable(),
    shardMaps: feed.shardMaps.asObservable(),
    members: feed.members.asObservable(),
    // Reading the table and subscribing happen in the same tick, so no change is missed.
    endpoints: defer(() => concat(from(feed.endpointTable.present()), feed.endpoints)),
    userEvents: feed.events.pipe(mergeMap((event) => (event.kind === 'userEvent' ? [event] : []))),
    queries: feed.events.pipe(
      mergeMap((event) => {
        const query = incomingQuery(event, handle);
        return query === undefined ? [] : [query];
      }),
    ),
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
  readonly #handle: NodeHandle;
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

  constructor(handle: NodeHandle, { ReplaySubject, Subject }: ReturnType<typeof loadRxjs>) {
    this.events = new Subject();
    this.states = new ReplaySubject(1);
    this.leaders = new ReplaySubject(1);
    this.shardMaps = new ReplaySubject(1);
    this.members = new ReplaySubject(1);
    this.endpoints = new Subject();
    this.#handle = handle;
    // A node in its own thread keeps running, and a subscription starts after the latest view. Subscribing first keeps
    // the events between the application's last view and this one.
    const unsubscribe = handle.subscribe((event) => this.#enqueue(event));
    const view = handle.view();
    const unsubscribeFromNewer = handle.subscribe((event) => this.#newerThanView.add(event));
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

  #enqueue(event: NodeEvent): void {
    this.#queue.push(event);
    if (this.#queue.length > QUEUED_MAX) {
      this.#queue.shift();
      this.#lost = true;
    }
    if (this.#scheduled) return;
    this.#scheduled = true;
    timersOf(this.#handle).soon(() => this.#deliver());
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
    const view = this.#handle.view();
    this.#publishState(view.state);
    this.#publishLeader(view.leader);
    this.#publishShardMap(view.shardMap);
    for (const change of this.endpointTable.replace(currentEndpoints(view.members))) this.endpoints.next(change);
  }

  #publishValue(event: NodeEvent): void {
    switch (event.kind) {
      case 'stateChanged':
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
    if (changed && !this.#closed) this.members.next(this.#handle.view().members);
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
