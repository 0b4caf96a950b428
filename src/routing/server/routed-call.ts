/**
 * A single call to a routed method. It sits between the server's transport and the handler, and moves through these
 * phases:
 *
 * - `opening` to `placing`: enough of the call has arrived to determine its shard.
 * - `placing` to `here`: this node owns the shard, and the handler sees an ordinary call.
 * - `placing` to `away`: another node owns the shard. Messages, metadata, status and cancellation are relayed between
 *   the caller and the owner.
 * - `away` to `placing`: the owner's application has not seen the call, and it can be retried because all of its
 *   messages have been kept.
 * - Any phase to `over`: the call was rejected or completed, or the caller disconnected.
 */
import {
  Metadata,
  type MethodDefinition,
  ServerInterceptingCall,
  type ServerInterceptingCallInterface,
  status as Status,
} from '@grpc/grpc-js';
import { remainingMsUntil } from '../../io/deadlines.ts';
import { formatEndpoint } from '../../model/endpoint.ts';
import { grpcEnd, grpcRequest } from '../shared/grpc-trace.ts';
import { OwnerCall, type OwnerCallEnd } from './owner-call.ts';
import type { CallSlot, OwnerSessions } from './owner-sessions.ts';
import { type Away, requireSynchronous } from '../shared/route-decision.ts';
import { isForAnotherNode, RouteAbandonedError, RouteError, refusalHeaders } from '../shared/route-error.ts';
import {
  HEADER_EPOCH,
  HEADER_HOPS,
  HEADER_MAP,
  HEADER_OWNER,
  HEADER_REDIRECT,
  HEADER_SHARD,
  readRouteResponse,
  readRouteRequest,
  type RouteReason,
  type RouteRequest,
  TRANSIT_HEADERS,
} from '../shared/route-headers.ts';
import { RequestTrace } from '../shared/request-trace.ts';
import { type Here, forRetry, retryBackoffMs, type RoutingRequest, type ShardRouter } from './shard-router.ts';
import type { Ownership } from '../../model/shards/shard-map.ts';

/** The ownership under which each call is served, keyed by the metadata that its handler receives. */
export const SERVED_OWNERSHIPS: WeakMap<Metadata, Ownership> = new WeakMap();

/**
 * The limits on the messages that follow a call's first one and are kept until the owner responds. A call that exceeds
 * them is not retried.
 */
const RESENT_MESSAGES_MAX = 256;
const RESENT_BYTES_MAX = 64 * 1024;

/** A routed method. */
export interface GrpcRoute {
  readonly path: string;
  readonly requestStream: boolean;
  readonly responseStream: boolean;
  readonly decode: (bytes: Buffer) => unknown;
  readonly route: MethodRoute<unknown>;
}

export interface RoutedCallHost {
  readonly router: ShardRouter;
  readonly sessions: OwnerSessions;
  readonly messageBytesMax: number;
}

type Listener = Parameters<ServerInterceptingCallInterface['start']>[0];
type PartialStatus = Parameters<ServerInterceptingCallInterface['sendStatus']>[0];
type Phase =
  | { readonly kind: 'opening' | 'placing' }
  | { readonly kind: 'here'; readonly served: Here }
  | { readonly kind: 'away'; readonly call: OwnerCall }
  | { readonly kind: 'over' };

/** A message that has not been decoded yet. */
class RawMessage {
  readonly bytes: Buffer;
  constructor(bytes: Buffer) {
    this.bytes = bytes;
  }
}

function sizeOf(messages: readonly RawMessage[]): number {
  return messages.reduce((sum, { bytes }) => sum + bytes.length, 0);
}

export class RoutedCall extends ServerInterceptingCall {
  readonly #host: RoutedCallHost;
  readonly #route: GrpcRoute;
  readonly #next: ServerInterceptingCallInterface;
  readonly #gone: AbortController = new AbortController();
  #listener: Listener | undefined;
  #metadata: Metadata = new Metadata();
  #request: RouteRequest = { shard: undefined, hops: 0, map: undefined, wantsRedirect: false };
  #phase: Phase = { kind: 'opening' };
  /** Messages that have been read and may have to be resent. */
  #held: RawMessage[] = [];
  /** Whether the caller has sent its last message, and whether the handler has been notified of that. */
  #isHalfClosed = false;
  #isHalfCloseReported = false;
  /** Whether the handler's side of the call has been started on this node. */
  #isServed = false;
  #hasSentMetadata = false;
  #isRetryable = true;
  #retries = 0;
  #trace: RequestTrace | undefined;

  constructor(host: RoutedCallHost, route: GrpcRoute, next: ServerInterceptingCallInterface) {
    super(next);
    this.#host = host;
    this.#route = route;
    this.#next = next;
  }

  /** Returns a method definition that makes the server pass messages as raw bytes. */
  static definitionFor(method: MethodDefinition<unknown, unknown>): MethodDefinition<unknown, unknown> {
    return {
      ...method,
      requestDeserialize: (bytes) => new RawMessage(bytes),
      responseSerialize: (value) => (value instanceof RawMessage ? value.bytes : method.responseSerialize(value)),
    };
  }

  override start(listener: Listener): void {
    this.#listener = listener;
    this.#next.start({
      onReceiveMetadata: (metadata) => this.#guard(() => this.#onMetadata(metadata)),
      onReceiveMessage: (message: RawMessage) => this.#guard(() => this.#onMessage(message)),
      onReceiveHalfClose: () => this.#guard(() => this.#onHalfClose()),
      onCancel: () => this.#guard(() => this.#onCancel()),
    });
  }

  // The following methods are called by the handler, which runs only for shards that this node owns.

  override startRead(): void {
    // Defer the read. If a stream receives a message synchronously during its own read, it emits the message later,
    // when `#notifyHandler` can no longer catch a listener's exception.
    if (this.#route.requestStream) queueMicrotask(() => this.#guard(() => this.#read()));
    else this.#read();
  }

  #read(): void {
    if (this.#phase.kind !== 'here') return;
    const held = this.#held.shift();
    if (held !== undefined) this.#deliver(held);
    else if (this.#isHalfClosed) this.#notifyHalfClose();
    else this.#next.startRead();
  }

  override sendMetadata(metadata: Metadata): void {
    if (this.#hasSentMetadata) return;
    this.#hasSentMetadata = true;
    this.#next.sendMetadata(this.#withOwnerHeaders(metadata));
  }

  override sendMessage(message: unknown, callback: () => void): void {
    // The router has already ended the call. Writing now would prevent the final status from being sent.
    if (this.#phase.kind === 'over') return;
    this.sendMetadata(new Metadata());
    // A handler with a unary response is finished at this point, even if the caller has canceled.
    if (!this.#route.responseStream) this.#end();
    this.#next.sendMessage(message, callback);
  }

  override sendStatus(status: PartialStatus): void {
    if (this.#phase.kind === 'over') return;
    const metadata = this.#hasSentMetadata ? (status.metadata ?? null) : this.#withOwnerHeaders(status.metadata);
    this.#end();
    this.#next.sendStatus({ ...status, details: wellFormed(status.details), metadata });
  }

  // The following methods handle events from the caller.

  #onMetadata(metadata: Metadata): void {
    this.#metadata = metadata;
    const read = (name: string): string | undefined => metadata.get(name)[0]?.toString();
    this.#request = readRouteRequest(read);
    this.#trace = RequestTrace.of(
      () => ({ ...grpcRequest(this.#route.path), service: this.#host.router.service, hops: this.#request.hops }),
      read,
    );
    if ('shardOfMetadata' in this.#route.route) void this.#dispatch(this.#createRouteRequest(undefined));
    else this.#next.startRead();
  }

  #onMessage(message: RawMessage): void {
    const phase = this.#phase;
    switch (phase.kind) {
      case 'opening':
        this.#held.push(message);
        this.#decodeAndDispatch(message);
        return;
      case 'placing':
        this.#held.push(message);
        return;
      case 'here':
        // This message may come from a read that was started for a previous owner, so it must not overtake the held
        // messages.
        if (this.#held.length > 0) this.#held.push(message);
        else this.#deliver(message);
        return;
      case 'away':
        if (this.#isRetryable) this.#held.push(message);
        this.#limitHeld();
        phase.call.send(message.bytes, () => this.#next.startRead());
        return;
      case 'over':
        return;
    }
  }

  #onHalfClose(): void {
    this.#isHalfClosed = true;
    const phase = this.#phase;
    switch (phase.kind) {
      case 'opening':
        this.#refuse(new RouteError('bad-key', 'cannot determine the shard of a call without a message'));
        return;
      case 'here':
        this.#notifyHalfClose();
        return;
      case 'away':
        phase.call.halfClose();
        return;
      case 'placing':
      case 'over':
        return;
    }
  }

  /** Handles cancellation. This is also called after the call has ended normally. */
  #onCancel(): void {
    const phase = this.#phase;
    this.#gone.abort();
    if (phase.kind === 'away') phase.call.cancel();
    if (phase.kind !== 'here') this.#trace?.ends(grpcEnd(Status.CANCELLED));
    if (phase.kind !== 'here') this.#phase = { kind: 'over' };
    // Release the shard unless a unary handler has already been invoked, because only such a handler is guaranteed to
    // respond. Any other might never finish, which would block a handover.
    else if (this.#route.requestStream || this.#route.responseStream || !this.#isHalfCloseReported) phase.served.end();
    if (this.#isServed) this.#notifyHandler(() => this.#listener?.onCancel());
  }

  #decodeAndDispatch(message: RawMessage): void {
    const decoded = this.#decode(message);
    if (decoded !== undefined) void this.#dispatch(this.#createRouteRequest(decoded.request));
  }

  /** Decodes a message. If it is malformed, the call ends with the same status that grpc-js uses. */
  #decode(message: RawMessage): { readonly request: unknown } | undefined {
    try {
      return { request: this.#route.decode(message.bytes) };
    } catch {
      this.#finish({ code: Status.INTERNAL, details: 'Error deserializing request' });
      return undefined;
    }
  }

  /**
   * Routes the call, and never rejects. If `after` is set, that owner has just rejected the call, so the retry is
   * delayed by a back-off.
   */
  async #dispatch(routeRequest: RoutingRequest, after?: Away, cause?: RouteReason): Promise<void> {
    const { router, sessions } = this.#host;
    this.#phase = { kind: 'placing' };
    try {
      if (after !== undefined) await router.pause(routeRequest, after, retryBackoffMs(this.#retries++), cause);
      const placed = await router.bring<CallSlot>(routeRequest, (away) => sessions.reach(away));
      // The call may have ended in the meantime.
      if (this.#phase.kind !== 'placing') {
        if (placed.kind === 'here') placed.end();
        else placed.link.release('closed');
      } else if (placed.kind === 'here') this.#serve(placed);
      else this.#send(routeRequest, placed, placed.link);
    } catch (error) {
      if (!(error instanceof RouteAbandonedError)) this.#refuse(error);
    }
  }

  #createRouteRequest(request: unknown): RoutingRequest {
    const { route, path } = this.#route;
    const { hops, map, wantsRedirect } = this.#request;
    return {
      shardOf: (count) =>
        requireSynchronous(
          'shardOf' in route ? route.shardOf(request, count) : route.shardOfMetadata(this.#metadata, count),
        ),
      hops,
      map,
      wantsRedirect,
      method: path,
      bytes: this.#held[0]?.bytes.length ?? 0,
      until: this.#host.router.waitUntil(),
      signal: this.#gone.signal,
      trace: this.#trace,
    };
  }

  #serve(served: Here): void {
    this.#phase = { kind: 'here', served };
    this.#isServed = true;
    if (this.#route.requestStream || this.#route.responseStream) served.endHold();
    served.onOverdue(() => this.#closeOverdue(served.ownership));
    const metadata = this.#metadata.clone();
    for (const name of TRANSIT_HEADERS) metadata.remove(name);
    // Overwrite the caller's values, so that the handler can trust these headers.
    metadata.set(HEADER_SHARD, String(served.ownership.shard));
    metadata.set(HEADER_EPOCH, String(served.ownership.epoch));
    SERVED_OWNERSHIPS.set(metadata, served.ownership);
    this.#notifyHandler(() => this.#listener?.onReceiveMetadata(metadata));
  }

  #closeOverdue(ownership: Ownership): void {
    this.#sendRefusal(this.#host.router.failures.inRelease(ownership, this.#route.path));
    // Notify the handler now, because the transport does so only once the caller has read all earlier messages.
    if (!this.#gone.signal.aborted) this.#onCancel();
    this.#isServed = false;
  }

  #deliver(message: RawMessage): void {
    const decoded = this.#decode(message);
    if (decoded !== undefined) this.#notifyHandler(() => this.#listener?.onReceiveMessage(decoded.request));
  }

  #send(routeRequest: RoutingRequest, away: Away, slot: CallSlot): void {
    if (slot.session.closed || slot.session.destroyed) {
      slot.release('closed');
      void this.#dispatch(routeRequest, away);
      return;
    }
    let call: OwnerCall;
    try {
      call = this.#callOwner(routeRequest, away, slot);
    } catch (error) {
      slot.release('closed');
      throw error;
    }
    this.#phase = { kind: 'away', call };
    const earlier = this.#held.slice(0, -1);
    const last = this.#held.at(-1);
    this.#limitHeld();
    // These do not wait for each other, because a read that was started for a previous owner could overtake them.
    for (const { bytes } of earlier) call.send(bytes);
    if (last === undefined) this.#continueReading(call);
    else call.send(last.bytes, () => this.#continueReading(call));
  }

  #limitHeld(): void {
    const later = this.#held.slice(1);
    if (later.length > RESENT_MESSAGES_MAX || sizeOf(later) > RESENT_BYTES_MAX) this.#endRetries();
  }

  #endRetries(): void {
    this.#isRetryable = false;
    this.#held = [];
  }

  #callOwner(routeRequest: RoutingRequest, away: Away, { session, isRefused, onStream, release }: CallSlot): OwnerCall {
    const { router, messageBytesMax } = this.#host;
    this.#trace?.recordAttempt(away.endpoint, away);
    const request = {
      path: this.#route.path,
      // As with `Host` in HTTP, the handler sees the name that the caller used.
      authority: this.#next.getHost() || formatEndpoint(away.endpoint),
      scheme: router.tls === undefined ? 'http' : 'https',
      metadata: this.#forwarded(away),
      timeoutMs: remainingTimeoutMs(this.#next.getDeadline()),
      messageBytesMax,
      isRefused,
      isResponseStream: this.#route.responseStream,
      onStream,
    } as const;
    return new OwnerCall(session, request, {
      metadata: (metadata) => {
        this.#hasSentMetadata = true;
        this.#endRetries();
        this.#guard(() => this.#next.sendMetadata(metadata));
      },
      message: (bytes, taken) => this.#guard(() => this.#next.sendMessage(new RawMessage(bytes), taken)),
      ended: (end) => this.#guard(() => this.#onOwnerEnded(routeRequest, away, end)),
      closed: release,
    });
  }

  #continueReading(call: OwnerCall): void {
    // A call that is being retried may already have been read to the end.
    if (this.#isHalfClosed) call.halfClose();
    else this.#next.startRead();
  }

  #notifyHalfClose(): void {
    if (this.#isHalfCloseReported || this.#held.length > 0) return;
    this.#isHalfCloseReported = true;
    this.#notifyHandler(() => this.#listener?.onReceiveHalfClose());
  }

  /** Delivers an event that invokes the handler or its listeners. If they throw, only this call fails. */
  #notifyHandler(event: () => void): void {
    try {
      if (this.#trace === undefined) event();
      else this.#trace.serve(event);
    } catch (error) {
      this.#sendRefusal(this.#host.router.failures.inHandler(error, this.#route.path));
    }
  }

  /** Runs the handler for a connection event and catches its errors, because event handlers must not throw. */
  #guard(react: () => void): void {
    try {
      react();
    } catch (error) {
      this.#refuse(error);
    }
  }

  #onOwnerEnded(routeRequest: RoutingRequest, away: Away, { status, how, isBare }: OwnerCallEnd): void {
    if (this.#phase.kind !== 'away') return;
    const response = readRouteResponse((name) => status.metadata.get(name)[0]?.toString());
    // A status with a fencing token comes from a handler, which may have copied the reason from a nested call.
    // A handler can only redirect a call that has a single message.
    const isHandled = status.metadata.get(HEADER_EPOCH).length > 0;
    const isRedirect = response.reason === 'moved' && this.#held.length <= 1;
    const isElsewhere = isBare && (!isHandled || isRedirect) && isForAnotherNode(response.reason);
    if ((how === 'unsent' || isElsewhere) && this.#isRetryable) {
      this.#host.router.counts.onRetried(away.owner);
      this.#trace?.recordRefusal(response.reason ?? 'unreachable', away);
      void this.#dispatch(
        { ...forRetry(routeRequest, response.map), bytes: sizeOf(this.#held) },
        away,
        response.reason,
      );
      return;
    }
    if (how === 'responded') this.#finish(status);
    else
      this.#refuse(
        new RouteError(how === 'unsent' ? 'unreachable' : 'broken', status.details, { destination: away.owner }),
      );
  }

  #forwarded(away: Away): Metadata {
    const metadata = this.#metadata.clone();
    metadata.remove(HEADER_REDIRECT);
    metadata.set(HEADER_SHARD, String(away.shard));
    metadata.set(HEADER_HOPS, String(this.#request.hops + 1));
    metadata.set(HEADER_MAP, String(away.map));
    this.#trace?.writeTo((name, value) => metadata.set(name, value));
    return metadata;
  }

  /** Adds the ID and fencing token of the node that served the call. */
  #withOwnerHeaders(metadata: Metadata | null | undefined): Metadata {
    const result = metadata?.clone() ?? new Metadata();
    if (this.#phase.kind !== 'here') return result;
    result.set(HEADER_OWNER, this.#host.router.self);
    result.set(HEADER_EPOCH, String(this.#phase.served.ownership.epoch));
    return result;
  }

  #refuse(error: unknown): void {
    this.#sendRefusal(this.#host.router.failures.inForwarding(error, this.#route.path));
  }

  /** Ends the call with the status for a routing error. Never throws. */
  #sendRefusal(error: RouteError): void {
    try {
      const metadata = new Metadata();
      for (const [name, value] of Object.entries(refusalHeaders(error))) metadata.set(name, value);
      const code = CODES[error.reason] ?? Status.UNAVAILABLE;
      this.#finish({ code, details: `${error.reason}: ${error.message}`, metadata });
    } catch (failure) {
      this.#host.router.failures.report(failure, 'sending a refusal');
    }
  }

  #finish(status: PartialStatus): void {
    this.#end();
    if (this.#phase.kind === 'away') this.#phase.call.cancel();
    this.#phase = { kind: 'over' };
    this.#trace?.ends(grpcEnd(status.code ?? Status.OK));
    this.#next.sendStatus({ ...status, details: wellFormed(status.details) });
  }

  #end(): void {
    if (this.#phase.kind === 'here') this.#phase.served.end();
  }
}

/**
 * The gRPC status for each rejection reason. All other reasons map to UNAVAILABLE, because a retry on this or another
 * node may succeed.
 */
const CODES: Readonly<Partial<Record<RouteReason, Status>>> = {
  moved: Status.FAILED_PRECONDITION,
  'bad-key': Status.INVALID_ARGUMENT,
  // grpc-js uses this status when a handler throws.
  'handler-failed': Status.UNKNOWN,
  'not-forwardable': Status.INTERNAL,
};

/**
 * Replaces unpaired surrogates, which would make grpc-js throw from a stream callback. They can occur because status
 * details often quote the request.
 */
function wellFormed(details: string): string {
  return String(details).replaceAll(/\p{Cs}/gu, '\ufffd');
}

/**
 * Returns the time left until the deadline, in milliseconds. The deadline itself is not forwarded, because it is a
 * wall-clock time and other machines' clocks may differ.
 */
function remainingTimeoutMs(deadline: Date | number): number | undefined {
  const leftMs = remainingMsUntil(deadline);
  return Number.isFinite(leftMs) ? leftMs : undefined;
}

/**
 * Determines which shard a call belongs to, either from its first (or only) message or from its metadata alone. The
 * function must return an integer from 0 to `shardCount` - 1. If it returns anything else or throws, the call is
 * rejected with INVALID_ARGUMENT. It must be synchronous, and may be called again if the number of shards changes.
 */
export type MethodRoute<Request> =
  | {
      /** Returns the call's shard based on its first (or only) message. */
      shardOf(request: Request, shardCount: number): number;
    }
  | {
      /** Returns the call's shard based on its metadata, without decoding a message. */
      shardOfMetadata(metadata: Metadata, shardCount: number): number;
    };
