/**
 * Tracks everything that one client has open: its event streams, its monitor, its own queries, and the incoming queries
 * that it can respond to.
 */
import { unreachable } from '../../base/assert.ts';
import { type AgentEvent, MEMBER_EVENT_NAMES } from '../../model/gossip/agent-event.ts';
import type { GossipEvent, QueryParameters } from '../../model/gossip/gossip-request.ts';
import type { NodeEvent } from '../../model/node/node-event.ts';
import { encodeRpcResponse, type RpcBody } from '../../wire/serf/rpc-response.ts';
import { responseError, RPC_ERRORS } from './errors.ts';
import type { RpcLogLevel } from './log-lines.ts';
import type { ClientWriter, RecordSink } from './outlet.ts';
import type { RpcHost } from './rpc-host.ts';

/** The maximum combined number of event streams and queries per client. */
const OPEN_MAX = 64;
/** The number of incoming queries that are tracked per client. Answered ones make way first, and then the oldest. */
const PENDING_MAX = 1_024;
/**
 * The queue size for query records, which must not be dropped. It is enough for an ack and a response from every member
 * of a large cluster.
 */
const QUERY_RECORDS_MAX = 4_096;

interface Pending {
  readonly token: number;
  readonly deadline: number;
  hasResponded: boolean;
}

interface OwnQuery {
  readonly seq: number;
  readonly sink: RecordSink;
  /** Records are held back until the response to the request has been sent. */
  held: Uint8Array[] | undefined;
}

export class OpenStreams {
  readonly #outlet: ClientWriter;
  readonly #host: RpcHost;
  readonly #events: Map<number, { readonly sink: RecordSink; readonly end: () => void }> = new Map();
  readonly #queries: Map<number, OwnQuery> = new Map();
  readonly #pending: Map<number, Pending> = new Map();
  #monitor: { readonly seq: number; readonly end: () => void } | undefined;
  #nextPendingId = 1;
  #unsubscribe: (() => void) | undefined;

  constructor(outlet: ClientWriter, host: RpcHost) {
    this.#outlet = outlet;
    this.#host = host;
  }

  /** Opens an event stream, or returns an error message. Call `start` after the response has been sent. */
  openEvents(seq: number, type: string): string | { readonly start: () => void } {
    const passes = parseEventFilter(type);
    if (this.#events.has(seq)) return RPC_ERRORS.streamExists;
    if (passes === undefined) return RPC_ERRORS.invalidFilter;
    if (this.#events.size + this.#queries.size >= OPEN_MAX) return `a client can open at most ${OPEN_MAX} streams`;
    const sink = this.#outlet.open();
    const { events, log } = this.#host;
    const listener = (event: AgentEvent): void => {
      if (passes(event)) sink.push(encodeRpcResponse(seq, '', this.#recordOf(event)));
    };
    const unsubscribe = { now: (): void => undefined };
    const end = (): void => {
      unsubscribe.now();
      sink.end();
    };
    this.#events.set(seq, { sink, end });
    const start = (): void => {
      unsubscribe.now = events(listener);
      log.note('DEBUG', 'agent.ipc', `stream ${seq} opened: ${JSON.stringify(type.slice(0, 128))}`);
    };
    return { start };
  }

  /** Opens the monitor, like `openEvents`. A client can have at most one. */
  openMonitor(seq: number, minLevel: RpcLogLevel): string | { readonly start: () => void } {
    if (this.#monitor !== undefined) return RPC_ERRORS.monitorExists;
    const line = (text: string): Uint8Array => encodeRpcResponse(seq, '', { kind: 'log', line: text });
    const sink = this.#outlet.open((lost) =>
      line(`[WARN] agent.ipc: dropped ${lost} lines because the client is reading too slowly`),
    );
    const unsubscribe = { now: (): void => undefined };
    const end = (): void => {
      unsubscribe.now();
      sink.end();
    };
    this.#monitor = { seq, end };
    const start = (): void => {
      const { log } = this.#host;
      for (const kept of log.recent(minLevel)) sink.push(line(kept));
      unsubscribe.now = log.subscribe(minLevel, (text) => sink.push(line(text)));
    };
    return { start };
  }

  /** Stops the stream or monitor that request `seq` opened, if there is one. */
  stop(seq: number): void {
    this.#events.get(seq)?.end();
    this.#events.delete(seq);
    if (this.#monitor?.seq !== seq) return;
    this.#monitor.end();
    this.#monitor = undefined;
  }

  /**
   * Starts a query, or returns an error message if it is rejected. Records are sent from the time `start` is called
   * until the query ends.
   */
  async startQuery(seq: number, parameters: QueryParameters): Promise<string | { readonly start: () => void }> {
    const { handle, nextQuery } = this.#host;
    if (this.#events.size + this.#queries.size >= OPEN_MAX) return `a client can open at most ${OPEN_MAX} streams`;
    const query = nextQuery();
    const open: OwnQuery = { seq, sink: this.#outlet.open(undefined, QUERY_RECORDS_MAX), held: [] };
    this.#queries.set(query, open);
    this.#unsubscribe ??= handle.subscribe((event) => this.#onOwnQuery(event));
    const outcome = handle.gossip({ kind: 'query', query, parameters });
    // The query's promise settles only when the query ends. Requests are handled in order, so send a no-op request
    // after it: once that completes, the query has been accepted.
    const barrier = handle.gossip({ kind: 'closeQuery', query: 0 }).then(() => undefined);
    const refused = await Promise.race([
      outcome.then(
        (result) => (result.kind === 'refused' ? result.reason : undefined),
        (error: unknown) => responseError(error, this.#host),
      ),
      barrier.catch(() => undefined),
    ]);
    if (refused !== undefined) {
      this.#endQuery(query);
      return refused;
    }
    outcome.then(
      () => this.#endQuery(query),
      () => this.#endQuery(query),
    );
    return { start: () => this.#release(open) };
  }

  /**
   * Responds to another member's query, identified by the ID in its record. Returns an error message, or an empty
   * string on success.
   */
  async respond(id: number, payload: Uint8Array): Promise<string> {
    this.#removeExpiredQueries();
    const pending = this.#pending.get(id);
    if (pending === undefined) return RPC_ERRORS.invalidQueryId;
    if (pending.hasResponded) return RPC_ERRORS.alreadyResponded;
    const outcome = await this.#host.handle.gossip({ kind: 'respond', token: pending.token, payload });
    if (outcome.kind === 'refused') return `failed to respond to key query: ${outcome.reason}`;
    pending.hasResponded = true;
    return '';
  }

  close(): void {
    for (const seq of [...this.#events.keys()]) this.stop(seq);
    if (this.#monitor !== undefined) this.stop(this.#monitor.seq);
    this.#unsubscribe?.();
    for (const query of this.#queries.keys()) {
      // Errors can be ignored, because a stopping node closes the query anyway.
      this.#host.handle.gossip({ kind: 'closeQuery', query }).catch(() => undefined);
    }
    this.#queries.clear();
    this.#pending.clear();
  }

  #recordOf(event: AgentEvent): RpcBody {
    switch (event.event) {
      case 'user': {
        const { lamportTime, name, payload, coalesce } = event;
        return { kind: 'userEvent', lamportTime, name, payload, coalesce };
      }
      case 'query': {
        const { lamportTime, name, payload, token, deadline } = event;
        const id = this.#nextPendingId;
        this.#nextPendingId += 1;
        this.#removeExpiredQueries();
        this.#pending.set(id, { token, deadline, hasResponded: false });
        if (this.#pending.size > PENDING_MAX) {
          const all = [...this.#pending];
          const [dropped = id] = all.find(([, { hasResponded }]) => hasResponded) ?? all[0] ?? [];
          this.#pending.delete(dropped);
        }
        return { kind: 'queryEvent', id, lamportTime, name, payload };
      }
      default:
        return { kind: 'memberEvent', event: event.event, members: event.members };
    }
  }

  #removeExpiredQueries(): void {
    const now = this.#host.handle.now();
    for (const [id, { deadline }] of this.#pending) if (deadline < now) this.#pending.delete(id);
  }

  #onOwnQuery(event: NodeEvent): void {
    if (event.kind !== 'queryAck' && event.kind !== 'queryResponse' && event.kind !== 'queryEnded') return;
    const open = this.#queries.get(event.query);
    if (open === undefined) return;
    const record = encodeRpcResponse(open.seq, '', queryRecord(event));
    if (open.held === undefined) open.sink.push(record);
    else open.held.push(record);
  }

  #release(open: OwnQuery): void {
    const held = open.held ?? [];
    open.held = undefined;
    for (const record of held) open.sink.push(record);
    // The query may have ended in the meantime.
    if (![...this.#queries.values()].includes(open)) open.sink.end();
  }

  #endQuery(query: number): void {
    const open = this.#queries.get(query);
    this.#queries.delete(query);
    if (open?.held === undefined) open?.sink.end();
    if (this.#queries.size > 0) return;
    this.#unsubscribe?.();
    this.#unsubscribe = undefined;
  }
}

function queryRecord(event: GossipEvent & { readonly kind: 'queryAck' | 'queryResponse' | 'queryEnded' }): RpcBody {
  switch (event.kind) {
    case 'queryAck':
      return { kind: 'queryRecord', type: 'ack', from: event.from, payload: undefined };
    case 'queryResponse':
      return { kind: 'queryRecord', type: 'response', from: event.from, payload: event.payload };
    case 'queryEnded':
      return { kind: 'queryRecord', type: 'done', from: '', payload: undefined };
    default:
      return unreachable(event);
  }
}

const PLAIN: readonly string[] = [...MEMBER_EVENT_NAMES, 'user', 'query', '*'];
const TERMS_MAX = 64;

/**
 * Parses a stream's event filter, such as `member-join,user:deploy`, or `*` for all events. See serf-wire.md 20.5.
 * Returns a predicate for the filter, or undefined if the filter is invalid.
 */
function parseEventFilter(text: string): ((event: AgentEvent) => boolean) | undefined {
  const terms = (text === '' ? '*' : text).split(',');
  const isKnown = (term: string): boolean => PLAIN.includes(term) || /^(?:user|query):/.test(term);
  if (terms.length > TERMS_MAX || !terms.every(isKnown)) return undefined;
  // As in a Serf agent, `user:` without a name matches every user event.
  const wanted = new Set(terms.map((term) => term.replace(/^(user|query):$/, '$1')));
  return (event) => wanted.has('*') || wordsFor(event).some((word) => wanted.has(word));
}

function wordsFor(event: AgentEvent): readonly string[] {
  return 'name' in event ? [event.event, `${event.event}:${event.name}`] : [event.event];
}
