/**
 * Manages the state, buffers and deadlines of TCP streams. Each stream carries one request and at most one response
 * (serf-wire.md 7.1).
 */
import { assert, present } from '../../base/assert.ts';
import { DeadlineHeap } from '../../base/deadline-heap.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import { type Endpoint, sameEndpoint } from '../../model/endpoint.ts';
import type { StreamId } from '../../model/ids.ts';
import type { DecodeFailure, DecodeReason } from '../../wire/memberlist/failure.ts';
import { guardStream } from '../../wire/memberlist/guard.ts';
import { GuardedStream } from '../../wire/memberlist/guarded-stream.ts';
import { encodeErr } from '../../wire/memberlist/messages.ts';
import { compressIfShorter } from '../../wire/memberlist/packet.ts';
import type { StreamMessage, StreamProgress } from '../../wire/memberlist/stream.ts';
import type { SwimContext } from './context.ts';
import { CLOSED_WITHOUT_RESPONSE } from './messages.ts';

/** Receives the result of a stream that this node opened. Exactly one of the methods is called. */
export interface StreamClient {
  onMessage(message: StreamMessage): void;
  /** `hasResponded` is true if a gossip process responded, but uses different settings. */
  onFailed(reason: string, hasResponded?: boolean): void;
}

/** Handles requests on streams that peers opened. */
export interface StreamServer {
  /**
   * Returns the response, or undefined if there is none. `after` runs once the response has been sent. A held stream
   * stays open without a response.
   */
  onRequest(message: StreamMessage, from: Endpoint, id: StreamId): StreamResponse | HeldStream | undefined;
}

/** A stream that is held open, without any traffic, until one side closes it. */
export interface HeldStream {
  /**
   * Called when the stream is closed or fails, unless it was closed with {@link Streams.end}. `wasOpen` is false if the
   * connection could not be established.
   */
  onClosed(wasOpen: boolean): void;
}

export interface StreamResponse {
  readonly bytes: Uint8Array;
  readonly after: () => void;
}

interface OpenOptions {
  readonly client: StreamClient;
  /** The deadline for the exchange. By default, the TCP timeout applies to each step. */
  readonly deadline?: MonotonicMs;
  /** If true, the deadline applies only to connecting. */
  readonly renewsDeadline?: boolean;
  /** The maximum size of the response on the wire. By default, only the combined limit for all streams applies. */
  readonly bytesMax?: number;
}

/** After these errors, the stream is closed without sending an error message (serf-wire.md 7.2). */
const PENDING: ReadonlySet<DecodeReason> = new Set(['unknownType', 'labelled', 'unlabelled', 'badLabel']);

/** The messages for errors that operators can fix. All other errors use the same message that is sent to the peer. */
const REASONS: Readonly<Partial<Record<DecodeReason, string>>> = {
  noKeyFits: 'the secrets or gossip keys differ',
  encrypted:
    'the peer encrypts gossip, but this node has no secret or key: to join a secured cluster, set its secret or use --token',
  notEncrypted: 'the peer has no secret or gossip key, but this node has one',
  labelled: 'the gossip labels differ',
  unlabelled: 'the gossip labels differ',
};

interface Stream {
  readonly id: StreamId;
  readonly peer: Endpoint;
  readonly decoder: GuardedStream;
  /** The request that this node sent, or undefined if the peer opened the stream. */
  readonly request: { readonly bytes: Uint8Array; readonly client: StreamClient; readonly renews: boolean } | undefined;
  readonly bytesMax: number;
  received: number;
  isOpen: boolean;
  /** Set for a stream that is held open. Such a stream does not have a deadline or expect any messages. */
  held: HeldStream | undefined;
}

export class Streams {
  readonly #context: SwimContext;
  readonly #streams: Map<StreamId, Stream> = new Map();
  readonly #deadlines: DeadlineHeap<StreamId> = new DeadlineHeap();
  #server: StreamServer | undefined;
  #nextId = 2;
  #acceptedCount = 0;
  #buffered = 0;

  constructor(context: SwimContext) {
    this.#context = context;
  }

  serve(server: StreamServer): void {
    this.#server = server;
  }

  open(to: Endpoint, message: Uint8Array, options: OpenOptions): StreamId {
    const { config, effects, guard, now, stats } = this.#context;
    const id = this.#nextId as StreamId;
    this.#nextId += 2;
    const bytes = this.#wrap(message, 'dialed');
    const request = { bytes, client: options.client, renews: options.renewsDeadline ?? options.deadline === undefined };
    const decoder = new GuardedStream(guard, 'dialed');
    const { bytesMax = Number.POSITIVE_INFINITY } = options;
    this.#streams.set(id, { id, peer: to, decoder, request, bytesMax, received: 0, isOpen: false, held: undefined });
    this.#deadlines.set(id, options.deadline ?? now + config.tcpTimeoutMs);
    stats.streamsOpened += 1;
    effects.push({ kind: 'openStream', stream: id, to });
    return id;
  }

  /** Opens a stream that stays open after `message` has been sent. */
  hold(to: Endpoint, message: Uint8Array, held: HeldStream): StreamId {
    const onClosed = (): void => held.onClosed(false);
    const id = this.open(to, message, { client: { onMessage: onClosed, onFailed: onClosed } });
    present(this.#streams.get(id), 'a newly opened stream must be registered').held = held;
    return id;
  }

  /** Closes a held stream. */
  end(id: StreamId): void {
    const stream = this.#streams.get(id);
    if (stream !== undefined) this.#close(stream);
  }

  onAccepted(id: StreamId, from: Endpoint): void {
    const { config, effects, guard, now } = this.#context;
    const isAllowed = this.#context.allows(from.host);
    if (!isAllowed || this.#acceptedCount >= config.streamsAcceptedMax) {
      this.#context.drop(isAllowed ? 'tooManyStreams' : 'networkNotAllowed', from);
      effects.push({ kind: 'closeStream', stream: id });
      return;
    }
    this.#acceptedCount += 1;
    const decoder = new GuardedStream(guard, 'accepted');
    const bytesMax = Number.POSITIVE_INFINITY;
    this.#streams.set(id, {
      id,
      peer: from,
      decoder,
      request: undefined,
      bytesMax,
      received: 0,
      isOpen: true,
      held: undefined,
    });
    // Use a fixed deadline for the whole request, so that a slow sender cannot keep the stream open.
    this.#deadlines.set(id, now + config.tcpTimeoutMs);
  }

  onOpened(id: StreamId): void {
    const stream = this.#streams.get(id);
    if (stream?.request === undefined) return;
    stream.isOpen = true;
    if (stream.request.renews) this.#deadlines.set(id, this.#context.now + this.#context.config.tcpTimeoutMs);
    this.#write(id, stream.request.bytes);
    if (stream.held !== undefined) this.#keep(stream);
  }

  onBytes(id: StreamId, bytes: Uint8Array): void {
    const stream = this.#streams.get(id);
    if (stream === undefined) return;
    this.#context.stats.bytesReceived += bytes.length;
    stream.received += bytes.length;
    if (stream.received > stream.bytesMax) {
      this.#fail(stream, { reason: 'tooLarge', detail: 'the response is too large' });
      return;
    }
    const before = stream.decoder.buffered;
    const progress = stream.decoder.push(bytes);
    this.#buffered += stream.decoder.buffered - before;
    if (progress.kind === 'more' && this.#buffered > this.#context.config.streamBufferedBytesMax) {
      this.#fail(stream, { reason: 'tooLarge', detail: 'too many bytes are buffered for streams' });
    } else this.#onProgress(stream, progress);
  }

  onClosed(id: StreamId, error: string | undefined): void {
    const stream = this.#streams.get(id);
    if (stream === undefined) return;
    this.#forget(stream);
    if (stream.held !== undefined) stream.held.onClosed(stream.isOpen);
    else if (stream.request !== undefined) stream.request.client.onFailed(error ?? CLOSED_WITHOUT_RESPONSE);
    else if (!stream.decoder.isEmpty) this.#context.drop('streamCutOff', stream.peer);
  }

  tick(): void {
    const { now } = this.#context;
    for (let id = this.#deadlines.popDue(now); id !== undefined; id = this.#deadlines.popDue(now)) {
      const stream = this.#streams.get(id);
      if (stream === undefined) continue;
      this.#close(stream);
      if (stream.request !== undefined) stream.request.client.onFailed('timed out');
      else this.#context.drop('streamTimedOut', stream.peer);
    }
  }

  nextDeadline(): MonotonicMs {
    return this.#deadlines.next();
  }

  /**
   * Returns true if the process at `peer` has accepted a stream from this node but has not responded yet, which means
   * that it is alive but busy.
   */
  awaitsResponseFrom(peer: Endpoint): boolean {
    for (const stream of this.#streams.values()) {
      const awaitsResponse = stream.request !== undefined && stream.isOpen && !stream.held;
      if (awaitsResponse && sameEndpoint(stream.peer, peer)) return true;
    }
    return false;
  }

  postpone(byMs: number): void {
    for (const id of this.#streams.keys()) {
      const deadline = this.#deadlines.deadlineOf(id);
      if (deadline !== undefined) this.#deadlines.set(id, deadline + byMs);
    }
  }

  check(): void {
    let accepted = 0;
    let buffered = 0;
    for (const [id, stream] of this.#streams) {
      assert(this.#deadlines.has(id), 'every stream must have a deadline');
      assert((id % 2 === 0) === (stream.request !== undefined), 'outgoing streams must have even numbers');
      if (stream.request === undefined) accepted += 1;
      buffered += stream.decoder.buffered;
    }
    assert(this.#streams.size === this.#deadlines.size, 'a deadline must not outlive its stream');
    assert(accepted === this.#acceptedCount, 'the count of accepted streams must be accurate');
    assert(buffered === this.#buffered, 'the count of buffered bytes must be accurate');
  }

  #onProgress(stream: Stream, progress: StreamProgress): void {
    if (progress.kind === 'more') return;
    if (progress.kind === 'failed') {
      this.#fail(stream, progress.failure);
      return;
    }
    const { message } = progress;
    if (stream.request !== undefined) {
      this.#close(stream);
      stream.request.client.onMessage(message);
      return;
    }
    const response = this.#server?.onRequest(message, stream.peer, stream.id);
    if (response !== undefined && 'onClosed' in response) {
      stream.held = response;
      this.#keep(stream);
      return;
    }
    if (response !== undefined) this.#write(stream.id, this.#wrap(response.bytes, 'accepted'));
    this.#close(stream);
    response?.after();
  }

  #keep({ id }: Stream): void {
    this.#deadlines.set(id, Number.POSITIVE_INFINITY);
    this.#context.effects.push({ kind: 'holdStream', stream: id });
  }

  #fail(stream: Stream, failure: DecodeFailure): void {
    this.#context.drop(failure.reason, stream.peer);
    if (stream.request === undefined && !PENDING.has(failure.reason)) {
      this.#write(stream.id, this.#wrap(encodeErr({ kind: 'err', error: failure.detail }), 'accepted'));
    }
    this.#close(stream);
    stream.request?.client.onFailed(REASONS[failure.reason] ?? failure.detail, true);
  }

  /**
   * Compresses the message if that makes it shorter, and then encrypts and labels it. memberlist compresses every
   * stream, but peers accept both forms.
   */
  #wrap(message: Uint8Array, side: 'dialed' | 'accepted'): Uint8Array {
    const { config, guard, random } = this.#context;
    return guardStream(config.compression ? compressIfShorter(message) : message, guard, side, random);
  }

  #write(id: StreamId, bytes: Uint8Array): void {
    this.#context.stats.bytesSent += bytes.length;
    this.#context.effects.push({ kind: 'sendStream', stream: id, bytes });
  }

  #close(stream: Stream): void {
    this.#forget(stream);
    this.#context.effects.push({ kind: 'closeStream', stream: stream.id });
  }

  #forget(stream: Stream): void {
    this.#streams.delete(stream.id);
    this.#deadlines.delete(stream.id);
    this.#buffered -= stream.decoder.buffered;
    if (stream.request === undefined) this.#acceptedCount -= 1;
  }
}
