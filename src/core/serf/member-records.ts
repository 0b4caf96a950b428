/**
 * Serf's record of each member. Both intents and SWIM events change a member's status (serf-wire.md 14).
 *
 * ```
 *        join                leave intent            gone
 * (none) ----> alive  ---------------------> leaving ----> left
 *                |  <--------------------- join intent      ^
 *                | gone                                     | leave intent
 *                +--------> failed -------------------------+
 * ```
 *
 * "Gone" means that SWIM has declared the member dead or left, and "present" means that it is alive or leaving. A
 * member that rejoins becomes alive from any status. A member's status time is the Lamport time of the latest intent
 * for it, and older intents have no effect.
 */
import { assert } from '../../base/assert.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import { type Random, randomBelow } from '../../base/random.ts';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';
import type { Member, MemberStatus } from '../../model/gossip/member.ts';
import type { SwimMember } from '../swim/messages.ts';
import { formatIpAddress } from '../../wire/memberlist/address.ts';
import { decodeTags } from '../../wire/serf/tags.ts';
import type { SerfConfig } from './config.ts';
import { IntentBuffer } from './intent-buffer.ts';
import { LamportClock } from './lamport-clock.ts';
import type { SerfEvent } from './messages.ts';
import type { TagStore } from './tag-store.ts';

export interface MemberRecord {
  readonly name: string;
  status: MemberStatus;
  /** The Lamport time of the last accepted intent. */
  statusTime: number;
  address: Endpoint;
  addressBytes: Uint8Array;
  tags: ReadonlyMap<string, string>;
  /** The subset of the tags that gossip carries, including `fn.tags`. */
  gossipedTags: ReadonlyMap<string, string>;
  tagsComplete: boolean;
  versions: readonly number[];
  /** The time at which the member most recently joined or rejoined. */
  presentSince: MonotonicMs;
  /** The time at which the member failed or left. It is meaningless while the member is alive or leaving. */
  goneAt: MonotonicMs;
  /** The time of the last packet from the member's address, or -Infinity if there has been none. */
  heardAt: MonotonicMs;
  /** Whether the member is gone but its latest intent is a join, which means that SWIM has not seen it return yet. */
  isReturning: boolean;
  /**
   * Whether to erase the member as soon as it is gone. This is set by a leave intent with `prune`, and cleared if the
   * member refutes the intent.
   */
  isPruneRequested: boolean;
  /** The cached public view, which every change invalidates. */
  view: Member | undefined;
}

export interface LeaveIntentFields {
  readonly node: string;
  readonly lamportTime: number;
  readonly prune: boolean;
}

/** The source of tags that are too large for gossip. */
export type TagReader = Pick<TagStore, 'read' | 'onGone' | 'forget'>;

const NO_TAGS: ReadonlyMap<string, string> = new Map();

export class MemberRecords {
  readonly clock: LamportClock = new LamportClock();
  /** The times at which members became `leaving`, earliest first. `LeaveStages` removes the entries. */
  readonly leavingSince: Map<string, MonotonicMs> = new Map();
  readonly #config: SerfConfig;
  readonly #tags: TagReader;
  readonly #notify: (event: SerfEvent) => void;
  readonly #records: Map<string, MemberRecord> = new Map();
  /** The current members, keyed by `host:port`. */
  readonly #byAddress: Map<string, MemberRecord> = new Map();
  readonly #intents: IntentBuffer;
  #list: readonly Member[] | undefined;

  constructor(config: SerfConfig, tags: TagReader, notify: (event: SerfEvent) => void) {
    this.#config = config;
    this.#tags = tags;
    this.#notify = notify;
    this.#intents = new IntentBuffer(config.recentIntentsMax);
  }

  /** The number of members of any status. */
  get count(): number {
    return this.#records.size;
  }

  get(name: string): MemberRecord | undefined {
    return this.#records.get(name);
  }

  records(): IterableIterator<MemberRecord> {
    return this.#records.values();
  }

  withStatus(status: MemberStatus): MemberRecord[] {
    return [...this.#records.values()].filter((record) => record.status === status);
  }

  /** Returns the current member with this gossip address, if any. */
  at(address: Endpoint): MemberRecord | undefined {
    return this.#byAddress.get(formatEndpoint(address));
  }

  /** Like `at`, but takes the bytes of a plain or IPv4-mapped IP address. */
  atBytes(addressBytes: Uint8Array, port: number): MemberRecord | undefined {
    const host = formatIpAddress(addressBytes);
    return host === undefined ? undefined : this.at({ host, port });
  }

  view(record: MemberRecord): Member {
    record.view ??= {
      name: record.name,
      address: record.address,
      status: record.status,
      tags: record.tags,
      tagsComplete: record.tagsComplete,
      versions: record.versions,
    };
    return record.view;
  }

  /** Returns all members in the order in which they were first seen. The array is cached until something changes. */
  list(): readonly Member[] {
    this.#list ??= [...this.#records.values()].map((record) => this.view(record));
    return this.#list;
  }

  /** Called when SWIM reports that the member has joined. */
  onJoined(member: SwimMember, now: MonotonicMs): void {
    const held = this.#records.get(member.name);
    const record = held ?? this.#create(member.name, now);
    const isBack = held === undefined || !isPresent(held);
    if (held === undefined) this.#applyBufferedIntent(record, now);
    else {
      if (isBack) held.presentSince = now;
      held.status = 'alive';
      held.isReturning = false;
      held.isPruneRequested = false;
    }
    this.#adopt(record, member, isBack);
    this.#report('memberJoined', record);
  }

  onUpdated(member: SwimMember): void {
    const record = this.#records.get(member.name);
    if (record === undefined) return;
    this.#adopt(record, member, false);
    this.#report('memberUpdated', record);
  }

  /** Called when a member's complete tags have been fetched. */
  onTags(name: string): void {
    const record = this.#records.get(name);
    if (record === undefined) return;
    this.#readTags(record, false);
    if (isPresent(record)) this.#report('memberUpdated', record);
    else this.#changed(record);
  }

  /**
   * Called when SWIM reports that the member is gone. The member has left if there was a leave intent, or if SWIM's
   * message came from the member itself (`isSelfReported`), because the intent may have been lost. Otherwise, it has
   * failed.
   */
  onGone(name: string, isSelfReported: boolean, now: MonotonicMs): void {
    const record = this.#records.get(name);
    if (record === undefined || !isPresent(record)) return;
    record.status = record.status === 'leaving' || isSelfReported ? 'left' : 'failed';
    record.goneAt = now;
    this.#dropAddress(record);
    this.#tags.onGone(name);
    this.#report(record.status === 'left' ? 'memberLeft' : 'memberFailed', record);
    if (record.isPruneRequested) this.#erase(record);
  }

  /** Returns true if the intent is new and should be rebroadcast. */
  onJoinIntent(node: string, lamportTime: number, now: MonotonicMs): boolean {
    this.clock.witness(lamportTime);
    const record = this.#records.get(node);
    if (record === undefined) return this.#intents.offer(node, { kind: 'join', lamportTime, at: now });
    if (lamportTime <= record.statusTime) return false;
    record.statusTime = lamportTime;
    if (record.status === 'leaving') {
      record.status = 'alive';
      record.isPruneRequested = false;
      // Serf emits no event here, but an observer that has cached `leaving` would never learn of the change.
      this.#report('memberUpdated', record);
    }
    record.isReturning = !isPresent(record);
    return true;
  }

  /**
   * Applies a leave intent. Returns `news` if the intent should be rebroadcast, and `refute` if it refers to this node
   * even though this node is not leaving (`isStaying`).
   */
  onLeaveIntent(intent: LeaveIntentFields, isStaying: boolean, now: MonotonicMs): 'news' | 'old' | 'refute' {
    const { node, lamportTime } = intent;
    this.clock.witness(lamportTime);
    const record = this.#records.get(node);
    if (record === undefined) {
      return this.#intents.offer(node, { kind: 'leave', lamportTime, at: now }) ? 'news' : 'old';
    }
    if (lamportTime <= record.statusTime) return 'old';
    if (isStaying) return 'refute';
    record.statusTime = lamportTime;
    record.isReturning = false;
    if (record.status === 'alive') this.#setLeaving(record, now);
    else if (record.status === 'failed') {
      this.#setStatus(record, 'left');
      this.#report('memberLeft', record);
    }
    if (intent.prune) {
      if (isPresent(record)) record.isPruneRequested = true;
      else this.#erase(record);
    }
    return 'news';
  }

  /** Returns true for a member that left before this node learned of it, as reported by the other members. */
  hasLeftUnseen(name: string): boolean {
    return !this.#records.has(name) && this.#intents.get(name)?.kind === 'leave';
  }

  /** Records that a packet has arrived from this address. */
  heardFrom(address: Endpoint, now: MonotonicMs): void {
    const record = this.at(address);
    if (record !== undefined) record.heardAt = now;
  }

  /** Removes the former members and buffered intents that have timed out (serf-wire.md 14.6). */
  reap(now: MonotonicMs): void {
    for (const record of [...this.#records.values()]) {
      if (isPresent(record)) continue;
      const timeoutMs = record.status === 'failed' ? this.#config.reconnectTimeoutMs : this.#config.tombstoneTimeoutMs;
      if (now - record.goneAt > timeoutMs) this.#erase(record);
    }
    this.#intents.forgetBefore(now - this.#config.recentIntentTimeoutMs);
  }

  /**
   * Returns the address of a random failed member to reconnect to, or undefined. The more members have failed, the more
   * likely it is to return one.
   */
  pickFailedAddress(random: Random): Endpoint | undefined {
    const failed = this.withStatus('failed');
    const present = this.count - failed.length - this.withStatus('left').length;
    if (failed.length === 0 || random.next() > failed.length / Math.max(1, present)) return undefined;
    return failed[randomBelow(random, failed.length)]?.address;
  }

  checkPresence(members: readonly SwimMember[]): void {
    let present = 0;
    for (const { name, state } of members) {
      if (state !== 'alive' && state !== 'suspect') continue;
      present += 1;
      const record = this.#records.get(name);
      assert(record !== undefined && isPresent(record), 'a member that is present in SWIM must be recorded as present');
    }
    const recorded = [...this.#records.values()].filter(isPresent).length;
    assert(recorded === present, 'a member that is recorded as present must be present in SWIM');
  }

  /** Erases a member that is gone, so that no attempt is made to reconnect to it. */
  forget(name: string): void {
    const record = this.#records.get(name);
    if (record !== undefined) this.#erase(record);
  }

  check(): void {
    this.#intents.check();
    assert(this.#records.size <= this.#config.membersMax, 'the member table must not exceed its limit');
    let present = 0;
    for (const [name, record] of this.#records) {
      assert(record.name === name, 'a member must be indexed by its name');
      assert(record.status !== 'none', 'a known member must have a status');
      assert(this.clock.time > record.statusTime, 'the Lamport clock must be ahead of every intent that it has seen');
      if (isPresent(record)) present += 1;
    }
    assert(this.#byAddress.size <= present, 'only present members may be indexed by address');
  }

  #create(name: string, now: MonotonicMs): MemberRecord {
    if (this.#records.size >= this.#config.membersMax) this.#eraseOne();
    const record: MemberRecord = {
      name,
      status: 'alive',
      statusTime: 0,
      address: { host: '', port: 0 },
      addressBytes: new Uint8Array(0),
      tags: NO_TAGS,
      gossipedTags: NO_TAGS,
      tagsComplete: true,
      versions: [],
      presentSince: now,
      goneAt: now,
      heardAt: Number.NEGATIVE_INFINITY,
      isReturning: false,
      isPruneRequested: false,
      view: undefined,
    };
    this.#records.set(name, record);
    return record;
  }

  #applyBufferedIntent(record: MemberRecord, now: MonotonicMs): void {
    const intent = this.#intents.get(record.name);
    if (intent === undefined) return;
    record.statusTime = intent.lamportTime;
    if (intent.kind === 'leave') this.#setLeaving(record, now);
  }

  #setLeaving(record: MemberRecord, now: MonotonicMs): void {
    this.#setStatus(record, 'leaving');
    this.leavingSince.delete(record.name);
    this.leavingSince.set(record.name, now);
  }

  #adopt(record: MemberRecord, member: SwimMember, isBack: boolean): void {
    this.#dropAddress(record);
    record.address = member.address;
    record.addressBytes = member.addressBytes;
    // As in Serf agents, tags that cannot be decoded are treated as empty.
    record.gossipedTags = decodeTags(member.meta) ?? NO_TAGS;
    this.#readTags(record, isBack);
    record.versions = [...member.versions];
    this.#byAddress.set(formatEndpoint(record.address), record);
    this.#changed(record);
  }

  #readTags(record: MemberRecord, isBack: boolean): void {
    const { tags, isComplete } = this.#tags.read(record.name, record.gossipedTags, isBack ? undefined : record.tags);
    record.tags = tags;
    record.tagsComplete = isComplete;
  }

  #setStatus(record: MemberRecord, status: MemberStatus): void {
    record.status = status;
    this.#changed(record);
  }

  #changed(record: MemberRecord): void {
    record.view = undefined;
    this.#list = undefined;
  }

  #report(
    kind: 'memberJoined' | 'memberLeft' | 'memberFailed' | 'memberUpdated' | 'memberReaped',
    record: MemberRecord,
  ): void {
    this.#changed(record);
    this.#notify({ kind, member: this.view(record) });
  }

  #erase(record: MemberRecord): void {
    this.#dropAddress(record);
    this.#records.delete(record.name);
    this.#tags.forget(record.name);
    this.#report('memberReaped', record);
  }

  #dropAddress(record: MemberRecord): void {
    const key = formatEndpoint(record.address);
    if (this.#byAddress.get(key) === record) this.#byAddress.delete(key);
  }

  /**
   * Erases one former member. Members that left are erased before members that failed, and within each group, the one
   * that has been gone the longest is erased first.
   */
  #eraseOne(): void {
    let victim: MemberRecord | undefined;
    for (const record of this.#records.values()) {
      if (isPresent(record)) continue;
      if (victim === undefined || rank(record) < rank(victim)) victim = record;
      else if (rank(record) === rank(victim) && record.goneAt < victim.goneAt) victim = record;
    }
    assert(victim !== undefined, 'a full member table must contain a former member to evict');
    this.#erase(victim);
  }
}

/** Returns true if SWIM considers the member alive. Leaving members are still present. */
export function isPresent(record: MemberRecord): boolean {
  return record.status === 'alive' || record.status === 'leaving';
}

function rank(record: MemberRecord): number {
  return record.status === 'left' ? 0 : 1;
}
