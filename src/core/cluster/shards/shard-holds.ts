/**
 * Tracks nodes that are temporarily not assigned shards because they have failed repeatedly (`--flap-hold`,
 * ownership.md section 5). Only the leader knows which nodes are affected and for how long, so a node that is waiting
 * for shards queries the leader in order to inform its operator.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import type { MemberId, NodeId } from '../../../model/ids.ts';
import { nodeIdOf } from '../../../model/ids.ts';
import type { PeerResponse } from '../../../wire/peer/peer-message.ts';
import type { BaseContext } from '../base-context.ts';
import type { NodeStateTracker } from '../health/node-state-tracker.ts';
import type { NodeStateInput, ShardHold } from '../health/node-state.ts';
import { isLeftOut } from '../health/waiting.ts';
import type { ClusterEffect } from '../messages.ts';

/** The interval between queries from a waiting node. */
const QUERY_INTERVAL_MS = 5_000;

interface ShardHoldsContext extends Pick<BaseContext, 'config' | 'router'> {
  readonly nodeState: Pick<NodeStateTracker, 'leader'>;
}

export class ShardHolds {
  readonly #context: ShardHoldsContext;
  /** The holds that this leader has placed on nodes. */
  readonly #held: Map<NodeId, ShardHold> = new Map();
  #own: ShardHold | undefined;
  #requestedAt: MonotonicMs = Number.NEGATIVE_INFINITY;

  constructor(context: ShardHoldsContext) {
    this.#context = context;
  }

  /** The hold on this node, as last reported by the leader. */
  get own(): ShardHold | undefined {
    return this.#own;
  }

  /** Records that this leader has started to withhold shards from `node`. */
  onHeld(node: NodeId, hold: ShardHold, now: MonotonicMs): void {
    for (const [other, { until }] of this.#held) if (until <= now) this.#held.delete(other);
    this.#held.set(node, hold);
    if (node === this.#context.config.nodeId) this.#own = hold;
  }

  /** Clears the holds, because a new leader does not inherit them from its predecessor. */
  onRoleChanged(): void {
    this.#held.clear();
  }

  /** Runs after a change, or every 250 ms. */
  evaluate(input: NodeStateInput, effects: ClusterEffect[]): void {
    const { leader, isLeader, now } = input;
    const hasOtherLeader = leader !== undefined && !isLeader;
    if (!hasOtherLeader || !isLeftOut(input) || now - this.#requestedAt < QUERY_INTERVAL_MS) return;
    this.#requestedAt = now;
    this.#context.router.sendToNode(leader, { kind: 'request', id: 0, subject: 'shardHold' }, effects);
  }

  /**
   * Returns the response for a node that is waiting for shards, or undefined if this leader is not withholding shards
   * from it.
   */
  respondTo(member: MemberId, now: MonotonicMs): PeerResponse | undefined {
    const hold = this.#held.get(nodeIdOf(member));
    if (hold === undefined || hold.until <= now) return undefined;
    return { kind: 'shardHold', deaths: hold.deaths, leftMs: Math.ceil(hold.until - now) };
  }

  onResponse(from: MemberId, response: Extract<PeerResponse, { kind: 'shardHold' }>, now: MonotonicMs): void {
    if (nodeIdOf(from) !== this.#context.nodeState.leader) return;
    this.#own = { deaths: response.deaths, until: now + response.leftMs };
  }
}
