/**
 * Gossip-based failure detection and membership, implemented as a pure state machine. It implements SWIM with
 * Lifeguard, and is compatible with memberlist.
 *
 * Its inputs are packets, streams, joins and leaves (`SwimInput`). Its outputs are packets and streams (`SwimEffect`),
 * and events for the layer above (`SwimDelegate`).
 *
 * One member is pinged in every probe interval. If there is no ack, the member is pinged through other members and over
 * TCP, then suspected, and finally declared dead unless it refutes in time (prober, suspicion). Membership updates are
 * piggybacked on all of these packets, and are also sent at once and on each gossip tick (gossip-rounds, broadcast-queue).
 * Periodically, two nodes exchange their full state (push-pull). Start reading at `member-updates.ts`, which defines the member
 * states.
 *
 * For SWIM, see Das, Gupta and Motivala, DSN 2002. For Lifeguard, see Dadgar, Phillips and Currey, 2017. For the wire
 * format, see serf-wire.md sections 1 to 12.
 *
 * A process that was paused, for example by its container or a long garbage collection, must not suspect other members
 * because of packets that it has not read yet. If a turn is late by more than `stallMs`, all probes and suspicions are
 * therefore extended by that time, and the local health worsens instead. The runtime delivers the data that is queued
 * in the sockets before it calls `tick`.
 */
import { EMPTY_BYTES } from '../../base/bytes.ts';
import { assert, unreachable } from '../../base/assert.ts';
import type { Machine, MonotonicMs } from '../../base/machine.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import type { RequestId } from '../../model/ids.ts';
import type { SwimStats } from '../../model/node/node-stats.ts';
import { encodeDead, encodeUser } from '../../wire/memberlist/messages.ts';
import type { Alive, DatagramMessage, Dead, Suspect } from '../../wire/memberlist/messages.ts';
import { decodePacket } from '../../wire/memberlist/packet.ts';
import { encodeStreamUser, type StreamMessage } from '../../wire/memberlist/stream.ts';
import { PingResponder } from './ping-responder.ts';
import type { BroadcastOptions } from './broadcast-queue.ts';
import { isPresent } from './claim.ts';
import { validateSwimConfig } from './config.ts';
import { SwimContext } from './context.ts';
import type { SwimOptions } from './context.ts';
import type { Keyring } from './keyring.ts';
import { toSwimMember } from './member-table.ts';
import { MemberUpdates } from './member-updates.ts';
import type { Accusation } from './member-updates.ts';
import type { SwimClaim, SwimEffect, SwimInput, SwimMember, SwimRequest } from './messages.ts';
import { AddressConflicts } from './address-conflicts.ts';
import { GossipRounds } from './gossip-rounds.ts';
import { Neighbors } from './neighbors.ts';
import { Outbox } from './outbox.ts';
import { Prober } from './prober.ts';
import { PushPulls } from './push-pull.ts';
import { Refusals } from './refusals.ts';
import { SilenceChecks } from './silence-checks.ts';
import { Streams } from './streams.ts';
import { Tombstones } from './tombstones.ts';

export { BroadcastQueue } from './broadcast-queue.ts';
export type { BroadcastOptions } from './broadcast-queue.ts';
export type { SwimOptions } from './context.ts';
export { type GossipChecks, Keyring } from './keyring.ts';

export class Swim implements Machine<SwimInput, SwimEffect> {
  readonly #context: SwimContext;
  readonly #memberUpdates: MemberUpdates;
  readonly #outbox: Outbox;
  readonly #addressConflicts: AddressConflicts;
  readonly #tombstones: Tombstones;
  readonly #streams: Streams;
  readonly #prober: Prober;
  readonly #pingResponder: PingResponder;
  readonly #pushPulls: PushPulls;
  readonly #refusals: Refusals;
  readonly #neighbors: Neighbors;
  readonly #silences: SilenceChecks;
  readonly #rounds: GossipRounds;
  #isStarted = false;
  /** The pending leave requests, and their deadline. */
  #leaves: RequestId[] = [];
  #leaveUntil: MonotonicMs = Number.POSITIVE_INFINITY;

  constructor(options: SwimOptions) {
    const problems = validateSwimConfig(options.config);
    assert(problems.length === 0, `the configuration must be valid: ${problems.join('; ')}`);
    this.#context = new SwimContext(options);
    this.#outbox = new Outbox(this.#context);
    this.#addressConflicts = new AddressConflicts(this.#context, this.#outbox);
    this.#streams = new Streams(this.#context);
    this.#tombstones = new Tombstones(this.#context, {
      outbox: this.#outbox,
      streams: this.#streams,
      admit: (claim, from) => this.#memberUpdates.onAlive(claim, from),
    });
    this.#memberUpdates = new MemberUpdates(this.#context, {
      outbox: this.#outbox,
      checks: this.#addressConflicts,
      tombstones: this.#tombstones,
    });
    this.#rounds = new GossipRounds(this.#context, this.#outbox);
    this.#silences = new SilenceChecks(this.#context, this.#outbox, this.#streams, this.#memberUpdates);
    this.#pingResponder = new PingResponder(this.#context, this.#outbox);
    this.#refusals = new Refusals(this.#context, {
      memberUpdates: this.#memberUpdates,
      checks: this.#addressConflicts,
      outbox: this.#outbox,
    });
    this.#neighbors = new Neighbors(this.#context, this.#streams, this.#refusals);
    this.#pushPulls = new PushPulls(this.#context, {
      memberUpdates: this.#memberUpdates,
      outbox: this.#outbox,
      streams: this.#streams,
      neighbors: this.#neighbors,
    });
    this.#streams.serve(this.#pushPulls);
    this.#prober = new Prober(this.#context, {
      memberUpdates: this.#memberUpdates,
      outbox: this.#outbox,
      streams: this.#streams,
      refusals: this.#refusals,
    });
  }

  get stats(): Readonly<SwimStats> {
    const { awareness, keyring, queue, roundTrips, stats, table } = this.#context;
    stats.membersAlive = table.count('alive');
    stats.membersSuspect = table.count('suspect');
    stats.membersDead = table.count('dead');
    stats.membersLeft = table.count('left');
    stats.healthScore = awareness.score;
    stats.broadcastsQueued = queue.size;
    stats.encryptionKeys = keyring.keys.length;
    stats.roundTrips = { sum: roundTrips.sum, count: roundTrips.count, buckets: roundTrips.buckets };
    return stats;
  }

  /**
   * The number of members in the table, in any state and including this node. This is `n` in the protocol's formulas.
   */
  get memberCount(): number {
    return this.#context.table.size;
  }

  /** Returns true if the member has recently responded to pings only through other members or TCP. */
  missesPings(name: string): boolean {
    const row = this.#context.table.get(name);
    return row !== undefined && this.#prober.missed.includes(row);
  }

  get isLeaving(): boolean {
    return this.#context.isLeaving;
  }

  /** The keyring. The layer above may modify it, and changes take effect with the next packet. */
  get keyring(): Keyring {
    return this.#context.keyring;
  }

  /** This node's own entry in the member table. It is available after `start`. */
  get self(): SwimMember {
    return toSwimMember(this.#memberUpdates.self);
  }

  member(name: string): SwimMember | undefined {
    const row = this.#context.table.get(name);
    return row === undefined ? undefined : toSwimMember(row);
  }

  members(): SwimMember[] {
    return Array.from(this.#context.table.rows(), toSwimMember);
  }

  /**
   * Sends a user message directly and unreliably, without piggybacked updates. The layer above may call this from
   * inside hooks.
   */
  sendUserMessage(to: Endpoint, bytes: Uint8Array, effects: SwimEffect[]): void {
    const { effects: outer } = this.#context;
    this.#context.effects = effects;
    this.#outbox.send(to, encodeUser(bytes));
    this.#context.effects = outer;
  }

  /**
   * Sends a request to a member on a dedicated stream, which the peer handles in `respondToRequest`. The layer above may
   * call this from inside hooks. `client` is called exactly once, in a later turn.
   */
  request(
    to: Endpoint,
    { bytes, deadline, renewsDeadline = false, responseBytesMax, client }: SwimRequest,
    effects: SwimEffect[],
  ): void {
    const { effects: outer } = this.#context;
    this.#context.effects = effects;
    const onFailed = (reason: string): void => client.onFailed(reason, this.#context.now);
    const onMessage = (message: StreamMessage): void => {
      if (message.kind === 'user') client.onResponse(message.bytes, this.#context.now);
      else
        onFailed(
          message.kind === 'err' ? `the peer refused: ${message.error}` : 'the peer sent an unexpected response',
        );
    };
    const options = { client: { onMessage, onFailed }, deadline, renewsDeadline, bytesMax: responseBytesMax };
    this.#streams.open(to, encodeStreamUser(bytes), options);
    this.#context.effects = outer;
  }

  /** Reports that the layer above has queued a broadcast. */
  onBroadcast(bytes: Uint8Array, { isOwn = false }: BroadcastOptions): void {
    this.#context.onNews(isOwn ? encodeUser(bytes) : bytes, { isOwn });
  }

  /** Returns true if the process at `peer` has accepted a stream from this node but has not responded yet. */
  awaitsResponseFrom(peer: Endpoint): boolean {
    return this.#streams.awaitsResponseFrom(peer);
  }

  /** See {@link MemberUpdates.refuteAbove}. */
  refuteAbove(incarnation: number, effects: SwimEffect[]): void {
    const { effects: outer } = this.#context;
    this.#context.effects = effects;
    this.#memberUpdates.refuteAbove(incarnation);
    this.#context.effects = outer;
  }

  step(input: SwimInput, now: MonotonicMs, effects: SwimEffect[]): void {
    this.#enter(now, effects);
    if (!this.#isStarted && input.kind !== 'start') {
      this.#refuseEarly(input);
      return;
    }
    switch (input.kind) {
      case 'start':
        this.#start(input.meta);
        break;
      case 'datagram':
        this.#onDatagram(input.bytes, input.from);
        break;
      case 'streamAccepted':
        this.#streams.onAccepted(input.stream, input.from);
        break;
      case 'streamOpened':
        this.#streams.onOpened(input.stream);
        break;
      case 'streamBytes':
        this.#streams.onBytes(input.stream, input.bytes);
        break;
      case 'streamClosed':
        this.#streams.onClosed(input.stream, input.error);
        break;
      case 'join':
        this.#pushPulls.join(input.requestId, input.addresses);
        break;
      case 'setMeta':
        if (input.advertise !== undefined)
          this.#context.config = { ...this.#context.config, advertise: input.advertise };
        this.#memberUpdates.announceSelf(input.meta);
        if (input.isDirect === true) this.#memberUpdates.sendSelfDirectly();
        break;
      case 'leave':
        this.#leave(input.requestId);
        if (input.isDirect === true) this.#sendLeaveDirectly();
        break;
      case 'portTried':
        this.#refusals.onPortTried(input.sequence, input.isRefused);
        break;
      case 'evict':
        this.#memberUpdates.evict(input.node);
        break;
      case 'silence':
        if (input.until === undefined) this.#silences.end(input.node);
        else this.#silences.begin(input.node, input.until);
        break;
      default:
        unreachable(input);
    }
    this.#neighbors.settle();
  }

  tick(now: MonotonicMs, effects: SwimEffect[]): void {
    this.#enter(now, effects);
    if (!this.#isStarted) return;
    this.#streams.tick();
    this.#pingResponder.tick();
    this.#addressConflicts.tick();
    this.#tombstones.tick();
    this.#refusals.tick();
    this.#silences.tick();
    this.#prober.tick();
    this.#memberUpdates.tick();
    this.#pushPulls.tick();
    this.#rounds.tick();
    // Finish the leave if no other member remains, so that nodes that stop together do not wait for each other.
    if (this.#leaves.length > 0 && this.#context.table.presentCount === 0) this.#endLeave(true);
    if (this.#leaveUntil <= now) this.#endLeave(false);
    this.#neighbors.settle();
  }

  nextDeadline(): MonotonicMs {
    return Math.min(this.#rounds.nextDeadline(), this.#earliestDeadline());
  }

  check(): void {
    this.#context.table.check();
    this.#context.queue.check();
    this.#streams.check();
    this.#pingResponder.check();
    this.#addressConflicts.check();
    this.#tombstones.check();
    this.#refusals.check();
    this.#silences.check();
    this.#neighbors.check();
    this.#prober.check();
    if (this.#isStarted) this.#memberUpdates.check();
    this.#pushPulls.check();
    assert(this.#leaves.length === 0 || this.#context.isLeaving, 'only a leaving node may have leave requests');
  }

  /**
   * Returns the deadline that is used to detect a late turn. Gossip ticks are excluded, because a late gossip tick is
   * harmless.
   */
  #earliestDeadline(): MonotonicMs {
    return Math.min(
      this.#streams.nextDeadline(),
      this.#pingResponder.nextDeadline(),
      this.#addressConflicts.nextDeadline(),
      this.#tombstones.nextDeadline(),
      this.#refusals.nextDeadline(),
      this.#silences.nextDeadline(),
      this.#prober.nextDeadline(),
      this.#memberUpdates.nextDeadline(),
      this.#pushPulls.nextDeadline(),
      this.#leaveUntil,
    );
  }

  #enter(now: MonotonicMs, effects: SwimEffect[]): void {
    // Also compare with the time of the last turn, so that a pause is counted only once when several inputs follow it.
    const lateMs = now - Math.max(this.#earliestDeadline(), this.#context.now);
    this.#context.now = now;
    this.#context.effects = effects;
    if (lateMs <= this.#context.config.stallMs) return;
    this.#memberUpdates.postpone(lateMs);
    this.#prober.postpone(lateMs);
    this.#silences.postpone(lateMs);
    this.#pingResponder.postpone(lateMs);
    this.#addressConflicts.postpone(lateMs);
    this.#tombstones.postpone(lateMs);
    this.#streams.postpone(lateMs);
    if (lateMs >= this.#context.config.probeTimeoutMs) this.#context.awareness.apply(1);
  }

  #start(meta: Uint8Array): void {
    assert(!this.#isStarted, 'a node must start only once');
    this.#isStarted = true;
    this.#memberUpdates.announceSelf(meta);
    this.#prober.start();
    this.#pushPulls.start();
  }

  /** Ignores packets and streams that arrive before `start`. Peers will retry them. */
  #refuseEarly(input: Exclude<SwimInput, { readonly kind: 'start' }>): void {
    const { effects } = this.#context;
    if (input.kind === 'streamAccepted') effects.push({ kind: 'closeStream', stream: input.stream });
    if (input.kind !== 'join' && input.kind !== 'leave') return;
    const outcome = { kind: 'refused', reason: 'gossip has not started yet' } as const;
    effects.push({ kind: 'reply', requestId: input.requestId, outcome });
  }

  #onDatagram(bytes: Uint8Array, from: Endpoint): void {
    const { stats } = this.#context;
    stats.packetsReceived += 1;
    stats.bytesReceived += bytes.length;
    if (!this.#context.allows(from.host)) {
      this.#context.drop('networkNotAllowed', from);
      return;
    }
    if (this.#context.delegate.isIgnored?.(from) === true) return;
    const { messages, failures } = decodePacket(bytes, this.#context.guard);
    for (const message of messages) this.#onMessage(message, from);
    for (const failure of failures) this.#context.drop(failure.reason, from);
    if (messages.length === 0) return;
    this.#memberUpdates.onContact(from);
    this.#silences.onContact(from);
  }

  #onMessage(message: DatagramMessage, from: Endpoint): void {
    switch (message.kind) {
      case 'ping':
        this.#pingResponder.onPing(message, from);
        break;
      case 'indirectPing':
        if (this.#pingResponder.onIndirectPing(message, from) && message.isRefused === true)
          this.#refusals.confirm(message.node);
        break;
      case 'ack':
        // Late acks are normal, including acks for indirect pings whose requester has already been sent a nack.
        if (this.#prober.onAck(message) || this.#addressConflicts.onAck(message.sequence)) return;
        if (this.#tombstones.onAck(message.sequence) || this.#refusals.onAck(message.sequence)) return;
        if (!this.#silences.onAck(message.sequence)) this.#pingResponder.onAck(message.sequence);
        return;
      case 'nack':
        if (!this.#prober.onNack(message.sequence)) this.#silences.onNack(message.sequence);
        return;
      case 'suspect':
        this.#memberUpdates.onSuspect(toAccusation(message), from);
        break;
      case 'dead':
        this.#memberUpdates.onDead(toAccusation(message), from);
        break;
      case 'alive':
        this.#memberUpdates.onAlive(aliveClaim(message), from);
        break;
      case 'user':
        this.#context.delegate.onUserMessage(message.bytes, from, this.#context.now, this.#context.effects);
    }
  }

  /** Starts leaving the cluster (serf-wire.md 11.2). */
  #leave(requestId: RequestId): void {
    const { config, now, table } = this.#context;
    this.#leaves.push(requestId);
    if (this.#context.isLeaving) {
      if (this.#leaveUntil === Number.POSITIVE_INFINITY) this.#endLeave(true);
      return;
    }
    this.#context.isLeaving = true;
    this.#leaveUntil = now + config.leaveTimeoutMs;
    const accusation = { node: config.name, incarnation: this.#memberUpdates.incarnation, from: config.name };
    // The broadcast also counts as complete if a newer update about this node has replaced it.
    this.#memberUpdates.onDead(accusation, undefined, () => this.#endLeave(true));
    if (table.presentCount === 0) this.#endLeave(true);
  }

  #sendLeaveDirectly(): void {
    const { config, table } = this.#context;
    const { incarnation } = this.#memberUpdates;
    const message = encodeDead({ kind: 'dead', node: config.name, incarnation, from: config.name });
    for (const row of table.rows()) if (isPresent(row.state)) this.#outbox.send(row.endpoint, message);
    this.#endLeave(true);
  }

  #endLeave(complete: boolean): void {
    const waiting = this.#leaves;
    this.#leaves = [];
    this.#leaveUntil = Number.POSITIVE_INFINITY;
    for (const requestId of waiting) {
      this.#context.effects.push({ kind: 'reply', requestId, outcome: { kind: 'left', complete } });
    }
  }
}

function toAccusation(message: Suspect | Dead): Accusation {
  return { node: message.node, incarnation: message.incarnation, from: message.from };
}

/** Copies an alive claim out of the packet buffer, because member table entries outlive the packet. */
function aliveClaim(message: Alive): SwimClaim {
  return {
    name: message.node,
    addressBytes: message.address?.slice() ?? EMPTY_BYTES,
    port: message.port,
    meta: message.meta?.slice() ?? EMPTY_BYTES,
    versions: message.versions?.slice() ?? EMPTY_BYTES,
    incarnation: message.incarnation,
    state: 'alive',
  };
}
