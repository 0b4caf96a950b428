/**
 * Serves the application that has attached to this node with the `Own` stream (ownership.md 9.1). It compares the
 * shards that the application holds with those that the node serves, so that no sequence of maps can leave it behind.
 */
import { RefusedError, StoppedError } from '../api/handle-errors.ts';
import { AlreadyAttachedError, InvalidRequestError } from '../api/management/errors.ts';
import type { OwnedShard } from '../gen/funk/v1/OwnedShard.ts';
import type { OwnReleased__Output } from '../gen/funk/v1/OwnReleased.ts';
import type { OwnRequest__Output } from '../gen/funk/v1/OwnRequest.ts';
import { type Boot, isAttachedBoot, type LogIndex, type ShardId } from '../model/ids.ts';
import type { NodeEvent } from '../model/node-event.ts';
import type { Logger } from '../model/ports/logger.ts';
import type { ReleaseCall } from '../model/ports/shard-hooks.ts';
import {
  type FormerOwner,
  HANDED_OVER_BYTES_MAX,
  SHARD_STATE_BYTES_MAX,
  type ShardMap,
  type ShardState,
  shardInSlot,
  shardKey,
  slotCount,
  slotOf,
} from '../model/shard-map.ts';
import { formatExactDuration } from '../model/text/durations.ts';
import type { ApplicationListener, ApplicationStream } from '../servers/management/handlers/node/own.ts';
import type { LocalNodeHandle } from './local-node-handle.ts';
import type { NodeLoop } from './node-loop.ts';

/** The application renews this often within what is left of its lease, so it hurries while a leader is elected. */
const RENEWALS_PER_LEASE = 8;
const RENEW_MS_MIN = 25;
/** How long free shards wait for the others of their release. Each part costs the cluster another map (O-33). */
const PART_INTERVAL_MS = 100;
/** How long an application that is leaving stays attached, so that the state of its shards can be handed over. */
const HAND_OVER_MS = 2_500;
/** A response is split at about this size, because gRPC clients accept 4 MiB by default. */
const RESPONSE_BYTES = 1024 * 1024;
const SHARD_BYTES = 128;

export interface ApplicationHostOptions {
  readonly loop: NodeLoop;
  readonly handle: LocalNodeHandle;
  readonly logger: Logger;
  readonly onRenewal: () => void;
}

/** Attaches one application at a time. */
export class ApplicationHost {
  readonly #options: ApplicationHostOptions;
  #current: Attachment | undefined;
  /** An application that is waiting for the lease of the previous one to expire. */
  #next: Attachment | undefined;
  #isClosed = false;

  constructor(options: ApplicationHostOptions) {
    this.#options = options;
  }

  readonly attach = (stream: ApplicationStream): ApplicationListener => {
    if (this.#isClosed || this.#options.handle.view().state === 'Stopping')
      throw new StoppedError('the node is stopping');
    const other = [this.#current, this.#next].find((attachment) => attachment?.isOpen);
    if (other !== undefined)
      throw new AlreadyAttachedError(
        `the application at ${other.peer} is already attached to this node: start one node for each application process`,
      );
    const attachment = new Attachment(this.#options, stream);
    void attachment.over.then((isGraceful) => this.#onOver(attachment, isGraceful));
    if (this.#current === undefined) this.#start(attachment);
    else this.#next = attachment;
    return attachment;
  };

  onEvent(event: NodeEvent): void {
    this.#current?.onEvent(event);
  }

  /** Asks the application to release shards. Returns undefined if none is attached. */
  release(call: ReleaseCall): Promise<readonly ShardState[]> | undefined {
    return this.#current?.release(call);
  }

  /** Ends the streams, and resolves when no application can be serving any longer. */
  async dismiss(): Promise<void> {
    this.#isClosed = true;
    for (const attachment of [this.#next, this.#current]) attachment?.end(new StoppedError('the node is stopping'));
    await this.#current?.over;
  }

  close(): void {
    this.#isClosed = true;
    for (const attachment of [this.#next, this.#current]) attachment?.cancelTimers();
  }

  #start(attachment: Attachment): void {
    const { loop, logger } = this.#options;
    this.#current = attachment;
    logger.log('info', 'application', { text: `the application at ${attachment.peer} has attached` });
    void loop.take({ kind: 'attachment', state: 'attached' }).then(() => attachment.start(loop.cluster.boot));
  }

  #onOver(attachment: Attachment, isGraceful: boolean): void {
    const next = this.#next;
    if (attachment !== next && attachment !== this.#current) return;
    this.#next = undefined;
    if (attachment === next) return;
    this.#current = undefined;
    if (next?.isOpen === true) this.#start(next);
    else this.#options.loop.post({ kind: 'attachment', state: isGraceful ? 'left' : 'failed' });
  }
}

/** A shard in one of the map's sets, which keeps its number when a resize ends. */
interface SetShard extends OwnedShard {
  readonly shardCount: number;
  readonly shard: number;
  readonly epoch: LogIndex;
}

/** A release that the node is waiting for. */
interface PendingRelease {
  readonly call: ReleaseCall;
  readonly resolve: (states: readonly ShardState[]) => void;
  readonly parts: NodeJS.Timeout;
  /** The number of shards that the leader was last told to wait for. */
  heldCount: number;
}

/** One application, from its first message until it has certainly stopped serving. */
class Attachment implements ApplicationListener {
  /** Resolves when the application has stopped serving, with whether it did so without failing (O-38). */
  readonly over: Promise<boolean>;
  readonly #options: ApplicationHostOptions;
  readonly #stream: ApplicationStream;
  #resolveOver: (isGraceful: boolean) => void = () => undefined;
  /** The shards that the application holds, including those that it is releasing. All maps are keyed by `shardKey`. */
  readonly #held: Map<number, SetShard> = new Map();
  /** The deadline for each shard that the application is releasing. */
  readonly #releasing: Map<number, number> = new Map();
  /** The shards that the application has released and that have not moved yet, with any state that it handed over. */
  readonly #released: Map<number, SetShard> = new Map();
  /** What the node has learned about shards that it has started, by slot, until the application acquires them. */
  readonly #started: Map<ShardId, { from: FormerOwner | undefined; state: Uint8Array | undefined }> = new Map();
  #stateBytes = 0;
  #boot: Boot | undefined;
  #layout: Pick<ShardMap, 'shardCount' | 'nextShardCount'> = { shardCount: 0 };
  /** The `servingEdition` that was last compared. */
  #edition: unknown;
  #release: PendingRelease | undefined;
  #isLeaving = false;
  /** The time until which an application that has left may stay attached. */
  #handOverUntil: number | undefined;
  /** The time after which the application's lease has expired on every clock. */
  #expiresAt: number;
  #timer: NodeJS.Timeout | undefined;
  #ended: { readonly isGraceful: boolean } | undefined;

  constructor(options: ApplicationHostOptions, stream: ApplicationStream) {
    this.#options = options;
    this.#stream = stream;
    this.over = new Promise((resolve) => {
      this.#resolveOver = resolve;
    });
    this.#expiresAt = options.handle.now() + options.loop.cluster.leaseWaitMs;
    this.#watchLease();
  }

  get peer(): string {
    return this.#stream.peer;
  }

  get isOpen(): boolean {
    return this.#ended === undefined;
  }

  /** Called when the node has taken the boot ID of this attachment. */
  start(boot: Boot): void {
    if (!isAttachedBoot(boot)) return this.end(new StoppedError('the node is stopping'));
    this.#boot = boot;
    if (this.#isLeaving) this.end();
    else this.#sync();
  }

  end(error?: Error): void {
    this.#stream.end(error);
  }

  cancelTimers(): void {
    clearTimeout(this.#timer);
    clearInterval(this.#release?.parts);
  }

  onMessage({ renew, released, leave }: OwnRequest__Output): boolean {
    if (released) return this.#onReleased(released);
    if (renew) this.#onRenew(renew.sentAtMs);
    else if (leave) this.#onLeave();
    else throw new InvalidRequestError('the message is empty, or requires a newer version of funknode');
    return false;
  }

  onEnd(error: Error | undefined): void {
    const isGraceful = this.#held.size === 0 || error instanceof StoppedError;
    this.#ended = { isGraceful };
    const who = `the application at ${this.peer}`;
    const [level, text] =
      error === undefined || error instanceof StoppedError
        ? (['info', `${who} has left`] as const)
        : (['warn', `${who} was detached: ${error.message}`] as const);
    this.#options.logger.log(level, 'application', { text });
    if (this.#held.size === 0) this.#finish();
  }

  onEvent(event: NodeEvent): void {
    if (event.kind === 'shardsStarted' && this.isOpen)
      for (const [i, slot] of event.shards.entries())
        this.#started.set(slot, { from: event.from[i], state: this.#options.handle.takeState(slot, event.epoch) });
    // Wait for the other events of this turn.
    if (event.kind === 'shardsStarted' || event.kind === 'shardMapChanged') queueMicrotask(() => this.#sync());
  }

  release(call: ReleaseCall): Promise<readonly ShardState[]> {
    // The node no longer waits for an earlier release.
    this.#settleRelease([]);
    queueMicrotask(() => this.#sync());
    return new Promise((resolve) => {
      const parts = setInterval(() => this.#releasePart(), PART_INTERVAL_MS);
      this.#release = { call, resolve, parts, heldCount: call.shards.length };
    });
  }

  /** Grants a lease (O-35), after the changes that it must not cover (O-37). */
  #onRenew(sentAtMs: number): void {
    const { loop, handle, onRenewal } = this.#options;
    this.#sync();
    const now = handle.now();
    for (const deadline of this.#releasing.values())
      if (now > deadline) throw new RefusedError('it did not release its shards in time (--release-timeout)');
    if (!this.isOpen) return;
    const isStarted = this.#boot !== undefined && !loop.isStopped;
    const { leaseMs = 0, problem } = isStarted ? loop.cluster.applicationLease(now + loop.watch.peek()) : {};
    const isServing = leaseMs > 0 && this.#held.size > 0;
    const waitingFor = isServing ? '' : (problem ?? handle.view().waiting?.advice ?? '');
    const renewAfterMs = Math.max(RENEW_MS_MIN, Math.floor(leaseMs / RENEWALS_PER_LEASE));
    this.#expiresAt = Math.max(this.#expiresAt, now + loop.cluster.leaseWaitMs);
    this.#stream.send({ lease: { sentAtMs, durationMs: Math.floor(leaseMs), renewAfterMs, waitingFor } });
    onRenewal();
  }

  /** Returns true if the message contains only shards that the application was asked to release. */
  #onReleased({ shardCount, shards }: OwnReleased__Output): boolean {
    const before = this.#releasing.size;
    for (const { shard, epoch, state } of shards) {
      const key = shardKey(shardCount, shard);
      const held = this.#held.get(key);
      // The message may have crossed an `OwnLose`.
      if (held?.epoch !== epoch || held.shard !== shard) continue;
      if (!this.#releasing.has(key))
        throw new InvalidRequestError(`shard ${shard} was released, although the node had not asked for that`);
      this.#released.set(key, { ...held, ...this.#accept(shard, state) });
      this.#held.delete(key);
      this.#releasing.delete(key);
      // The node may have resumed the shard in the meantime.
      if (this.#servedEpoch(held) === epoch) this.#edition = undefined;
    }
    const isAskedFor = shards.length > 0 && before - this.#releasing.size === shards.length;
    this.#sync();
    return isAskedFor;
  }

  #accept(shard: number, state: Uint8Array | undefined): Pick<SetShard, 'state'> {
    if (state === undefined) return {};
    if (state.length > SHARD_STATE_BYTES_MAX)
      throw new InvalidRequestError(
        `the state of shard ${shard} is ${state.length} bytes, but the limit is ${SHARD_STATE_BYTES_MAX}`,
      );
    if (this.#stateBytes + state.length <= HANDED_OVER_BYTES_MAX) {
      this.#stateBytes += state.length;
      // The bytes are a view of the whole message.
      return { state: Uint8Array.from(state) };
    }
    const text = `the state of a shard was discarded, because a release may hand over only ${HANDED_OVER_BYTES_MAX} bytes`;
    this.#options.logger.log('warn', 'application', { text, shard });
    return {};
  }

  #onLeave(): void {
    if (this.#isLeaving) return;
    this.#isLeaving = true;
    this.#edition = undefined;
    if (this.#boot === undefined) return this.end();
    this.#options.loop.post({ kind: 'attachment', state: 'leaving' });
    this.#sync();
  }

  /** Sends the changes to the node's shards, and completes what the application has finished. */
  #sync(): void {
    const { cluster } = this.#options.loop;
    if (this.#boot === undefined || !this.isOpen) return;
    if (cluster.boot !== this.#boot)
      return this.end(new StoppedError('the node has given up its shards after it met another cluster'));
    const { activeMap: map, servingEdition = 'stopped' } = cluster;
    if (map !== undefined && servingEdition !== this.#edition) {
      this.#edition = servingEdition;
      this.#sendLosses(map);
      this.#sendLayout(map);
      this.#sendReleases();
      if (!this.#isLeaving) this.#sendAcquisitions();
    }
    if (this.#releasing.size > 0) return;
    if (this.#release !== undefined) this.#settleRelease(this.#takeStates(this.#release.call));
    if (this.#isLeaving && this.#held.size === 0) this.#endAfterHandOver();
  }

  #endAfterHandOver(): void {
    const now = this.#options.handle.now();
    if (this.#stateBytes > 0) this.#handOverUntil ??= now + HAND_OVER_MS;
    if (this.#released.size === 0 || now >= (this.#handOverUntil ?? now)) this.end();
  }

  #sendLosses(map: ShardMap): void {
    const hasMoved = ({ shardCount, shard, epoch }: SetShard): boolean =>
      map.epochs[slotOf(map, shard, shardCount) ?? -1] !== epoch;
    for (const [key, shard] of this.#released) if (hasMoved(shard)) this.#takeReleased(key);
    const lost = [...this.#held.values()].filter(hasMoved);
    for (const { shardCount, shard } of lost) {
      this.#held.delete(shardKey(shardCount, shard));
      this.#releasing.delete(shardKey(shardCount, shard));
    }
    for (const lose of toMessages(lost)) this.#stream.send({ lose });
  }

  #sendLayout({ shardCount, nextShardCount }: ShardMap): void {
    if (shardCount === this.#layout.shardCount && nextShardCount === this.#layout.nextShardCount) return;
    // The slots have changed their meaning.
    if (this.#layout.nextShardCount === shardCount) this.#started.clear();
    this.#layout = { shardCount, ...(nextShardCount !== undefined && { nextShardCount }) };
    this.#stream.send({ layout: this.#layout });
  }

  #sendReleases(): void {
    const shards = [...this.#held]
      .filter(([key, held]) => !this.#releasing.has(key) && (this.#isLeaving || this.#servedEpoch(held) !== held.epoch))
      .map(([, held]) => held);
    if (shards.length === 0) return;
    const now = this.#options.handle.now();
    const { version = 0, deadlineMs = now + this.#options.loop.cluster.releaseTimeMs, shards: moves } = this.#release?.call ?? {};
    const nextOwners = new Map(moves?.map(({ shard, to }) => [shard, to && { nodeId: to.node, boot: to.boot }]));
    for (const { shardCount, shard } of shards) this.#releasing.set(shardKey(shardCount, shard), deadlineMs);
    const timeoutMs = Math.max(0, Math.floor(deadlineMs - now));
    for (const part of toMessages(shards.map((held) => ({ ...held, other: nextOwners.get(this.#slotOf(held)) ?? null }))))
      this.#stream.send({ release: { ...part, timeoutMs, version } });
  }

  #sendAcquisitions(): void {
    const acquired: SetShard[] = [];
    for (let slot = 0 as ShardId; slot < slotCount(this.#layout); slot++) {
      const epoch = this.#options.loop.cluster.serving(slot);
      if (epoch === undefined) continue;
      const held = { ...shardInSlot(this.#layout, slot), epoch };
      const key = shardKey(held.shardCount, held.shard);
      if (this.#held.has(key)) continue;
      const [started, released] = [this.#started.get(slot), this.#takeReleased(key)];
      const { from } = started ?? {};
      const state = released?.state ?? started?.state;
      const other = from === undefined ? null : { nodeId: from.node, boot: from.boot, epoch: from.epoch };
      this.#held.set(key, held);
      acquired.push({ ...held, other, resumed: released !== undefined, ...(state !== undefined && { state }) });
    }
    this.#started.clear();
    for (const acquire of toMessages(acquired)) this.#stream.send({ acquire });
  }

  #takeReleased(key: number): SetShard | undefined {
    const released = this.#released.get(key);
    this.#released.delete(key);
    this.#stateBytes -= released?.state?.length ?? 0;
    return released;
  }

  /** Returns the states for a release. The node keeps them from then on. */
  #takeStates({ shards }: ReleaseCall): ShardState[] {
    if (this.#stateBytes === 0) return [];
    if (this.#isLeaving) this.#handOverUntil ??= this.#options.handle.now() + HAND_OVER_MS;
    return shards.flatMap(({ shard: slot, epoch }) => {
      const { shardCount, shard } = shardInSlot(this.#layout, slot);
      const released = this.#released.get(shardKey(shardCount, shard));
      if (!(released?.state instanceof Uint8Array) || released.epoch !== epoch) return [];
      this.#takeReleased(shardKey(shardCount, shard));
      this.#released.set(shardKey(shardCount, shard), { shardCount, shard, epoch });
      return [{ shard: slot, bytes: released.state }];
    });
  }

  /** Lets the finished shards of a slow release move, except those with state to hand over (O-33). */
  #releasePart(): void {
    this.#sync();
    const release = this.#release;
    if (release === undefined || !this.isOpen) return;
    const waitedFor = [
      ...Array.from(this.#releasing.keys(), (key) => this.#held.get(key) as SetShard),
      ...[...this.#released.values()].filter(({ state }) => state !== undefined),
    ];
    if (waitedFor.length >= release.heldCount) return;
    release.heldCount = waitedFor.length;
    release.call.releaseExcept?.(waitedFor.map((shard) => this.#slotOf(shard)));
  }

  #settleRelease(states: readonly ShardState[]): void {
    clearInterval(this.#release?.parts);
    this.#release?.resolve(states);
    this.#release = undefined;
  }

  #slotOf({ shard, shardCount }: SetShard): ShardId {
    return (slotOf(this.#layout, shard, shardCount) ?? -1) as ShardId;
  }

  #servedEpoch(shard: SetShard): LogIndex | undefined {
    return this.#options.loop.cluster.serving(this.#slotOf(shard));
  }

  #watchLease(): void {
    const { handle, loop } = this.#options;
    const check = (): void => {
      if (loop.isStopped) return this.#finish();
      if (handle.now() <= this.#expiresAt) return this.#watchLease();
      const silence = formatExactDuration(Math.ceil(loop.cluster.leaseWaitMs));
      this.end(new RefusedError(`it has not renewed its lease for ${silence}`));
      this.#finish();
    };
    // If this process was paused, a renewal may be waiting in the socket.
    this.#timer = setTimeout(() => setImmediate(check), Math.ceil(this.#expiresAt - handle.now()) + 1).unref();
  }

  #finish(): void {
    this.cancelTimers();
    this.#settleRelease([]);
    this.#resolveOver(this.#ended?.isGraceful === true);
  }
}

/** Groups shards into messages, each for one set and of limited size. */
function toMessages(shards: readonly SetShard[]): { readonly shardCount: number; readonly shards: SetShard[] }[] {
  const open = new Map<number, { readonly shards: SetShard[]; bytes: number }>();
  const messages: ReturnType<typeof toMessages> = [];
  for (const shard of shards) {
    let message = open.get(shard.shardCount);
    if (message === undefined || message.bytes >= RESPONSE_BYTES) {
      message = { shards: [], bytes: 0 };
      open.set(shard.shardCount, message);
      messages.push({ shardCount: shard.shardCount, shards: message.shards });
    }
    message.shards.push(shard);
    message.bytes += SHARD_BYTES + (shard.state?.length ?? 0);
  }
  return messages;
}
