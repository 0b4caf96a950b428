/**
 * Drives the Serf core. It forwards the core's effects and events, and replies to callers when their requests complete.
 */
import { assert, unreachable } from '../../../base/assert.ts';
import type { MonotonicMs } from '../../../base/machine.ts';
import type { Endpoint } from '../../../model/endpoint.ts';
import type { GossipRequest } from '../../../model/gossip/gossip-request.ts';
import type { RequestId } from '../../../model/ids.ts';
import { ESSENTIAL_TAGS, DRAINED_WITHOUT_SHARDS, TAG_DRAINED, TAG_REMOVED } from '../../../model/gossip/tags.ts';
import type { SerfEffect, SerfEvent, SerfInput, SerfOutcome } from '../../serf/messages.ts';
import type { BaseContext } from '../base-context.ts';
import { drop, notify, refusal, reply, warn } from '../effects.ts';
import type { ClusterIdentity } from '../identity/cluster-identity.ts';
import type { ClusterEffect, ClusterOutcome, ClusterRequest } from '../messages.ts';
import { EndpointChanges } from './endpoint-changes.ts';
import { MemberViews, type MemberViewsContext } from './member-views.ts';
import type { NodeLocations } from './node-locations.ts';
import type { JoinFailure, Peers } from './peers.ts';
import { RemovedMembers, type RemovedMembersContext } from './removed-members.ts';

/** Membership changes are batched for this long before the members' addresses are written to disk. */
const REMEMBER_EVERY_MS = 2_000;
const NAME_CONFLICT_ADVICE = 'give this node a different --node-id';
const COPIED_DATA_ADVICE =
  "one of the two was started from a copy of the other's data. To run this one as a new node, " +
  "start it with an empty data directory and without the other's --node-id";

type JoinRequest = ClusterRequest & { readonly kind: 'join' };

type GossipContext = Pick<BaseContext, 'hasChanged' | 'nextRequestId' | 'serf'> &
  RemovedMembersContext &
  MemberViewsContext & {
    readonly clusterIdentity: Pick<ClusterIdentity, 'evaluateSoon'>;
    readonly gracefulLeave: { onLeftGossip(effects: ClusterEffect[]): void };
    readonly livenessWatch: { refreshSoon(): void };
    readonly locations: Pick<NodeLocations, 'onLeaving' | 'remember'>;
    readonly ownMember: {
      readonly autopilot: { evaluateSoon(now: MonotonicMs): void };
      readonly replica: { readonly isLeader: boolean };
      tags(): ReadonlyMap<string, string | undefined>;
    };
    readonly peers: Pick<
      Peers,
      | 'addressesToRemember'
      | 'memberChanged'
      | 'nextJoin'
      | 'onJoinEnded'
      | 'readdress'
      | 'serviceAddresses'
      | 'setTags'
      | 'tags'
      | 'tagsWith'
    >;
  };

export class Gossip {
  readonly #context: GossipContext;
  /**
   * The joins in progress. The value is the address if the node started the join itself, and undefined if a caller
   * requested it.
   */
  readonly #joins: Map<RequestId, Endpoint | undefined> = new Map();
  /** All other caller requests that Serf has not responded to yet. */
  readonly #requests: Set<RequestId> = new Set();
  readonly #endpoints: EndpointChanges = new EndpointChanges();
  readonly removed: RemovedMembers;
  readonly views: MemberViews;
  /**
   * Serf's next deadline, which can change only on an input or a tick. Each input resets it to undefined to force a
   * tick.
   */
  #serfDueAt: MonotonicMs | undefined;
  #leaving: RequestId | undefined;
  #rememberAt: MonotonicMs = Number.POSITIVE_INFINITY;
  /** The addresses of the other voters and non-voters, as of the last time that any of them was alive. */
  #nodeAddresses: readonly Endpoint[] = [];

  constructor(context: GossipContext) {
    this.#context = context;
    this.removed = new RemovedMembers(context);
    this.views = new MemberViews(context);
  }

  step(input: SerfInput, now: MonotonicMs, effects: ClusterEffect[]): void {
    const out: SerfEffect[] = [];
    this.#context.serf.step(input, now, out);
    this.#serfDueAt = undefined;
    this.#perform(out, now, effects);
  }

  tick(now: MonotonicMs, effects: ClusterEffect[]): void {
    if (this.#serfDueAt !== undefined && now < this.#serfDueAt) return;
    const out: SerfEffect[] = [];
    this.#context.serf.tick(now, out);
    this.#serfDueAt = this.#context.serf.nextDeadline();
    this.#perform(out, now, effects);
  }

  nextDeadline(): MonotonicMs {
    return this.#serfDueAt ?? this.#context.serf.nextDeadline();
  }

  /** The time at which {@link rememberPeers} should be called. */
  get rememberAt(): MonotonicMs {
    return this.#rememberAt;
  }

  /** Publishes changes to this node's tags. A value of undefined removes the tag. */
  changeTags(changes: ReadonlyMap<string, string | undefined>, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { peers } = this.#context;
    peers.setTags(this.#fitTags(changes));
    this.step({ kind: 'setTags', tags: new Map(peers.tags) }, now, effects);
  }

  /**
   * Publishes whether this node is drained. The update is urgent, because a new shard map follows within milliseconds
   * and other nodes need the tag to report why the map changed.
   */
  publishDrained(isDrained: boolean, now: MonotonicMs, effects: ClusterEffect[]): void {
    const value = this.#context.config.ownsShards ? 'yes' : DRAINED_WITHOUT_SHARDS;
    this.publishUrgently(new Map([[TAG_DRAINED, isDrained ? value : undefined]]), now, effects);
  }

  /** Like {@link changeTags}, but also sends the tags to all members directly. */
  publishUrgently(changes: ReadonlyMap<string, string | undefined>, now: MonotonicMs, effects: ClusterEffect[]): void {
    const tags = this.#fitTags(changes);
    if (this.#context.peers.setTags(tags)) this.step({ kind: 'setTags', tags, isUrgent: true }, now, effects);
  }

  /**
   * Returns this node's tags with the changes applied. If the application's tags leave too little space, the changed
   * status tags are left out. Space for the essential tags was reserved when the application's tags were accepted.
   */
  #fitTags(changes: ReadonlyMap<string, string | undefined>): ReadonlyMap<string, string> {
    const { peers, serf } = this.#context;
    const tags = peers.tagsWith(changes);
    if (serf.checkTags(tags) === undefined) return tags;
    const isOptional = (name: string): boolean => changes.has(name) && !ESSENTIAL_TAGS.includes(name);
    return new Map([...tags].filter(([name]) => !isOptional(name)));
  }

  /** Starts a join on behalf of a caller, and replies when it completes. */
  join(requestId: RequestId, request: JoinRequest, now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#joins.set(requestId, undefined);
    this.step({ ...request, requestId }, now, effects);
  }

  /**
   * Joins through the next address that is due. This is either a discovered address or the address of a failed member
   * that may have recovered.
   */
  joinNext(now: MonotonicMs, effects: ClusterEffect[]): void {
    const endpoint = this.#context.peers.nextJoin(now);
    if (endpoint === undefined) return;
    const requestId = this.#context.nextRequestId();
    this.#joins.set(requestId, endpoint);
    this.step({ kind: 'join', requestId, addresses: [endpoint] }, now, effects);
  }

  /** Announces this node's new address to all members, with a higher incarnation number. */
  readdress(
    { gossip: advertise, endpoints }: Extract<ClusterRequest, { kind: 'readdress' }>,
    now: MonotonicMs,
    effects: ClusterEffect[],
  ): void {
    const { serf, peers } = this.#context;
    const { host: from = advertise.host } = serf.member(serf.name)?.address ?? {};
    const tags = peers.readdress(endpoints, from, advertise.host, now);
    this.step({ kind: 'setTags', tags, advertise }, now, effects);
  }

  /** Passes any other request to gossip on behalf of a caller, and replies when it completes. */
  request(requestId: RequestId, request: GossipRequest, now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#requests.add(requestId);
    this.step({ ...request, requestId }, now, effects);
  }

  leave(now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#context.locations.onLeaving(effects);
    this.#leaving = this.#context.nextRequestId();
    this.step({ kind: 'leave', requestId: this.#leaving }, now, effects);
  }

  /** Stores the members' gossip addresses on disk, so that the node can find them after a restart. */
  rememberPeers(now: MonotonicMs, effects: ClusterEffect[]): void {
    if (now < this.#rememberAt) return;
    this.#rememberAt = Number.POSITIVE_INFINITY;
    const { peers, ownMember, locations } = this.#context;
    const alive = peers.addressesToRemember();
    // The saved addresses may be the only way back to a quorum.
    if (alive.length === 0 && !ownMember.replica.isLeader) return;
    if (alive.length > 0) this.#nodeAddresses = alive;
    const gossip = [...this.#nodeAddresses, ...peers.serviceAddresses()];
    if (gossip.length > 0) effects.push({ kind: 'rememberPeers', gossip, locations: locations.remember() });
  }

  #perform(out: readonly SerfEffect[], now: MonotonicMs, effects: ClusterEffect[]): void {
    this.views.onGossip();
    for (const effect of out) {
      if (effect.kind !== 'sendDatagram') this.#context.hasChanged = true;
      if (effect.kind === 'sendDatagram') effects.push({ ...effect, channel: 'gossip' });
      else if (effect.kind === 'reply') this.#onReply(effect.requestId, effect.outcome, now, effects);
      else if (effect.kind === 'notify') this.#onEvent(effect.event, now, effects);
      else effects.push(effect);
    }
  }

  #onReply(requestId: RequestId, outcome: SerfOutcome, now: MonotonicMs, effects: ClusterEffect[]): void {
    if (requestId === this.#leaving) {
      this.#context.gracefulLeave.onLeftGossip(effects);
      return;
    }
    if (this.#requests.delete(requestId)) {
      assert(
        outcome.kind !== 'joined' && outcome.kind !== 'left',
        'the outcome of a gossip request must match the request type',
      );
      reply(requestId, { kind: 'gossip', outcome }, effects);
      return;
    }
    if (!this.#joins.has(requestId)) return;
    const endpoint = this.#joins.get(requestId);
    this.#joins.delete(requestId);
    if (endpoint === undefined) {
      reply(requestId, joinOutcome(outcome), effects);
      return;
    }
    this.#context.peers.onJoinEnded(endpoint, toJoinFailure(outcome), now);
    this.#context.clusterIdentity.evaluateSoon(now);
  }

  /** Called after a log entry has removed or readmitted members. */
  onRemovals(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { peers, ownMember } = this.#context;
    this.views.onRemovals();
    const own = ownMember.tags().get(TAG_REMOVED);
    if (own !== peers.tags.get(TAG_REMOVED)) this.changeTags(new Map([[TAG_REMOVED, own]]), now, effects);
    for (const event of this.removed.changes()) this.#notifyMemberEvent(event, effects);
  }

  #notifyMemberEvent(event: ReturnType<RemovedMembers['toReportedEvent']>, effects: ClusterEffect[]): void {
    if (event === undefined) return;
    notify(event, effects);
    for (const change of this.#endpoints.onMember(event.member)) notify(change, effects);
  }

  #onMember(name: string, now: MonotonicMs): void {
    const { peers, clusterIdentity, ownMember, livenessWatch } = this.#context;
    peers.memberChanged(name);
    clusterIdentity.evaluateSoon(now);
    ownMember.autopilot.evaluateSoon(now);
    livenessWatch.refreshSoon();
    if (this.#rememberAt === Number.POSITIVE_INFINITY) this.#rememberAt = now + REMEMBER_EVERY_MS;
  }

  #onEvent(event: SerfEvent, now: MonotonicMs, effects: ClusterEffect[]): void {
    switch (event.kind) {
      case 'memberJoined':
      case 'memberLeft':
      case 'memberFailed':
      case 'memberUpdated':
      case 'memberReaped':
        this.#onMember(event.member.name, now);
        this.#notifyMemberEvent(this.removed.toReportedEvent(event), effects);
        return;
      case 'nameConflict':
        warn(`two processes have the node id ${event.name}: give one of them a different --node-id`, effects);
        return;
      case 'nameLost': {
        const reason = `${event.reason}: ${event.isCopy ? COPIED_DATA_ADVICE : NAME_CONFLICT_ADVICE}`;
        effects.push({ kind: 'stop', reason, exitCode: 78 });
        return;
      }
      case 'mergeRefused':
        warn(`gossip with another node was refused: ${event.reason}`, effects);
        return;
      case 'queueDeep': {
        const dropped = event.dropped === 0 ? '' : `; ${event.dropped} were dropped`;
        warn(
          `gossip is overloaded: ${event.depth} messages are waiting in the ${event.queue} queue${dropped}`,
          effects,
        );
        return;
      }
      case 'tagsMissing': {
        const more = event.unwarned === 0 ? '' : ` (and ${event.unwarned} similar earlier failures)`;
        warn(`failed to fetch the full set of tags for node ${event.node}: ${event.reason}${more}`, effects);
        return;
      }
      case 'tooOld':
        warn(
          `dropped a gossip ${event.buffer} that is too old, so this node may have missed it: send fewer at once, or raise --${event.buffer}-buffer on all nodes`,
          effects,
        );
        return;
      case 'filterTooCostly':
        warn(
          "ignored a gossip query whose filters take too long to match against this node's tags: use simpler regular expressions",
          effects,
        );
        return;
      case 'keyringNotSaved':
        warn(`the keyring was not changed, because the keyring file could not be written: ${event.reason}`, effects);
        return;
      case 'keysChanged':
      case 'userEvent':
      case 'queryAsked':
      case 'queryAck':
      case 'queryResponse':
      case 'queryEnded':
        notify(event, effects);
        return;
      case 'dropped':
        drop('gossip', event.reason, effects);
        return;
      default:
        unreachable(event);
    }
  }
}

function toJoinFailure(outcome: SerfOutcome): JoinFailure | undefined {
  if (outcome.kind !== 'joined' || outcome.errors[0] === undefined) return undefined;
  return { text: outcome.errors[0], hasResponded: outcome.isRefused === true };
}

function joinOutcome(outcome: SerfOutcome): ClusterOutcome {
  if (outcome.kind === 'joined' && outcome.count > 0) return { kind: 'done', count: outcome.count };
  if (outcome.kind === 'joined') return refusal('JOIN_FAILED', outcome.errors.join('; '));
  return refusal('JOIN_FAILED', outcome.kind === 'refused' ? outcome.reason : 'this node is leaving gossip');
}
