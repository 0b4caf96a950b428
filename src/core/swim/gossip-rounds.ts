/**
 * Decides when to gossip, and to how many members. News is sent at once: to every member if it comes from this node,
 * and otherwise to as many as in a regular round. The timer of memberlist only drives the retransmissions.
 *
 * All rounds draw on one budget of packets, which refills twice as fast as the timer alone can spend it. Under a storm
 * of changes, news therefore waits for the timer again, and shares packets.
 */
import type { MonotonicMs } from '../../base/machine.ts';
import { isPresent } from './claim.ts';
import type { SwimContext } from './context.ts';
import type { Row } from './member-table.ts';
import type { Outbox } from './outbox.ts';

/** In a larger cluster, the other members learn this node's news from those that it has told. */
const DIRECT_MEMBERS_MAX = 128;
/** Passing news on leaves enough of the budget to announce this node's own. */
const BUDGET_MAX: number = 2 * DIRECT_MEMBERS_MAX;

export class GossipRounds {
  readonly #context: SwimContext;
  readonly #outbox: Outbox;
  #timerAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  #budget: number = BUDGET_MAX;
  #refilledAt: MonotonicMs = Number.NEGATIVE_INFINITY;

  constructor(context: SwimContext, outbox: Outbox) {
    this.#context = context;
    this.#outbox = outbox;
  }

  tick(): void {
    const { config, hasNews, now, stats } = this.#context;
    if (!hasNews && (now < this.#timerAt || !this.#outbox.hasUpdates)) return;
    const refill = (2 * config.gossipNodes * (now - this.#refilledAt)) / config.gossipIntervalMs;
    this.#budget = Math.min(BUDGET_MAX, this.#budget + refill);
    this.#refilledAt = now;
    const sentBefore = stats.packetsSent;
    const mayHurry = hasNews && this.#budget >= DIRECT_MEMBERS_MAX + config.gossipNodes;
    this.#context.hasNews = false;
    this.#announce();
    if (mayHurry || now >= this.#timerAt) {
      this.#timerAt = now + config.gossipIntervalMs;
      this.#outbox.gossip();
    }
    this.#budget -= stats.packetsSent - sentBefore;
  }

  nextDeadline(): MonotonicMs {
    const { hasNews, now } = this.#context;
    if (hasNews) return now;
    return this.#outbox.hasUpdates ? Math.max(now, this.#timerAt) : Number.POSITIVE_INFINITY;
  }

  /** Sends as much of this node's own news to all members as the budget allows. It does not count as a transmission. */
  #announce(): void {
    const { ownNews, table } = this.#context;
    if (ownNews.size === 0) return;
    const isOther = (row: Row): boolean => isPresent(row.state) && !this.#context.isSelf(row.name);
    const targets = table.pick(DIRECT_MEMBERS_MAX, isOther).map(({ endpoint }) => endpoint);
    const affordable = targets.length === 0 ? 0 : Math.max(0, Math.floor(this.#budget / targets.length));
    for (const batch of this.#outbox.batches(ownNews.values()).slice(0, affordable))
      this.#outbox.sendToAll(targets, batch);
    ownNews.clear();
  }
}
