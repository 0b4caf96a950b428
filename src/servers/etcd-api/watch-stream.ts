/**
 * A single stream of etcd's Watch service, which can carry any number of watches. Requests are executed in arrival
 * order, because clients match replies to requests by order. Each watch's replies are ordered by revision, and a
 * revision is reported only after all events up to it have been sent.
 */
import { compareBytes } from '../../base/bytes.ts';
import type { WatchCreateRequest, WatchResponse } from '../../gen/etcd-messages.ts';
import type { StoreWatch, StoreWatchOutcome } from '../../api/store-access.ts';
import type { KvEvent, Revision } from '../../model/kv/kv.ts';
import type { StoreResponse } from '../../model/kv/store-request.ts';
import type { GrpcCall } from '../../io/grpc/grpc-call.ts';
import type { GrpcStatus } from '../../io/grpc/status.ts';
import { JobQueues } from '../../io/pacing/job-queues.ts';
import { STORE_ERRORS } from '../../wire/kv/store-errors.ts';
import { encodeMessage, type MessageInit, decodeRequest } from '../../wire/etcd/message-codec.ts';
import { endWithError, EtcdError } from './etcd-error.ts';
import { AccessError } from './guarded-store.ts';
import { batchBytes } from './large-events.ts';
import type { ServiceContext } from './service.ts';
import { responseToEtcdError, codeOf, FRESH_READ } from './store-responses.ts';
import type { Recipient, WatchedEvents, WatchReplies } from './watch-replies.ts';

/** The watch ID for replies that do not belong to a single watch. */
const NO_WATCH = '-1';
/**
 * The watches are paused when a slow client has more unread data than this. The limit is high enough for a burst of
 * events to a thousand watches.
 */
const UNREAD_BYTES_MAX: number = 512 * 1024;
/**
 * The separate limit for large revisions. Even a fast client needs time for one, and a compaction during a pause would
 * cancel the watches that had events in that time.
 */
const LARGE_BYTES_MAX: number = 32 * 1024 * 1024;
/** The maximum number of watches per stream. Each uses about a kilobyte. */
const WATCHES_MAX = 100_000;
/** The maximum number of queued client requests. At this limit, the stream is paused. */
const WAITING_MAX = 1_000;
/** How often to check whether the watches have caught up while a progress request is pending. */
const PROGRESS_CHECK_MS = 20;
const DIRECT_STREAMS_MAX = 128;
const SHARED_MESSAGE_BYTES = 4_096;
const directStreams: Set<WatchStream> = new Set();
const DELIVERIES: JobQueues = new JobQueues();
const ZERO: Uint8Array = Uint8Array.of(0);

/** The cancel reasons, which use etcd's messages. */
const REASONS = {
  emptyRange: 'mvcc: watcher range is empty',
  duplicateId: 'mvcc: duplicate watch ID provided on the WatchStream',
  tooMany: `etcdserver: too many watches on one stream: the limit is ${WATCHES_MAX}`,
} as const;

interface OpenWatch extends Recipient {
  readonly watchId: string;
  readonly watch: StoreWatch;
  readonly startRevision: Revision;
  readonly wantsProgress: boolean;
  /** Whether nothing has been sent to the watch since the last progress check. */
  isQuiet: boolean;
}

interface QueuedRequest {
  isReady: boolean;
  readonly act: () => void;
}

export class WatchStream {
  readonly #call: GrpcCall;
  readonly #context: Pick<ServiceContext, 'store' | 'header'>;
  readonly #replies: WatchReplies;
  readonly #watches: Map<string, OpenWatch> = new Map();
  readonly #outbox: WatchOutbox = new WatchOutbox();
  #waiting: QueuedRequest[] = [];
  #nextId = 0;
  /** The number of bytes sent since the client last caught up. */
  #unreadBytes = 0;
  /** The size of the large revisions since the client last caught up. They are not part of `#unreadBytes`. */
  #largeBytes = 0;
  /** The size of the messages that have had to wait in the outbox since then. */
  #queuedBytes = 0;
  #isBlocked = false;
  #isPaused = false;
  #progressTimer: NodeJS.Timeout | undefined;
  /** Called once when the stream closes, for any reason. */
  onClosed: (() => void) | undefined;

  constructor(call: GrpcCall, context: Pick<ServiceContext, 'store' | 'header'>, replies: WatchReplies) {
    this.#call = call;
    this.#context = context;
    this.#replies = replies;
    call.onMessage = (bytes) => this.#onMessage(bytes);
    call.onWritable = () => this.#onRead();
    call.onCancel = () => this.#close();
  }

  end(status: GrpcStatus): void {
    this.#close();
    this.#call.end(status);
  }

  #close(): void {
    this.onClosed?.();
    this.onClosed = undefined;
    clearTimeout(this.#progressTimer);
    this.#waiting = [];
    for (const { watch } of this.#watches.values()) watch.close();
    this.#watches.clear();
  }

  /** Sends a progress notification to each watch that requested them and has been idle since the last call. */
  notifyProgress(): void {
    if (this.#isBlocked) return;
    for (const open of this.#watches.values()) {
      if (!open.wantsProgress) continue;
      const revision = this.#revision();
      if (open.isQuiet && hasReached(open, revision))
        this.#guard(() => this.#reply({ watchId: open.watchId }, revision));
      open.isQuiet = true;
    }
  }

  #revision(): Revision {
    return this.#context.store.revision;
  }

  #onMessage(bytes: Uint8Array): void {
    try {
      const { createRequest, cancelRequest, progressRequest } = decodeRequest('etcdserverpb.WatchRequest', bytes);
      if (createRequest !== undefined) this.#create(createRequest);
      else if (cancelRequest !== undefined) this.#wait(() => this.#cancel(cancelRequest.watchId));
      else if (progressRequest !== undefined) this.#wait(() => this.#respondToProgress());
    } catch (error) {
      this.#onError(error);
    }
  }

  /** Runs a store or timer callback. If it throws, only this stream is closed. */
  #guard(act: () => void): void {
    try {
      act();
    } catch (error) {
      this.#onError(error);
    }
  }

  #onError(error: unknown): void {
    this.#close();
    endWithError(this.#call, error);
  }

  #wait(act: () => void, isReady = true): QueuedRequest {
    const waiting = { isReady, act };
    this.#waiting.push(waiting);
    this.#processQueue();
    return waiting;
  }

  #processQueue(): void {
    while (this.#waiting[0]?.isReady === true) this.#waiting.shift()?.act();
    this.#updateBackpressure();
  }

  #updateBackpressure(): void {
    if (this.#isPaused || this.#waiting.length >= WAITING_MAX) this.#call.pause();
    else this.#call.resume();
  }

  /**
   * Creates a watch. A watch without a start revision starts after every revision that any node has already returned to
   * a client, even if this node has not applied it yet. Without a leader, it starts after this node's current revision.
   */
  #create(request: WatchCreateRequest): void {
    if (request.startRevision !== 0 && !this.#context.store.isReplaying) {
      this.#wait(() => this.#open(request, request.startRevision));
      return;
    }
    let now = 0;
    const waiting = this.#wait(() => this.#open(request, request.startRevision || now + 1), false);
    const { store } = this.#context;
    const start = (response: StoreResponse): void => {
      now = response.kind === 'done' ? response.revision : this.#revision();
      waiting.isReady = true;
      if (!this.#call.isOver) this.#guard(() => this.#processQueue());
    };
    store.submit(FRESH_READ, (fresh) => {
      if (fresh.kind === 'done' && !store.isReplaying) return start(fresh);
      store.submit({ ...FRESH_READ, consistency: 'stale' }, (local) => {
        // A node that has not caught up would deliver old changes as new ones. Other refusals are reported by `#open`.
        const isBehind = local.kind === 'refused' && (local.code === 'NO_LEADER' || local.code === 'BUSY');
        if (!isBehind) start(local);
        else if (!this.#call.isOver) this.#onError(responseToEtcdError(local));
      });
    });
  }

  #open(request: WatchCreateRequest, startRevision: Revision): void {
    const key = request.key.length === 0 ? ZERO : request.key;
    const { rangeEnd, prevKv, filters, progressNotify: wantsProgress, fragment: acceptsFragments } = request;
    const problem = this.#findProblem(key, request);
    if (problem !== undefined) {
      this.#reply({ watchId: NO_WATCH, created: true, canceled: true, cancelReason: problem }, this.#revision());
      return;
    }
    const watchId = request.watchId === '0' ? this.#freeId() : request.watchId;
    const without = [...new Set(filters)].map((filter): KvEvent['kind'] => (filter === 'NOPUT' ? 'put' : 'delete'));
    let watch: StoreWatch;
    try {
      watch = this.#context.store.watch({ key, rangeEnd, startRevision, prevKv, without }, (outcome) =>
        this.#guard(() => this.#onOutcome(open, outcome)),
      );
    } catch (error) {
      if (!(error instanceof AccessError)) throw error;
      const cancelReason = asReason(error.message);
      this.#reply({ watchId: NO_WATCH, created: true, canceled: true, cancelReason }, this.#revision());
      return;
    }
    const idField = this.#replies.idField(watchId);
    const open: OpenWatch = { watchId, idField, watch, startRevision, wantsProgress, acceptsFragments, isQuiet: true };
    this.#watches.set(watchId, open);
    if (this.#isPaused) watch.pause();
    // As in etcd, report the store's revision even if the watch starts at an earlier one. If the request has no start
    // revision, report the revision just before the watch starts, even if this node has not reached it yet.
    this.#reply({ watchId, created: true }, request.startRevision === 0 ? startRevision - 1 : this.#revision());
  }

  #findProblem(key: Uint8Array, { rangeEnd, watchId }: WatchCreateRequest): string | undefined {
    const hasEnd = rangeEnd.length > 1 || (rangeEnd.length === 1 && rangeEnd[0] !== 0);
    if (hasEnd && compareBytes(key, rangeEnd) >= 0) return REASONS.emptyRange;
    if (this.#watches.size >= WATCHES_MAX) return REASONS.tooMany;
    return watchId !== '0' && this.#watches.has(watchId) ? REASONS.duplicateId : undefined;
  }

  #freeId(): string {
    while (this.#watches.has(String(this.#nextId))) this.#nextId += 1;
    this.#nextId += 1;
    return String(this.#nextId - 1);
  }

  #cancel(watchId: string): void {
    const open = this.#watches.get(watchId);
    if (open === undefined) return;
    this.#watches.delete(watchId);
    open.watch.close();
    this.#reply({ watchId, canceled: true }, this.#revision());
  }

  #onOutcome(open: OpenWatch, outcome: StoreWatchOutcome): void {
    if (outcome.kind === 'events') {
      open.isQuiet = false;
      if (this.#outbox.isEmpty && !maySendDirectly(this)) this.#awaitTurn();
      if (this.#replies.isLarge(outcome)) this.#sendLarge(outcome, open);
      else this.#replies.forEach(outcome, open, this.#send);
      return;
    }
    if (outcome.kind === 'ended') {
      // Close the whole stream, so that the client reopens all its watches on another node.
      this.end(new EtcdError('unavailable', 'etcdserver: server stopped', outcome.reason).status);
      return;
    }
    const { watchId } = open;
    this.#watches.delete(watchId);
    if (outcome.kind === 'refused') {
      this.#reply({ watchId, canceled: true, cancelReason: asReason(outcome.reason) }, this.#revision());
      return;
    }
    const compactRevision = outcome.compacted;
    this.#reply({ watchId, canceled: true, compactRevision, cancelReason: STORE_ERRORS.compacted }, this.#revision());
  }

  /**
   * Responds to a progress request once all watches have caught up, because the client applies the reported revision to
   * every watch.
   */
  #respondToProgress(): void {
    const revision = this.#revision();
    // One response covers all progress requests that are pending.
    clearTimeout(this.#progressTimer);
    for (const open of this.#watches.values()) {
      if (hasReached(open, revision)) continue;
      this.#progressTimer = setTimeout(() => this.#guard(() => this.#respondToProgress()), PROGRESS_CHECK_MS).unref();
      return;
    }
    this.#reply({ watchId: NO_WATCH }, revision);
  }

  #reply(reply: MessageInit<WatchResponse>, revision: Revision): void {
    this.#send(encodeMessage('etcdserverpb.WatchResponse', { header: this.#context.header.at(revision), ...reply }));
  }

  readonly #send = (message: Uint8Array, front?: Uint8Array): void => {
    if (this.#outbox.isEmpty) this.#onSent(this.#call.send(message, front), message.length);
    else {
      this.#outbox.add(() => this.#onSent(this.#call.send(message, front), message.length));
      // While the stream only waits for its turn, it shares each message with the other watchers of that key.
      this.#queuedBytes += DELIVERIES.isWaiting(this) ? Math.min(message.length, SHARED_MESSAGE_BYTES) : message.length;
      if (this.#queuedBytes > UNREAD_BYTES_MAX) this.#pause();
    }
  };

  /** Makes the next messages wait in the outbox until this stream has its share of the time budget. */
  #awaitTurn(): void {
    const fill = this.#outbox.reserve();
    const flush = (): void => {
      fill(() => undefined);
      if (!this.#isBlocked && !this.#call.isOver) this.#onRead();
    };
    DELIVERIES.run(this, () => this.#guard(flush));
  }

  #sendLarge(outcome: WatchedEvents, to: Recipient): void {
    const fill = this.#outbox.reserve();
    this.#largeBytes += batchBytes(outcome);
    if (this.#largeBytes > LARGE_BYTES_MAX) this.#pause();
    this.#replies
      .encodeLarge(outcome, to)
      .then((replies) => {
        fill(() => {
          for (const parts of replies) this.#onSent(this.#call.sendParts(parts), 0);
        });
        if (!this.#isBlocked && !this.#call.isOver) this.#onRead();
      })
      .catch((error: unknown) => this.#onError(error));
  }

  #onSent(isWritable: boolean, bytes: number): void {
    if (isWritable || this.#call.isOver) return;
    // The first message says nothing about the client's speed, however large it is.
    if (this.#isBlocked) this.#unreadBytes += bytes;
    this.#isBlocked = true;
    if (this.#unreadBytes > UNREAD_BYTES_MAX) this.#pause();
  }

  #pause(): void {
    if (this.#isPaused) return;
    this.#isPaused = true;
    for (const { watch } of this.#watches.values()) watch.pause();
    this.#updateBackpressure();
  }

  #onRead(): void {
    this.#unreadBytes = 0;
    this.#isBlocked = false;
    if (!this.#outbox.isEmpty) return;
    this.#largeBytes = 0;
    this.#queuedBytes = 0;
    if (!this.#isPaused) return;
    this.#isPaused = false;
    for (const { watch } of this.#watches.values()) watch.resume();
    this.#updateBackpressure();
  }
}

/** Returns true for the first streams that receive events in a turn of the node, unless others are waiting. */
function maySendDirectly(stream: WatchStream): boolean {
  if (DELIVERIES.size > 0) return false;
  if (directStreams.size === 0) queueMicrotask(() => directStreams.clear());
  if (directStreams.size < DIRECT_STREAMS_MAX) directStreams.add(stream);
  return directStreams.has(stream);
}

/** Formats a cancel reason as etcd does, including the name of the status code. */
function asReason(text: string): string {
  const code = codeOf(text);
  return `rpc error: code = ${code.charAt(0).toUpperCase()}${code.slice(1)} desc = ${text}`;
}

/**
 * Returns whether `revision` can be reported as the watch's progress. After a disconnect, a client resumes just after
 * the last reported revision. That point must not be earlier than the watch's start revision, which may be in the
 * future.
 */
function hasReached({ watch, startRevision }: OpenWatch, revision: Revision): boolean {
  return watch.progress >= revision && startRevision <= revision + 1;
}

interface Slot {
  send: (() => void) | undefined;
}

/** Keeps the messages of a watch stream in order while some of them take several turns to encode. */
class WatchOutbox {
  #slots: Slot[] = [];

  /** Whether a message can be sent directly, because no earlier one is waiting. */
  get isEmpty(): boolean {
    return this.#slots.length === 0;
  }

  /** Calls `send` after the messages that are waiting now. The outbox must not be empty. */
  add(send: () => void): void {
    this.#slots.push({ send });
  }

  /** Reserves the next place. The returned function fills it, and sends everything that no longer has to wait. */
  reserve(): (send: () => void) => void {
    const slot: Slot = { send: undefined };
    this.#slots.push(slot);
    return (send) => {
      slot.send = send;
      const firstWaiting = this.#slots.findIndex((one) => one.send === undefined);
      for (const ready of this.#slots.splice(0, firstWaiting < 0 ? this.#slots.length : firstWaiting)) ready.send?.();
    };
  }
}
