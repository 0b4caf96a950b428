/**
 * Implements funk.v1 Watch, which streams the full state followed by changes. The stream respects flow control. Nothing
 * is written until the client has read the earlier messages, and changes are merged in the meantime (watch-state.ts).
 */
import { type handleServerStreamingCall, type ServerWritableStream, status } from '@grpc/grpc-js';
import type { WatchRequest__Output } from '../../../gen/funk/v1/WatchRequest.ts';
import type { WatchResponse } from '../../../gen/funk/v1/WatchResponse.ts';
import type { NodeView } from '../../../model/node-view.ts';
import { StoppedError } from '../../../api/handle-errors.ts';
import { StreamLimitError } from '../../../api/management/errors.ts';
import { whileAllowed } from '../method-permissions.ts';
import type { StreamRegistry } from '../stream-registry.ts';
import { callerOf, failStream, type HandlerContext, reportIfUnexpected, streamLimit } from '../rpc.ts';
import { statusResponse } from '../../../api/management/status.ts';
import { WatchState, type MapFormat } from '../watch-state.ts';
import { contained } from '../../../model/contained-failures.ts';

const METHOD = 'funk.v1.Node/Watch';
/** The view is also polled, because some changes to it do not emit an event. */
const POLL_MS = 1_000;
/** The minimum interval between two updates. Events arrive in bursts, and each update compares all members. */
const UPDATE_MS_MIN = 50;
/** A client that stops reading for this long is disconnected. */
export const STALLED_MS_MAX = 30_000;

type WatchCall = ServerWritableStream<WatchRequest__Output, WatchResponse>;

export interface WatchLimits {
  /** The timeout for a stalled client. The default is {@link STALLED_MS_MAX}. */
  readonly stalledMsMax?: number;
}

export function watch(
  context: HandlerContext,
  streams: StreamRegistry,
  limits: WatchLimits = {},
): handleServerStreamingCall<WatchRequest__Output, WatchResponse> {
  return (call) => {
    const { access } = context;
    const caller = access.forStream(callerOf(call, call.metadata, context.identity));
    const watcher = new Watcher(context, call, limits.stalledMsMax ?? STALLED_MS_MAX);
    const leave = streams.enter({ end: () => watcher.end(new StoppedError('the node is stopping')) });
    if (leave === undefined) {
      failStream(context, { method: METHOD, call, error: streamLimit() });
      return;
    }
    const forget = whileAllowed(access, caller, METHOD, (error) => watcher.end(error));
    watcher.run(() => {
      forget();
      leave();
    });
  };
}

/**
 * Returns the shard map format that the client requested. Its last known map version is used only if it is from this
 * cluster, because versions are not comparable across clusters.
 */
function formatFor(context: HandlerContext, request: WatchRequest__Output): MapFormat {
  const { deltas, packed, sinceVersion, clusterId } = request;
  const isOurs = sinceVersion > 0 && clusterId === context.handle.view().clusterId;
  return { deltas, packed, since: isOurs && deltas ? context.maps.ofVersion(sinceVersion) : undefined };
}

class Watcher {
  readonly #context: HandlerContext;
  readonly #call: WatchCall;
  readonly #stalledMsMax: number;
  readonly #state: WatchState;
  #shown: NodeView | undefined;
  #scheduled: NodeJS.Timeout | undefined;
  #flushedAt = Number.NEGATIVE_INFINITY;
  #hasEnded = false;
  /** The time at which the client stopped reading, in monotonic milliseconds, or undefined while it is reading. */
  #blockedSince: number | undefined;
  #cleanUp: () => void = () => undefined;

  constructor(context: HandlerContext, call: WatchCall, stalledMsMax: number) {
    this.#context = context;
    this.#call = call;
    this.#stalledMsMax = stalledMsMax;
    this.#state = new WatchState(formatFor(context, call.request));
  }

  run(leave: () => void): void {
    const unsubscribe = this.#context.handle.subscribe((event) => {
      this.#state.note(event);
      this.#schedule();
      if (event.kind === 'stopped') this.#endWith(event.reason);
    });
    const timer = setInterval(
      contained(this.#context.reportFailure, METHOD, () => this.#poll()),
      POLL_MS,
    );
    timer.unref();
    this.#cleanUp = () => {
      unsubscribe();
      clearInterval(timer);
      clearTimeout(this.#scheduled);
      leave();
    };
    this.#call.on('drain', () => {
      this.#blockedSince = undefined;
      this.#schedule();
    });
    this.#call.on('cancelled', () => this.#finish('CANCELLED'));
    this.#call.on('close', () => this.#finish('CANCELLED'));
    this.#flush();
  }

  /** Ends the stream with the gRPC status that corresponds to an error. */
  end(error: Error): void {
    if (this.#hasEnded) return;
    const response = statusResponse(error);
    this.#finish(status[response.code]);
    this.#call.emit('error', response);
  }

  /** Sends the final changes if the client is reading, and then ends the stream. */
  #endWith(reason: string): void {
    this.#flush();
    this.end(new StoppedError(reason));
  }

  #finish(code: string): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#cleanUp();
    this.#context.counts.add(METHOD, code);
  }

  #poll(): void {
    const now = performance.now();
    if (this.#blockedSince !== undefined) {
      if (now - this.#blockedSince > this.#stalledMsMax)
        this.end(new StreamLimitError('the client is not reading the watch stream'));
      return;
    }
    if (this.#context.handle.view() !== this.#shown) this.#flush();
  }

  #schedule(): void {
    if (this.#scheduled !== undefined || this.#hasEnded) return;
    const wait = Math.max(0, this.#flushedAt + UPDATE_MS_MIN - performance.now());
    this.#scheduled = setTimeout(() => {
      this.#scheduled = undefined;
      this.#flush();
    }, wait);
  }

  #flush(): void {
    if (this.#hasEnded || this.#blockedSince !== undefined) return;
    this.#flushedAt = performance.now();
    try {
      const { handle } = this.#context;
      const view = handle.view();
      this.#shown = view;
      let isOpen = true;
      for (const message of this.#state.updateTo(view, handle.now())) isOpen = this.#call.write(message);
      if (!isOpen) this.#blockedSince = performance.now();
    } catch (error) {
      reportIfUnexpected(this.#context, METHOD, error);
      this.#finish('INTERNAL');
      this.#call.emit('error', statusResponse(error));
    }
  }
}
