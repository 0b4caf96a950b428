/**
 * Sends the core's requests to a standalone etcd. `etcd-members.ts` chooses the member. Failed requests are not retried
 * here, because only the core knows which ones are safe to retry.
 */
import * as grpc from '@grpc/grpc-js';
import { AdaptiveTimeout } from '../../base/adaptive-timeout.ts';
import { assert, unreachable } from '../../base/assert.ts';
import type { EtcdResponse, EtcdInput, EtcdRequest, EtcdEffect, KeyRange } from '../../core/etcd-backend/messages.ts';
import type { Logger } from '../../model/ports/logger.ts';
import {
  encodeKeyRange,
  leaseResponse,
  rangeResponse,
  toBackendEvent,
  toTransaction,
  txnResponse,
} from './backend-messages.ts';
import { type EtcdCertificateFiles, EtcdCertificates } from './etcd-certificates.ts';
import { type EtcdMember, EtcdMembers, type HedgeTimeouts } from './etcd-members.ts';
import { LEASE_EXISTS, NO_PERMISSION } from './etcd-failures.ts';
import { txnRequest } from './etcd-messages.ts';
import { callEtcd, type EtcdPath, type RequestFor, type ResponseFor, RPC, watchEtcd } from './etcd-rpc.ts';

/** The timeouts for short requests. They allow several members to be tried within the shortest lease (2 s). */
const BRIEF: HedgeTimeouts = { hedgeMs: 250, limitMs: 1_800 };
/** The timeouts for writes of up to 1 MB, which a majority of the members must store. */
const WRITE: HedgeTimeouts = { hedgeMs: 400, limitMs: 1_500 };
/** A write of this size may have timed out for lack of bandwidth, so the next one gets more time. */
const LARGE_WRITE_BYTES = 16 * 1024;
const SLOW_WRITE_MS = 15_000;
/** Every timeout is extended by this many of the connection's round trips. */
const ROUND_TRIPS = 2;
/** The timeouts for paged reads. */
const PAGE: HedgeTimeouts = { hedgeMs: 2_000, limitMs: 10_000 };
/** A node cannot continue with another log, so it never follows its endpoints to another etcd cluster. */
const STAY_ADVICE =
  'check --etcd-endpoints, or stop all nodes and see "Restoring etcd" in the manual if etcd was replaced';
/** A watch that fails after running for at least this long is restarted immediately. */
const STABLE_WATCH_MS = 1_000;

export interface EtcdLinkOptions extends EtcdCertificateFiles {
  /** The URLs of the etcd members, each as `http://host:port` or `https://host:port`. At least one is required. */
  readonly endpoints: readonly string[];
}

type Failure = Extract<EtcdResponse, { kind: 'failed' }>;

interface Watch {
  readonly range: KeyRange;
  /** The next revision to deliver. All earlier changes have been delivered. */
  nextRevision: number;
  readonly member: EtcdMember;
  readonly cancel: () => void;
  readonly openedAt: number;
}

export class EtcdLink {
  readonly #post: (input: EtcdInput) => void;
  readonly #certificates: EtcdCertificates | undefined;
  readonly #members: EtcdMembers;
  readonly #watches: Map<number, Watch> = new Map();
  readonly #calls: Set<grpc.Call> = new Set();
  readonly #largeWrites: AdaptiveTimeout = new AdaptiveTimeout(WRITE.limitMs, SLOW_WRITE_MS);
  #isClosed = false;

  /** Creates the link without connecting yet. Rejects if a certificate file is unreadable. */
  static async open(options: EtcdLinkOptions, post: (input: EtcdInput) => void, logger: Logger): Promise<EtcdLink> {
    const isSecure = options.endpoints.some((endpoint) => endpoint.startsWith('https:'));
    const certificates = isSecure ? await EtcdCertificates.open(options, logger) : undefined;
    const link = new EtcdLink(options.endpoints, certificates, { post, logger });
    await link.#members.open();
    return link;
  }

  private constructor(
    endpoints: readonly string[],
    certificates: EtcdCertificates | undefined,
    { post, logger }: { readonly post: (input: EtcdInput) => void; readonly logger: Logger },
  ) {
    assert(endpoints.length > 0, 'the etcd client must have an endpoint');
    this.#post = post;
    this.#certificates = certificates;
    const credentials = certificates?.credentials ?? grpc.credentials.createInsecure();
    this.#members = new EtcdMembers(endpoints, credentials, {
      logger,
      onMoved: () => this.#moveWatches(),
      warn: (text) => logger.log('error', 'etcd', { text }),
      stayAdvice: STAY_ADVICE,
    });
    if (certificates !== undefined) certificates.onChange = (changed) => this.#members.reconnect(changed);
  }

  perform(effect: EtcdEffect): void {
    if (this.#isClosed) return;
    switch (effect.kind) {
      case 'requestEtcd':
        this.#submit(effect.request, (response) => {
          if (!this.#isClosed) this.#post({ kind: 'etcdResponse', id: effect.id, response });
        });
        return;
      case 'watchEtcd':
        this.#watch(effect.watch, effect.range, effect.fromRevision);
        return;
      case 'unwatchEtcd':
        this.#watches.get(effect.watch)?.cancel();
        this.#watches.delete(effect.watch);
        return;
      default:
        unreachable(effect);
    }
  }

  /** Aborts all requests. */
  [Symbol.dispose](): void {
    this.#isClosed = true;
    for (const { cancel } of this.#watches.values()) cancel();
    this.#watches.clear();
    for (const call of this.#calls) call.cancel();
    this.#members[Symbol.dispose]();
    this.#certificates?.[Symbol.dispose]();
  }

  #submit(etcdRequest: EtcdRequest, onResponse: (response: EtcdResponse) => void): void {
    const { url, roundTripMs } = this.#members.current;
    const timeouts = timeoutsFor(etcdRequest);
    const isLarge = isLargeWrite(etcdRequest);
    const limitMs = isLarge ? this.#largeWrites.msFor(url) : timeouts.limitMs;
    const startedAt = performance.now();
    this.#members.call<EtcdResponse>(
      { ...timeouts, limitMs: limitMs + Math.ceil(ROUND_TRIPS * roundTripMs) },
      (member, deadline, onEnd) => this.#callMember(member, etcdRequest, deadline, onEnd),
      (response) => {
        const elapsedMs = performance.now() - startedAt;
        if (isLarge && response.kind !== 'failed') this.#largeWrites.onCompleted(url, elapsedMs);
        else if (isLarge && elapsedMs >= limitMs) this.#largeWrites.onExpired(url);
        const { conflict } = this.#members.home;
        if (response.kind === 'failed' && conflict !== undefined)
          return onResponse({ kind: 'failed', reason: `${conflict}: check --etcd-endpoints`, isRefused: true });
        // An earlier attempt has already granted the lease, but its response was lost.
        if (etcdRequest.kind === 'grant' && response.kind === 'failed' && LEASE_EXISTS.test(response.reason))
          this.#submit({ kind: 'keepAlive', lease: etcdRequest.lease }, onResponse);
        else
          onResponse(
            response.kind === 'failed'
              ? this.#explainPermissionError(response, describeRequest(etcdRequest))
              : response,
          );
      },
    );
  }

  #callMember(
    member: EtcdMember,
    etcdRequest: EtcdRequest,
    deadline: number,
    onEnd: (response: EtcdResponse) => void,
  ): void {
    const brief = { member, client: member.brief };
    const bulk = { member, client: member.bulk };
    switch (etcdRequest.kind) {
      case 'grant': {
        const request = { TTL: etcdRequest.ttlSeconds, ID: String(etcdRequest.lease) };
        this.#call(brief, deadline, RPC.leaseGrant, request, leaseResponse, onEnd);
        return;
      }
      case 'keepAlive':
        this.#call(brief, deadline, RPC.leaseKeepAlive, { ID: String(etcdRequest.lease) }, leaseResponse, onEnd);
        return;
      case 'revoke':
        this.#call(
          brief,
          deadline,
          RPC.leaseRevoke,
          { ID: String(etcdRequest.lease) },
          () => ({ kind: 'revoked' }),
          onEnd,
        );
        return;
      case 'compact':
        this.#call(
          bulk,
          deadline,
          RPC.compact,
          { revision: etcdRequest.revision },
          () => ({ kind: 'compacted' }),
          onEnd,
        );
        return;
      case 'txn':
        this.#call(bulk, deadline, RPC.txn, txnRequest(toTransaction(etcdRequest)), txnResponse, onEnd);
        return;
      case 'range': {
        const { range, limit, revision, isPage } = etcdRequest;
        // Omit the sort option. etcd returns keys in order anyway, and the option would make it sort the whole range.
        const request = { ...encodeKeyRange(range), limit, revision: revision ?? 0 };
        this.#call(isPage === true ? bulk : brief, deadline, RPC.range, request, rangeResponse, onEnd);
        return;
      }
      default:
        unreachable(etcdRequest);
    }
  }

  /** Adds the user and the key to a permission error, to help the administrator who grants permissions. */
  #explainPermissionError(failure: Failure, what: string): Failure {
    if (!NO_PERMISSION.test(failure.reason)) return failure;
    const user = this.#certificates?.user;
    const who = user === undefined ? 'a node without a certificate' : `user "${user}"`;
    return { ...failure, reason: `${failure.reason}: ${who} needs permission to ${what}` };
  }

  #call<Path extends EtcdPath>(
    { member, client }: { readonly member: EtcdMember; readonly client: grpc.Client },
    deadline: number,
    path: Path,
    request: RequestFor<Path>,
    read: (response: ResponseFor<Path>) => EtcdResponse,
    onEnd: (response: EtcdResponse) => void,
  ): void {
    const call = callEtcd(client, path, request, { deadline }, (received) => {
      this.#calls.delete(call);
      if (this.#isClosed) return;
      const result = this.#members.checkCluster(member, received);
      if (result.kind === 'response') onEnd(read(result.response));
      else onEnd({ kind: 'failed', reason: result.reason, isRefused: result.isRefused });
    });
    this.#calls.add(call);
  }

  // Watches use the current member, and resume from their last revision.

  #watch(watch: number, range: KeyRange, nextRevision: number): void {
    const member = this.#members.current;
    const request = { ...encodeKeyRange(range), startRevision: nextRevision, prevKv: false };
    const cancel = watchEtcd(member.bulk, request, {
      onEvents: (events, revision) => {
        one.nextRevision = revision + 1;
        this.#post({ kind: 'etcdEvents', watch, events: events.map(toBackendEvent), revision });
      },
      onEnd: (end) => {
        if (end.kind === 'interrupted') this.#onWatchBroken(watch, one);
        else if (end.kind === 'compacted' || end.reason === '') this.#endWatch(watch, end.kind === 'compacted');
        else this.#endWatch(watch, false, { kind: 'failed', reason: end.reason, isRefused: true });
      },
    });
    const one: Watch = { range, nextRevision, member, cancel, openedAt: performance.now() };
    this.#watches.get(watch)?.cancel();
    this.#watches.set(watch, one);
  }

  /**
   * Restarts the watch on a member that has just responded. If no member responds, or if the watch failed soon after it
   * started, the core retries after a back-off.
   */
  #onWatchBroken(watch: number, one: Watch): void {
    const wasStable = performance.now() - one.openedAt >= STABLE_WATCH_MS;
    this.#submit({ kind: 'range', range: one.range, limit: 1 }, (response) => {
      // The watch may have been restarted or canceled in the meantime.
      if (this.#watches.get(watch) !== one || this.#isClosed) return;
      if (response.kind === 'range' && wasStable) this.#watch(watch, one.range, one.nextRevision);
      else this.#endWatch(watch, false);
    });
  }

  #endWatch(watch: number, isCompacted: boolean, refusal?: Failure): void {
    const one = this.#watches.get(watch);
    one?.cancel();
    this.#watches.delete(watch);
    const what = one === undefined ? '' : `watch ${describeRange(one.range)}`;
    const reason = refusal === undefined ? undefined : this.#explainPermissionError(refusal, what).reason;
    this.#post({ kind: 'etcdWatchEnded', watch, isCompacted, refusal: reason });
  }

  #moveWatches(): void {
    for (const [watch, { member, range, nextRevision }] of this.#watches)
      if (member !== this.#members.current) this.#watch(watch, range, nextRevision);
  }
}

function isLargeWrite(etcdRequest: EtcdRequest): boolean {
  if (etcdRequest.kind !== 'txn') return false;
  return etcdRequest.puts.reduce((bytes, { value }) => bytes + value.length, 0) >= LARGE_WRITE_BYTES;
}

function timeoutsFor(etcdRequest: EtcdRequest): HedgeTimeouts {
  if (etcdRequest.kind === 'txn') return WRITE;
  return etcdRequest.kind === 'range' && etcdRequest.isPage === true ? PAGE : BRIEF;
}

/** Describes a request for use in error messages. */
function describeRequest(etcdRequest: EtcdRequest): string {
  if (etcdRequest.kind === 'compact') return 'compact the history';
  if (etcdRequest.kind === 'range') return `read ${describeRange(etcdRequest.range)}`;
  const keys = etcdRequest.kind === 'txn' ? etcdRequest.puts.map(({ key }) => key) : [];
  return keys.length === 0 ? 'hold a lease' : `write ${keys.join(', ')}`;
}

function describeRange({ from, to }: KeyRange): string {
  return `the keys from ${from} up to ${to}`;
}
