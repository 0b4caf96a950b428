/**
 * Holds back the events and queries of a node that has just started, until it has learned the cluster's Lamport clocks
 * from a push/pull. With an earlier time, its peers would discard them as old (serf-wire.md 15.4).
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import type { GossipRequest } from '../../../model/gossip/gossip-request.ts';
import type { RequestId } from '../../../model/ids.ts';
import type { BaseContext } from '../base-context.ts';
import { reply } from '../effects.ts';
import type { ClusterEffect } from '../messages.ts';
import type { Gossip } from './gossip.ts';
import type { Peers } from './peers.ts';

const HELD_MAX = 10_000;
const HOLD_TIMEOUT_MS = 5_000;
/** A running machine accepts or refuses a TCP connection within this time. */
const CONNECT_TIMEOUT_MS = 750;
const EVALUATE_MS = 50;
/** The requests that get a Lamport time. */
const BROADCASTS: ReadonlySet<GossipRequest['kind']> = new Set(['userEvent', 'query', 'keys', 'forceLeave']);
const NOT_JOINED = 'this node has not reached another member yet, so nothing was sent: try again when it is ready';

interface EarlyBroadcastsContext extends Pick<BaseContext, 'config' | 'serf'> {
  readonly gossip: Pick<Gossip, 'request'>;
  readonly hasFoundCluster: boolean;
  readonly peers: Pick<
    Peers,
    'alive' | 'areJoinNamesResolved' | 'hasUnreached' | 'isAwaiting' | 'isSearchOver' | 'synchronizeSoon'
  >;
}

interface HeldRequest {
  readonly requestId: RequestId;
  readonly request: GossipRequest;
  readonly deadline: MonotonicMs;
}

export class EarlyBroadcasts {
  readonly #context: EarlyBroadcastsContext;
  #held: HeldRequest[] = [];
  /** Once this is set, requests are never held again, even during a partition. */
  #isOpen = false;
  #evaluatedAt: MonotonicMs = 0;

  constructor(context: EarlyBroadcastsContext) {
    this.#context = context;
  }

  /** Passes a caller's request to gossip, now or as soon as the clocks are known. */
  request(requestId: RequestId, request: GossipRequest, now: MonotonicMs, effects: ClusterEffect[]): void {
    // A cancellation must not overtake its query.
    const mustWait = BROADCASTS.has(request.kind) || (request.kind === 'closeQuery' && this.#held.length > 0);
    if (this.#isOpen || !mustWait) this.#context.gossip.request(requestId, request, now, effects);
    else if (this.#held.length >= HELD_MAX) refuse(requestId, effects);
    else this.#held.push({ requestId, request, deadline: now + HOLD_TIMEOUT_MS });
  }

  evaluate(now: MonotonicMs, effects: ClusterEffect[]): void {
    if (this.#isOpen) return;
    const { serf, gossip, peers, hasFoundCluster } = this.#context;
    this.#evaluatedAt = now;
    const expired = this.#held.filter(({ deadline }) => deadline <= now);
    // One slow address must not silence a node that already has peers, or a cluster of its own.
    const hasWaitedEnough = expired.length > 0 && (serf.hasMergedState || hasFoundCluster);
    this.#isOpen = hasWaitedEnough || this.#areClocksKnown(now);
    if (this.#isOpen) {
      for (const { requestId, request } of this.#held.splice(0)) gossip.request(requestId, request, now, effects);
      return;
    }
    for (const { requestId } of expired) refuse(requestId, effects);
    this.#held = this.#held.slice(expired.length);
    // A restarted node can learn of its peers from their packets alone, which do not carry the clocks.
    if (this.#held.length > 0 && !serf.hasMergedState && peers.alive().length > 1) peers.synchronizeSoon(now);
  }

  nextDeadline(): MonotonicMs {
    return this.#held.length === 0 ? Number.POSITIVE_INFINITY : this.#evaluatedAt + EVALUATE_MS;
  }

  #areClocksKnown(now: MonotonicMs): boolean {
    const { config, serf, peers, hasFoundCluster } = this.#context;
    // The first peer may have just started too, so its clocks count only once there is nobody else to ask.
    if (serf.hasMergedState)
      return hasFoundCluster ? !peers.isAwaiting(now - CONNECT_TIMEOUT_MS) : !this.#isSearching(now);
    if (peers.alive().length > 1 || this.#isSearching(now)) return false;
    if (hasFoundCluster) return true;
    const maySoonFindPeers = now < config.startedAt + HOLD_TIMEOUT_MS;
    return !maySoonFindPeers && !peers.hasUnreached;
  }

  #isSearching(now: MonotonicMs): boolean {
    const { config, peers } = this.#context;
    if (config.discovery?.zeroconf === true && !peers.isSearchOver) return true;
    if (config.discovery?.join === true && !peers.areJoinNamesResolved) return true;
    return peers.isAwaiting(now - CONNECT_TIMEOUT_MS);
  }
}

function refuse(requestId: RequestId, effects: ClusterEffect[]): void {
  reply(requestId, { kind: 'gossip', outcome: { kind: 'refused', reason: NOT_JOINED } }, effects);
}
