/**
 * Implements funk.v1 Watch, which streams the full state followed by changes. The stream respects flow control. Nothing
 * is written until the client has read the earlier messages, and changes are merged in the meantime (watch-state.ts).
 */
import { type handleServerStreamingCall, type ServerWritableStream, status } from '@grpc/grpc-js';
import type { WatchRequest__Output } from '../../../gen/funk/v1/WatchRequest.ts';
import type { WatchResponse } from '../../../gen/funk/v1/WatchResponse.ts';
import { WorkLane, type Task } from '../../../io/pacing/time-budget.ts';
import type { ShardMap } from '../../../model/shards/shard-map.ts';
import { StoppedError } from '../../../api/handle-errors.ts';
import { StreamLimitError } from '../../../api/management/errors.ts';
import { whileAllowed } from '../method-permissions.ts';
import type { StreamRegistry } from '../stream-registry.ts';
import { callerOf, failStream, type HandlerContext, reportIfUnexpected, streamLimit } from '../rpc.ts';
import { statusResponse } from '../../../api/management/status.ts';
import { type FeedListener, WatchFeed } from '../watch-feed.ts';
import type { WatchState } from '../watch-state.ts';

const METHOD = 'funk.v1.Node/Watch';
/** A client that stops reading for this long is disconnected. */
const STALLED_MS_MAX = 30_000;

const UPDATES: WorkLane = new WorkLane();

type WatchCall = ServerWritableStream<WatchRequest__Output, WatchResponse>;

export function watch(
  context: HandlerContext,
  streams: StreamRegistry,
): handleServerStreamingCall<WatchRequest__Output, WatchResponse> {
  const feed = new WatchFeed(context.handle);
  return (call) => {
    const { access } = context;
    const caller = access.forStream(callerOf(call, call.metadata, context.identity));
    const watcher = new Watcher(context, feed, call);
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
 * Returns the map that the client already has. Its version is used only if it is from this cluster, because versions
 * are not comparable across clusters.
 */
function knownMap(context: HandlerContext, request: WatchRequest__Output): ShardMap | undefined {
  const { deltas, sinceVersion, clusterId } = request;
  const isOurs = sinceVersion > 0 && clusterId === context.handle.view().clusterId;
  return isOurs && deltas ? context.maps.ofVersion(sinceVersion) : undefined;
}

class Watcher implements FeedListener, Task {
  readonly #context: HandlerContext;
  readonly #feed: WatchFeed;
  readonly #call: WatchCall;
  #sent: WatchState | undefined;
  #noticesSent: number;
  /** It runs while an update has not been written to the connection. */
  #stallTimer: NodeJS.Timeout | undefined;
  #hasEnded = false;
  #leave: () => void = () => undefined;

  constructor(context: HandlerContext, feed: WatchFeed, call: WatchCall) {
    this.#context = context;
    this.#feed = feed;
    this.#call = call;
    this.#noticesSent = feed.noticeCount;
  }

  run(leave: () => void): void {
    this.#leave = leave;
    this.#feed.add(this);
    this.#call.on('cancelled', () => this.#finish('CANCELLED'));
    this.#call.on('close', () => this.#finish('CANCELLED'));
    this.#flush();
  }

  /** Ends the stream with the gRPC status that corresponds to an error. */
  end(error: unknown): void {
    if (this.#hasEnded) return;
    const response = statusResponse(error);
    this.#finish(status[response.code]);
    this.#call.emit('error', response);
  }

  onChange(): void {
    UPDATES.add(this);
  }

  step(): void {
    if (this.#stallTimer === undefined) this.#flush();
  }

  onStopped(reason: string): void {
    this.#flush();
    this.end(new StoppedError(reason));
  }

  onFailure(error: unknown): void {
    reportIfUnexpected(this.#context, METHOD, error);
    this.end(error);
  }

  #finish(code: string): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    clearTimeout(this.#stallTimer);
    this.#feed.delete(this);
    this.#leave();
    this.#context.counts.add(METHOD, code);
  }

  #flush(): void {
    if (this.#hasEnded) return;
    try {
      const messages = this.#takeMessages();
      if (messages.length === 0) return;
      const onStalled = (): void => this.end(new StreamLimitError('the client is not reading the watch stream'));
      this.#stallTimer ??= setTimeout(onStalled, STALLED_MS_MAX).unref();
      for (const message of messages) this.#call.write(message, () => this.#onWritten());
    } catch (error) {
      this.onFailure(error);
    }
  }

  #takeMessages(): readonly WatchResponse[] {
    const feed = this.#feed;
    const { request } = this.#call;
    const changes =
      this.#sent === undefined
        ? feed.freshState().full(request, knownMap(this.#context, request))
        : feed.state.changesSince(this.#sent, request);
    const notices = feed.noticesAfter(this.#noticesSent);
    this.#sent = feed.state;
    this.#noticesSent = feed.noticeCount;
    return [...changes, ...notices];
  }

  #onWritten(): void {
    if (this.#hasEnded) return;
    if (this.#call.writableLength > 0) {
      this.#stallTimer?.refresh();
      return;
    }
    clearTimeout(this.#stallTimer);
    this.#stallTimer = undefined;
    if (this.#sent !== this.#feed.state) this.onChange();
  }
}
