/**
 * A consensus backend that uses a standalone etcd instead of Raft. It accepts the same inputs (`RaftInput`) and emits
 * the same effects, so the layers above it do not need to distinguish the two. etcd stores the log, which the leader
 * writes and every node reads.
 *
 * The inputs are requests, and etcd's responses and events (`EtcdInput`). The outputs are committed entries, state
 * images and requests to etcd (`EtcdLogEffect`). Start reading at `key-layout.ts`, then `leader-election.ts`,
 * `log-writer.ts` (used by the leader) and `log-tail.ts` (used by all nodes).
 *
 * Invariants:
 *
 * - Every entry is reported exactly once, in order.
 * - Only the holder of the leadership key writes to the log.
 * - `leaderLeaseUntil` passes before etcd lets another node create that key.
 */
import { assert } from '../../base/assert.ts';
import { fromUtf8, utf8 } from '../../base/bytes.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import type { Random } from '../../base/random.ts';
import { isMemberId, NO_INDEX, NO_TERM, nodeIdOf } from '../../model/ids.ts';
import type { ClusterId, LogIndex, MemberId, RequestId, Term } from '../../model/ids.ts';
import {
  type Configuration,
  EMPTY_CONFIGURATION,
  type Entry,
  type LogId,
  type SnapshotMeta,
} from '../../model/cluster/log.ts';
import type { RaftStats } from '../../model/node/node-stats.ts';
import type { RaftInput, RaftOutcome, RaftStatusView, RaftRole } from '../raft/messages.ts';
import type { EtcdLogConfig } from './config.ts';
import { tryDecode, indexIn, KeyLayout } from './key-layout.ts';
import { LogTail } from './log-tail.ts';
import { ETCD_COMMAND_BYTES_MAX, LogWriter } from './log-writer.ts';
import type { EtcdResponse, EtcdInput, EtcdKeyValue, EtcdLogEffect } from './messages.ts';
import { OwnAddress } from './own-address.ts';
import { EtcdRequests } from './etcd-requests.ts';
import { HistoryKeeper } from './history-keeper.ts';
import { LeaderAddress } from './leader-address.ts';
import { LeaderElection } from './leader-election.ts';

export { decodeEntry, decodeImageHeader, encodeImageHeader, encodeIndex } from './key-layout.ts';
export { IMAGE_PIECE_BYTES, KeyLayout } from './key-layout.ts';

/**
 * If etcd stops responding, this node keeps reporting the last known leader for the lease TTL plus this time, which
 * covers one `LogTail` poll and an election within etcd.
 */
const SILENT_MS = 2_500;
/** The timeout for another node to become the leader after a leadership transfer. */
const TRANSFER_MS = 5_000;
const ADVICE =
  'Only funknode may write under this prefix. After restoring etcd, stop all nodes and start one with ' +
  '--force-new-cluster. To start without the data, stop all nodes and delete the keys under the prefix';
const NO_SPACE =
  'is full, and has raised its NOSPACE alarm: run "etcdctl compact REVISION" and "etcdctl defrag", or raise its ' +
  '--quota-backend-bytes, and then run "etcdctl alarm disarm"';
const NO_VOTERS = 'this cluster uses a standalone etcd instead of Raft: it has no voters to change';

interface Transfer {
  readonly requestId: RequestId;
  readonly deadline: MonotonicMs;
}

interface Leadership {
  readonly term: Term;
  readonly writer: LogWriter;
  readonly history: HistoryKeeper;
  readonly noopIndex: LogIndex;
  isReady: boolean;
}

export class EtcdLog implements RaftStatusView {
  readonly #config: EtcdLogConfig;
  readonly #self: MemberId;
  readonly #layout: KeyLayout;
  readonly #requests: EtcdRequests = new EtcdRequests();
  readonly #tail: LogTail;
  readonly #election: LeaderElection;
  readonly #ownAddress: OwnAddress | undefined;
  readonly #leaderAddress: LeaderAddress;
  #clusterId: ClusterId | undefined;
  /** The ID of the cluster that this node is trying to create. The cluster exists once etcd has stored the ID. */
  #newClusterId: ClusterId | undefined;
  #term: Term = NO_TERM;
  /** The node named in the leadership key. It is valid only while etcd is responding. */
  #namedLeader: MemberId | undefined;
  #leader: MemberId | undefined;
  #leadership: Leadership | undefined;
  /** The term in which this node last stepped down. The key for that term may still exist. */
  #abandonedTerm: Term = NO_TERM;
  #commitIndex: LogIndex = NO_INDEX;
  #transfers: Transfer[] = [];
  #isReachable = false;
  #isStopped = false;
  /** The leader is considered unknown after this long without a response from etcd. */
  readonly #silentMs: number;
  readonly #counters = { electionsWon: 0, stepDowns: 0, proposals: 0, proposalsRefused: 0 };

  constructor(config: EtcdLogConfig, self: MemberId, random: Random) {
    this.#config = config;
    this.#self = self;
    this.#layout = new KeyLayout(config.prefix);
    const { ttlSeconds, clockDrift } = config;
    const mayLead = (): boolean => config.mayLead();
    this.#silentMs = ttlSeconds * 1_000 + SILENT_MS;
    const layout = this.#layout;
    const requests = this.#requests;
    this.#ownAddress = config.ownAddress && new OwnAddress(config.ownAddress, layout.address(nodeIdOf(self)), requests);
    this.#leaderAddress = new LeaderAddress(layout, requests, (at, now) => config.ownAddress?.onLeader?.(at, now));
    this.#election = new LeaderElection(
      { ttlSeconds, mayLead, clockDrift, name: utf8(self) },
      { layout, requests, random },
    );
    this.#tail = new LogTail(layout, requests, {
      onCluster: (clusterId, effects) => this.#onCluster(clusterId, effects),
      onImage: (lastLog, bytes, effects) => this.#onImage(lastLog, bytes, effects),
      onEntries: (entries, now, effects) => this.#onEntries(entries, now, effects),
      onLeader: (leader, now, effects) => this.#onLeader(leader, now, effects),
      onBroken: (reason, effects) => this.#stopWithError(reason, effects),
    });
  }

  // Getters

  get term(): Term {
    return this.#term;
  }

  get role(): RaftRole {
    return this.#leadership === undefined ? 'follower' : 'leader';
  }

  get leader(): MemberId | undefined {
    return this.#leader;
  }

  /** Always empty, because there are no voters. */
  get configuration(): Configuration {
    return EMPTY_CONFIGURATION;
  }

  get isConfigurationDurable(): boolean {
    return true;
  }

  get commitIndex(): LogIndex {
    return this.#commitIndex;
  }

  get lastIndex(): LogIndex {
    return this.#leadership?.writer.lastIndex ?? this.#commitIndex;
  }

  get durableIndex(): LogIndex {
    return this.#commitIndex;
  }

  /** Always undefined, because this node does not write a log to its disk. */
  get unsyncedSince(): MonotonicMs | undefined {
    return undefined;
  }

  get isReady(): boolean {
    return this.#leadership?.isReady === true;
  }

  get leaderLeaseUntil(): MonotonicMs {
    return this.#leadership === undefined ? Number.NEGATIVE_INFINITY : this.#election.until;
  }

  /** Always Infinity, because this backend does not stream snapshots. */
  get compactFloor(): number {
    return Number.POSITIVE_INFINITY;
  }

  /** Whether etcd has responded recently. */
  get isReachable(): boolean {
    return this.#isReachable;
  }

  /** The most recent error from a request to etcd. */
  get failure(): string {
    return this.#requests.failure;
  }

  /** The reason that etcd is rejecting requests, or undefined if it is not. */
  get refusal(): string | undefined {
    return this.#requests.refusal;
  }

  /** The reason why nothing can be written, with the remedy, while etcd has no space. */
  get spaceProblem(): string | undefined {
    return this.#requests.isFull ? `the etcd at ${this.#config.where} ${NO_SPACE}` : undefined;
  }

  /** Whether this node is a ready leader and is not already writing an image. */
  get takesImage(): boolean {
    return this.#leadership?.isReady === true && !this.#leadership.writer.isWritingImage;
  }

  get stats(): RaftStats {
    const { electionsWon, stepDowns, proposals, proposalsRefused } = this.#counters;
    return {
      term: this.#term,
      isLeader: this.#leadership !== undefined,
      commitIndex: this.#commitIndex,
      appliedIndex: this.#commitIndex,
      lastIndex: this.lastIndex,
      durableIndex: this.#commitIndex,
      snapshotIndex: NO_INDEX,
      voters: 0,
      learners: 0,
      electionsStarted: this.#election.tries,
      electionsWon,
      stepDowns,
      messagesSent: 0,
      messagesReceived: 0,
      messagesDropped: 0,
      proposals,
      proposalsRefused,
      logBytes: 0,
      lag: {},
      isEtcdUncompacted: this.#leadership?.history.isTooLong === true,
    };
  }

  // Inputs

  step(input: RaftInput, now: MonotonicMs, effects: EtcdLogEffect[]): void {
    if (this.#isStopped) {
      if ('requestId' in input) this.#refuse(input.requestId, 'STOPPED', 'this node has stopped', effects);
      return;
    }
    switch (input.kind) {
      case 'propose':
        this.#onPropose(input, now, effects);
        break;
      case 'readIndex':
        this.#onReadIndex(input.requestId, effects);
        break;
      case 'transferLeader':
        this.#onTransfer(input.requestId, now, effects);
        break;
      case 'changeMembers':
        this.#refuse(input.requestId, 'INVALID_CHANGE', NO_VOTERS, effects);
        break;
      case 'persistFailed':
        this.#stop(input.reason, now, effects);
        break;
      case 'timing':
        this.#election.clockDrift = input.timing.clockDrift;
        break;
      case 'clockJumped':
        this.#election.onClockJumped(input.byMs);
        break;
      default:
    }
    this.tick(now, effects);
  }

  onEtcd(input: EtcdInput, now: MonotonicMs, effects: EtcdLogEffect[]): void {
    if (this.#isStopped) return;
    if (input.kind === 'etcdResponse') this.#requests.onResponse(input.id, input.response, now, effects);
    else if (input.kind === 'etcdEvents') this.#tail.onEvents(input, now, effects);
    else this.#tail.onWatchEnded(input, now);
    const { rollbackReason: rollback } = this.#requests;
    if (rollback !== undefined)
      this.#stopWithError(`${rollback}: it was restored from older data or replaced`, effects);
    this.tick(now, effects);
  }

  tick(now: MonotonicMs, effects: EtcdLogEffect[]): void {
    if (this.#isStopped) return;
    this.#tail.tick(now, effects);
    this.#ownAddress?.tick(now, effects);
    if (this.#leadership !== undefined && now >= this.#election.until)
      this.#stepDown('etcd did not confirm leadership in time', now, effects);
    else if (this.#leadership !== undefined && !this.#config.mayLead())
      this.#stepDown('this node is no longer allowed to be the leader', now, effects);
    this.#election.tick(now, effects);
    this.#leadership?.writer.tick(now, effects);
    this.#leadership?.history.tick(now, effects);
    this.#isReachable = now - this.#requests.heardAt <= this.#silentMs;
    this.#settleLeader(effects);
    this.#leaderAddress.tick(this.#leader === this.#self ? undefined : this.#leader, now, effects);
    this.#settleTransfers(now, effects);
  }

  nextDeadline(): MonotonicMs {
    if (this.#isStopped) return Number.POSITIVE_INFINITY;
    const silence = this.#isReachable ? this.#requests.heardAt + this.#silentMs + 1 : Number.POSITIVE_INFINITY;
    return Math.min(
      this.#tail.nextDeadline(),
      this.#ownAddress?.nextDeadline() ?? Number.POSITIVE_INFINITY,
      this.#leaderAddress.nextDeadline(),
      this.#election.nextDeadline(),
      this.#leadership === undefined ? Number.POSITIVE_INFINITY : this.#election.until,
      this.#leadership?.writer.nextDeadline() ?? Number.POSITIVE_INFINITY,
      this.#leadership?.history.nextDeadline() ?? Number.POSITIVE_INFINITY,
      this.#transfers[0]?.deadline ?? Number.POSITIVE_INFINITY,
      silence,
    );
  }

  check(): void {
    assert(this.#commitIndex <= this.lastIndex, 'I-9: the commit index must be within the log');
    assert(this.#commitIndex === this.#tail.lastIndex, 'the commit index must equal the index of the last entry read');
    assert(
      this.#leadership === undefined || this.#leadership.term === this.#term,
      "a leader's term must be the current term",
    );
  }

  /** Writes a state image to etcd and deletes the entries before it. Requires {@link takesImage} to be true. */
  keepImage(meta: SnapshotMeta, bytes: Uint8Array, now: MonotonicMs): void {
    assert(this.takesImage, 'a leader must write only one image at a time');
    const { imageRevision: replaces, bytesSinceImage } = this.#tail;
    this.#leadership?.writer.keepImage(meta, bytes, { replaces, bytes: bytesSinceImage + bytes.length }, now);
  }

  // LogTail callbacks

  #onCluster(clusterId: ClusterId, effects: EtcdLogEffect[]): void {
    if (this.#clusterId === clusterId) return;
    if (this.#clusterId !== undefined) {
      this.#stopWithError(`cluster ${clusterId} has replaced cluster ${this.#clusterId}`, effects);
      return;
    }
    this.#clusterId = clusterId;
    effects.push({ kind: 'belongs', clusterId, isCreator: clusterId === this.#newClusterId });
  }

  #onImage(lastLog: LogId, bytes: Uint8Array, effects: EtcdLogEffect[]): void {
    if (this.#clusterId === undefined) return this.#stopWithError('there is a state image but no cluster id', effects);
    this.#commitIndex = lastLog.index;
    const configuration = EMPTY_CONFIGURATION;
    const meta = { clusterId: this.#clusterId, lastLog, configuration, configurationIndex: NO_INDEX };
    effects.push({ kind: 'image', meta, bytes });
  }

  #onEntries(entries: readonly Entry[], now: MonotonicMs, effects: EtcdLogEffect[]): void {
    this.#commitIndex = (entries.at(-1) as Entry).index;
    effects.push({ kind: 'commit', entries });
    const leadership = this.#leadership;
    if (leadership === undefined) return;
    for (const entry of entries) {
      if (entry.term !== leadership.term) {
        this.#stepDown('another node is writing the log', now, effects);
        return;
      }
      const requestId = leadership.writer.onCommitted(entry);
      if (entry.index >= leadership.noopIndex) leadership.isReady = true;
      if (requestId !== undefined)
        this.#reply(requestId, { kind: 'committed', term: entry.term, indexes: [entry.index] }, effects);
    }
  }

  #onLeader(leader: EtcdKeyValue | undefined, now: MonotonicMs, effects: EtcdLogEffect[]): void {
    const name = leader === undefined ? undefined : parseLeaderKey(leader);
    if (leader !== undefined && name === undefined) {
      this.#stopWithError('the leadership key was not written by funknode', effects);
      return;
    }
    const term = (leader?.createRevision ?? this.#term) as Term;
    if (term !== this.#term) this.#requests.onSpaceFound();
    this.#election.onKeyChanged(leader, now, effects);
    if (this.#leadership !== undefined && (leader === undefined || term !== this.#leadership.term))
      this.#stepDown('the leadership key in etcd is gone', now, effects);
    this.#term = term;
    this.#namedLeader = name;
    const isNew = this.#leadership === undefined && term !== this.#abandonedTerm;
    if (leader !== undefined && isNew && this.#election.isOurs(leader)) {
      if (now < this.#election.until) this.#lead(term, now, effects);
      // The event arrived too late for this node to take over as the leader. Delete the key so that it does not block
      // other nodes.
      else this.#election.resign(now, effects);
    }
    this.#settleLeader(effects);
  }

  #lead(term: Term, now: MonotonicMs, effects: EtcdLogEffect[]): void {
    this.#counters.electionsWon += 1;
    const lastIndex = this.#tail.lastIndex;
    const creation = lastIndex === NO_INDEX ? this.#config.newCluster() : undefined;
    if (typeof creation === 'string') {
      effects.push({ kind: 'stop', reason: creation });
      this.#isStopped = true;
      return;
    }
    const creates = creation === undefined ? undefined : (this.#clusterId ?? creation.clusterId);
    const history = new HistoryKeeper(term, this.#layout, this.#requests);
    const writer = new LogWriter(
      { term, lastIndex, creates },
      {
        layout: this.#layout,
        requests: this.#requests,
        history,
        onDeposed: (at, out) => this.#stepDown('another node is the leader', at, out),
      },
    );
    this.#newClusterId = creates;
    if (creation !== undefined) writer.append('command', creation.command, undefined, now);
    writer.append('noop', new Uint8Array(0), undefined, now);
    const noopIndex = writer.lastIndex;
    this.#leadership = { term, writer, history, noopIndex, isReady: false };
    effects.push(
      { kind: 'notify', event: { kind: 'roleChanged', role: 'leader', term } },
      {
        kind: 'notify',
        event: { kind: 'becameLeader', term, electedAt: now, priorLeaseHolder: undefined, noopIndex },
      },
    );
  }

  #settleLeader(effects: EtcdLogEffect[]): void {
    const isLed = this.#isReachable && this.#term !== this.#abandonedTerm;
    const leader = this.#leadership === undefined ? (isLed ? this.#namedLeader : undefined) : this.#self;
    // After a restart, the key may still name this node even though it is not the leader. The leader is then unknown.
    const known = leader === this.#self && this.#leadership === undefined ? undefined : leader;
    if (known === this.#leader) return;
    this.#leader = known;
    effects.push({ kind: 'notify', event: { kind: 'leaderChanged', leader: known, term: this.#term } });
  }

  // Requests

  #onPropose(
    { requestId, items }: Extract<RaftInput, { kind: 'propose' }>,
    now: MonotonicMs,
    effects: EtcdLogEffect[],
  ): void {
    const leadership = this.#leadership;
    if (leadership === undefined) return this.#refuse(requestId, 'NOT_LEADER', 'this node is not the leader', effects);
    const { spaceProblem } = this;
    if (spaceProblem !== undefined) return this.#refuse(requestId, 'STORAGE_FULL', spaceProblem, effects);
    if (leadership.writer.isFull)
      return this.#refuse(requestId, 'BUSY', 'too many entries are waiting for etcd: try again later', effects);
    if (items.some((item) => item.length > ETCD_COMMAND_BYTES_MAX)) {
      const reason = `with a standalone etcd, a command must not exceed ${ETCD_COMMAND_BYTES_MAX} bytes`;
      return this.#refuse(requestId, 'TOO_LARGE', reason, effects);
    }
    this.#counters.proposals += 1;
    for (const item of items) leadership.writer.append('command', item, requestId, now);
  }

  /** Reads the index of the last entry from etcd, because this node may not have seen that entry yet. */
  #onReadIndex(requestId: RequestId, effects: EtcdLogEffect[]): void {
    const onResponse = (response: EtcdResponse, _now: MonotonicMs, out: EtcdLogEffect[]): void => {
      const end = response.kind === 'range' ? response.kvs[0]?.value : undefined;
      const index = end === undefined ? undefined : indexIn(end);
      if (index !== undefined) this.#reply(requestId, { kind: 'readReady', index }, out);
      else this.#refuse(requestId, 'TIMED_OUT', 'failed to read the last log index from etcd: try again', out);
    };
    const { end } = this.#layout;
    this.#requests.send({ kind: 'range', range: { from: end, to: `${end}\0` }, limit: 1 }, onResponse, effects);
  }

  #onTransfer(requestId: RequestId, now: MonotonicMs, effects: EtcdLogEffect[]): void {
    if (this.#leadership === undefined) {
      this.#refuse(requestId, 'NOT_LEADER', 'this node is not the leader', effects);
      return;
    }
    this.#transfers.push({ requestId, deadline: now + TRANSFER_MS });
    this.#stepDown('leadership was transferred', now, effects);
  }

  #settleTransfers(now: MonotonicMs, effects: EtcdLogEffect[]): void {
    if (this.#transfers.length === 0) return;
    const to = this.#leader;
    const left: Transfer[] = [];
    for (const transfer of this.#transfers) {
      const { requestId, deadline } = transfer;
      if (to !== undefined && to !== this.#self) this.#reply(requestId, { kind: 'transferred', to }, effects);
      else if (to === this.#self || now >= deadline)
        this.#refuse(requestId, 'TIMED_OUT', 'no other node became the leader', effects);
      else left.push(transfer);
    }
    this.#transfers = left;
  }

  /** Gives up leadership locally first, and only then deletes the key, which lets another node become the leader. */
  #stepDown(reason: string, now: MonotonicMs, effects: EtcdLogEffect[]): void {
    const leadership = this.#leadership;
    if (leadership === undefined) return;
    this.#leadership = undefined;
    this.#abandonedTerm = leadership.term;
    this.#counters.stepDowns += 1;
    leadership.history.end();
    for (const { requestId, mayBeWritten } of leadership.writer.end()) {
      if (mayBeWritten) this.#reply(requestId, { kind: 'unknown', reason }, effects);
      else this.#refuse(requestId, 'NOT_LEADER', reason, effects);
    }
    if (leadership.writer.isWritingImage) effects.push({ kind: 'imageGivenUp' });
    const { term } = leadership;
    effects.push(
      { kind: 'notify', event: { kind: 'steppedDown', term, reason } },
      { kind: 'notify', event: { kind: 'roleChanged', role: 'follower', term } },
    );
    this.#settleLeader(effects);
    this.#election.resign(now, effects);
  }

  #stop(reason: string, now: MonotonicMs, effects: EtcdLogEffect[]): void {
    if (this.#isStopped) return;
    this.#stepDown(reason, now, effects);
    for (const { requestId } of this.#transfers) this.#refuse(requestId, 'STOPPED', reason, effects);
    this.#transfers = [];
    this.#isStopped = true;
  }

  #stopWithError(reason: string, effects: EtcdLogEffect[]): void {
    const { where, prefix } = this.#config;
    effects.push({ kind: 'stop', reason: `etcd at ${where}, prefix ${prefix}: ${reason}. ${ADVICE}` });
    this.#isStopped = true;
  }

  #refuse(
    requestId: RequestId,
    code: Extract<RaftOutcome, { kind: 'refused' }>['code'],
    reason: string,
    effects: EtcdLogEffect[],
  ): void {
    this.#counters.proposalsRefused += 1;
    this.#reply(requestId, { kind: 'refused', code, reason, leader: this.#leader }, effects);
  }

  #reply(requestId: RequestId, outcome: RaftOutcome, effects: EtcdLogEffect[]): void {
    effects.push({ kind: 'reply', requestId, outcome });
  }
}

/**
 * Returns the member named in the leadership key. Returns undefined if the key has no lease or no valid name, which
 * means that it was not written by a node.
 */
function parseLeaderKey({ value, lease }: EtcdKeyValue): MemberId | undefined {
  const name = tryDecode(() => fromUtf8(value));
  return name !== undefined && lease !== 0 && isMemberId(name) ? name : undefined;
}
