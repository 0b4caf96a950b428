/**
 * A gossip world that records every event, for scripted tests. Its members treat each other as plain memberlist nodes,
 * so they detect failures only by probes and timeouts.
 */
import assert from 'node:assert/strict';
import { formatEndpoint } from '../../../src/model/endpoint.ts';
import { GossipWorld, type Observation, type WorldOptions } from '../../sim/gossip/world.ts';

export class RecordedWorld extends GossipWorld {
  readonly seen: Observation[] = [];

  constructor(options: WorldOptions) {
    const delegate = { isFunknode: () => false, ...options.delegate };
    super({ hasLosslessStreams: true, checkEvery: 97, ...options, delegate });
    this.watch((observation) => this.seen.push(observation));
  }

  /** Starts `count` nodes, joins them to the first, and waits until they all know each other. */
  cluster(count: number): void {
    this.grow(count);
    const tookMs = this.runUntil(() => this.isAllAlive(count), { limitMs: 60_000 });
    assert.ok(tookMs !== undefined, this.views().join('\n'));
  }

  /** Returns each running node's view of the members as sorted text, including those that are dead or have left. */
  views(): string[] {
    return this.up.map(({ swim }) =>
      swim
        .members()
        .map(({ name, state, incarnation, address }) => `${name}@${formatEndpoint(address)} ${state} ${incarnation}`)
        .sort()
        .join(', '),
    );
  }

  /** Returns whether all running nodes have the same view of every member. */
  isConverged(): boolean {
    return new Set(this.views()).size === 1;
  }

  isAllAlive(count: number): boolean {
    return (
      this.up.every(({ swim }) => swim.stats.membersAlive === count && swim.memberCount === count) && this.isConverged()
    );
  }

  /** Returns the nodes that were declared dead although they are running. */
  falseDeaths(): string[] {
    const running = new Set(this.up.map(({ name }) => name));
    return this.seen.flatMap(({ observer, event }) =>
      event.kind === 'memberLeft' && event.member.state === 'dead' && running.has(event.member.name)
        ? [`${event.member.name} by ${observer.name}`]
        : [],
    );
  }
}
