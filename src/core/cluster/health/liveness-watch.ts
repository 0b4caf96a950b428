/** Chooses which members to probe for liveness, and notifies the sharding driver and gossip when one is silent. */
import type { MonotonicMs } from '../../../base/machine.ts';
import { randomBelow } from '../../../base/random.ts';
import { type Endpoint, formatEndpoint, sameEndpoint } from '../../../model/endpoint.ts';
import { FAST_PACE } from '../../../model/cluster/follow-pace.ts';
import type { MemberId } from '../../../model/ids.ts';
import { nodeIdOf } from '../../../model/ids.ts';
import { Liveness, LIVENESS_SECRET_BYTES } from '../../liveness/liveness.ts';
import type { LivenessEffect, LivenessInput } from '../../liveness/messages.ts';
import type { BaseContext } from '../base-context.ts';
import { drop, notify } from '../effects.ts';
import type { ClusterEffect } from '../messages.ts';
import type { Gossip } from '../peers/gossip.ts';
import type { Peer } from '../peers/peer-table.ts';
import type { Peers } from '../peers/peers.ts';
import type { Replica } from '../replica/replica.ts';
import type { ShardingDriver } from '../shards/sharding-driver.ts';

interface LivenessWatchContext extends Pick<BaseContext, 'config' | 'hasChanged' | 'random' | 'timing'> {
  readonly gossip: Pick<Gossip, 'step'>;
  readonly ownMember: {
    readonly replica: Pick<Replica, 'clusterId' | 'configuration' | 'isInGroup' | 'isLeader' | 'pace' | 'raft'>;
    readonly self: MemberId;
    readonly shardingDriver: Pick<ShardingDriver, 'step'>;
  };
  readonly peers: Pick<Peers, 'all' | 'since'>;
}

export class LivenessWatch {
  readonly liveness: Liveness;
  readonly #context: LivenessWatchContext;
  readonly #watched: Map<MemberId, Endpoint> = new Map();
  /** The silent members that gossip has been told about, each with the time at which it was last heard. */
  readonly #reported: Map<string, MonotonicMs> = new Map();
  #isStale = true;

  constructor(context: LivenessWatchContext) {
    this.#context = context;
    const secret = Uint8Array.from({ length: LIVENESS_SECRET_BYTES }, () => randomBelow(context.random, 256));
    this.liveness = new Liveness(context.config.liveness, secret);
  }

  /** Recomputes the probe targets in this turn, after the members, roles or configuration have changed. */
  refreshSoon(): void {
    this.#isStale = true;
    this.#context.hasChanged = true;
  }

  /** Records that a message from the member arrived through another channel, which proves that it is alive. */
  onHeardFrom(member: MemberId, now: MonotonicMs): void {
    if (this.#watched.has(member)) this.liveness.step({ kind: 'heard', id: member }, now, []);
  }

  /** Records a lease renewal from a node outside the Raft group, which may have arrived through a voter. */
  onRenewal(member: MemberId, now: MonotonicMs): void {
    if (this.#watched.has(member))
      this.liveness.step({ kind: 'heard', id: member, expectedMs: this.#renewalExpectedMs() }, now, []);
  }

  /** Returns the time after which a follower's renewal is overdue, or 0 if renewals outpace the probes. */
  #renewalExpectedMs(): number {
    const { pace } = this.#context.ownMember.replica;
    return pace === FAST_PACE ? 0 : pace.intervalMs + pace.retryMs;
  }

  step(input: LivenessInput, now: MonotonicMs, effects: ClusterEffect[]): void {
    const out: LivenessEffect[] = [];
    this.liveness.step(input, now, out);
    this.#perform(out, now, effects);
  }

  tick(now: MonotonicMs, effects: ClusterEffect[]): void {
    if (now >= this.liveness.nextDeadline()) {
      const out: LivenessEffect[] = [];
      this.liveness.tick(now, out);
      this.#perform(out, now, effects);
    }
    this.#reportSilence(now, effects);
  }

  /** The leader has gossip check each silent member once, until it is heard again (gossip.md, "Failure detection"). */
  #reportSilence(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { silent } = this.liveness;
    if (silent.size + this.#reported.size === 0) return;
    const { config, gossip, ownMember, timing } = this.#context;
    const { isLeader } = ownMember.replica;
    const report = (member: string, until: MonotonicMs | undefined): void =>
      gossip.step({ kind: 'silence', node: nodeIdOf(member as MemberId), until }, now, effects);
    for (const [member, heardAt] of this.#reported) {
      if (isLeader && silent.get(member) === heardAt) continue;
      this.#reported.delete(member);
      report(member, undefined);
    }
    const waitMs = Math.max(timing.leaseMs, config.serf.swim.refusalMs);
    for (const [member, heardAt] of isLeader ? silent : []) {
      if (this.#reported.has(member)) continue;
      this.#reported.set(member, heardAt);
      // A leader that notices the silence late may have been paused together with the member.
      report(member, Math.max(heardAt + waitMs, now + waitMs / 2));
    }
  }

  refresh(now: MonotonicMs, effects: ClusterEffect[]): void {
    if (!this.#isStale) return;
    this.#isStale = false;
    const targets = this.#targets();
    const wanted = new Set(targets.map((peer) => peer.member));
    for (const id of [...this.#watched.keys()].filter((member) => !wanted.has(member))) {
      this.#watched.delete(id);
      this.step({ kind: 'unwatch', id }, now, effects);
    }
    for (const { member, liveness } of targets) {
      const before = this.#watched.get(member);
      if (liveness === undefined || (before !== undefined && sameEndpoint(before, liveness))) continue;
      this.#watched.set(member, liveness);
      const expectedMs = this.#context.ownMember.replica.isInGroup(member) ? undefined : this.#renewalExpectedMs();
      this.step({ kind: 'watch', id: member, endpoint: liveness, expectedMs }, now, effects);
    }
  }

  /**
   * Returns the peers to probe. The leader probes every node that may own shards, because shard planning depends on the
   * results. The other voters probe only the leader, so that the next leader already knows whether the previous one is
   * dead. Probes between followers would double the cost without speeding anything up.
   */
  #targets(): readonly Peer[] {
    const { ownMember, peers } = this.#context;
    const { self, replica } = ownMember;
    const { voters } = replica.configuration;
    if (!replica.isLeader && !voters.includes(self)) return [];
    const leader = replica.raft?.leader;
    const newest = newestByAddress(peers);
    return peers
      .all()
      .filter((peer) => (newest.get(keyOf(peer)) ?? peer) === peer)
      .filter((peer) => peer.member !== self && peer.liveness !== undefined && peer.clusterId === replica.clusterId)
      .filter((peer) => {
        // While there is no leader, keep probing the previous one, because the next leader needs the result.
        if (!replica.isLeader) return leader === undefined ? this.#watched.has(peer.member) : peer.member === leader;
        return voters.includes(peer.member) || (peer.isAlive && peer.kind !== 'non-member');
      });
  }

  #perform(out: readonly LivenessEffect[], now: MonotonicMs, effects: ClusterEffect[]): void {
    for (const effect of out) {
      if (effect.kind === 'sendDatagram') {
        effects.push({ ...effect, channel: 'liveness' });
      } else if (effect.event.kind === 'dropped') {
        drop('liveness', effect.event.reason, effects);
      } else {
        const node = nodeIdOf(effect.event.id as MemberId);
        const alive = effect.event.kind === 'alive';
        this.#context.ownMember.shardingDriver.step({ kind: 'livenessChanged', node, alive }, now, effects);
        notify({ kind: 'livenessChanged', node, alive }, effects);
      }
    }
  }
}

/**
 * Maps each address to the live node that most recently appeared at it. A response from that address must not be
 * attributed to a node that had the address earlier.
 */
function newestByAddress(peers: Pick<Peers, 'all' | 'since'>): ReadonlyMap<string, Peer> {
  const newest = new Map<string, Peer>();
  for (const peer of peers.all()) {
    const other = newest.get(keyOf(peer));
    if (!peer.isAlive || (other !== undefined && peers.since(other) >= peers.since(peer))) continue;
    newest.set(keyOf(peer), peer);
  }
  return newest;
}

function keyOf({ liveness }: Peer): string {
  return liveness === undefined ? '' : formatEndpoint(liveness);
}
