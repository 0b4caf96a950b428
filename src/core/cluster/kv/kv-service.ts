/**
 * Handles requests to the key-value store. The leader appends writes to the log, and every member of the Raft group
 * serves reads itself. Other requests are forwarded to the leader, or to a voter that may know the leader, in at most
 * two hops (raft.md 6.5). If there is no leader, a request waits until one is elected, provided that it has definitely
 * not been appended to any log.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import { randomBelow } from '../../../base/random.ts';
import type { ClusterId, LogIndex, MemberId, RequestId } from '../../../model/ids.ts';
import type { Reader } from '../../../model/kv/item-list.ts';
import type { KvReply, Revision } from '../../../model/kv/kv.ts';
import type { Entry } from '../../../model/cluster/log.ts';
import type { NodeKind } from '../../../model/node/node-state.ts';
import type { KvServiceStats } from '../../../model/node/node-stats.ts';
import { stoppedReason } from '../../../model/cluster/stopped-cluster.ts';
import { encodeKvItem, isAuthItem, itemBytesMax } from '../../../wire/kv/batch.ts';
import { KV_BYTES_MAX, KV_REQUEST_BYTES_MAX } from '../../../wire/kv/limits.ts';
import { type ForwardedKvRequest, hasLongKey } from '../../../wire/kv/request.ts';
import type { KvMessage } from '../../../wire/peer/peer-message.ts';
import type { WantedResults } from '../../kv/kv.ts';
import type { RaftOutcome } from '../../raft/messages.ts';
import type { BaseContext } from '../base-context.ts';
import type { ClusterEffect, StoreCall } from '../messages.ts';
import type { Peers } from '../peers/peers.ts';
import type { Replica } from '../replica/replica.ts';
import { UNLIMITED_HISTORY } from './history.ts';
import { KvForwarding, type KvForwardingContext } from './kv-forwarding.ts';
import { KvProposals, type KvProposalsContext } from './kv-proposals.ts';
import { KvReads, type KvReadsContext } from './kv-reads.ts';
import { announcePreparing, type LargeResponsesContext } from './large-responses.ts';
import { LeaseClock, type LeaseClockContext } from './lease-clock.ts';
import { MonotonicReads, type MonotonicReadsContext } from './monotonic-reads.ts';
import {
  invalid,
  type KvCaller,
  NODE_REMOVED,
  type OpenRequest,
  PendingRequests,
  type PendingRequestsContext,
  refused,
} from './pending-requests.ts';
import { featureNumber } from '../../../model/cluster/features.ts';
import { toForwardedRequest } from './store-requests.ts';

/** The maximum number of pending requests. Additional requests are rejected as BUSY (raft.md 6.3). */
const WAITING_MAX = 5_000;
/** The default time that a request waits for a leader, which is longer than two elections. */
const LEADER_TIMEOUT_MS = 4_000;
/** How long a forwarded request waits for a leader. The forwarding node retries until its own timeout expires. */
const FORWARDED_TIMEOUT_MS = 500;
/** The maximum number of times that a request can be forwarded. */
const HOPS_MAX = 2;
/** A session expires after this long without a request. */
const SESSION_IDLE_MS = 3_600_000;
const SESSION_SWEEP_MS = 30_000;
/** The interval at which other nodes are notified that their requests are waiting for a slow link. */
const SLOW_NOTICE_MS = 1_000;
/** For this long, the leader keeps a forwarded write from timing out while it waits for the commit. */
const SLOW_COMMIT_MS_MAX = 8_000;

/** How long the leader sends entries promptly after a node has reported that its clients are waiting for them. */
const PROMPT_MS = 1_000;

const LONG_KEYS: number = featureNumber('long-keys');
const LONG_KEY = 'a key is longer than 16 KiB';

const PULLING_READER: Reader = { isOver: false, delivery: 'transferred' };

export type KvServiceContext = Pick<BaseContext, 'config' | 'pool' | 'random' | 'wallMs'> &
  PendingRequestsContext &
  KvProposalsContext &
  LeaseClockContext &
  KvReadsContext &
  MonotonicReadsContext &
  KvForwardingContext &
  LargeResponsesContext & {
    readonly ownMember: {
      readonly replica: Pick<
        Replica,
        | 'clusterId'
        | 'followed'
        | 'isInGroup'
        | 'isLeader'
        | 'knownLeader'
        | 'raft'
        | 'sharedLog'
        | 'state'
        | 'step'
        | 'yieldsTo'
      >;
      readonly self: MemberId;
      readonly supersededBy: ClusterId | undefined;
    };
    readonly peers: Pick<Peers, 'peer' | 'votersOf'>;
  };

const NO_PEER_PORT =
  'a service node cannot reach the store, because it has no Raft port: use another node, or start this one with ' +
  '--role non-member instead of --service-name';

export class KvService {
  readonly #context: KvServiceContext;
  readonly #leaderTimeoutMs: number;
  /** The voter from which a service node reads the security state. */
  #authSource: MemberId | undefined;
  readonly #pending: PendingRequests;
  readonly #proposals: KvProposals;
  readonly #leases: LeaseClock;
  readonly #reads: KvReads;
  readonly #monotonic: MonotonicReads;
  readonly #forwarding: KvForwarding;
  #sweepAt: MonotonicMs = Number.POSITIVE_INFINITY;
  #slowNoticeAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  #commitNoticeAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  /** The node to which this one has last reported waiting clients. */
  #reported: { readonly to: MemberId; readonly at: MonotonicMs } | undefined;
  /** The leader as of the last tick. */
  #leader: MemberId | undefined;

  constructor(context: KvServiceContext) {
    this.#context = context;
    this.#leaderTimeoutMs = context.config.requestWaitMs ?? LEADER_TIMEOUT_MS;
    this.#pending = new PendingRequests(context);
    this.#proposals = new KvProposals(context, this.#pending);
    this.#leases = new LeaseClock(context, this.#pending, this.#proposals);
    this.#reads = new KvReads(context, this.#pending, this.#leases);
    this.#monotonic = new MonotonicReads(context, this.#pending);
    this.#forwarding = new KvForwarding(context, this.#pending, this.#reads, this.#monotonic);
  }

  get stats(): KvServiceStats {
    const { batches, items } = this.#proposals;
    const { buckets, sum, count } = this.#proposals.commitSeconds;
    const { quorum, lease, stale } = this.#reads.counts;
    const { kv } = this.#context.ownMember.replica.state;
    const { bytesMax = KV_BYTES_MAX, ...store } = kv.stats;
    const { quotaBytes, chargedHistoryBytes = 0, rejectedBytes } = this.#proposals.space;
    return {
      ...store,
      bytesMax: kv.keepsHistory ? quotaBytes : Math.min(bytesMax, quotaBytes),
      historyBytes: kv.position.historyBytes,
      chargedBytes: store.bytes + chargedHistoryBytes,
      ...(rejectedBytes !== undefined && { rejectedBytes }),
      ...(kv.alarms.length > 0 && { alarms: kv.alarms }),
      waiting: this.#pending.open,
      proposed: items,
      batches,
      commitSeconds: { buckets, sum, count },
      quorumReads: quorum,
      leaseReads: lease,
      staleReads: stale,
      forwarded: this.#forwarding.count,
      ...this.#pending.counts,
    };
  }

  /** Whether there are no pending requests and no responses to send. */
  get isIdle(): boolean {
    return this.#pending.open === 0 && !this.#pending.hasResponses;
  }

  /** Whether the leader has applied its whole log, apart from key-value writes (ownership.md O-22). */
  get isLogSettled(): boolean {
    return !this.#proposals.hasOtherUnapplied;
  }

  get quotaBytes(): number {
    return this.#proposals.space.quotaBytes;
  }

  /** The maximum number of keys in one result. */
  get keysMax(): number {
    return this.#proposals.limits.keysMax;
  }

  /** Called at the start of a turn, when the results of the previous turn have been sent. */
  beginTurn(now: MonotonicMs): void {
    this.#proposals.limits.reset();
    this.#reads.beginTurn(now);
  }

  wantedResults(entry: Entry): WantedResults {
    return this.#proposals.wantedResults(entry);
  }

  nextDeadline(): MonotonicMs {
    if (this.#pending.hasResponses) return Number.NEGATIVE_INFINITY;
    return Math.min(
      this.#pending.nextDeadline(),
      this.#sweepAt,
      this.#proposals.nextDeadline(),
      this.#forwarding.nextDeadline(),
      this.#monotonic.nextDeadline(),
      this.#reads.nextDeadline(),
      this.#leases.nextDeadline(),
    );
  }

  onRequests(requests: readonly StoreCall[], now: MonotonicMs, effects: ClusterEffect[]): void {
    for (const { requestId, request, reader, leaderWaitMs = this.#leaderTimeoutMs } of requests) {
      const until = now + Math.min(this.#leaderTimeoutMs, leaderWaitMs);
      if (request.kind === 'hash') {
        this.#pending.open += 1;
        const caller = { kind: 'local', requestId, reader } as const;
        const hash = (at: MonotonicMs): void => this.#reads.hash(caller, request.revision, at);
        if (this.#context.config.kind === 'non-member') hash(now);
        else this.#monotonic.whenCaughtUp({ caller, deadline: until }, now, hash);
        continue;
      }
      const read = toForwardedRequest(request, this.#leases.ttlMin, this.#context);
      if (typeof read === 'string') this.#pending.respondUncounted({ kind: 'local', requestId }, invalid(read));
      else
        this.#accept(
          { kind: 'local', requestId, done: read.done, reader },
          read.request,
          { hops: 0, until },
          now,
          effects,
        );
    }
  }

  /** Turns on history retention, which the first write from an etcd client also does. */
  beginHistory(now: MonotonicMs, effects: ClusterEffect[]): void {
    const request: ForwardedKvRequest = {
      kind: 'item',
      item: encodeKvItem({ kind: 'keepHistory', limits: UNLIMITED_HISTORY }),
    };
    this.#accept({ kind: 'nobody' }, request, { hops: 0, until: now + this.#leaderTimeoutMs }, now, effects);
  }

  /**
   * Reports that a watch or a stale read is waiting for new entries, which the leader would otherwise batch (raft.md
   * 5.4). The report is a frame without requests, which a leader of 0.11.0 ignores.
   */
  reportWaiting(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { ownMember, router } = this.#context;
    const { replica, self } = ownMember;
    const to = replica.isInGroup(self) ? replica.raft?.leader : replica.followed;
    if (to === undefined || to === self || replica.sharedLog !== undefined) return;
    if (to === this.#reported?.to && now < this.#reported.at + PROMPT_MS / 2) return;
    this.#reported = { to, at: now };
    router.send(to, { kind: 'kvRequests', hops: 1, requests: [] }, effects, router.periodicMode(to, now));
  }

  /** On the leader, makes the store skip to `revision`. The feature `token-floor` must be enabled. */
  raiseRevision(revision: Revision, now: MonotonicMs): void {
    this.#proposals.space.propose({ kind: 'raiseRevision', revision }, now);
  }

  /** Handles a message from a peer. `role` is the role in the sender's certificate, or undefined without TLS. */
  onPeerMessage(
    { from, role }: { readonly from: MemberId; readonly role: NodeKind | undefined },
    message: KvMessage,
    now: MonotonicMs,
    effects: ClusterEffect[],
  ): void {
    if (message.kind === 'kvResponses') return this.#forwarding.onResponses(from, message.responses, now);
    if (message.kind === 'kvResponsePart') return this.#forwarding.onResponsePart(from, message, now, effects);
    if (message.kind === 'kvResponsePull') return this.#pending.kept.onPull(from, message, now, effects);
    if (message.requests.length === 0) {
      this.#context.ownMember.replica.step({ kind: 'peerWaiting', peer: from, until: now + PROMPT_MS }, now, effects);
      // A follower passes on the report of a node that gets its entries from it.
      this.reportWaiting(now, effects);
    }
    for (const { id, request } of message.requests)
      this.#accept(
        {
          kind: 'peer',
          from,
          id,
          isWrite: request.kind === 'item',
          hidesPasswords: role === 'non-member',
          reader: PULLING_READER,
        },
        request,
        { hops: message.hops, until: now + FORWARDED_TIMEOUT_MS },
        now,
        effects,
      );
  }

  /** Keeps other nodes' writes and large responses from timing out while a slow link is making progress. */
  onBacklogAdvanced(now: MonotonicMs, effects: ClusterEffect[]): void {
    if (now < this.#slowNoticeAt) return;
    this.#slowNoticeAt = now + SLOW_NOTICE_MS;
    this.#announce(this.#proposals.unapplied(), effects);
    this.#pending.kept.announceInTransit(effects);
  }

  /** Keeps other nodes' writes from timing out while slow disks are storing them. */
  #announceSlowCommits(now: MonotonicMs, effects: ClusterEffect[]): void {
    if (now < this.#commitNoticeAt || !this.#context.ownMember.replica.isLeader) return;
    this.#commitNoticeAt = now + SLOW_NOTICE_MS;
    const isSlow = (at: MonotonicMs): boolean => now - at >= SLOW_NOTICE_MS && now - at <= SLOW_COMMIT_MS_MAX;
    this.#announce(this.#proposals.unapplied(isSlow), effects);
  }

  #announce(requests: readonly OpenRequest[], effects: ClusterEffect[]): void {
    for (const { caller } of requests) if (caller.kind === 'peer') announcePreparing(this.#context, caller, effects);
  }

  onPeerUnreachable(peer: MemberId, now: MonotonicMs): void {
    this.#forwarding.onLost(peer, now);
  }

  /** Returns true if the reply belongs to one of this component's requests. */
  onRaftReply(requestId: RequestId, outcome: RaftOutcome, now: MonotonicMs): boolean {
    return this.#proposals.onRaftReply(requestId, outcome, now) || this.#reads.onRaftReply(requestId, outcome, now);
  }

  onReplies(entry: Entry, replies: readonly KvReply[], now: MonotonicMs): void {
    for (const { request } of this.#proposals.onApplied(entry, replies, now))
      if (request.kind === 'item') this.#leases.onApplied(request.item, now);
  }

  onApplied(index: LogIndex, now: MonotonicMs): void {
    this.#reads.onApplied(index, now);
  }

  onSnapshot(index: LogIndex, now: MonotonicMs): void {
    this.#proposals.onSnapshot(index);
    this.#reads.onApplied(index, now);
  }

  /** Handles deadlines and a change of leader. A turn with only store traffic does not call it. */
  tick(now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#watchLeader(now);
    this.#forwarding.tick(now, effects);
    this.#monotonic.tick(now);
    const initialRead = this.#monotonic.takeInitialRead(now);
    if (initialRead !== undefined) this.#begin(initialRead, now, effects);
    this.#reads.tick(now, effects);
    this.#retryHeld(now, effects);
    this.#sweepSessions(now);
    this.#leases.flush(now);
    this.#announceSlowCommits(now, effects);
    this.#proposals.space.tick(now, effects);
  }

  /** Passes the requests queued in this turn to Raft. It is called before Raft's tick. */
  flush(now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#pending.kept.tick(now);
    this.#proposals.flush(now, effects);
    this.#reads.flush(now, effects);
    this.#forwarding.flush(now, effects);
  }

  /** Sends the responses. It is called after Raft's tick. */
  flushResponses(now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#pending.flush(now, effects);
  }

  /** Fails all requests when this node leaves the cluster. */
  end(reason: string, now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#proposals.end(reason);
    this.#monotonic.end();
    this.#reads.end(reason);
    this.#forwarding.end(reason);
    for (const { caller } of this.#pending.takeAllHeld())
      this.#pending.respond(caller, refused('NOT_A_MEMBER', reason));
    this.#pending.flush(now, effects);
  }

  #accept(
    caller: KvCaller,
    request: ForwardedKvRequest,
    { hops, until }: { readonly hops: number; readonly until: MonotonicMs },
    now: MonotonicMs,
    effects: ClusterEffect[],
  ): void {
    if (request.kind === 'item' && request.item.length > KV_REQUEST_BYTES_MAX) {
      // As in etcd, only the node that a client is connected to applies its own limit.
      const { requestBytesMax = KV_REQUEST_BYTES_MAX } = this.#context.config;
      const bytesMax = Math.min(
        itemBytesMax(request.item[0]),
        caller.kind === 'peer' ? Number.POSITIVE_INFINITY : requestBytesMax,
      );
      if (request.item.length > bytesMax)
        return this.#pending.respondUncounted(
          caller,
          refused('TOO_LARGE', `a request must not exceed ${bytesMax} bytes`),
        );
    }
    // Renewals have a reserve, so that requests that pile up behind a large write do not cause leases to expire.
    if (this.#pending.open >= (request.kind === 'renewLease' ? 2 * WAITING_MAX : WAITING_MAX))
      return this.#pending.respondUncounted(
        caller,
        refused('BUSY', `${WAITING_MAX} requests are already pending on this node`),
      );
    this.#begin({ caller, request, hops, deadline: until }, now, effects);
  }

  #begin(open: OpenRequest, now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#pending.open += 1;
    if (!this.#dispatch(open, now, effects)) this.#pending.hold(open, now);
  }

  /** Passes a request to the component or node that can execute it. Returns false if none is currently known. */
  #dispatch(open: OpenRequest, now: MonotonicMs, effects: ClusterEffect[]): boolean {
    const { self, replica, supersededBy } = this.#context.ownMember;
    const { request } = open;
    const isInGroup = replica.isInGroup(self);
    if (supersededBy !== undefined && !isServedWhenStopped(open, isInGroup)) {
      // NO_LEADER makes a client try its next endpoint.
      this.#pending.respond(open.caller, refused('NO_LEADER', stoppedReason(supersededBy)));
      return true;
    }
    if (replica.state.hasRemoved(self) && !isAuthRequest(request)) {
      // NO_LEADER makes a forwarding node try another voter.
      const code = open.caller.kind === 'peer' ? 'NO_LEADER' : 'NOT_A_MEMBER';
      this.#pending.respond(open.caller, refused(code, NODE_REMOVED));
      return true;
    }
    if (this.#context.config.isServiceNode === true) {
      this.#dispatchOnServiceNode(open, now, effects);
      return true;
    }
    const isRead = request.kind === 'read' || request.kind === 'store' || request.kind === 'readAuth';
    const isStale = 'consistency' in request && request.consistency === 'stale';
    const mayRegress = request.kind === 'store' && request.mayRegress === true;
    // The voters of a stopped cluster refuse the initial read of a node outside the group, so they serve its reads.
    const needsVoter = supersededBy !== undefined && !isInGroup && !this.#monotonic.hasInitialRead;
    if (isStale && replica.state.creation !== undefined && (mayRegress || !needsVoter)) {
      if (mayRegress) this.#reads.serveStale(open, now);
      else this.#monotonic.whenCaughtUp(open, now, (at) => this.#reads.serveStale(open, at));
      if (this.#monotonic.hasWaiters) this.reportWaiting(now, effects);
      return true;
    }
    if (replica.isLeader || (isInGroup && isRead)) {
      if (!isRead && !replica.state.features.has(LONG_KEYS) && hasLongKey(request)) {
        // The write is held until the feature's entry has been applied.
        const refusal = this.#context.ownMember.features.enable('long-keys', now, effects);
        if (refusal !== undefined) this.#pending.respond(open.caller, invalid(`${LONG_KEY}, so ${refusal}`));
        return refusal !== undefined;
      }
      if (request.kind === 'item') this.#proposals.add(open);
      else this.#reads.add(open);
      if (request.kind === 'renewLease') this.#leases.onRequestArrived(request, now);
      return true;
    }
    if (open.hops >= HOPS_MAX) {
      this.#pending.respond(open.caller, refused('NO_LEADER', 'this node is not the leader'));
      return true;
    }
    const to = isInGroup ? replica.raft?.leader : this.#outsideTarget(open, now);
    if (to === undefined || to === self) return false;
    const isGuarded = isStale && !mayRegress && !needsVoter;
    this.#forwarding.forward(isGuarded ? this.#monotonic.forForwarding(open) : open, to, now, effects);
    return true;
  }

  /**
   * A service node reads only the security state. It does not wait for a voter to appear, because a group of service
   * nodes and seeds can also run without any.
   */
  #dispatchOnServiceNode(open: OpenRequest, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { config, peers, random, ownMember } = this.#context;
    const { clusterId } = ownMember.replica;
    const refuse = (reason: string): void => this.#pending.respond(open.caller, refused('NOT_A_MEMBER', reason));
    if (open.request.kind !== 'readAuth') return refuse(NO_PEER_PORT);
    const voters = clusterId === undefined ? [] : peers.votersOf(clusterId, []).possible;
    if (voters.length === 0) return refuse(`it knows no voter of the cluster "${config.clusterName}"`);
    // Staying with one voter saves a TLS handshake for each read.
    const current = open.isRetried === true ? undefined : voters.find((voter) => voter === this.#authSource);
    const to = current ?? (voters[randomBelow(random, voters.length)] as MemberId);
    this.#authSource = to;
    this.#forwarding.forward(open, to, now, effects);
  }

  /**
   * Returns the forwarding target for a node outside the Raft group. This is the leader if it is known, and otherwise
   * any voter. There is no target until this node has joined a cluster, because no node would respond.
   */
  #outsideTarget({ request, deadline, isRetried }: OpenRequest, now: MonotonicMs): MemberId | undefined {
    const { peers, random, ownMember } = this.#context;
    const { self, replica } = ownMember;
    if (replica.clusterId === undefined) return undefined;
    const { leader } = replica.knownLeader(self, now);
    const peer = leader === undefined ? undefined : peers.peer(leader);
    if (peer?.isAlive === true && peer.clusterId === replica.clusterId) return peer.member;
    // A write that gets no response has an unknown outcome. If its deadline is near, it is better to reject it now,
    // while it is definitely not in any log.
    if (isRetried === true && request.kind === 'item' && deadline - now < 2 * FORWARDED_TIMEOUT_MS) return undefined;
    const { known, possible } = peers.votersOf(replica.clusterId, replica.state.configuration.voters);
    const pool = known.length > 0 ? known : possible;
    return pool[randomBelow(random, Math.max(1, pool.length))];
  }

  #retryHeld(now: MonotonicMs, effects: ClusterEffect[]): void {
    for (const open of this.#pending.takeHeld(now)) {
      if (now >= open.deadline) this.#pending.respond(open.caller, this.#withoutLeader(open));
      else if (!this.#dispatch(open, now, effects)) this.#pending.hold(open, now);
    }
  }

  /** No node can become the leader while a standalone etcd is full. */
  #withoutLeader({ request }: OpenRequest): ReturnType<typeof refused> {
    const problem = this.#context.ownMember.replica.sharedLog?.spaceProblem;
    if (problem === undefined) return refused('NO_LEADER', 'no leader was found in time');
    return refused(request.kind === 'item' ? 'STORAGE_FULL' : 'NO_LEADER', problem);
  }

  #watchLeader(now: MonotonicMs): void {
    const { replica } = this.#context.ownMember;
    const leader = replica.raft?.leader;
    if (leader === this.#leader) return;
    if (this.#leader !== undefined) this.#forwarding.onLost(this.#leader, now);
    this.#leader = leader;
    this.#pending.retrySoon(now);
    this.#sweepAt = replica.isLeader ? now + SESSION_SWEEP_MS : Number.POSITIVE_INFINITY;
  }

  /**
   * Expires idle sessions through a log entry, so that all replicas expire the same sessions at the same index (raft.md
   * 6.4).
   */
  #sweepSessions(now: MonotonicMs): void {
    if (now < this.#sweepAt) return;
    this.#sweepAt = now + SESSION_SWEEP_MS;
    const { replica } = this.#context.ownMember;
    if (
      replica.raft?.isReady !== true ||
      replica.yieldsTo !== undefined ||
      replica.state.kv.idleMs(this.#context.wallMs(now)) <= SESSION_IDLE_MS
    )
      return;
    const item = encodeKvItem({ kind: 'expireSessions', term: replica.raft.term, idleMs: SESSION_IDLE_MS });
    this.#pending.open += 1;
    this.#proposals.add({ caller: { kind: 'nobody' }, request: { kind: 'item', item }, hops: HOPS_MAX, deadline: now });
  }
}

/** Stale reads depend on the node's own initial read (monotonic-reads.ts), and their authorization on `readAuth`. */
function isServedWhenStopped({ request, caller }: OpenRequest, isInGroup: boolean): boolean {
  if ('consistency' in request) return request.consistency === 'stale' || (caller.kind === 'nobody' && isInGroup);
  return request.kind === 'readAuth';
}

/**
 * Returns true for requests related to users and roles. A removed node still authenticates callers, so that an operator
 * can inspect it and add it again.
 */
function isAuthRequest(request: ForwardedKvRequest): boolean {
  return request.kind === 'readAuth' || (request.kind === 'item' && isAuthItem(request.item));
}
