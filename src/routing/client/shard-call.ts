/**
 * A single client call, which is sent to the owner of its shard and retried when it is safe to do so. To grpc-js, it
 * looks like any other call on a channel.
 *
 * ```
 * choosing ─► connecting ─► in flight ─► done
 *    ▲            │             │
 *    └─ waiting ◄─┴─────────────┘
 * ```
 *
 * An in-flight call returns to waiting if it was rejected before any application saw it, nothing has been delivered to
 * the caller, and all sent messages are still buffered.
 */
import {
  type CallCredentials,
  type ChannelInterface,
  type Deadline,
  Metadata,
  type StatusObject,
  status as Status,
} from '@grpc/grpc-js';
import type { Random } from '../../base/random.ts';
import { grpcEnd, grpcRequest } from '../shared/grpc-trace.ts';
import { RequestTrace, type WaitCause } from '../shared/request-trace.ts';
import {
  HEADER_MAP,
  HEADER_REDIRECT,
  HEADER_SHARD,
  readRouteResponse,
  type RouteResponse,
  type RouteReason,
} from '../shared/route-headers.ts';
import { TIMER_MS_MAX } from '../../base/timer-limit.ts';
import { type ChannelCall, wasNotAccepted } from '../../io/channels/resendable-call.ts';
import { remainingMsUntil } from '../../io/deadlines.ts';
import { errorMessage } from '../../model/text/error-text.ts';
import type { Grpc } from './grpc-module.ts';
import type { NoTarget, OwnerCache, ShardOf, Target } from './owner-cache.ts';
import type { BorrowedChannel, OwnerChannels } from './owner-channels.ts';
import { isRetryableReason, retryBackoffMs, IMMEDIATE_REDIRECTS_MAX } from './retry-rules.ts';
import type { RequestQueue } from '../shared/request-queue.ts';

type Listener = Parameters<ChannelCall['start']>[1];
type MessageContext = Parameters<ChannelCall['sendMessageWithContext']>[0];

export interface ShardCallHost {
  /** The application's copy of grpc-js. */
  readonly grpc: Grpc;
  readonly owners: OwnerCache;
  readonly channels: OwnerChannels;
  readonly queue: RequestQueue;
  readonly redirect: boolean;
  /** The full names of the idempotent methods. */
  readonly idempotent: ReadonlySet<string>;
  readonly waitTimeoutMs: number;
  readonly random: Random;
  readonly counts: { calls: number; refused: number; readonly retries: Map<string, number> };
}

export interface ShardCallRequest {
  readonly method: string;
  readonly deadline: Deadline;
  readonly start: (channel: ChannelInterface) => ChannelCall;
  /**
   * Returns the interceptor's information about a call, or undefined if the call did not pass through the interceptor.
   */
  readonly factsOf: (metadata: Metadata) => Readonly<CallFacts> | undefined;
}

/** Information about a call that is available to the interceptor but not to the channel. */
export interface CallFacts {
  /** Whether the response is a single message. */
  readonly hasOneResponse: boolean;
  /** Whether the first message contains the key. `shardOf` is set when that message arrives. */
  readonly hasKey: boolean;
  shardOf: ShardOf | undefined;
}

interface Message {
  readonly bytes: Buffer;
  /** The message context. Calling its callback allows the sender to send the next message. */
  context: MessageContext;
}

/** The maximum number of bytes buffered for a retry. A call that has sent more is not retried. */
const BUFFERED_BYTES_MAX = 1024 * 1024;
/** The maximum time to wait for a channel to connect. A change in the cluster ends the wait early. */
const CONNECT_TIMEOUT_MS = 3_000;

export class ShardCall implements ChannelCall {
  readonly #host: ShardCallHost;
  readonly #request: ShardCallRequest;
  #metadata: Metadata = new Metadata();
  #listener: Listener | undefined;
  #credentials: CallCredentials | undefined;
  #shardOf: ShardOf | undefined;
  #awaitsKey = false;
  /**
   * Whether a single response is held back until its status arrives, so that the call can be retried if the connection
   * breaks before then.
   */
  #holdsResponse = false;
  /**
   * The messages buffered for a retry. It becomes undefined when they are discarded, after which the call cannot be
   * retried.
   */
  #messages: Message[] | undefined = [];
  #bufferedBytes = 0;
  /** The number of `#messages` that were sent in the current attempt. */
  #sentCount = 0;
  /** Whether a message is being sent, in which case the next one must wait. */
  #isSending = false;
  #isEndSent = false;
  #isHalfClosed = false;
  #readsWanted = 0;
  #inner: ChannelCall | undefined;
  #isOver = false;
  #isCancelled = false;
  #failures = 0;
  #redirects = 0;
  #waitsUntil: number | undefined;
  #why = '';
  /** Whether an owner may have received an earlier attempt of this idempotent call. */
  #mayHaveArrived = false;
  #endWait: () => void = () => undefined;
  #trace: RequestTrace | undefined;
  /** Marks the current attempt as finished. */
  #endAttempt: () => void = () => undefined;

  constructor(host: ShardCallHost, request: ShardCallRequest) {
    this.#host = host;
    this.#request = request;
  }

  start(metadata: Metadata, listener: Listener): void {
    this.#host.counts.calls += 1;
    this.#metadata = metadata;
    this.#listener = listener;
    this.#trace = RequestTrace.of(
      () => ({ ...grpcRequest(this.#request.method), service: this.#host.owners.service, hops: 0 }),
      (name) => metadata.get(name)[0]?.toString(),
    );
    const named = metadata.get(HEADER_SHARD)[0];
    const facts = this.#request.factsOf(metadata);
    this.#awaitsKey = facts?.hasKey === true;
    this.#holdsResponse = facts?.hasOneResponse === true && this.#host.idempotent.has(this.#request.method);
    if (this.#awaitsKey) return this.#expectKey();
    if (named !== undefined) this.#shardOf = () => Number(named);
    this.#choose();
  }

  sendMessageWithContext(context: MessageContext, bytes: Buffer): void {
    if (this.#isOver) return;
    if (this.#messages === undefined) {
      this.#inner?.sendMessageWithContext(context, bytes);
      return;
    }
    this.#messages.push({ bytes, context });
    this.#bufferedBytes += bytes.length;
    if (this.#awaitsKey) this.#onKey();
    else this.#sendNext();
    const isAllSent = this.#inner !== undefined && this.#sentCount === this.#messages?.length;
    if (this.#bufferedBytes > BUFFERED_BYTES_MAX && isAllSent) this.#messages = undefined;
  }

  halfClose(): void {
    this.#isHalfClosed = true;
    if (this.#awaitsKey) this.#onKey();
    else this.#sendEnd();
  }

  startRead(): void {
    this.#readsWanted += 1;
    this.#inner?.startRead();
  }

  cancelWithStatus(code: Status, details: string): void {
    this.#isCancelled = true;
    if (this.#inner === undefined) this.#end({ code, details, metadata: new this.#host.grpc.Metadata() });
    else this.#inner.cancelWithStatus(code, details);
  }

  setCredentials(credentials: CallCredentials): void {
    this.#credentials = credentials;
  }

  getPeer(): string {
    return this.#inner?.getPeer() ?? 'unknown';
  }

  getCallNumber(): number {
    return this.#inner?.getCallNumber() ?? 0;
  }

  getAuthContext(): ReturnType<ChannelCall['getAuthContext']> {
    return this.#inner?.getAuthContext() ?? null;
  }

  /** Waits for the first message, which determines the shard. Fails the call if the deadline passes first. */
  #expectKey(): void {
    const leftMs = this.#leftMs();
    // A timer with a longer delay would fire immediately.
    if (leftMs > TIMER_MS_MAX) return;
    this.#why = 'its first message never arrived';
    const timer = setTimeout(() => this.#failWithTimeout(), leftMs);
    this.#endWait = () => clearTimeout(timer);
  }

  #onKey(): void {
    this.#endWait();
    this.#awaitsKey = false;
    this.#shardOf = this.#request.factsOf(this.#metadata)?.shardOf;
    this.#choose();
  }

  #choose(): void {
    if (this.#isOver) return;
    if (this.#host.channels.isClosed) {
      return this.#end({
        code: Status.UNAVAILABLE,
        details: 'the client was closed',
        metadata: new this.#host.grpc.Metadata(),
      });
    }
    let target: Target | NoTarget;
    try {
      target = this.#host.owners.choose(this.#shardOf);
    } catch (error) {
      // The error was caused by the caller's key or `shardOf` function.
      return this.#end({
        code: Status.INVALID_ARGUMENT,
        details: errorMessage(error),
        metadata: new this.#host.grpc.Metadata(),
      });
    }
    if ('why' in target) return this.#wait(target.why, target.reason);
    try {
      const borrowed = this.#host.channels.borrow(target.address);
      if (borrowed === undefined) this.#connect(target);
      else this.#send(target, borrowed);
    } catch (error) {
      // This can be caused by invalid channel options, for example. The error is reported as a status because, after a
      // wait, this code runs in a timer where the caller could not catch it.
      this.#endAttempt();
      this.#inner = undefined;
      this.#end({
        code: Status.INTERNAL,
        details: `failed to send: ${errorMessage(error)}`,
        metadata: new this.#host.grpc.Metadata(),
      });
    }
  }

  #connect(target: Target): void {
    const why = `${target.node} is not responding at ${target.address}`;
    const endConnect = this.#host.channels.connect(target.address, (isReady) => {
      this.#endWait();
      if (isReady) return this.#choose();
      this.#host.owners.forget(target);
      this.#host.owners.deprioritizeTarget(target);
      this.#wait(why, 'unreachable');
    });
    if (this.#enqueue(CONNECT_TIMEOUT_MS, why, 'connecting')) {
      const leave = this.#endWait;
      this.#endWait = () => {
        endConnect();
        leave();
      };
    } else endConnect();
  }

  /** Waits until the cluster changes or the back-off elapses. */
  #wait(why: string, cause: WaitCause): void {
    this.#failures += 1;
    this.#enqueue(retryBackoffMs(this.#failures, this.#host.random.next()), why, cause);
  }

  /** Queues the call. Returns false if the call was rejected instead. */
  #enqueue(ms: number, why: string, cause: WaitCause): boolean {
    this.#why = why;
    this.#trace?.waits(cause);
    const now = performance.now();
    this.#waitsUntil ??= now + this.#host.waitTimeoutMs;
    const leftMs = Math.min(this.#waitsUntil - now, this.#leftMs());
    if (leftMs <= 0) {
      this.#failWithTimeout();
      return false;
    }
    const again = (): void => {
      this.#endWait();
      this.#choose();
    };
    const remove = this.#host.queue.add(Math.min(ms, leftMs), again);
    if (remove === undefined) {
      this.#host.counts.refused += 1;
      const details = `too many calls are waiting for an owner; this call had to wait because ${why}`;
      this.#end({ code: Status.RESOURCE_EXHAUSTED, details, metadata: new this.#host.grpc.Metadata() });
      return false;
    }
    this.#endWait = remove;
    return true;
  }

  #failWithTimeout(): void {
    const isDeadline = this.#leftMs() <= 0;
    const code = isDeadline ? Status.DEADLINE_EXCEEDED : Status.UNAVAILABLE;
    const outcome = this.#mayHaveArrived ? 'an earlier attempt may have taken effect' : 'never sent';
    this.#end({ code, details: `${outcome}: ${this.#why}`, metadata: new this.#host.grpc.Metadata() });
  }

  #leftMs(): number {
    return remainingMsUntil(this.#request.deadline);
  }

  #send(target: Target, { channel, release }: BorrowedChannel): void {
    this.#endWait = () => undefined;
    const endRequest = this.#host.owners.begin(target);
    this.#endAttempt = () => {
      this.#endAttempt = () => undefined;
      endRequest();
      release();
    };
    this.#trace?.recordAttempt(target.endpoint, { shard: target.shard, owner: target.node });
    const inner = this.#request.start(channel);
    this.#inner = inner;
    this.#sentCount = 0;
    this.#isSending = false;
    this.#isEndSent = false;
    if (this.#credentials !== undefined) inner.setCredentials(this.#credentials);
    inner.start(this.#headersFor(target), this.#listenerFor(target, inner));
    for (let reads = 0; reads < this.#readsWanted; reads++) inner.startRead();
    this.#sendNext();
  }

  #headersFor(target: Target): Metadata {
    const metadata = this.#metadata.clone();
    if (target.shard !== undefined) metadata.set(HEADER_SHARD, String(target.shard));
    if (target.shard !== undefined && target.map !== undefined) metadata.set(HEADER_MAP, String(target.map));
    if (target.shard !== undefined && this.#host.redirect) metadata.set(HEADER_REDIRECT, '1');
    this.#trace?.writeTo((name, value) => metadata.set(name, value));
    return metadata;
  }

  /** Sends the next message of the current attempt. grpc-js requires messages to be sent one at a time. */
  #sendNext(): void {
    const inner = this.#inner;
    const message = this.#messages?.[this.#sentCount];
    if (inner === undefined || this.#isSending) return;
    if (message === undefined) return this.#sendEnd();
    this.#sentCount += 1;
    this.#isSending = true;
    const { callback, ...context } = message.context;
    // Remove the sender's callback, so that it is called only on the first attempt.
    message.context = context;
    const onTaken = (error?: Error | null): void => {
      callback?.(error);
      if (this.#inner !== inner) return;
      this.#isSending = false;
      this.#sendNext();
    };
    inner.sendMessageWithContext({ ...context, callback: onTaken }, message.bytes);
    this.#sendEnd();
  }

  #sendEnd(): void {
    const isAllSent = this.#messages === undefined || this.#sentCount === this.#messages.length;
    const isEndDue = this.#isHalfClosed && isAllSent && !this.#isEndSent;
    if (!isEndDue || this.#inner === undefined) return;
    this.#isEndSent = true;
    this.#inner.halfClose();
  }

  #listenerFor(target: Target, inner: ChannelCall): Listener {
    const held: (() => void)[] = [];
    let hasDelivered = false;
    const deliver = (part: () => void): void => {
      // After a deadline or a cancellation, grpc-js can still deliver a message, which would break the caller's stream.
      if (this.#isOver || this.#inner !== inner) return;
      if (this.#holdsResponse) return void held.push(part);
      hasDelivered = true;
      part();
    };
    return {
      onReceiveMetadata: (metadata) => {
        const response = readRouteMetadata(metadata);
        this.#host.owners.learn(target, response);
        this.#trace?.recordResponse(response);
        deliver(() => this.#listener?.onReceiveMetadata(metadata));
      },
      onReceiveMessage: (message: unknown) => {
        deliver(() => {
          this.#readsWanted -= 1;
          this.#listener?.onReceiveMessage(message);
        });
      },
      onReceiveStatus: (status) => {
        if (this.#isOver || this.#inner !== inner) return;
        this.#endAttempt();
        const response = readRouteMetadata(status.metadata);
        const hasNewOwner = this.#host.owners.learn(target, response);
        const why = this.#retryReason(status, response);
        if (why !== undefined && !hasDelivered && this.#messages !== undefined) {
          this.#trace?.recordRefusal(why, { owner: target.node });
          this.#host.owners.deprioritizeTarget(target);
          return this.#retry(why, hasNewOwner);
        }
        for (const part of held) part();
        this.#end(status);
      },
    };
  }

  /** Returns the reason to retry the call, or undefined if it must not be retried. */
  #retryReason(status: StatusObject, { reason }: RouteResponse): RouteReason | undefined {
    if (isRetryableReason(reason)) return reason;
    // grpc-js sends such a call again only once, and not at all if its channel has been closed.
    if (wasNotAccepted(status) && !this.#isCancelled) return 'unreachable';
    const { code } = status;
    // A server that is shutting down cancels its calls.
    const isCancelledByServer = code === Status.CANCELLED && !this.#isCancelled;
    const isLost =
      isCancelledByServer || (code === Status.UNAVAILABLE && (reason === undefined || reason === 'broken'));
    return isLost && this.#host.idempotent.has(this.#request.method) ? 'broken' : undefined;
  }

  #retry(why: RouteReason, hasNewOwner: boolean): void {
    this.#mayHaveArrived ||= why === 'broken';
    const { retries } = this.#host.counts;
    retries.set(why, (retries.get(why) ?? 0) + 1);
    this.#inner = undefined;
    this.#redirects = hasNewOwner ? this.#redirects + 1 : 0;
    if (hasNewOwner && this.#redirects <= IMMEDIATE_REDIRECTS_MAX) return this.#choose();
    this.#redirects = 0;
    this.#wait(`the target node refused the request: ${why}`, why);
  }

  #end(status: StatusObject): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#endWait();
    this.#trace?.ends(grpcEnd(status.code));
    this.#messages = undefined;
    const listener = this.#listener;
    // grpc-js does not expect the status to be delivered synchronously.
    if (this.#inner === undefined) setImmediate(() => listener?.onReceiveStatus(status));
    else listener?.onReceiveStatus(status);
  }
}

function readRouteMetadata(metadata: Metadata): RouteResponse {
  return readRouteResponse((name) => {
    const value = metadata.get(name)[0];
    return value === undefined ? undefined : String(value);
  });
}
