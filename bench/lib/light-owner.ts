/**
 * A lightweight shard owner. It has its own sockets, and uses a node's own code for peer links, following and leases,
 * so the voters cannot tell it from a non-voter. To fit a thousand of them in one process, they decode each log entry
 * only once, in a shared `SharedLog`, and their gossip is minimal.
 */
import { DecodeError } from '../../src/base/errors.ts';
import { SeededRandom } from '../../src/base/random.ts';
import { entriesAfterApplied, FollowClient } from '../../src/core/cluster/replica/following.ts';
import { ReplicatedState } from '../../src/core/cluster/replica/replicated-state.ts';
import { applyEntry } from '../../src/core/cluster/replica/unreadable-state.ts';
import { echoOf } from '../../src/wire/liveness/packet.ts';
import { shardingConfig } from '../../src/core/sharding/config.ts';
import type { ShardingEffect, ShardingInput } from '../../src/core/sharding/messages.ts';
import { MapState, Sharding } from '../../src/core/sharding/sharding.ts';
import { SystemClock } from '../../src/io/system-clock.ts';
import { PeerLinks } from '../../src/io/transport/peer-links.ts';
import { UdpSocket } from '../../src/io/transport/udp-socket.ts';
import { type Endpoint, formatEndpoint } from '../../src/model/endpoint.ts';
import { LAST_FEATURE } from '../../src/model/cluster/features.ts';
import { followPace } from '../../src/model/cluster/follow-pace.ts';
import {
  type Boot,
  type ClusterId,
  type DataId,
  type LogIndex,
  type MemberId,
  memberId,
  NO_INDEX,
  type NodeId,
  type Term,
} from '../../src/model/ids.ts';
import type { Entry } from '../../src/model/cluster/log.ts';
import {
  TAG_CLUSTER_ID,
  TAG_DATA_ID,
  TAG_EP_LIVENESS,
  TAG_EP_RAFT,
  TAG_EP_SERF,
  TAG_FEATURES,
  TAG_ROLE,
  TAG_SERVICE_NAME,
} from '../../src/model/gossip/tags.ts';
import type { Timing } from '../../src/model/cluster/timing.ts';
import { FrameCodec } from '../../src/wire/peer/frame-codec.ts';
import type { PeerMessage } from '../../src/wire/peer/peer-message.ts';
import { decodeLeaseMessage, encodeLeaseMessage } from '../../src/wire/sharding/lease.ts';
import { decodeShardCommand } from '../../src/wire/sharding/map-entry.ts';
import { LightGossip } from './light-gossip.ts';

const HOST = '127.0.0.1';
/** Each owner uses three consecutive ports. They are below the ephemeral range, which outgoing links use. */
const FIRST_PORT = 10_000;

/** The replicated state that the owners of one process share. */
export class SharedLog {
  readonly state: ReplicatedState = new ReplicatedState();
  readonly maps: MapState = new MapState();
  readonly proposals: Set<LogIndex> = new Set();

  apply(entry: Entry): void {
    if (entry.index <= this.state.appliedIndex) return;
    const applied = applyEntry(this.state, entry, 'none');
    if (typeof applied === 'string') throw new Error(applied);
    if (applied.kind !== 'shard') return;
    const command = decodeShardCommand(applied.bytes, this.maps.active);
    if (command instanceof DecodeError) throw command;
    if (command.term === entry.term && this.maps.apply(entry.index, entry.term, command) === 'proposed')
      this.proposals.add(entry.index);
  }
}

export interface OwnersCluster {
  readonly name: string;
  readonly id: ClusterId;
  /** The Raft endpoint of each voter. */
  readonly voters: ReadonlyMap<MemberId, Endpoint>;
  readonly log: SharedLog;
}

export class LightOwner {
  readonly node: NodeId;
  readonly gossip: LightGossip;
  readonly sharding: Sharding;
  readonly #cluster: OwnersCluster;
  readonly #self: MemberId;
  readonly #port: number;
  readonly #clock: SystemClock = new SystemClock();
  readonly #codec: FrameCodec = new FrameCodec();
  readonly #client: FollowClient;
  readonly #links: PeerLinks;
  #liveness: UdpSocket | undefined;
  #appliedIndex: LogIndex = NO_INDEX;
  #releasedVersion: LogIndex = NO_INDEX;
  #timing: Timing | undefined;
  #leader: NodeId | undefined;
  #term: Term | undefined;
  #renewedThrough: MemberId | undefined;
  #isScheduled = false;
  #isStopped = false;

  constructor(cluster: OwnersCluster, number: number) {
    const random = new SeededRandom(number + 1);
    const dataId = Math.floor(random.next() * 2 ** 52)
      .toString(16)
      .padStart(16, '0') as DataId;
    const now = (): number => this.#clock.monotonic();
    this.node = `owner-${number}` as NodeId;
    this.#cluster = cluster;
    this.#self = memberId(this.node, dataId);
    this.#port = FIRST_PORT + 3 * number;
    this.#client = new FollowClient(random);
    this.sharding = new Sharding(shardingConfig(), { node: this.node, boot: 1 as Boot }, random, now());
    this.#links = new PeerLinks(
      {
        frame: (bytes) => this.#onFrame(bytes),
        unreachable: (peer) => {
          this.#client.onUnreachable(peer, now());
          this.#onTimer();
        },
        echoTimeoutMs: () => (this.#timing?.leaseMs ?? 0) / 2,
      },
      now,
    );
    const tags = new Map([
      [TAG_SERVICE_NAME, cluster.name],
      [TAG_CLUSTER_ID, cluster.id],
      [TAG_ROLE, 'non-voter'],
      [TAG_DATA_ID, dataId],
      [TAG_FEATURES, String(LAST_FEATURE)],
      [TAG_EP_SERF, formatEndpoint(this.#endpoint(0))],
      [TAG_EP_RAFT, formatEndpoint(this.#endpoint(1))],
      [TAG_EP_LIVENESS, formatEndpoint(this.#endpoint(2))],
    ]);
    this.gossip = new LightGossip(this.node, this.#endpoint(0), tags);
  }

  get holdsLease(): boolean {
    return this.#clock.monotonic() < this.sharding.leaseUntil;
  }

  async listen(): Promise<void> {
    await this.gossip.listen();
    await this.#links.listen(this.#endpoint(1));
    this.#liveness = await UdpSocket.bind(this.#endpoint(2), (bytes, from) => {
      const echo = echoOf(bytes);
      if (echo !== undefined) this.#liveness?.send(from, echo);
    });
  }

  /** Starts following a voter and requesting a lease. */
  start(): void {
    this.#turn();
  }

  /** Closes all sockets without releasing the lease, as if the process had been killed. */
  async kill(): Promise<void> {
    if (this.#isStopped) return;
    this.#isStopped = true;
    this.#clock.wakeAt(Number.POSITIVE_INFINITY, this.#turn);
    await Promise.all([
      this.#links[Symbol.asyncDispose](),
      this.gossip.close(),
      this.#liveness?.[Symbol.asyncDispose](),
    ]);
  }

  #endpoint(offset: number): Endpoint {
    return { host: HOST, port: this.#port + offset };
  }

  #onFrame(bytes: Uint8Array): void {
    if (this.#isStopped) return;
    const { from, message } = this.#codec.decode(bytes);
    if (message.kind === 'snapshotChunk')
      throw new Error('the log is too long: lightweight owners cannot read snapshots');
    if (message.kind === 'followEntries') this.#onEntries(from, message);
    else if (message.kind === 'lease') {
      const lease = decodeLeaseMessage(message.bytes);
      if (lease instanceof DecodeError) throw lease;
      this.#step({ kind: 'received', message: lease });
    }
    if (!this.#isScheduled) this.#clock.soon(this.#turn);
    this.#isScheduled = true;
  }

  #onEntries(from: MemberId, message: Extract<PeerMessage, { kind: 'followEntries' }>): void {
    const now = this.#clock.monotonic();
    const isFollowed = this.#client.onHeard(from, now);
    const { log } = this.#cluster;
    const appliedBefore = this.#appliedIndex;
    const releasedBefore = this.#releasedVersion;
    for (const entry of entriesAfterApplied(message.entries, this.#appliedIndex)) {
      log.apply(entry);
      this.#appliedIndex = entry.index;
      if (log.proposals.has(entry.index)) this.#releasedVersion = entry.index;
    }
    if (this.#appliedIndex > appliedBefore) {
      this.#adoptTiming();
      this.#step({ kind: 'appliedTo', index: this.#appliedIndex });
    }
    // A node acknowledges immediately only if it loses shards, so this is the worst case for the voters.
    if (this.#releasedVersion > releasedBefore) this.#step({ kind: 'renewNow' });
    if (!isFollowed) return;
    if (message.entries.length > 0 && this.#appliedIndex < message.commitIndex) this.#client.pollNow(now);
    const { leader, term } = message;
    if (leader === this.#leader && term === this.#term) return;
    this.#leader = leader;
    this.#term = term;
    this.#step({ kind: 'leaderKnown', leader, term });
  }

  #adoptTiming(): void {
    const { creation, timing: record } = this.#cluster.log.state;
    const initial = creation?.timing;
    const timing = record?.timing ?? initial;
    if (initial === undefined || timing === undefined || timing === this.#timing) return;
    this.#timing = timing;
    this.#step({ kind: 'timing', initial, record, isAdaptive: record?.isAdaptive ?? false });
    const pace = followPace(timing);
    this.#client.pace = pace;
    this.#step({ kind: 'renewInterval', intervalMs: pace.intervalMs });
  }

  readonly #turn = (): void => {
    this.#isScheduled = false;
    if (this.#isStopped) return;
    const now = this.#clock.monotonic();
    const effects: ShardingEffect[] = [];
    this.sharding.tick(now, effects);
    this.#perform(effects, now);
    const { hasResponded } = this.#client;
    const voters = [...this.#cluster.voters.keys()];
    const { respondedAt } = this.sharding;
    const voter = this.#client.poll({ known: voters, possible: voters, respondedAt, leader: this.#leader }, now);
    if (voter !== undefined) {
      if (this.#renewedThrough !== voter) this.#step({ kind: 'renewNow' }, now);
      this.#send({ kind: 'follow', appliedIndex: this.#appliedIndex, reads: LAST_FEATURE }, hasResponded);
    }
    this.#renewedThrough = undefined;
    this.#links.flush();
    this.#clock.wakeAt(Math.min(this.sharding.nextDeadline(), this.#client.nextDeadline()), this.#onTimer);
  };

  /** Like a node, the owner reads its sockets before it acts on a late timer. */
  readonly #onTimer = (): void => {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#clock.soon(this.#turn);
  };

  #step(input: ShardingInput, now: number = this.#clock.monotonic()): void {
    const effects: ShardingEffect[] = [];
    this.sharding.step(input, now, effects);
    this.#perform(effects, now);
  }

  #perform(effects: readonly ShardingEffect[], now: number): void {
    for (const effect of effects) {
      if (effect.kind !== 'sendToLeader' || effect.message.kind !== 'renew') continue;
      const bytes = encodeLeaseMessage({ ...effect.message, releasedVersion: this.#releasedVersion });
      this.#send({ kind: 'lease', bytes, relayFor: undefined }, this.#client.hasResponded);
      this.#renewedThrough = this.#client.followed;
      this.#client.onRenewal(now);
    }
  }

  #send(message: PeerMessage, isRoutine: boolean): void {
    const to = this.#client.followed;
    const endpoint = to && this.#cluster.voters.get(to);
    if (to === undefined || endpoint === undefined) return;
    const bytes = this.#codec.encode({ clusterId: this.#cluster.id, from: this.#self, to, message });
    this.#links.gather(to, endpoint, bytes, isRoutine ? 'routine' : 'now');
  }
}
