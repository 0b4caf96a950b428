/**
 * A single watch on a single connection. If the connection is lost or the endpoint changes, the watch waits until the
 * store is reachable, and then ends with the outcome `reconnected`.
 */
import { backoffMs } from '../../base/backoff.ts';
import { OLD_TOKEN } from '../../io/etcd-client/etcd-failures.ts';
import type { EtcdMember } from '../../io/etcd-client/etcd-members.ts';
import { type WatchEnd, watchEtcd } from '../../io/etcd-client/etcd-rpc.ts';
import type { WatchRequest } from '../../model/kv/store-request.ts';
import { StoreRefusedError } from '../errors.ts';
import type { EtcdCalls } from './etcd-calls.ts';
import type { Caller, StoreWatchOutcome } from './store.ts';
import type { TokenRefusals } from './token-refusals.ts';

const RETRY_MS = 100;
const RETRY_MS_MAX = 2_000;

export interface WatchDependencies {
  /**
   * Resolves with the first endpoint that responds. Rejects if the endpoint rejects the request, or if none responds in
   * time.
   */
  readonly member: (caller: Caller) => Promise<{ readonly member: EtcdMember; readonly mayBeRestored: boolean }>;
  readonly login: Pick<EtcdCalls, 'token' | 'expireToken'>;
  /** Called when the stream to a member has failed. */
  readonly onFailed: (member: EtcdMember) => void;
  readonly refusals: TokenRefusals;
  readonly prefersLeader: boolean;
  readonly onOutage: ((error: unknown) => void) | undefined;
  readonly onOutcome: (outcome: StoreWatchOutcome) => void;
}

export class EtcdWatch implements Caller {
  readonly #request: WatchRequest;
  readonly #deps: WatchDependencies;
  #cancel: (() => void) | undefined;
  #retryTimer: NodeJS.Timeout | undefined;
  #retries = 0;
  #wasInterrupted = false;
  #isOver = false;

  constructor(request: WatchRequest, deps: WatchDependencies) {
    this.#request = request;
    this.#deps = deps;
    void this.#open();
  }

  get prefersLeader(): boolean {
    return this.#deps.prefersLeader;
  }

  isOver(): boolean {
    return this.#isOver;
  }

  giveUp(): Error {
    return new Error('the watch was canceled');
  }

  /** Moves the watch off an endpoint that is no longer in use. */
  move(delayMs?: number): void {
    if (this.#cancel === undefined) return;
    this.#cancel();
    this.#cancel = undefined;
    this.#openLater(delayMs);
  }

  close(): void {
    this.#isOver = true;
    clearTimeout(this.#retryTimer);
    this.#cancel?.();
  }

  async #open(): Promise<void> {
    try {
      const found = await this.#deps.member(this);
      if (this.#wasInterrupted || found.mayBeRestored) return this.#end({ kind: 'reconnected' });
      if (!this.#isOver) this.#startStream(found.member);
    } catch (error) {
      if (error instanceof StoreRefusedError) return this.#end({ kind: 'ended', reason: error.message });
      if (!this.#isOver) this.#deps.onOutage?.(error);
      this.#openLater();
    }
  }

  #startStream(member: EtcdMember): void {
    const { token } = this.#deps.login;
    this.#cancel = watchEtcd(member.bulk, this.#request, {
      token,
      // This makes the endpoint cancel the watch if it is partitioned from the other members.
      requiresLeader: true,
      onAccepted: () => this.#deps.refusals.onAccepted(),
      onEvents: (events, revision) => this.#deps.onOutcome({ kind: 'events', revision, events }),
      onEnd: (end) => this.#onStreamEnd(end, member, token),
    });
  }

  #onStreamEnd(end: WatchEnd, member: EtcdMember, token: string | undefined): void {
    this.#cancel = undefined;
    if (end.kind === 'compacted') this.#end({ kind: 'compacted', compacted: end.revision });
    else if (end.kind === 'refused' && OLD_TOKEN.test(end.reason)) this.#onTokenRefused(token, end.reason);
    else if (end.kind === 'refused') this.#end({ kind: 'ended', reason: end.reason });
    else if (end.failure.isUnsupported) this.#end({ kind: 'ended', reason: end.failure.reason });
    else {
      this.#deps.onFailed(member);
      this.#openLater();
    }
  }

  #onTokenRefused(token: string | undefined, reason: string): void {
    this.#deps.login.expireToken(token);
    const delayMs = this.#deps.refusals.onRefused(performance.now());
    if (delayMs === undefined) this.#end({ kind: 'ended', reason });
    else this.#openLater(delayMs);
  }

  #openLater(delayMs: number = backoffMs(this.#retries++, RETRY_MS, RETRY_MS_MAX)): void {
    if (this.#isOver) return;
    this.#wasInterrupted = true;
    this.#retryTimer = setTimeout(() => void this.#open(), delayMs);
  }

  #end(outcome: StoreWatchOutcome): void {
    if (this.#isOver) return;
    this.close();
    this.#deps.onOutcome(outcome);
  }
}
