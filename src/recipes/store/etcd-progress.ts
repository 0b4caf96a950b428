/**
 * Cancels the attempts that have stopped making progress. A fixed timeout would cancel, and then repeat, exactly the
 * requests that a slow link or a busy store is about to complete. An attempt makes progress while its response is
 * arriving, or while its endpoint is responding to the requests that were sent before it. Time during which the event
 * loop was blocked does not count, because a response may have been waiting to be read.
 */
import type { Call } from '@grpc/grpc-js';
import { isSettingUp } from '../../io/channels/channel.ts';
import type { EtcdConnection } from '../../io/etcd-client/etcd-connection.ts';
import type { EtcdMember } from '../../io/etcd-client/etcd-members.ts';
import type { Silence } from './store.ts';

const TICK_MS = 100;
/** A longer time between two ticks means that the event loop was blocked. */
const TICK_MS_MAX = 2 * TICK_MS;
/** The operating system hides the progress of an upload, so it is given the time that it takes at 0.5 Mbit/s. */
const UPLOAD_BYTES_PER_MS = 64;
const UPLOAD_MS_MAX = 30_000;
/** If the store is silent for this long during an upload, a small request checks that the endpoint is working. */
const PROBE_AFTER_MS = 200;
/** After a switch to another endpoint, the previous one has this long to show that it is still working. */
const LEFT_BEHIND_MS = 500;
/** An outage is forgotten if there has been no call for this long. */
const FORGET_AFTER_MS = 5_000;

/** A request, across all of its attempts. */
export interface TimedCall {
  /** How long the call is retried without progress. */
  readonly limitMs: number;
  /** The time at which it fails, which progress postpones. */
  until: number;
  /** How long an attempt may go without progress. */
  stallMsMax: number;
  readonly bytes: number;
  /** Called on each tick while the call appears to be uploading, and the store is silent. */
  readonly onSilentUpload?: () => void;
}

export interface Attempt {
  readonly call: TimedCall;
  readonly member: EtcdMember;
  readonly connection: EtcdConnection;
  readonly order: number;
  readonly sent: Call;
  /** The connection's `bytesRead` at the last tick, or undefined until the response's headers have arrived. */
  bytesRead: number | undefined;
  /** The remaining time for the upload. */
  uploadMs: number;
  stalledMs: number;
  /** How long the attempt's endpoint has been silent since the client switched away from it, if it has. */
  leftBehindMs?: number | undefined;
  hasProgressed: boolean;
  hasTimedOut: boolean;
}

export class EtcdProgress {
  readonly #attempts: Set<Attempt> = new Set();
  /** For each member, the first of the attempts that it has responded to since the last tick. */
  readonly #responded: Map<EtcdMember, number> = new Map();
  readonly #uploading: Map<EtcdConnection, number> = new Map();
  #calls = 0;
  #started = 0;
  #ticker: NodeJS.Timeout | undefined;
  #tickedAt = 0;
  #wasBlocked = false;
  #silentMs = 0;
  #reason: string | undefined;

  get silence(): Silence {
    this.#forgetOldOutage();
    return { ms: this.#silentMs, reason: this.#reason };
  }

  /** Whether any attempt is in flight. */
  get isBusy(): boolean {
    return this.#attempts.size > 0;
  }

  /** Counts the time from now until the matching {@link endCall} as time spent waiting for the store. */
  startCall(): void {
    this.#calls += 1;
    if (this.#ticker !== undefined) return;
    this.#forgetOldOutage();
    this.#tickedAt = performance.now();
    this.#ticker = setInterval(() => this.#tick(), TICK_MS).unref();
  }

  endCall(): void {
    this.#calls -= 1;
  }

  start(call: TimedCall, member: EtcdMember, connection: EtcdConnection, sent: Call): Attempt {
    const uploading = (this.#uploading.get(connection) ?? 0) + call.bytes;
    this.#uploading.set(connection, uploading);
    const attempt: Attempt = {
      call,
      member,
      connection,
      order: this.#started++,
      sent,
      bytesRead: undefined,
      uploadMs: Math.min(uploading / UPLOAD_BYTES_PER_MS, UPLOAD_MS_MAX),
      stalledMs: 0,
      hasProgressed: false,
      hasTimedOut: false,
    };
    sent.on('metadata', () => {
      attempt.bytesRead = 0;
    });
    this.#attempts.add(attempt);
    return attempt;
  }

  /** `failure` is undefined if the store has responded. */
  end(attempt: Attempt, failure: string | undefined): void {
    const { member, connection, order, call } = attempt;
    this.#attempts.delete(attempt);
    const uploading = (this.#uploading.get(connection) ?? 0) - call.bytes;
    if (uploading > 0) this.#uploading.set(connection, uploading);
    else this.#uploading.delete(connection);
    this.#reason = failure;
    if (failure !== undefined) return;
    this.#silentMs = 0;
    this.#responded.set(member, Math.min(order, this.#responded.get(member) ?? order));
  }

  onMoved(current: EtcdMember): void {
    for (const attempt of this.#attempts) attempt.leftBehindMs = attempt.member === current ? undefined : 0;
  }

  /** Reports that a member no longer gets requests, although the current member has not changed. */
  onLeft(member: EtcdMember): void {
    for (const attempt of this.#attempts) if (attempt.member === member) attempt.leftBehindMs ??= 0;
  }

  /** Returns true if the attempt has shown no sign of progress for about `ms`, or since it started. */
  isStalled({ hasProgressed, stalledMs }: Attempt, ms: number): boolean {
    if (this.#wasBlocked && stalledMs < ms) return false;
    return !hasProgressed || stalledMs + TICK_MS >= ms;
  }

  #tick(): void {
    const now = performance.now();
    const passedMs = Math.min(now - this.#tickedAt, TICK_MS_MAX);
    const blockedMs = now - this.#tickedAt - passedMs;
    this.#tickedAt = now;
    this.#wasBlocked = blockedMs > 0;
    if (this.#calls > 0 && this.#responded.size === 0) this.#silentMs += passedMs;
    for (const attempt of this.#attempts) this.#check(attempt, now, passedMs, blockedMs);
    this.#responded.clear();
    if (this.#calls > 0 || this.#attempts.size > 0) return;
    clearInterval(this.#ticker);
    this.#ticker = undefined;
  }

  #check(attempt: Attempt, now: number, passedMs: number, blockedMs: number): void {
    const { call, member, connection, order } = attempt;
    const bytesRead = attempt.bytesRead === undefined ? undefined : connection.bytesRead;
    const isArriving = bytesRead !== attempt.bytesRead;
    const isMoving = isArriving || (this.#responded.get(member) ?? order) < order;
    attempt.bytesRead = bytesRead;
    attempt.uploadMs -= passedMs;
    call.until = isMoving ? now + call.limitMs : call.until + blockedMs;
    if (isArriving) this.#silentMs = 0;
    if (attempt.leftBehindMs !== undefined)
      attempt.leftBehindMs = isArriving || this.#responded.has(member) ? undefined : attempt.leftBehindMs + passedMs;
    const isLeftBehind = (attempt.leftBehindMs ?? 0) >= LEFT_BEHIND_MS;
    const mayBeUploading = attempt.uploadMs > 0 && member.failure === undefined && !isLeftBehind;
    if (isMoving || mayBeUploading) {
      if (!isMoving && this.#silentMs >= PROBE_AFTER_MS) call.onSilentUpload?.();
      attempt.stalledMs = 0;
      attempt.hasProgressed = true;
      member.awaitedSince = Number.POSITIVE_INFINITY;
      return;
    }
    attempt.stalledMs += passedMs;
    if (attempt.stalledMs < call.stallMsMax && now < call.until && !isLeftBehind) return;
    // The attempt has spent its time on the handshakes of a slow link. They cannot keep it alive indefinitely.
    if (!isLeftBehind && attempt.stalledMs < 2 * call.limitMs && isSettingUp(connection)) return;
    attempt.hasTimedOut = true;
    attempt.sent.cancel();
  }

  #forgetOldOutage(): void {
    if (this.#ticker !== undefined || performance.now() - this.#tickedAt < FORGET_AFTER_MS) return;
    this.#silentMs = 0;
    this.#reason = undefined;
  }
}
