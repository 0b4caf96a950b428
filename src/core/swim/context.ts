/**
 * The state that all components of the SWIM core share: the settings, member table, broadcast queue and local health,
 * and the time and effects of the current turn.
 */
import { utf8 } from '../../base/bytes.ts';
import { Histogram } from '../../base/histogram.ts';
import type { Random } from '../../base/random.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import type { SwimStats } from '../../model/node/node-stats.ts';
import type { GossipGuard } from '../../wire/memberlist/guard.ts';
import { isHostIn } from '../../wire/memberlist/network.ts';
import { Awareness } from './awareness.ts';
import { type BroadcastOptions, BroadcastQueue } from './broadcast-queue.ts';
import type { SwimConfig } from './config.ts';
import { Keyring } from './keyring.ts';
import { MemberTable } from './member-table.ts';
import type { SwimDelegate, SwimEffect, SwimEvent } from './messages.ts';

/** The histogram buckets, which cover everything from loopback to intercontinental round trips. */
const ROUND_TRIP_BOUNDS_MS: readonly number[] = [0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1_000, 2_500];

export interface SwimOptions {
  readonly config: SwimConfig;
  /** The source of randomness. It is also used for nonces, so it must be cryptographically secure outside of tests. */
  readonly random: Random;
  readonly delegate: SwimDelegate;
}

export class SwimContext {
  /** The settings. Only `advertise` can change at run time, when the node's address changes. */
  config: SwimConfig;
  readonly random: Random;
  readonly delegate: SwimDelegate;
  readonly table: MemberTable;
  readonly queue: BroadcastQueue;
  readonly awareness: Awareness;
  readonly keyring: Keyring;
  /** Labels and encrypts every packet and stream, using the keyring's current keys. */
  readonly guard: GossipGuard;
  /** The round-trip times of direct probes, in milliseconds. */
  readonly roundTrips: Histogram = new Histogram(ROUND_TRIP_BOUNDS_MS);
  readonly stats: SwimStats = emptyStats();
  /** The time of the current turn. `Swim` sets it, along with `effects`, at the start of the turn. */
  now: MonotonicMs = 0;
  effects: SwimEffect[] = [];
  isLeaving = false;
  /** Whether a broadcast has been queued since the last tick. */
  hasNews = false;
  /** Those of these broadcasts that originate at this node, keyed by their name if they have one. */
  readonly ownNews: Map<string | Uint8Array, Uint8Array> = new Map();
  #sequence = 0;

  constructor(options: SwimOptions) {
    this.config = options.config;
    this.random = options.random;
    this.delegate = options.delegate;
    this.table = new MemberTable(options.random);
    // All entries are named, so there is at most one per member, but entries for removed members may remain for a
    // while.
    const { retransmitMult, membersMax } = options.config;
    const onAdded = (message: Uint8Array, added: BroadcastOptions): void => this.onNews(message, added);
    this.queue = new BroadcastQueue({ retransmitMult, entriesMax: 2 * membersMax, onAdded });
    this.awareness = new Awareness(options.config.awarenessMaxMultiplier);
    const { label, skipInboundLabelCheck, verifyIncoming, verifyOutgoing } = options.config;
    const keyring = new Keyring(options.config.keys, { verifyIncoming, verifyOutgoing });
    this.keyring = keyring;
    this.guard = {
      label: utf8(label),
      skipInboundLabelCheck,
      get verifyIncoming() {
        return keyring.checks.verifyIncoming;
      },
      get verifyOutgoing() {
        return keyring.checks.verifyOutgoing;
      },
      get keys() {
        return keyring.keys;
      },
    };
  }

  onNews(message: Uint8Array, { name, isOwn }: BroadcastOptions): void {
    this.hasNews = true;
    if (isOwn === true) this.ownNews.set(name ?? message, message);
    else if (name !== undefined) this.ownNews.delete(name);
  }

  isSelf(name: string): boolean {
    return name === this.config.name;
  }

  /**
   * Returns the next sequence number for a direct or indirect ping. It has 32 bits and is never 0. The first number is
   * derived from the clock, so that this process does not accept a late ack that was meant for its predecessor.
   * memberlist always starts at 1.
   */
  nextSequence(): number {
    if (this.#sequence === 0) this.#sequence = Math.floor(Math.abs(this.now) * 1_000) % 2 ** 31;
    this.#sequence = this.#sequence >= 0xffff_ffff ? 1 : this.#sequence + 1;
    return this.#sequence;
  }

  emit(event: SwimEvent): void {
    this.delegate.onEvent(event, this.now, this.effects);
  }

  /** Returns true if gossip with that address is allowed. */
  allows(host: string): boolean {
    const { networksAllowed } = this.config;
    return networksAllowed.length === 0 || isHostIn(host, networksAllowed);
  }

  /**
   * Counts and reports a dropped message. `reason` must come from a fixed set, because it is used as a metric label.
   */
  drop(reason: string, from: Endpoint | undefined): void {
    this.stats.dropped[reason] = (this.stats.dropped[reason] ?? 0) + 1;
    this.emit({ kind: 'dropped', reason, from });
  }
}

function emptyStats(): SwimStats {
  return {
    membersAlive: 0,
    membersSuspect: 0,
    membersDead: 0,
    membersLeft: 0,
    healthScore: 0,
    incarnation: 0,
    probes: 0,
    probesFailed: 0,
    indirectProbes: 0,
    suspicions: 0,
    refutations: 0,
    pushPulls: 0,
    pushPullsFailed: 0,
    packetsSent: 0,
    packetsReceived: 0,
    bytesSent: 0,
    bytesReceived: 0,
    streamsOpened: 0,
    dropped: {},
    broadcastsQueued: 0,
    encryptionKeys: 0,
    roundTrips: { sum: 0, count: 0, buckets: [] },
  };
}
