/**
 * The Serf core, which runs on top of SWIM and is wire-compatible with HashiCorp's Serf. It provides the member list
 * with tags, user events and queries (serf-wire.md 13 to 19).
 *
 * Its inputs are packets, streams and local requests (`SerfInput`). Its outputs are packets, streams, replies and
 * member events (`SerfEffect`). It owns a {@link Swim}, which detects failures, and adds two things that SWIM lacks.
 * Leave intents, which are ordered by a Lamport clock, show whether a silent member left on purpose. Former members are
 * remembered for a day, during which the core tries to reconnect to those that failed.
 *
 * Start reading at `member-records.ts`, which defines the member states, and then `message-handler.ts`.
 * `leave-stages.ts` implements this node's leave.
 *
 * Invariants:
 *
 * - SWIM's table and Serf's records agree on which members are present.
 * - Every Lamport clock is ahead of every time that it has witnessed.
 */
import { assert, unreachable } from '../../base/assert.ts';
import { EMPTY_BYTES } from '../../base/bytes.ts';
import type { Machine, MonotonicMs } from '../../base/machine.ts';
import type { Random } from '../../base/random.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import type { RequestId } from '../../model/ids.ts';
import type { Member } from '../../model/gossip/member.ts';
import type { SerfStats, SwimStats } from '../../model/node/node-stats.ts';
import type { SwimDelegate, SwimEffect, SwimEvent, SwimInput, SwimMember, SwimOutcome } from '../swim/messages.ts';
import { type Keyring, Swim } from '../swim/swim.ts';
import { checkTags } from '../../wire/serf/tag-set.ts';
import { decodeTags } from '../../wire/serf/tags.ts';
import { PendingQueries } from './pending-queries.ts';
import { MergePolicy, mayTakeOverName, type MergeFilter } from './merge-policy.ts';
import { Broadcasts } from './broadcasts.ts';
import { type SerfConfig, validateSerfConfig } from './config.ts';
import { Coordinates } from './coordinates.ts';
import { FormerMembers } from './former-members.ts';
import { LeaveStages } from './leave-stages.ts';
import { isPresent, MemberRecords } from './member-records.ts';
import { KeyQueryHandler } from './key-query-handler.ts';
import type { OwnClaim, SerfEffect, SerfEvent, SerfInput, SerfOutcome } from './messages.ts';
import { GossipRequests } from './gossip-requests.ts';
import { NameConflicts } from './name-conflicts.ts';
import { QueueWatch } from './queue-watch.ts';
import { QueryHandler, type SendDirect } from './query-handler.ts';
import { MessageHandler, type OldEvents } from './message-handler.ts';
import { type ClusterRelations, SenderFilter } from './sender-filter.ts';
import { TagStore } from './tag-store.ts';
import { isFunknode, tagSources } from './tag-sources.ts';
import { UserEvents } from './user-events.ts';

export type { ClusterRelations, MergeFilter };
export type { Relation } from './sender-filter.ts';

export interface SerfOptions {
  readonly config: SerfConfig;
  readonly random: Random;
  /** Rejects members based on their tags. By default, all are accepted. */
  readonly mergeFilter?: MergeFilter;
  /** Returns the claim that decides a conflict with another process that has the same name. */
  readonly ownClaim?: () => OwnClaim;
  readonly relations?: ClusterRelations;
  /** Returns true once this node is no longer a newcomer, so that later joins do not make it skip events. */
  readonly hasFoundCluster?: () => boolean;
  readonly leaseMsOf?: SwimDelegate['leaseMsOf'];
}

/** The purpose of a pending request to SWIM. */
type SwimCall =
  | { readonly kind: 'join'; readonly requestId: RequestId; readonly oldEvents: OldEvents }
  | { readonly kind: 'reconnect' }
  | { readonly kind: 'leave' };

export class Serf implements Machine<SerfInput, SerfEffect> {
  readonly awaitsResponseFrom: Swim['awaitsResponseFrom'] = (peer) => this.#swim.awaitsResponseFrom(peer);
  readonly #config: SerfConfig;
  readonly #random: Random;
  readonly #hasFoundCluster: () => boolean;
  readonly #swim: Swim;
  readonly #memberRecords: MemberRecords;
  readonly #mergePolicy: MergePolicy;
  readonly #senderFilter: SenderFilter | undefined;
  readonly #keys: KeyQueryHandler;
  readonly #receivedQueries: QueryHandler;
  readonly #userEvents: UserEvents;
  readonly #ownQueries: PendingQueries;
  readonly #requests: GossipRequests;
  readonly #messageHandler: MessageHandler;
  readonly #tags: TagStore;
  readonly #broadcasts: Broadcasts;
  readonly #queueWatch: QueueWatch;
  /** The network coordinates, or undefined if they are disabled. */
  readonly #coordinates: Coordinates | undefined;
  readonly #leaveStages: LeaveStages;
  readonly #formerMembers: FormerMembers;
  readonly #conflicts: NameConflicts;
  readonly #calls: Map<RequestId, SwimCall> = new Map();
  #nextCallId = 1;
  /** SWIM's effects from this turn that have not been handled yet. */
  #swimEffects: SwimEffect[] = [];
  /** The caller's list of effects, which is valid during `step` and `tick`. */
  #out: SerfEffect[] = [];

  /** The keyring that encrypts gossip. */
  get keyring(): Keyring {
    return this.#swim.keyring;
  }

  constructor({
    config,
    random,
    mergeFilter,
    ownClaim,
    relations,
    hasFoundCluster = () => false,
    leaseMsOf,
  }: SerfOptions) {
    const problems = validateSerfConfig(config);
    assert(problems.length === 0, `the configuration must be valid: ${problems.join('; ')}`);
    this.#config = config;
    this.#random = random;
    this.#hasFoundCluster = hasFoundCluster;
    this.#coordinates = config.hasCoordinates ? new Coordinates(config.swim.name, random) : undefined;
    this.#tags = this.#createTagStore();
    this.#memberRecords = new MemberRecords(config, this.#tags, (event) => {
      if (event.kind === 'memberReaped') this.#coordinates?.forget(event.member.name);
      this.#notify(event);
    });
    const memberRecords = this.#memberRecords;
    const send: SendDirect = (to, message) => this.#swim.sendUserMessage(to, message, this.#swimEffects);
    this.#ownQueries = new PendingQueries({ config, memberRecords, random, send });
    this.#keys = new KeyQueryHandler({
      config,
      keyring: () => this.#swim.keyring,
      save: (save, keys) => this.#out.push({ kind: 'saveKeyring', save, keys }),
      notify: (event) => this.#notify(event),
    });
    this.#receivedQueries = new QueryHandler({
      config,
      memberRecords,
      random,
      keys: this.#keys,
      sendLater: send,
      respondToSelf: (response) => this.#ownQueries.onResponse(response),
      isClaimant: (name, address) => this.#conflicts.isClaimant(name, address),
      deliver: (event) => this.#notify(event),
      onTooCostly: () => this.#notify({ kind: 'filterTooCostly' }),
    });
    this.#userEvents = new UserEvents(config);
    this.#broadcasts = new Broadcasts(config, (bytes, options) => this.#swim.onBroadcast(bytes, options));
    this.#queueWatch = new QueueWatch({
      config,
      broadcasts: this.#broadcasts,
      memberCount: () => memberRecords.count,
      warn: (queue, depth, dropped) => this.#notify({ kind: 'queueDeep', queue, depth, dropped }),
    });
    this.#requests = new GossipRequests({
      queries: this.#receivedQueries,
      userEvents: this.#userEvents,
      pendingQueries: this.#ownQueries,
      broadcasts: this.#broadcasts,
      coordinates: this.#coordinates,
      selfName: config.swim.name,
      send,
      presentNames: () => [...memberRecords.records()].filter(isPresent).map(({ name }) => name),
      presentTags: () => [...memberRecords.records()].filter(isPresent).map(({ tags }) => tags),
      notify: (event) => this.#notify(event),
      reply: (requestId, outcome) => this.#reply(requestId, outcome),
    });
    this.#conflicts = new NameConflicts({
      config,
      address: () => this.#swim.self.address,
      random,
      ownClaim,
      onNameClaim: (claim) => relations?.onNameClaim(claim) ?? true,
      request: (to, request) => this.#swim.request(to, request, this.#swimEffects),
      refuteAbove: (incarnation) => this.#swim.refuteAbove(incarnation, this.#swimEffects),
      openQuery: (ownQuery, listener, now) => this.#requests.openQuery(ownQuery, listener, now),
      isForeign: (meta, name) => mergeFilter?.(decodeTags(meta) ?? new Map(), name) !== undefined,
      notify: (event) => this.#notify(event),
    });
    this.#leaveStages = new LeaveStages({
      config,
      memberRecords: this.#memberRecords,
      broadcasts: this.#broadcasts,
      reply: (requestId, outcome) => this.#reply(requestId, outcome),
      leaveGossip: ({ isDirect }, now) =>
        this.#stepSwim({ kind: 'leave', requestId: this.#expectReply({ kind: 'leave' }), isDirect }, now),
      send,
    });
    this.#formerMembers = new FormerMembers({
      config,
      memberRecords,
      random,
      leaveStage: () => this.#leaveStages.stage,
      dial: (address, now) => this.#join({ kind: 'reconnect' }, [address], now),
    });
    this.#messageHandler = this.#createMessageHandler();
    this.#swim = new Swim({
      config: config.swim,
      random,
      delegate: { ...this.#delegate(), ...(leaseMsOf && { leaseMsOf }) },
    });
    const held = (name: string): SwimMember | undefined => this.#swim.member(name);
    this.#senderFilter = relations && new SenderFilter({ relations, records: memberRecords, held });
    this.#mergePolicy = new MergePolicy({
      selfName: config.swim.name,
      mergeFilter,
      validatesNames: config.validatesNames,
      held,
    });
  }

  get name(): string {
    return this.#config.swim.name;
  }

  /** Whether this node is leaving or has left, in which case it no longer joins other nodes. */
  get isLeaving(): boolean {
    return this.#leaveStages.stage !== 'staying';
  }

  /** Whether a push/pull has set this node's Lamport clocks. */
  get hasMergedState(): boolean {
    return this.#messageHandler.hasMergedState;
  }

  readonly isSuspect = (name: string): boolean => this.#swim.member(name)?.state === 'suspect';
  /**
   * Returns all members of any status, including this node after `start`. The array is cached until something changes.
   */
  members(): readonly Member[] {
    return this.#memberRecords.list();
  }

  member(name: string): Member | undefined {
    const record = this.#memberRecords.get(name);
    return record === undefined ? undefined : this.#memberRecords.view(record);
  }

  /** Returns the time of the last packet received directly from this member, or undefined if there has been none. */
  lastHeard(name: string): MonotonicMs | undefined {
    const at = this.#memberRecords.get(name)?.heardAt;
    return at === undefined || at === Number.NEGATIVE_INFINITY ? undefined : at;
  }

  missesPings(name: string): boolean {
    return this.#swim.missesPings(name);
  }

  hasLeftUnseen(name: string): boolean {
    return this.#memberRecords.hasLeftUnseen(name);
  }

  /** Returns the time at which the member most recently joined or rejoined, or undefined if it is unknown or gone. */
  knownSince(name: string): MonotonicMs | undefined {
    const record = this.#memberRecords.get(name);
    return record !== undefined && isPresent(record) ? record.presentSince : undefined;
  }

  get stats(): Readonly<SerfStats> {
    return {
      membersFailed: this.#memberRecords.withStatus('failed').length,
      membersLeft: this.#memberRecords.withStatus('left').length,
      memberClock: this.#memberRecords.clock.time,
      eventClock: this.#userEvents.clock.time,
      queryClock: this.#receivedQueries.clock.time,
      ...this.#broadcasts.queued,
      broadcastsPruned: this.#broadcasts.pruned,
      coordinate: this.#coordinates?.stats,
      tags: this.#tags.stats,
    };
  }

  /** Returns an error message if this node cannot use these tags, or undefined if it can. */
  checkTags(tags: ReadonlyMap<string, string>): string | undefined {
    return checkTags(tags, this.#config.tagsBytesMax);
  }

  /**
   * Whether another process may be using this node's name. This is true while it is unknown whether that process is
   * alive, and once this process has lost the conflict and must stop.
   */
  get isNameInDoubt(): boolean {
    return this.#conflicts.exchange.isInDoubt;
  }

  get swimStats(): Readonly<SwimStats> {
    return this.#swim.stats;
  }

  step(input: SerfInput, now: MonotonicMs, effects: SerfEffect[]): void {
    this.#out = effects;
    this.#onInput(input, now);
    this.#handleSwimEffects(now);
  }

  tick(now: MonotonicMs, effects: SerfEffect[]): void {
    this.#out = effects;
    this.#formerMembers.tick(now);
    this.#leaveStages.tick(now);
    this.#ownQueries.tick(now);
    this.#queueWatch.tick(now);
    this.#conflicts.exchange.tick(now);
    this.#swim.tick(now, this.#swimEffects);
    this.#handleSwimEffects(now);
  }

  nextDeadline(): MonotonicMs {
    const { exchange } = this.#conflicts;
    const gossip = [this.#queueWatch, this.#tags, exchange, this.#swim];
    const parts = [this.#formerMembers, this.#leaveStages, this.#ownQueries, ...gossip];
    return Math.min(...parts.map((part) => part.nextDeadline()));
  }

  check(): void {
    this.#swim.check();
    this.#memberRecords.check();
    this.#receivedQueries.check();
    this.#tags.check();
    this.#keys.check();
    this.#userEvents.check();
    this.#ownQueries.check();
    this.#broadcasts.check();
    this.#conflicts.exchange.check();
    this.#coordinates?.check((name) => this.#memberRecords.get(name) !== undefined);
    assert(this.#swimEffects.length === 0, 'every SWIM effect must be handled');
    this.#memberRecords.checkPresence(this.#swim.members());
  }

  #onInput(input: SerfInput, now: MonotonicMs): void {
    switch (input.kind) {
      case 'start':
        this.#queueWatch.start(now);
        this.#messageHandler.restore(input.times);
        this.#formerMembers.start(now);
        this.#stepSwim({ kind: 'start', meta: this.#tags.setOwn(input.tags) }, now);
        break;
      case 'setTags':
        this.#setTags(input, now);
        break;
      case 'datagram':
        this.#memberRecords.heardFrom(input.from, now);
        this.#stepSwim(input, now);
        break;
      case 'streamAccepted':
      case 'streamOpened':
      case 'streamBytes':
      case 'streamClosed':
      case 'portTried':
      case 'silence':
        this.#stepSwim(input, now);
        break;
      case 'join':
        if (this.isLeaving) this.#reply(input.requestId, { kind: 'refused', reason: 'this node is leaving' });
        else {
          const { requestId, replay = false } = input;
          const skip = this.#hasFoundCluster() ? 'skipIfStranger' : 'skip';
          this.#join({ kind: 'join', requestId, oldEvents: replay ? 'deliver' : skip }, input.addresses, now);
        }
        break;
      case 'leave':
        this.#leaveStages.leave(input.requestId, now);
        break;
      case 'reviewMembers':
        this.#senderFilter?.review();
        break;
      case 'keyringSaved':
        this.#keys.onSaved(input.save, input.error);
        break;
      case 'forceLeave':
        this.#leaveStages.forceLeave(input, now);
        break;
      case 'userEvent':
      case 'query':
      case 'closeQuery':
      case 'respond':
      case 'keys':
      case 'roundTrip':
      case 'coordinate':
        this.#requests.onRequest(input, now);
        break;
      default:
        unreachable(input);
    }
  }

  #setTags({ tags, advertise, isUrgent }: Extract<SerfInput, { kind: 'setTags' }>, now: MonotonicMs): void {
    const meta = this.#tags.setOwn(tags);
    this.#stepSwim(
      { kind: 'setMeta', meta, ...(advertise && { advertise }), ...(isUrgent && { isDirect: true }) },
      now,
    );
  }

  #stepSwim(input: SwimInput, now: MonotonicMs): void {
    this.#swim.step(input, now, this.#swimEffects);
  }

  #createTagStore(): TagStore {
    const { swim, tagsBytesMax: bytesMax, tagsHeldBytesMax: heldBytesMax } = this.#config;
    return new TagStore({
      selfName: swim.name,
      bytesMax,
      heldBytesMax,
      random: this.#random,
      timeoutMs: swim.tcpTimeoutMs,
      sources: (node) => tagSources(this.#memberRecords, node, swim.name),
      request: (to, request) => this.#swim.request(to, request, this.#swimEffects),
      changed: (node) => this.#memberRecords.onTags(node),
      notify: (event) => this.#notify(event),
    });
  }

  #createMessageHandler(): MessageHandler {
    return new MessageHandler({
      selfName: this.name,
      memberRecords: this.#memberRecords,
      queries: this.#receivedQueries,
      userEvents: this.#userEvents,
      pendingQueries: this.#ownQueries,
      broadcasts: this.#broadcasts,
      isStaying: () => this.#leaveStages.stage === 'staying',
      deliverEvent: (event) => this.#requests.deliverEvent(event),
      reportTooOld: (buffer) => this.#notify({ kind: 'tooOld', buffer }),
    });
  }

  #delegate(): SwimDelegate {
    return {
      onEvent: (event, now) => this.#onSwimEvent(event, now),
      onUserMessage: (bytes, from, now, effects) => {
        const send: SendDirect = (to, message) => this.#swim.sendUserMessage(to, message, effects);
        const isUsed = this.#messageHandler.onMessage(bytes, now, send);
        if (!isUsed) this.#notify({ kind: 'dropped', reason: 'serf message', from });
      },
      respondToRequest: (bytes, _from, now) =>
        this.#tags.respond(bytes, now) ?? this.#conflicts.exchange.respond(bytes, now),
      localState: () => this.#messageHandler.localState(),
      mergeRemoteState: (bytes, isJoin, now) => {
        const isUsed = this.#messageHandler.onRemoteState(bytes, isJoin ? this.#oldEventsOfJoins() : 'deliver', now);
        if (!isUsed) this.#notify({ kind: 'dropped', reason: 'serf push/pull state', from: undefined });
      },
      hasBroadcasts: () => this.#broadcasts.size > 0,
      takeBroadcasts: (overheadBytes, bytesMax) =>
        this.#broadcasts.take(overheadBytes, bytesMax, this.#memberRecords.count),
      // Serf agents also send an empty payload if coordinates are disabled.
      ackPayload: () => this.#coordinates?.payload ?? EMPTY_BYTES,
      onAckPayload: (node, payload, roundTripMs) => {
        // The member may have been erased since the ping.
        if (this.#memberRecords.get(node) !== undefined) this.#coordinates?.onAck(node, payload, roundTripMs);
      },
      refuseMerge: (claims) => this.#mergePolicy.refuseMerge(claims),
      refuseAlive: (claim) => this.#senderFilter?.refuseAlive(claim) ?? this.#mergePolicy.refuseAlive(claim),
      filterState: (claims, dialed) => this.#senderFilter?.filterState(claims, dialed) ?? claims,
      isIgnored: (address) => this.#senderFilter?.isIgnored(address) === true,
      mayReclaim: (held, claim) => this.#mergePolicy.mayReclaim(held, claim),
      mayReplaceSilent: (held, claim) => mayTakeOverName(held.meta, claim.meta),
      isFunknode: (name) => isFunknode(this.#memberRecords.get(name)),
    };
  }

  /** SWIM does not report which join a state belongs to, so the strictest rule among the pending joins applies. */
  #oldEventsOfJoins(): OldEvents {
    const rules = [...this.#calls.values()].flatMap((call) => (call.kind === 'join' ? [call.oldEvents] : []));
    return (['skip', 'skipIfStranger'] as const).find((rule) => rules.includes(rule)) ?? 'deliver';
  }

  /** Forwards SWIM's effects and handles its replies, which may produce further effects. */
  #handleSwimEffects(now: MonotonicMs): void {
    if (this.#senderFilter?.evictions.size) this.#evict(this.#senderFilter.evictions, now);
    for (;;) {
      this.#leaveStages.settle(now);
      if (this.#leaveStages.stage !== 'gone') this.#tags.pump(now);
      if (this.#swimEffects.length === 0) {
        this.#conflicts.exchange.settle();
        return;
      }
      const effects = this.#swimEffects;
      this.#swimEffects = [];
      for (const effect of effects) {
        if (effect.kind === 'reply') this.#onSwimReply(effect.requestId, effect.outcome, now);
        else this.#out.push(effect);
      }
    }
  }

  #evict(nodes: Set<string>, now: MonotonicMs): void {
    nodes.delete(this.name);
    for (const node of nodes) {
      this.#stepSwim({ kind: 'evict', node }, now);
      this.#memberRecords.forget(node);
    }
    nodes.clear();
  }

  #onSwimReply(id: RequestId, outcome: SwimOutcome, now: MonotonicMs): void {
    const call = this.#calls.get(id);
    assert(call !== undefined, 'a SWIM reply must belong to a request');
    this.#calls.delete(id);
    switch (call.kind) {
      case 'join':
        this.#onJoined(call.requestId, outcome, now);
        break;
      case 'leave':
        this.#leaveStages.onGossipLeft(now);
        break;
      case 'reconnect':
        break;
      default:
        unreachable(call);
    }
  }

  #onJoined(requestId: RequestId, outcome: SwimOutcome, now: MonotonicMs): void {
    assert(outcome.kind !== 'left', 'a join request must not return the result of a leave request');
    const hasJoinedAny = outcome.kind === 'joined' && outcome.count > 0;
    if (hasJoinedAny && !this.isLeaving) this.#messageHandler.announceJoin(now);
    this.#reply(requestId, outcome);
  }

  #onSwimEvent(event: SwimEvent, now: MonotonicMs): void {
    switch (event.kind) {
      case 'memberJoined':
        this.#memberRecords.onJoined(event.member, now);
        break;
      case 'memberUpdated':
        this.#memberRecords.onUpdated(event.member);
        break;
      case 'memberLeft':
        this.#memberRecords.onGone(event.member.name, event.member.state === 'left', now);
        break;
      case 'nameConflict':
      case 'nameShared':
      case 'nameTaken':
      case 'nameFree':
        if (!this.isLeaving) this.#conflicts.onEvent(event, now);
        break;
      case 'mergeRefused':
        this.#notify({ kind: 'mergeRefused', reason: event.reason });
        break;
      case 'dropped':
        this.#notify({ kind: 'dropped', reason: event.reason, from: event.from });
        break;
      // These events only affect SWIM's statistics.
      case 'memberSuspected':
      case 'memberRefuted':
      case 'memberRemoved':
      case 'refuted':
      case 'pushPullFailed':
      case 'datagramsBlocked':
        break;
      default:
        unreachable(event);
    }
  }

  #join(call: SwimCall, addresses: readonly Endpoint[], now: MonotonicMs): void {
    this.#stepSwim({ kind: 'join', requestId: this.#expectReply(call), addresses }, now);
  }

  #notify(event: SerfEvent): void {
    this.#out.push({ kind: 'notify', event });
  }

  #reply(requestId: RequestId, outcome: SerfOutcome): void {
    this.#out.push({ kind: 'reply', requestId, outcome });
  }

  #expectReply(call: SwimCall): RequestId {
    const id = this.#nextCallId as RequestId;
    this.#nextCallId += 1;
    this.#calls.set(id, call);
    return id;
  }
}
