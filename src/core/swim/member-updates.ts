/**
 * Applies membership updates to the table: alive, suspect and dead messages, and a peer's whole member list. It follows
 * serf-wire.md section 8 rule by rule.
 *
 * ```
 * (unknown) --alive--> alive --suspect--> suspect --timeout, dead--> dead --alive, higher incarnation--> alive
 *                        |                   |--alive, higher incarnation--> alive
 *                        '-------dead--------'--> dead, or left if the message is from the member itself
 * ```
 *
 * Invariants:
 *
 * - A row has a suspicion with a deadline if and only if it is suspect.
 * - A row's incarnation never decreases, unless another address takes over the name.
 * - This node is always alive in its own table until it leaves.
 */
import { assert, present } from '../../base/assert.ts';
import { equalBytes } from '../../base/bytes.ts';
import { DeadlineHeap } from '../../base/deadline-heap.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';
import { parseIpAddress } from '../../wire/memberlist/address.ts';
import { encodeAlive, encodeDead, encodeSuspect } from '../../wire/memberlist/messages.ts';
import { isAddressIn } from '../../wire/memberlist/network.ts';
import { INCARNATION_LIMIT, validateClaim, isValidMemberName, isPresent, sameAddress, supersedes } from './claim.ts';
import { META_BYTES_MAX, OUR_VERSIONS } from './config.ts';
import type { SwimContext } from './context.ts';
import { endpointFromBytes, toSwimMember } from './member-table.ts';
import type { Row } from './member-table.ts';
import type { SwimClaim } from './messages.ts';
import type { Outbox } from './outbox.ts';
import type { AddressConflicts } from './address-conflicts.ts';
import { Suspicion, suspicionSpan } from './suspicion.ts';
import type { Tombstones } from './tombstones.ts';

/**
 * The minimum interval between direct refutations, so that circulating stale suspicions do not each trigger a response.
 */
const REFUTE_INTERVAL_MS = 20;

/**
 * The number of times that a suspect is notified directly, one gossip interval apart, before it is declared dead. Its
 * refutation may not have reached this node, because under packet loss, gossip misses a few nodes until the next
 * push/pull. Lifeguard's buddy system (§IV-C) notifies the suspect with the next ping, which is too late in a large
 * cluster. At 30% packet loss, there is a 98% chance that at least one of six notices gets a response.
 */
const SUSPECT_NOTICES = 6;

/** In clusters with more members than this, urgent metadata changes are spread only by gossip. */
const DIRECT_MEMBERS_MAX = 256;

/** A suspect or dead message. */
export interface Accusation {
  readonly node: string;
  readonly incarnation: number;
  readonly from: string;
}

export interface MemberUpdatesDependencies {
  readonly outbox: Outbox;
  readonly checks: AddressConflicts;
  readonly tombstones: Tombstones;
}

export class MemberUpdates {
  readonly #context: SwimContext;
  readonly #outbox: Outbox;
  readonly #checks: AddressConflicts;
  readonly #tombstones: Tombstones;
  readonly #suspicions: DeadlineHeap<string> = new DeadlineHeap();
  /** For each suspect, the time at which to send it the next notice. */
  readonly #notices: DeadlineHeap<string> = new DeadlineHeap();
  #incarnation = 0;
  /** The time at which this node last sent a refutation directly to another node. */
  #refutedAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  /** The incarnations at the last `check`, which verifies that they never decrease. */
  readonly #checkedIncarnations: WeakMap<Row, number> = new WeakMap();

  constructor(context: SwimContext, { outbox, checks, tombstones }: MemberUpdatesDependencies) {
    this.#context = context;
    this.#outbox = outbox;
    this.#checks = checks;
    this.#tombstones = tombstones;
  }

  /** This node's incarnation. It starts at 1, because 0 is never accepted. */
  get incarnation(): number {
    return this.#incarnation;
  }

  get self(): Row {
    return present(
      this.#context.table.get(this.#context.config.name),
      'a started node must be in its own member table',
    );
  }

  /** Adds this node to the table, or updates its metadata or address, and increments its incarnation. */
  announceSelf(meta: Uint8Array): void {
    assert(meta.length <= META_BYTES_MAX, "this node's metadata must fit within memberlist's limit");
    if (this.#context.isLeaving) return;
    const { name, advertise, serfProtocol } = this.#context.config;
    this.#incarnation += 1;
    const addressBytes = present(parseIpAddress(advertise.host), 'the advertised host must be an IP address');
    const claim: SwimClaim = {
      name,
      addressBytes,
      port: advertise.port,
      meta: meta.slice(),
      versions: Uint8Array.from([...OUR_VERSIONS, serfProtocol]),
      incarnation: this.#incarnation,
      state: 'alive',
    };
    const held = this.#context.table.get(name);
    const hasMoved = held !== undefined && !sameAddress(held, claim);
    if (hasMoved) this.#context.table.setAddress(held, addressBytes, advertise.port);
    const isMetaNew = held !== undefined && !equalBytes(held.meta, claim.meta);
    const self = held ?? this.#context.table.insert(claim, this.#context.now);
    this.#adopt(self, claim);
    if (hasMoved && !isMetaNew) this.#context.emit({ kind: 'memberUpdated', member: toSwimMember(self) });
  }

  /**
   * Sends this node's metadata to every member, even if the budget for news is spent. If a message is lost, gossip
   * still delivers the update.
   */
  sendSelfDirectly(): void {
    const { table, isLeaving, ownNews } = this.#context;
    const others = [...table.rows()].filter((row) => isPresent(row.state) && !this.#context.isSelf(row.name));
    if (isLeaving || others.length > DIRECT_MEMBERS_MAX) return;
    ownNews.delete(this.self.name);
    this.#outbox.sendToAll(
      others.map(({ endpoint }) => endpoint),
      [aliveMessage(this.self)],
    );
  }

  /** Handles an alive claim (serf-wire.md 8.1). Port 0 means the default port. */
  onAlive(given: SwimClaim, from: Endpoint | undefined): void {
    const { config, delegate, table } = this.#context;
    const isSelf = this.#context.isSelf(given.name);
    if (isSelf && this.#context.isLeaving) return;
    const claim = given.port === 0 ? { ...given, port: config.defaultPort } : given;
    const fault = validateClaim(claim);
    if (fault !== undefined) {
      this.#context.drop(fault, from);
      return;
    }
    const { networksAllowed } = config;
    if (networksAllowed.length > 0 && !isAddressIn(claim.addressBytes, networksAllowed)) {
      this.#context.drop('networkNotAllowed', from);
      return;
    }
    const known = table.get(claim.name);
    // Most updates are stale. Filter them out before calling the delegate, which may have to decode the metadata.
    if (known !== undefined && sameAddress(known, claim) && isStale(claim, known, isSelf)) return;
    if (delegate.refuseAlive(claim) !== undefined) {
      this.#context.drop('refusedAlive', from);
      return;
    }
    if (known === undefined) {
      if (table.size >= config.membersMax) {
        this.#context.drop('tableFull', from);
        return;
      }
      if (this.#tombstones.holdsBack(claim, from)) return;
      this.#tombstones.forget(claim.name);
      this.#adopt(table.insert(claim, this.#context.now), claim);
      return;
    }
    if (!sameAddress(known, claim)) {
      this.#onOtherAddress(known, claim);
      return;
    }
    if (!isSelf) {
      this.#adopt(known, claim);
      return;
    }
    const isOurs = equalBytes(claim.meta, known.meta) && equalBytes(claim.versions, known.versions);
    if (claim.incarnation !== known.incarnation || !isOurs) this.#refute(claim.incarnation);
  }

  /** Handles a suspect message (serf-wire.md 8.2). */
  onSuspect(accusation: Accusation, from: Endpoint | undefined): void {
    const row = this.#accused(accusation, from);
    if (row === undefined) return;
    if (row.suspicion !== undefined) {
      if (!row.suspicion.confirm(accusation.from)) return;
      this.#setDeadline(row, row.suspicion);
      this.#context.queue.add(encodeSuspect({ kind: 'suspect', ...accusation }), { name: row.name });
      return;
    }
    if (!supersedes({ incarnation: accusation.incarnation, state: 'suspect' }, row)) return;
    if (this.#context.isSelf(row.name)) {
      this.#refute(accusation.incarnation);
      return;
    }
    const { config, delegate, now, queue, stats, table } = this.#context;
    queue.add(encodeSuspect({ kind: 'suspect', ...accusation }), { name: row.name });
    row.incarnation = accusation.incarnation;
    table.setState(row, 'suspect', now);
    const span = suspicionSpan(config, table.size);
    const minMs = Math.max(span.minMs, delegate.leaseMsOf?.(row.name) ?? 0);
    row.suspicion = new Suspicion(accusation.from, { ...span, minMs, maxMs: Math.max(span.maxMs, minMs) }, now);
    this.#setDeadline(row, row.suspicion);
    stats.suspicions += 1;
    this.#context.emit({ kind: 'memberSuspected', member: toSwimMember(row), by: accusation.from });
  }

  /**
   * Handles a dead message (serf-wire.md 8.3). `onSpread` is called when the broadcast of this node's own leave has
   * finished.
   */
  onDead(accusation: Accusation, from: Endpoint | undefined, onSpread?: () => void): void {
    const row = this.#accused(accusation, from);
    if (row === undefined) return;
    const isFromSelf = accusation.from === row.name;
    const state = isFromSelf ? 'left' : 'dead';
    if (!supersedes({ incarnation: accusation.incarnation, state }, row)) return;
    const isSelf = this.#context.isSelf(row.name);
    if (isSelf && !this.#context.isLeaving) {
      this.#refute(accusation.incarnation);
      return;
    }
    this.#endSuspicion(row);
    const options = { name: row.name, isOwn: from === undefined && !isSelf, ...(onSpread && { onFinished: onSpread }) };
    row.incarnation = accusation.incarnation;
    this.#context.table.setState(row, state, this.#context.now);
    this.#context.emit({ kind: 'memberLeft', member: toSwimMember(row) });
    this.#context.queue.add(encodeDead({ kind: 'dead', ...accusation }), options);
  }

  /**
   * Merges a peer's member list (serf-wire.md 8.5). If the peer considers a member dead, this node only starts its own
   * suspicion.
   */
  merge(claims: readonly SwimClaim[], from: Endpoint): void {
    const { config, table } = this.#context;
    let overflow = 0;
    for (const claim of claims) {
      const { name: node, incarnation } = claim;
      if (claim.state === 'left') this.onDead({ node, incarnation, from: node }, from);
      else if (claim.state !== 'alive') this.onSuspect({ node, incarnation, from: config.name }, from);
      else if (table.size >= config.membersMax && table.get(node) === undefined) overflow += 1;
      else this.onAlive(claim, from);
    }
    // Emit one event for the whole list, so that a million forged names do not cause a million events.
    if (overflow > 0) this.#context.drop('tableFull', from);
  }

  /**
   * Handles a datagram from `from`. If this node considers that member suspect, dead or left, the datagram shows that
   * it is alive, but only the member itself can refute the accusation. This node therefore sends it the accusation,
   * which it refutes immediately unless it is leaving. memberlist relies instead on gossip, which may miss this node,
   * and on the next push/pull.
   */
  onContact(from: Endpoint): void {
    const { config, isLeaving, now, table } = this.#context;
    const row = table.at(from);
    if (row === undefined || row.state === 'alive' || isLeaving) return;
    if (now - row.notifiedAt < config.gossipIntervalMs) return;
    row.notifiedAt = now;
    const accusation = { incarnation: row.incarnation, node: row.name, from: config.name };
    const isSuspect = row.state === 'suspect';
    const message = isSuspect
      ? encodeSuspect({ kind: 'suspect', ...accusation })
      : encodeDead({ kind: 'dead', ...accusation });
    this.#outbox.send(from, message);
  }

  /**
   * Raises this node's incarnation above the incarnation of a stale claim to its name, so that members that accepted
   * the stale claim switch to this node's.
   */
  refuteAbove(incarnation: number): void {
    if (!this.#context.isLeaving) this.#refute(incarnation);
  }

  /** Starts a suspicion on behalf of the prober. */
  suspect(node: string): void {
    const row = this.#context.table.get(node);
    if (row === undefined || this.#context.isSelf(node)) return;
    this.onSuspect({ node, incarnation: row.incarnation, from: this.#context.config.name }, undefined);
  }

  evict(node: string): void {
    const row = this.#context.table.get(node);
    if (row === undefined || !isPresent(row.state) || this.#context.isSelf(node)) return;
    this.#endSuspicion(row);
    this.#context.table.setState(row, 'dead', this.#context.now);
    this.#context.emit({ kind: 'memberLeft', member: toSwimMember(row) });
  }

  /**
   * Removes old dead rows after each pass through the probing order (serf-wire.md 8.7). As in newer versions of
   * memberlist, the same rule applies to members that have left.
   */
  sweep(): void {
    const { config, now, table } = this.#context;
    const gone = table.sweep((row) => {
      return !isPresent(row.state) && now - row.changedAt > config.gossipToTheDeadMs && !this.#context.isSelf(row.name);
    });
    for (const row of gone) {
      this.#tombstones.add(row);
      this.#context.emit({ kind: 'memberRemoved', member: toSwimMember(row) });
    }
  }

  tick(): void {
    const { config, now, table } = this.#context;
    for (let node = this.#notices.popDue(now); node !== undefined; node = this.#notices.popDue(now)) {
      this.#notifySuspect(present(table.get(node), 'a suspicion must refer to a known member'));
    }
    for (let node = this.#suspicions.popDue(now); node !== undefined; node = this.#suspicions.popDue(now)) {
      const row = present(table.get(node), 'a suspicion must refer to a known member');
      this.onDead({ node, incarnation: row.incarnation, from: config.name }, undefined);
    }
  }

  nextDeadline(): MonotonicMs {
    return Math.min(this.#suspicions.next(), this.#notices.next());
  }

  /** Extends the suspicions because this process was paused for `byMs` and could not receive refutations. */
  postpone(byMs: number): void {
    for (const row of this.#context.table.rows()) {
      if (row.suspicion === undefined) continue;
      row.suspicion.postpone(byMs);
      this.#setDeadline(row, row.suspicion);
    }
  }

  check(): void {
    let suspicions = 0;
    for (const row of this.#context.table.rows()) {
      assert(
        (row.state === 'suspect') === (row.suspicion !== undefined),
        'a suspicion must exist for a member if and only if that member is suspect',
      );
      assert((row.suspicion !== undefined) === this.#suspicions.has(row.name), 'a suspicion must have a deadline');
      assert(
        row.suspicion !== undefined || !this.#notices.has(row.name),
        'only a suspect member may be notified that it is suspected',
      );
      if (row.suspicion !== undefined) suspicions += 1;
      const before = this.#checkedIncarnations.get(row) ?? 0;
      assert(row.incarnation >= before, "a member's incarnation must not decrease");
      this.#checkedIncarnations.set(row, row.incarnation);
      if (!this.#context.isSelf(row.name)) continue;
      assert(
        row.state === (this.#context.isLeaving ? 'left' : 'alive'),
        'this node must be alive in its own member table until it leaves',
      );
      assert(row.incarnation === this.#incarnation, "this node's record must have its current incarnation");
    }
    assert(suspicions === this.#suspicions.size, 'a deadline must not outlive its suspicion');
  }

  /** Returns the accused member's row, or undefined if there is none or the accusation is stale. */
  #accused(accusation: Accusation, from: Endpoint | undefined): Row | undefined {
    if (from !== undefined && (accusation.incarnation >= INCARNATION_LIMIT || !isValidMemberName(accusation.from))) {
      this.#context.drop(accusation.incarnation >= INCARNATION_LIMIT ? 'badIncarnation' : 'badName', from);
      return undefined;
    }
    const row = this.#context.table.get(accusation.node);
    if (row === undefined) return undefined;
    if (accusation.incarnation >= row.incarnation) return row;
    if (from !== undefined && this.#context.isSelf(row.name)) this.#refuteTo(from);
    return undefined;
  }

  /**
   * Sends a refutation directly to a node that repeats an accusation that has already been refuted. The original
   * refutation has not reached that node, and might not until the next push/pull.
   */
  #refuteTo(accuser: Endpoint): void {
    const { isLeaving, now, table } = this.#context;
    if (isLeaving || now - this.#refutedAt < REFUTE_INTERVAL_MS || table.at(accuser) === undefined) return;
    this.#refutedAt = now;
    this.#outbox.send(accuser, aliveMessage(this.self));
  }

  /**
   * Lets another address take over the name if its member is gone, or if it is the same node at a new address
   * (serf-wire.md 8.1, step 4).
   */
  #onOtherAddress(row: Row, claim: SwimClaim): void {
    const { config, delegate, now } = this.#context;
    const isGone = !isPresent(row.state);
    const isExpired = isGone && config.deadNodeReclaimMs > 0 && now - row.changedAt > config.deadNodeReclaimMs;
    if (row.state !== 'left' && !isExpired && !delegate.mayReclaim(toSwimMember(row), claim)) {
      const theirs = endpointFromBytes(claim.addressBytes, claim.port);
      const { meta, incarnation } = claim;
      this.#context.emit({ kind: 'nameConflict', held: toSwimMember(row), theirs, meta, incarnation });
      this.#checkHolder(row, claim, theirs);
      return;
    }
    // The claim comes from an earlier run of this node. Use a higher incarnation, so that members that accepted the old
    // claim switch to this node's.
    if (this.#context.isSelf(row.name)) this.#refute(claim.incarnation);
    else if (isGone) this.#takeOver(row, claim);
    // If a node has been seen at two addresses, the claim with the higher incarnation is newer, because a node raises
    // its incarnation when it moves.
    else if (claim.incarnation > row.incarnation) this.#takeOver(row, claim);
  }

  /**
   * When two processes claim one name, checks whether the known process still responds. If the name is this node's, it
   * checks the other process instead.
   */
  #checkHolder(row: Row, claim: SwimClaim, theirs: Endpoint): void {
    const { name, endpoint: holder } = row;
    if (this.#context.isSelf(name)) {
      const emitter = (kind: 'nameTaken' | 'nameFree') => (): void => this.#context.emit({ kind, theirs });
      this.#checks.begin({ name, holder: theirs, onResponse: emitter('nameTaken'), onSilence: emitter('nameFree') });
      return;
    }
    const onResponse = (): void => this.#context.emit({ kind: 'nameShared', held: toSwimMember(row), theirs });
    const onSilence = (): void => {
      const held = this.#context.table.get(name);
      // The row may have changed in the meantime.
      const hasMoved = formatEndpoint(row.endpoint) !== formatEndpoint(holder);
      if (held !== row || !isPresent(row.state) || hasMoved) return;
      if (this.#context.delegate.mayReplaceSilent(toSwimMember(row), claim)) this.#takeOver(row, claim);
    };
    this.#checks.begin({ name, holder, onResponse, onSilence });
  }

  #takeOver(row: Row, claim: SwimClaim): void {
    // This may be a different process, whose incarnations are independent.
    this.#checkedIncarnations.delete(row);
    const isQuiet = isPresent(row.state) && equalBytes(row.meta, claim.meta);
    this.#context.table.setAddress(row, claim.addressBytes, claim.port);
    this.#adopt(row, claim);
    if (isQuiet) this.#context.emit({ kind: 'memberUpdated', member: toSwimMember(row) });
  }

  /** Accepts an alive claim, rebroadcasts it, and reports what has changed. */
  #adopt(row: Row, claim: SwimClaim): void {
    const { now, queue, stats, table } = this.#context;
    const before = row.state;
    const isMetaNew = !equalBytes(row.meta, claim.meta);
    this.#endSuspicion(row);
    row.incarnation = claim.incarnation;
    row.meta = claim.meta;
    row.versions = claim.versions;
    table.setState(row, 'alive', now);
    if (this.#context.isSelf(row.name)) stats.incarnation = row.incarnation;
    queue.add(aliveMessage(row), { name: row.name, isOwn: this.#context.isSelf(row.name) });
    if (before === 'suspect') this.#context.emit({ kind: 'memberRefuted', member: toSwimMember(row) });
    if (!isPresent(before)) this.#context.emit({ kind: 'memberJoined', member: toSwimMember(row) });
    else if (isMetaNew) this.#context.emit({ kind: 'memberUpdated', member: toSwimMember(row) });
  }

  /**
   * Refutes an accusation against this node by broadcasting a higher incarnation, and penalizes the local health score
   * (serf-wire.md 8.4).
   */
  #refute(accusedIncarnation: number): void {
    const { awareness, queue, stats } = this.#context;
    const self = this.self;
    this.#incarnation = Math.max(this.#incarnation, accusedIncarnation) + 1;
    self.incarnation = this.#incarnation;
    stats.incarnation = this.#incarnation;
    stats.refutations += 1;
    awareness.apply(1);
    queue.add(aliveMessage(self), { name: self.name, isOwn: true });
    this.#context.emit({ kind: 'refuted', incarnation: this.#incarnation });
  }

  #endSuspicion(row: Row): void {
    if (row.suspicion === undefined) return;
    row.suspicion = undefined;
    this.#suspicions.delete(row.name);
    this.#notices.delete(row.name);
  }

  /**
   * Sets the deadline for a suspicion. A late confirmation may move the timeout into the past, but the member is not
   * declared dead until it has been sent the final notices. memberlist does not wait, and so declares a member dead if
   * it is accused by two nodes that missed its refutation.
   */
  #setDeadline(row: Row, { deadline }: Suspicion): void {
    const { config, now } = this.#context;
    const noticesMs = SUSPECT_NOTICES * config.gossipIntervalMs;
    const heldAt = this.#suspicions.deadlineOf(row.name) ?? Number.NEGATIVE_INFINITY;
    const at = Math.max(deadline, Math.min(heldAt, now + noticesMs));
    this.#suspicions.set(row.name, at);
    this.#notices.set(row.name, at - noticesMs);
  }

  /**
   * Notifies a member that it is suspected. If it has already refuted the suspicion, it repeats the refutation directly
   * to this node.
   */
  #notifySuspect(row: Row): void {
    const { config, now } = this.#context;
    const { incarnation, name: node } = row;
    this.#outbox.send(row.endpoint, encodeSuspect({ kind: 'suspect', incarnation, node, from: config.name }));
    const nextAt = now + config.gossipIntervalMs;
    // Skip a notice that would be sent just before the deadline, because the response would arrive too late.
    const verdictAt = present(this.#suspicions.deadlineOf(node), 'a suspicion must have a deadline');
    if (nextAt < verdictAt - config.gossipIntervalMs / 2) this.#notices.set(node, nextAt);
  }
}

/**
 * Returns true if the claim is stale (serf-wire.md 8.1, step 5). A claim about this node with an equal incarnation is
 * not stale, because it may have different metadata, which must be refuted.
 */
function isStale(claim: SwimClaim, row: Row, isSelf: boolean): boolean {
  return isSelf ? claim.incarnation < row.incarnation : !supersedes(claim, row);
}

export function aliveMessage(row: Row): Uint8Array {
  return encodeAlive({
    kind: 'alive',
    incarnation: row.incarnation,
    node: row.name,
    address: row.addressBytes,
    port: row.port,
    meta: row.meta,
    versions: row.versions,
  });
}
