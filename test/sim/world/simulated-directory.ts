/**
 * A model of a data directory that tracks what the process has written and what would survive a crash. Batches are
 * written one at a time, and each is either fully durable or absent (model/ports/log-store.ts). A crash keeps or loses
 * the batch in progress, and may leave a torn prefix of it.
 */
import type { ClusterInput } from '../../../src/core/cluster/messages.ts';
import type { Endpoint } from '../../../src/model/endpoint.ts';
import type { ClusterId, DataId } from '../../../src/model/ids.ts';
import type { LogId, RecoveredLog } from '../../../src/model/cluster/log.ts';
import type { DiskSpace } from '../../../src/model/cluster/disk-space.ts';
import type { NodeLocation } from '../../../src/model/node/node-location.ts';
import type { Yielded } from '../../../src/model/cluster/yielded-cluster.ts';
import {
  respondTo,
  type Directory,
  type DirectoryHost,
  type DiskEffect,
  LogImage,
  type Operation,
} from './directory.ts';

/** The number of batches that can still be in flight when a node is notified that its disk is full. */
const SLACK_BATCHES = 4;

export class SimulatedDirectory implements Directory {
  readonly #host: DirectoryHost;
  readonly #queue: Operation[] = [];
  #generation = 0;
  #tornTail: LogId | undefined;
  /** Whether the next write fails. The directory then stays failed until a process reopens it (raft.md 11.6). */
  #isFailing = false;
  #hasFailed = false;
  #freeSpace: DiskSpace = 'enough';
  /** The number of entry batches that still fit after the node has been notified that the disk is full. */
  #slack = 0;
  #isStalled = false;
  /** Whether the first queued operation is waiting for free space or for a stall to end. */
  #isHeld = false;
  onRoom: ((room: DiskSpace) => void) | undefined;
  /** Reports a failure. Only writes that the process waits for can fail. */
  onFailure: ((reason: string) => void) | undefined;
  written: LogImage;
  durable: LogImage;
  peers: readonly Endpoint[] = [];
  locations: readonly NodeLocation[] = [];
  followed: ClusterId | undefined;
  yielded: Yielded | undefined;

  constructor(host: DirectoryHost) {
    this.#host = host;
    this.durable = new LogImage(this.#mintDataId());
    this.written = this.durable.copy();
  }

  get hasCluster(): boolean {
    return this.written.clusterId !== undefined || this.followed !== undefined;
  }

  open(): RecoveredLog {
    const { hardState, snapshot, entries, commitHint } = this.written;
    const tornTail = this.#tornTail;
    this.#tornTail = undefined;
    this.#isFailing = false;
    this.#hasFailed = false;
    return { hardState, snapshot, entries: [...entries], commitHint, tornTail };
  }

  get hasFailed(): boolean {
    return this.#hasFailed;
  }

  failNext(): void {
    this.#isFailing = true;
  }

  mend(): void {
    this.#isFailing = false;
    this.setFreeSpace('enough');
  }

  get room(): DiskSpace {
    return this.#freeSpace;
  }

  /**
   * Sets the free space. With `low`, snapshots do not fit. With `full`, entries wait for space after a few more
   * batches, and so does everything queued behind them (raft.md 11.6).
   */
  setFreeSpace(room: DiskSpace): void {
    if (room === this.#freeSpace) return;
    this.#freeSpace = room;
    this.#slack = SLACK_BATCHES;
    this.onRoom?.(room);
    if (room === 'full' || !this.#isHeld) return;
    this.#isHeld = false;
    this.#begin();
  }

  setStalled(isStalled: boolean): void {
    this.#isStalled = isStalled;
    if (isStalled || !this.#isHeld) return;
    this.#isHeld = false;
    this.#begin();
  }

  submit(effect: DiskEffect, done: (input: ClusterInput) => void): void {
    const freshDataId = this.#mintDataId();
    this.written.apply(effect, freshDataId);
    this.#queue.push({ effect, freshDataId, done });
    if (this.#queue.length === 1) this.#begin();
  }

  crash(): void {
    this.#generation += 1;
    const underWay = this.#isHeld ? undefined : this.#queue[0];
    this.#queue.length = 0;
    this.#isHeld = false;
    this.#isStalled = false;
    this.onRoom = undefined;
    if (this.#host.isInMemory) {
      this.wipe();
      return;
    }
    if (underWay !== undefined) {
      if (this.#host.chance.isHit(0.5)) this.durable.apply(underWay.effect, underWay.freshDataId);
      else if (underWay.effect.kind === 'persist' && this.#host.chance.isHit(0.4)) this.#tear(underWay.effect);
    }
    this.written = this.durable.copy();
  }

  wipe(): void {
    this.durable = new LogImage(this.#mintDataId());
    this.written = this.durable.copy();
    this.peers = [];
    this.locations = [];
    this.followed = undefined;
    this.yielded = undefined;
    this.#tornTail = undefined;
  }

  /** Returns false, because batches in this model are either intact or absent. */
  rot(): boolean {
    return false;
  }

  get isRotten(): boolean {
    return false;
  }

  setAside(): void {
    throw new Error('the simulated directory must never refuse a request');
  }

  #tear(effect: Extract<DiskEffect, { kind: 'persist' }>): void {
    const last = effect.batch.entries?.at(-1);
    if (last !== undefined) this.#tornTail = { term: last.term, index: last.index };
  }

  #begin(): void {
    const generation = this.#generation;
    this.#host.after(this.#host.latencyMs(), () => {
      if (generation !== this.#generation) return;
      if (this.#hasFailed) return;
      if (this.#isFailing) {
        this.#hasFailed = true;
        (this.#queue[0] as Operation).done({ kind: 'persistFailed', reason: 'fdatasync failed: EIO' });
        return;
      }
      this.#isHeld = this.#mustWait((this.#queue[0] as Operation).effect);
      if (this.#isHeld) return;
      const operation = this.#queue.shift() as Operation;
      const { kind } = operation.effect;
      if (this.#freeSpace !== 'enough' && (kind === 'saveSnapshot' || kind === 'installSnapshot')) {
        this.#undoDequeued();
        const refusal = kind === 'saveSnapshot' ? 'snapshotRefused' : 'installRefused';
        operation.done({ kind: refusal, reason: 'no space left on the device' });
      } else {
        this.durable.apply(operation.effect, operation.freshDataId);
        operation.done(respondTo(operation));
      }
      if (this.#queue.length > 0) this.#begin();
    });
  }

  #mustWait(effect: DiskEffect): boolean {
    if (this.#isStalled) return true;
    if (this.#freeSpace !== 'full' || effect.kind !== 'persist' || (effect.batch.entries?.length ?? 0) === 0)
      return false;
    this.#slack -= 1;
    return this.#slack < 0;
  }

  /** Undoes the request that was just dequeued, so that the two images again differ only by the queued requests. */
  #undoDequeued(): void {
    this.written = this.durable.copy();
    for (const { effect, freshDataId } of this.#queue) this.written.apply(effect, freshDataId);
  }

  #mintDataId(): DataId {
    return this.#host.chance.hex(16) as DataId;
  }
}
