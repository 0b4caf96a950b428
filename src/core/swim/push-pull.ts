/**
 * Anti-entropy, in which two nodes exchange their full state. It runs on a join, and periodically with one random
 * member (serf-wire.md 7.3, 8.6, 11.1, 11.3).
 */
import { assert } from '../../base/assert.ts';
import { EMPTY_BYTES } from '../../base/bytes.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import { randomBetween } from '../../base/random.ts';
import { formatEndpoint, sameEndpoint } from '../../model/endpoint.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import type { RequestId, StreamId } from '../../model/ids.ts';
import { encodeAck } from '../../wire/memberlist/messages.ts';
import { encodePushPull, encodeStreamUser } from '../../wire/memberlist/stream.ts';
import type { NodeRecord, PushPull, StreamMessage } from '../../wire/memberlist/stream.ts';
import { versionConflict } from './claim.ts';
import type { SwimContext } from './context.ts';
import { aliveMessage, type MemberUpdates } from './member-updates.ts';
import type { Row } from './member-table.ts';
import type { SwimClaim } from './messages.ts';
import type { Neighbors } from './neighbors.ts';
import type { Outbox } from './outbox.ts';
import { replyAddress } from './ping-responder.ts';
import type { HeldStream, StreamResponse, Streams } from './streams.ts';

/** The maximum number of concurrent exchanges per join. Further addresses are queued. */
const JOIN_PARALLEL_MAX = 8;
/**
 * The maximum number of members that a node announces itself to directly after a join. All others learn of it through
 * gossip.
 */
const INTRODUCTIONS_MAX = 64;
/** The largest cluster size at which the configured interval is used without scaling. */
const SCALING_FROM = 32;

interface Join {
  readonly requestId: RequestId;
  readonly waiting: Endpoint[];
  underWay: number;
  count: number;
  isRefused: boolean;
  readonly errors: string[];
}

/** Returns the push/pull interval, which grows with the size of the cluster (serf-wire.md 11.3). */
export function pushPullIntervalMs(intervalMs: number, memberCount: number): number {
  if (memberCount <= SCALING_FROM) return intervalMs;
  return intervalMs * (Math.ceil(Math.log2(memberCount) - Math.log2(SCALING_FROM)) + 1);
}

export interface PushPullsDependencies {
  readonly memberUpdates: MemberUpdates;
  readonly outbox: Outbox;
  readonly streams: Streams;
  readonly neighbors: Neighbors;
}

export class PushPulls {
  readonly #context: SwimContext;
  readonly #memberUpdates: MemberUpdates;
  readonly #outbox: Outbox;
  readonly #streams: Streams;
  readonly #neighbors: Neighbors;
  readonly #joins: Set<Join> = new Set();
  #nextAt: MonotonicMs = Number.POSITIVE_INFINITY;

  constructor(context: SwimContext, { memberUpdates, outbox, streams, neighbors }: PushPullsDependencies) {
    this.#context = context;
    this.#memberUpdates = memberUpdates;
    this.#outbox = outbox;
    this.#streams = streams;
    this.#neighbors = neighbors;
  }

  start(): void {
    const { config, now, random } = this.#context;
    if (config.pushPullIntervalMs === 0) return;
    // memberlist waits one full interval longer before its first exchange. In a small cluster, an update is sent only a
    // few times and may miss a node, so an early exchange helps to repair that.
    this.#nextAt = now + randomBetween(random, 0, config.pushPullIntervalMs);
  }

  join(requestId: RequestId, addresses: readonly Endpoint[]): void {
    const join: Join = { requestId, waiting: [...addresses], underWay: 0, count: 0, isRefused: false, errors: [] };
    this.#joins.add(join);
    this.#advance(join);
  }

  /** Handles the server side of a stream. */
  onRequest(message: StreamMessage, from: Endpoint, id: StreamId): StreamResponse | HeldStream | undefined {
    switch (message.kind) {
      case 'pushPull':
        // Encode the local state before merging, because the peer already knows its own state.
        return { bytes: this.#localState(message.join), after: () => this.#onRemoteState(message, from) };
      case 'ping': {
        if (message.node !== '' && !this.#context.isSelf(message.node)) {
          this.#context.drop('pingForAnother', from);
          return undefined;
        }
        if (this.#context.delegate.isIgnored?.(replyAddress(message, from)) === true) return undefined;
        const held = message.isHeld === true ? this.#neighbors.accept(message.sourceNode, id) : undefined;
        if (held !== undefined) return held;
        return {
          bytes: encodeAck({ kind: 'ack', sequence: message.sequence, payload: undefined }),
          after: () => undefined,
        };
      }
      case 'user': {
        const response = this.#context.delegate.respondToRequest(message.bytes, from, this.#context.now);
        if (response !== undefined) return { bytes: encodeStreamUser(response), after: () => undefined };
        this.#context.delegate.onUserMessage(message.bytes, from, this.#context.now, this.#context.effects);
        return undefined;
      }
      case 'ack':
      case 'err':
        this.#context.drop('unexpectedOnStream', from);
        return undefined;
    }
  }

  tick(): void {
    const { now, table } = this.#context;
    if (this.#nextAt > now) return;
    this.#nextAt = now + this.#interval();
    const [peer] = table.pick(1, (row) => row.state === 'alive' && !this.#context.isSelf(row.name));
    if (peer !== undefined) this.#exchange(peer.endpoint, false, () => undefined);
  }

  nextDeadline(): MonotonicMs {
    return this.#nextAt;
  }

  check(): void {
    for (const join of this.#joins) {
      assert(
        join.underWay > 0 && join.underWay <= JOIN_PARALLEL_MAX,
        'an unfinished join must have a state exchange in progress',
      );
    }
  }

  #interval(): number {
    return pushPullIntervalMs(this.#context.config.pushPullIntervalMs, this.#context.table.size);
  }

  #advance(join: Join): void {
    while (join.underWay < JOIN_PARALLEL_MAX) {
      const address = join.waiting.shift();
      if (address === undefined) break;
      join.underWay += 1;
      this.#exchange(address, true, (error, hasResponded) => {
        join.underWay -= 1;
        if (error === undefined) join.count += 1;
        else join.errors.push(`${formatEndpoint(address)}: ${error}`);
        join.isRefused ||= error !== undefined && hasResponded;
        this.#advance(join);
      });
    }
    if (join.underWay > 0 || !this.#joins.has(join)) return;
    this.#joins.delete(join);
    const { requestId, count, errors, isRefused } = join;
    const outcome = { kind: 'joined', count, errors, ...(isRefused && { isRefused }) } as const;
    this.#context.effects.push({ kind: 'reply', requestId, outcome });
  }

  /**
   * Runs the client side of an exchange. `onDone` receives the error, if any, and whether a gossip process responded.
   */
  #exchange(peer: Endpoint, join: boolean, onDone: (error: string | undefined, hasResponded: boolean) => void): void {
    const { stats } = this.#context;
    const fail = (reason: string, hasResponded = false): void => {
      stats.pushPullsFailed += 1;
      this.#context.emit({ kind: 'pushPullFailed', peer, reason });
      onDone(reason, hasResponded);
    };
    const onMessage = (message: StreamMessage): void => {
      if (message.kind === 'err') {
        fail(`the peer refused: ${message.error}`, true);
        return;
      }
      if (message.kind !== 'pushPull') {
        fail(`the peer responded with a message of kind ${message.kind}`, true);
        return;
      }
      const refusal = this.#onRemoteState({ ...message, join }, peer, peer);
      if (join && refusal === undefined) this.#introduceSelf(peer);
      onDone(refusal, true);
    };
    stats.pushPulls += 1;
    this.#streams.open(peer, this.#localState(join), { client: { onMessage, onFailed: fail } });
  }

  /**
   * Announces this node directly to the members that it has just learned of. They do not know about it yet, and gossip
   * would take longer.
   */
  #introduceSelf(peer: Endpoint): void {
    const { isLeaving, now, table } = this.#context;
    if (isLeaving) return;
    const { self } = this.#memberUpdates;
    const isNew = (row: Row): boolean => row.state === 'alive' && row.changedAt === now && row !== self;
    for (const { endpoint } of table.pick(INTRODUCTIONS_MAX, isNew))
      if (!sameEndpoint(endpoint, peer)) this.#outbox.send(endpoint, aliveMessage(self));
  }

  #localState(join: boolean): Uint8Array {
    const nodes: NodeRecord[] = [];
    for (const row of this.#context.table.rows()) {
      const { name, addressBytes: address, port, meta, versions, incarnation, state } = row;
      nodes.push({ name, address, port, meta, versions, incarnation, state });
    }
    return encodePushPull({ join, nodes, userState: this.#context.delegate.localState(join) });
  }

  /** Merges a peer's state, or returns the reason for rejecting it. Each side decides independently. */
  #onRemoteState(state: PushPull, peer: Endpoint, dialed?: Endpoint): string | undefined {
    const { delegate, effects, now, stats, table } = this.#context;
    const claims = state.nodes.map(toClaim);
    const accepted = delegate.filterState?.(claims, dialed) ?? claims;
    const refusal =
      versionConflict(claims, [...table.rows()]) ?? (state.join ? delegate.refuseMerge(claims) : undefined);
    if (refusal !== undefined) {
      stats.pushPullsFailed += 1;
      this.#context.emit({ kind: 'mergeRefused', reason: refusal, peer });
      return refusal;
    }
    if (typeof accepted === 'string') return accepted;
    const { incarnation } = this.#memberUpdates;
    this.#memberUpdates.merge(accepted, peer);
    // The members still know this node's previous run, and would report it as gone while it is already serving.
    if (state.join && this.#memberUpdates.incarnation > incarnation) this.#memberUpdates.sendSelfDirectly();
    if (state.userState.length > 0) delegate.mergeRemoteState(state.userState, state.join, now, effects);
    return undefined;
  }
}

function toClaim(record: NodeRecord): SwimClaim {
  return {
    name: record.name,
    addressBytes: record.address ?? EMPTY_BYTES,
    port: record.port,
    meta: record.meta ?? EMPTY_BYTES,
    versions: record.versions ?? EMPTY_BYTES,
    incarnation: record.incarnation,
    state: record.state,
  };
}
