/**
 * Implements funk.v1 Exchange, which carries many requests on one stream. Requests and responses are batched, because
 * each message has a high fixed cost. If a client does not read its responses, the server stops reading its requests.
 */
import { setMaxListeners } from 'node:events';
import { type handleBidiStreamingCall, type ServerDuplexStream, status } from '@grpc/grpc-js';
import type { KvAsk__Output } from '../../../gen/funk/v1/KvAsk.ts';
import type { KvExchangeRequest__Output } from '../../../gen/funk/v1/KvExchangeRequest.ts';
import type { KvExchangeResponse } from '../../../gen/funk/v1/KvExchangeResponse.ts';
import type { KvTold } from '../../../gen/funk/v1/KvTold.ts';
import { BusyError } from '../../../api/kv/kv-errors.ts';
import type { Caller } from '../../../model/security/access.ts';
import { errorResponse, toKvResponseMessage } from '../../../api/management/kv-replies.ts';
import { fromKvRequestMessage } from '../../../api/management/kv-requests.ts';
import type { StreamRegistry } from '../stream-registry.ts';
import type { LargeReply } from '../../../io/grpc/large-reply.ts';
import { isLargeResult } from '../../../model/kv/item-list.ts';
import { largeResponse } from '../large-responses.ts';
import { callKv } from '../guarded-kv.ts';
import { whileAllowed } from '../method-permissions.ts';
import { INTERNAL_ERROR, statusResponse } from '../../../api/management/status.ts';
import { callerOf, failStream, type HandlerContext, reportIfUnexpected, streamLimit } from '../rpc.ts';
import { contained } from '../../../model/node/contained-failures.ts';
import { CallerGoneError } from '../../../api/management/errors.ts';
import type { KvOperationResult } from '../../../gen/funk/v1/KvOperationResult.ts';

const METHOD = 'funk.v1.Kv/Exchange';
/** The maximum number of pending requests per stream. */
const OPEN_MAX = 2_048;
/** This response is created only once, because capturing an error's stack trace costs more than handling a request. */
const BUSY: KvTold = errorResponse(new BusyError(`${OPEN_MAX} requests are already pending on this stream`));
/**
 * Responses are batched into messages of up to about this size. Messages are encoded one at a time, as the client reads
 * them.
 */
const BATCH_BYTES_MAX = 1024 * 1024;
/** The estimated encoding overhead per response and per key-value pair. */
const OVERHEAD_BYTES = 32;

type Call = ServerDuplexStream<KvExchangeRequest__Output, KvExchangeResponse>;

export function exchange(
  context: HandlerContext,
  streams: StreamRegistry,
): handleBidiStreamingCall<KvExchangeRequest__Output, KvExchangeResponse> {
  return (call) => {
    const leave = streams.enter({ end: () => call.end() });
    if (leave === undefined) {
      failStream(context, { method: METHOD, call, error: streamLimit() });
      return;
    }
    new Exchange(context, call, leave).begin();
  };
}

class Exchange {
  readonly #context: HandlerContext;
  readonly #call: Call;
  readonly #caller: Caller;
  readonly #leave: () => void;
  #forget: () => void = () => undefined;
  #unsubscribe: () => void = () => undefined;
  #responses: KvTold[] = [];
  /** The large responses that are waiting to be sent. They must be released if the stream is canceled first. */
  readonly #large: Set<LargeReply> = new Set();
  /** Stops the reads that are in progress when the stream is canceled. */
  readonly #aborter: AbortController = new AbortController();
  #open = 0;
  #isOver = false;
  /** Whether the stream ends once its requests have their responses. */
  #isHalfClosed = false;
  /** The error to end the stream with once its pending requests have completed. */
  #abortError: Error | undefined;
  readonly #flushSafely: () => void;

  constructor(context: HandlerContext, call: Call, leave: () => void) {
    this.#context = context;
    this.#call = call;
    this.#caller = context.access.forStream(callerOf(call, call.metadata, context.identity));
    this.#leave = leave;
    setMaxListeners(0, this.#aborter.signal);
    const fail = (): unknown => call.emit('error', INTERNAL_ERROR);
    this.#flushSafely = contained(context.reportFailure, METHOD, () => this.#flush(), fail);
  }

  /** A stopping server ends the call. Another write would then discard the responses that have not been sent yet. */
  get #isClosed(): boolean {
    return this.#isOver || this.#call.writableEnded;
  }

  begin(): void {
    const call = this.#call;
    this.#forget = whileAllowed(this.#context.access, this.#caller, METHOD, (error) => this.#abort(error));
    call.on('data', (message: KvExchangeRequest__Output | Error) => {
      if (this.#isClosed || this.#abortError !== undefined) return;
      if (message instanceof Error) this.#abort(message);
      else for (const [position, requestMessage] of message.asks.entries()) this.#onRequest(requestMessage, position);
    });
    call.on('drain', () => call.resume());
    const end = (): void => {
      this.#isHalfClosed = true;
      this.#endAfterResponses();
    };
    call.on('end', end);
    // A client that makes only stale reads would never notice that its cluster has stopped. Now it chooses again.
    const { handle } = this.#context;
    this.#unsubscribe = handle.subscribe(({ kind }) => {
      const mayHaveStopped = kind === 'leaderLost' || kind === 'waiting';
      if (mayHaveStopped && !this.#isClosed && handle.view().supersededBy !== undefined) end();
    });
    call.on('cancelled', () => this.#cancel());
    call.on('error', () => this.#finish('CANCELLED'));
  }

  /** `position` is the index of the request in its message. */
  #onRequest(requestMessage: KvAsk__Output, position: number): void {
    this.#open += 1;
    if (this.#open > OPEN_MAX || position >= OPEN_MAX) {
      this.#respond({ ...BUSY, id: requestMessage.id });
      return;
    }
    try {
      const request = fromKvRequestMessage(requestMessage);
      const options = requestMessage.leaderWaitMs === 0 ? {} : { leaderWaitMs: requestMessage.leaderWaitMs };
      const isRange = request.kind === 'read' && request.query.rangeEnd.length > 0;
      callKv(this.#context, this.#caller, request, {
        ...options,
        delivery: 'streamed',
        ...(isRange && { signal: this.#aborter.signal }),
      })
        .then((done) => {
          if (isLargeResult(done.result, done.lists)) this.#respondLarge(largeResponse(done, requestMessage.id));
          else this.#respond({ ...toKvResponseMessage(request, done), id: requestMessage.id });
        })
        .catch((error: unknown) => this.#refuse(requestMessage.id, error));
    } catch (error) {
      this.#refuse(requestMessage.id, error);
    }
  }

  #refuse(id: number, error: unknown): void {
    reportIfUnexpected(this.#context, METHOD, error);
    this.#respond({ ...errorResponse(error), id });
  }

  #respond(response: KvTold): void {
    this.#open -= 1;
    if (this.#isClosed) return;
    this.#responses.push(response);
    if (this.#responses.length === 1) queueMicrotask(this.#flushSafely);
  }

  #respondLarge(response: LargeReply): void {
    this.#open -= 1;
    if (this.#isClosed) return response.release();
    this.#large.add(response);
    if (!this.#call.write(response as KvExchangeResponse, () => this.#large.delete(response))) this.#call.pause();
    this.#endAfterResponses();
  }

  #cancel(): void {
    this.#finish('CANCELLED');
    this.#aborter.abort(new CallerGoneError('the caller cancelled the request'));
    for (const response of this.#large) response.release();
  }

  #flush(): void {
    if (this.#isClosed) return;
    const responses = this.#responses;
    this.#responses = [];
    for (const message of splitBySize(responses))
      if (!this.#call.write({ answers: message, keepsOrder: true })) this.#call.pause();
    this.#endAfterResponses();
  }

  #endAfterResponses(): void {
    if (this.#open > 0 || this.#responses.length > 0 || this.#isOver) return;
    if (this.#abortError !== undefined) {
      const response = statusResponse(this.#abortError);
      this.#finish(status[response.code ?? status.UNKNOWN] ?? 'UNKNOWN');
      this.#call.emit('error', response);
    } else if (this.#isHalfClosed) {
      this.#finish('OK');
      this.#call.end();
    }
  }

  /**
   * Ends the stream with an error status. Clients assume that any request without a response was rejected, so responses
   * to in-progress writes are sent first.
   */
  #abort(error: Error): void {
    this.#abortError ??= error;
    this.#endAfterResponses();
  }

  #finish(code: string): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#forget();
    this.#unsubscribe();
    this.#leave();
    this.#context.counts.add(METHOD, code);
  }
}

/**
 * Groups responses into messages. A large response gets its own message, so that batching cannot push a message over
 * the size limit.
 */
function splitBySize(responses: readonly KvTold[]): KvTold[][] {
  const messages: KvTold[][] = [];
  let bytesLeft = 0;
  for (const response of responses) {
    const bytes = (response.txn?.results ?? [response]).reduce(
      (sum: number, part) => sum + estimateBytes(part),
      OVERHEAD_BYTES,
    );
    if (messages.length === 0 || bytes > bytesLeft) {
      messages.push([]);
      bytesLeft = BATCH_BYTES_MAX;
    }
    messages.at(-1)?.push(response);
    bytesLeft -= bytes;
  }
  return messages;
}

function estimateBytes({ range, delete: deleted, put }: KvOperationResult): number {
  const pairs = range?.kvs ?? deleted?.prevKvs ?? (put?.prevKv ? [put.prevKv] : []);
  return pairs.reduce((sum, { key, value }) => sum + OVERHEAD_BYTES + (key?.length ?? 0) + (value?.length ?? 0), 0);
}
