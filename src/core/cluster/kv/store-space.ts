/**
 * Keeps the store within its quota. It determines the quota that is in force and, on the leader, proposes the log
 * entries that compact the history and that raise the store's size limit.
 */
import { EMPTY_BYTES } from '../../../base/bytes.ts';
import type { MonotonicMs } from '../../../base/machine.ts';
import { sizeLimitReason } from '../../../model/kv/kv.ts';
import { decodeKvItem, encodeKvItem, type KvItem } from '../../../wire/kv/batch.ts';
import { KV_BYTES_MAX, KV_LARGE_BYTES_MAX } from '../../../wire/kv/limits.ts';
import type { BaseContext } from '../base-context.ts';
import { warn } from '../effects.ts';
import type { ClusterEffect } from '../messages.ts';
import type { Peers } from '../peers/peers.ts';
import type { Features } from '../replica/features.ts';
import type { Replica } from '../replica/replica.ts';
import { CompactionSchedule, UNLIMITED_HISTORY } from './history.ts';
import { type OpenRequest, type PendingRequests, refused } from './pending-requests.ts';
import { maxGrowthBy } from './quota.ts';
import { RESERVE_BYTES_MAX, reserveBytes } from './reserve.ts';
import type { StoreResponse } from '../../../model/kv/store-request.ts';

/** The interval at which the memory limits of the other nodes are checked. */
const REVIEW_MS = 1_000;
/** A compaction that has not been applied after this long is considered lost. */
const RETRY_MS = 1_000;
/** A rejected write counts as a sign of a full store for this long. */
const REJECTION_MS = 300_000;
const WARNING_INTERVAL_MS = 600_000;
const QUOTA_BYTES_MAX: number = KV_LARGE_BYTES_MAX - RESERVE_BYTES_MAX;

export interface StoreSpaceContext extends Pick<BaseContext, 'config'> {
  readonly ownMember: {
    readonly features: Pick<Features, 'enable'>;
    readonly replica: Pick<Replica, 'configuration' | 'isLeader' | 'raft' | 'state' | 'yieldsTo'>;
  };
  readonly peers: Pick<Peers, 'peer'>;
}

export class StoreSpace {
  readonly #context: StoreSpaceContext;
  readonly #pending: PendingRequests;
  readonly #propose: (request: OpenRequest) => void;
  readonly #schedule: CompactionSchedule;
  #rejected: { readonly bytes: number; until?: MonotonicMs } | undefined;
  #quotaBytes: number;
  #reviewAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  #proposed = { revision: 0, retryAt: Number.NEGATIVE_INFINITY };
  #warnAt: MonotonicMs = Number.NEGATIVE_INFINITY;

  constructor(context: StoreSpaceContext, pending: PendingRequests, propose: (request: OpenRequest) => void) {
    this.#context = context;
    this.#pending = pending;
    this.#propose = propose;
    this.#schedule = new CompactionSchedule(context.config.autoCompaction);
    this.#quotaBytes = Math.min(context.config.quotaBytes ?? KV_BYTES_MAX, KV_BYTES_MAX);
  }

  /** This node's quota, or less if a voter does not have the memory for it. */
  get quotaBytes(): number {
    return this.#quotaBytes;
  }

  /** The space that the last write needed, if one was rejected recently. */
  get rejectedBytes(): number | undefined {
    return this.#rejected?.bytes;
  }

  /**
   * The size of the uncompacted history if it counts toward the quota. As in etcd, it does if the operator has chosen
   * the retention, because the history is then never compacted early.
   */
  get chargedHistoryBytes(): number | undefined {
    const { config, ownMember } = this.#context;
    const { kv } = ownMember.replica.state;
    return config.autoCompaction !== undefined && kv.keepsHistory ? kv.position.uncompactedBytes : undefined;
  }

  /** Rejects a write that exceeds the quota, or returns a placeholder that must be proposed in order to reject it. */
  reject(open: OpenRequest): OpenRequest | undefined {
    const bytes = maxGrowthBy([open]);
    // A write that needs more than half of the quota is too large, which does not make the store full.
    if (bytes <= this.#quotaBytes / 2) this.#rejected = { bytes };
    const response = this.#refusal();
    const { request } = open;
    if (request.kind === 'item' && request.after !== undefined) {
      this.#pending.respond(
        open.caller,
        refused('BUSY', 'the store is full, unless the earlier writes free some space'),
      );
      return undefined;
    }
    const isFull = response.kind === 'refused' && response.code === 'NO_SPACE';
    const item = isFull && request.kind === 'item' ? decodeKvItem(request.item) : undefined;
    if (item?.kind !== 'mutate' || item.session === undefined) {
      this.#pending.respond(open.caller, response);
      return undefined;
    }
    // In a session, the store's error code promises that no attempt takes effect. The replicas reject a put without a
    // key and remember that, unless an earlier attempt has succeeded, in which case they return its reply.
    const mutation = { kind: 'put', key: EMPTY_BYTES, value: EMPTY_BYTES, prevKv: false } as const;
    const placeholder = { kind: 'item', item: encodeKvItem({ ...item, mutation }) } as const;
    return { ...open, request: placeholder, rejects: { original: open, response } };
  }

  #refusal(): StoreResponse {
    const quota = this.#quotaBytes;
    const reached = `have reached the quota of ${quota} bytes: delete some keys`;
    if (this.chargedHistoryBytes !== undefined)
      return refused('STORAGE_FULL', `keys, values and their history ${reached}, and compact the history`);
    // These two quotas are the store's size limits, which have their own error code.
    return quota === KV_BYTES_MAX || quota === QUOTA_BYTES_MAX
      ? refused('NO_SPACE', sizeLimitReason(quota))
      : refused('STORAGE_FULL', `keys and values ${reached}`);
  }

  /** Called with every heartbeat and before every proposal, so it needs no timer. */
  tick(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { replica } = this.#context.ownMember;
    const { kv } = replica.state;
    if (this.#rejected !== undefined) this.#rejected.until ??= now + REJECTION_MS;
    if (now >= (this.#rejected?.until ?? now)) this.#rejected = undefined;
    const mayPropose = replica.isLeader && replica.raft?.isReady === true && replica.yieldsTo === undefined;
    if (now >= this.#reviewAt && !replica.state.isStoreUnused) this.#review(mayPropose, now, effects);
    if (!kv.keepsHistory) return;
    const store = kv.position;
    this.#schedule.observe(store, now);
    if (!mayPropose || (store.compacted < this.#proposed.revision && now < this.#proposed.retryAt)) return;
    // A standalone etcd stores several images at a time, each of which includes the history.
    const isShared = this.#context.config.etcd !== undefined;
    const compaction = this.#schedule.next(store, isShared ? 0 : this.#quotaBytes, now);
    if (compaction === undefined) return;
    const { revision, isEarly } = compaction;
    this.#proposed = { revision, retryAt: now + RETRY_MS };
    this.propose({ kind: 'compact', revision }, now);
    if (!isEarly || isShared || now < this.#warnAt) return;
    this.#warnAt = now + WARNING_INTERVAL_MS;
    warn(
      `compacting history that is less than 10 minutes old, because it does not fit in the quota of ` +
        `${this.#quotaBytes} bytes: reads and watches at older revisions will fail. To keep more history, raise ` +
        '--quota-backend-bytes',
      effects,
    );
  }

  #review(mayPropose: boolean, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { config, peers, ownMember } = this.#context;
    const { replica, features } = ownMember;
    const { kv } = replica.state;
    const { voters } = replica.configuration;
    const own = config.quotaBytes ?? KV_BYTES_MAX;
    this.#reviewAt = now + REVIEW_MS;
    const capacities = voters.map((member) => peers.peer(member)?.capacityBytes ?? own);
    this.#quotaBytes = Math.min(own, QUOTA_BYTES_MAX, ...capacities);
    if (!mayPropose || !kv.keepsHistory) return;
    const { revisions, bytes } = kv.historyLimits;
    if (revisions !== UNLIMITED_HISTORY.revisions || bytes !== UNLIMITED_HISTORY.bytes)
      this.propose({ kind: 'keepHistory', limits: UNLIMITED_HISTORY }, now);
    // The replicas' own size limit is raised shortly before the store needs it.
    const neededFrom = KV_BYTES_MAX * (this.#quotaBytes > KV_BYTES_MAX ? 1 / 2 : 7 / 8);
    if (this.#quotaBytes + reserveBytes(this.#quotaBytes) > KV_BYTES_MAX && kv.position.bytes > neededFrom)
      features.enable('large-store', now, effects);
  }

  /** Proposes an item that only the leader writes. */
  propose(item: KvItem, now: MonotonicMs): void {
    this.#pending.open += 1;
    const request = { kind: 'item', item: encodeKvItem(item) } as const;
    this.#propose({ caller: { kind: 'nobody' }, request, hops: 0, deadline: now });
  }
}
