/**
 * A data directory on a simulated disk, written by the production code in `src/io/storage`, one step of the log thread
 * at a time. A model records all requests alongside it. After a crash, a restart must find everything that was
 * acknowledged, and nothing that was not requested (testing.md 2, I-25, I-26).
 */
import type { ClusterInput } from '../../../src/core/cluster/messages.ts';
import type { Endpoint } from '../../../src/model/endpoint.ts';
import { type ClusterId, type MemberId, memberId, type DataId, dataIdOf } from '../../../src/model/ids.ts';
import { EMPTY_RECOVERED_LOG, type RecoveredLog } from '../../../src/model/cluster/log.ts';
import type { DiskSpace } from '../../../src/model/cluster/disk-space.ts';
import type { NodeLocation } from '../../../src/model/node/node-location.ts';
import type { Yielded } from '../../../src/model/cluster/yielded-cluster.ts';
import { finishMovingAside } from '../../../src/io/storage/quarantine.ts';
import {
  abandonData,
  prepareDirectory,
  quarantineName,
  readDirectory,
  readAbandonedClusters,
  setDataAside,
} from '../../../src/io/storage/data-directory.ts';
import { DamagedLogError, DiskFailedError } from '../../../src/io/storage/disk-errors.ts';
import { LogActor } from '../../../src/io/storage/disk-log-actor.ts';
import { toLogFailure, type LogReply, type LogRequest } from '../../../src/io/storage/disk-log-messages.ts';
import { encodePersistBatch } from '../../../src/io/storage/disk-log-wal.ts';
import { type Chooser, KEEP_ALL, LOSE_ALL, PowerCut, SimulatedDisk } from '../../io/storage/simulated-disk.ts';
import type { Chance } from './chance.ts';
import { isValidRecovery } from '../checkers/disk-claims.ts';
import {
  respondTo,
  type Directory,
  type DirectoryHost,
  type DiskEffect,
  type ProcessExitKind,
  LogImage,
  type NotOpened,
  type Operation,
} from './directory.ts';
import { Violation } from '../checkers/violation.ts';

const FOLDER = '/disks/node';
const MAY_ROT = /^\/disks\/node\/(?:wal\/|snap\/|CLUSTER$|IDENTITY$)/;
/** These intervals match io/storage/wal-worker.ts. */
const SEAL_AFTER_MS = 20;
const SPACE_CHECK_INTERVAL_MS = 1_000;
/** The segment size, which is small enough that a run of a few seconds fills several segments. */
const SEGMENT_BYTES: number = 64 * 1024;
/** A crash occurs within this many disk operations. */
const CRASH_WITHIN = 12;
const START_CRASH_WITHIN = 40;
const START_CRASHES = 0.08;

interface PendingOperation extends Operation {
  readonly id: number;
}

interface OpenedLog {
  readonly member: MemberId;
  readonly clusterId: ClusterId | undefined;
  readonly recovered: RecoveredLog;
}

export class DiskDirectory implements Directory {
  readonly #host: DirectoryHost;
  #disk: SimulatedDisk = emptyDisk();
  #actor: LogActor | undefined;
  /** The pending requests, oldest first. */
  #pendingOperations: PendingOperation[] = [];
  #lastId = 0;
  #generation = 0;
  #isScheduled = false;
  #isStalled = false;
  #isLooking = false;
  #isMakingSpare = false;
  #lastSubmission = 0;
  #freeSpace: DiskSpace = 'enough';
  #hasFailed = false;
  /** Whether a sector has been corrupted since the last start that found no damage. */
  #isRotten = false;
  /** The state that a start may find, accumulated since the last completed start. */
  #claims: { readonly durable: LogImage; readonly asked: readonly PendingOperation[] } | undefined;
  #timesSetAside = 0;
  onRoom: ((room: DiskSpace) => void) | undefined;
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

  open(): RecoveredLog | NotOpened {
    const { chance } = this.#host;
    if (chance.isHit(START_CRASHES)) this.#crashInStart(chance.below(START_CRASH_WITHIN));
    try {
      return this.#open();
    } catch (error) {
      this.#generation += 1;
      this.#actor = undefined;
      if (error instanceof DiskFailedError) return { why: 'failed', text: error.message };
      return { why: 'damaged', text: this.#refusalOf(error) };
    }
  }

  setAside(): void {
    // This mirrors `setDirectoryAside` in io/storage/data-directory.ts. The peers and the followed cluster are stored
    // in separate files, which stay in place. Even the marker file for the move needs free space, so the operator frees
    // some first.
    this.setFreeSpace('enough');
    finishMovingAside(this.#disk, FOLDER);
    const dataId = this.#mintDataId();
    setDataAside(this.#disk, FOLDER, this.#asideName(), {
      randomBytes: () => Buffer.from(dataId, 'hex'),
      now: () => 0,
    });
    this.#forgetData();
  }

  submit(effect: DiskEffect, done: (input: ClusterInput) => void): void {
    const operation: PendingOperation = { effect, freshDataId: this.#mintDataId(), done, id: ++this.#lastId };
    this.written.apply(effect, operation.freshDataId);
    this.#pendingOperations.push(operation);
    this.#lastSubmission = this.#lastId;
    this.#actor?.submit(toLogRequest(operation));
    this.#schedule();
  }

  crash(how: ProcessExitKind): void {
    this.#generation += 1;
    this.onRoom = undefined;
    this.onFailure = undefined;
    if (this.#actor !== undefined && !this.#isStalled && !this.#hasFailed) this.#runAfterExit(how);
    this.#actor = undefined;
    this.#claims ??= { durable: this.durable, asked: this.#pendingOperations };
    this.#pendingOperations = [];
    this.#isScheduled = false;
    this.#isStalled = false;
    this.#isLooking = false;
    this.#isMakingSpare = false;
    this.#lose(how === 'poweredOff');
  }

  wipe(): void {
    this.#disk = emptyDisk();
    this.peers = [];
    this.locations = [];
    this.followed = undefined;
    this.yielded = undefined;
    this.#forgetData();
  }

  get room(): DiskSpace {
    return this.#freeSpace;
  }

  setFreeSpace(room: DiskSpace): void {
    this.#disk.capacityBytes = room === 'enough' ? Number.POSITIVE_INFINITY : this.#disk.usedBytes;
  }

  setStalled(isStalled: boolean): void {
    this.#isStalled = isStalled;
    if (!isStalled) this.#schedule();
  }

  get hasFailed(): boolean {
    return this.#hasFailed;
  }

  failNext(): void {
    this.#disk.failOnce(this.#host.chance.pick(['sync', 'write', 'shortWrite'] as const) ?? 'sync', 'EIO', '/wal/');
  }

  mend(): void {
    this.#disk.clearFaults();
    this.setFreeSpace('enough');
  }

  get isRotten(): boolean {
    return this.#isRotten;
  }

  rot(chance: Chance): boolean {
    // Until the next batch proves the last one durable, corruption of the last batch in those 5 ms is indistinguishable
    // from a torn write.
    if (this.#isRotten || this.#actor === undefined || this.#actor.wantsSeal || this.#pendingOperations.length > 0)
      return false;
    const found = chance.pick([...this.#disk.files()].filter(([path, { length }]) => length > 0 && MAY_ROT.test(path)));
    if (found === undefined) return false;
    const [path, { length }] = found;
    this.#disk.rot(path, chance.below(length), chance.isHit(0.5) ? 1 << chance.below(8) : undefined);
    this.#isRotten = true;
    return true;
  }

  #open(): RecoveredLog {
    const { member, clusterId, recovered } = this.#openLog(this.#mintDataId());
    const image = toLogImage(recovered, dataIdOf(member), clusterId);
    image.abandonedClusters = readAbandonedClusters(this.#disk, FOLDER, member);
    this.#judge(image);
    this.durable = image;
    this.written = image.copy();
    this.#claims = undefined;
    this.#isRotten = false;
    this.#hasFailed = false;
    this.#freeSpace = 'enough';
    return recovered;
  }

  /**
   * Opens the log in the same way as io/storage/data-directory.ts. A new directory gets `freshDataId` as its data ID.
   */
  #openLog(freshDataId: DataId): OpenedLog {
    const { identity, opening } = prepareDirectory(this.#disk, FOLDER, {
      nodeId: this.#host.nodeId,
      segmentBytes: SEGMENT_BYTES,
      randomBytes: () => Buffer.from(freshDataId, 'hex'),
      now: () => 0,
    });
    const generation = this.#generation;
    let recovered = EMPTY_RECOVERED_LOG;
    this.#actor = new LogActor(this.#disk, opening, {
      now: () => 0,
      reply: (reply) => {
        if (reply.kind === 'opened') ({ recovered } = reply);
        else if (generation === this.#generation) this.#onReply(reply);
      },
    });
    return { member: memberId(identity.nodeId, identity.dataId), clusterId: opening.clusterId, recovered };
  }

  /** Interrupts a start with a kill or a power cut. */
  #crashInStart(operations: number): void {
    this.#claims ??= { durable: this.durable, asked: [] };
    this.#disk.cutPowerAfter(operations);
    try {
      this.#open();
    } catch (error) {
      if (![PowerCut, DamagedLogError, DiskFailedError].some((type) => error instanceof type)) throw error;
    }
    this.#generation += 1;
    this.#actor = undefined;
    this.#lose(this.#host.chance.isHit(0.5));
  }

  /** Applies a crash to the disk, and reads the state that a restart would find. */
  #lose(isPowerLost: boolean): void {
    const { capacityBytes } = this.#disk;
    this.#disk = isPowerLost ? this.#disk.afterCrash(this.#chooser()) : this.#disk.afterKill();
    this.#disk.capacityBytes = capacityBytes;
    this.#freeSpace = 'enough';
    try {
      const { identity, clusterId, log } = readDirectory(FOLDER, this.#disk);
      const image = toLogImage(log, identity?.dataId ?? this.durable.dataId, clusterId);
      image.abandonedClusters = this.durable.abandonedClusters;
      this.#judge(image);
      this.durable = image;
    } catch (error) {
      // A start completes an interrupted move before it reads anything. Any other rejection is reported again by the
      // next start.
      if (!this.#disk.exists(`${FOLDER}/ASIDE`)) this.#refusalOf(error);
    }
    this.written = this.durable.copy();
  }

  #judge(image: LogImage): void {
    if (this.#claims === undefined) return;
    const { durable, asked } = this.#claims;
    if (isValidRecovery(image, durable, asked, { mayFallBack: this.#isRotten })) return;
    const { nodeId } = this.#host;
    throw new Violation(
      `I-25: ${nodeId} finds ${formatImage(image)} where ${formatImage(durable)} was durable and ${asked.map(({ effect }) => effect.kind).join(', ') || 'nothing'} under way`,
    );
  }

  #refusalOf(error: unknown): string {
    if (!(error instanceof DamagedLogError)) throw error;
    if (!this.#isRotten)
      throw new Violation(`I-26: ${this.#host.nodeId} rejects data that no fault has damaged: ${error.message}`);
    return error.message;
  }

  #forgetData(): void {
    this.durable = new LogImage(this.#mintDataId());
    this.written = this.durable.copy();
    this.#claims = undefined;
    this.#isRotten = false;
  }

  /**
   * Runs the log thread for a random number of steps after the process ends. After a graceful stop, the thread usually
   * finishes its work.
   */
  #runAfterExit(how: ProcessExitKind): void {
    const { chance } = this.#host;
    if (how === 'stopped' && chance.isHit(0.7)) this.#actor?.submit({ kind: 'close', id: ++this.#lastId });
    else this.#disk.cutPowerAfter(chance.below(CRASH_WITHIN));
    try {
      while (this.#step());
    } catch (error) {
      if (!(error instanceof PowerCut)) throw error;
    }
  }

  #schedule(): void {
    if (this.#isScheduled || this.#isStalled || this.#actor === undefined) return;
    this.#isScheduled = true;
    this.#after(this.#host.latencyMs(), () => {
      this.#isScheduled = false;
      if (!this.#isStalled) this.#work();
    });
  }

  #work(): void {
    const hasWorked = this.#step();
    const actor = this.#actor as LogActor;
    if (actor.diskSpace !== 'enough') this.#lookForRoom();
    if (this.#pendingOperations.length > 0) {
      if (hasWorked) this.#schedule();
    } else if (actor.wantsSeal) {
      const last = this.#lastSubmission;
      this.#after(SEAL_AFTER_MS, () => {
        if (last === this.#lastSubmission && !this.#isStalled) this.#seal();
      });
    }
  }

  /** Performs one unit of work. Returns false if there is none. */
  #step(): boolean {
    const actor = this.#actor as LogActor;
    const head = this.#pendingOperations[0];
    if (head?.effect.kind !== 'resetLog' || !actor.isClosed) return actor.step();
    this.#startOver(head, head.effect);
    return !this.#hasFailed;
  }

  /** Resets the directory after the log is closed, in the same way as io/storage/data-directory.ts. */
  #startOver(operation: PendingOperation, { abandoned }: Extract<DiskEffect, { kind: 'resetLog' }>): void {
    const abandonedClusters = abandoned === undefined ? [] : [...this.durable.abandonedClusters, abandoned];
    try {
      abandonData(this.#disk, FOLDER, this.#asideName(), abandonedClusters);
      this.durable.apply(operation.effect, operation.freshDataId);
      const { member } = this.#openLog(operation.freshDataId);
      if (dataIdOf(member) !== operation.freshDataId)
        throw new Violation(`${member} should have started with an empty directory`);
    } catch (error) {
      if (!(error instanceof DiskFailedError)) throw error;
      this.#onReply({ kind: 'failed', failure: toLogFailure(error) });
      return;
    }
    this.#pendingOperations.shift();
    this.#isRotten = false;
    operation.done(respondTo(operation));
  }

  #seal(): void {
    this.#actor?.seal();
    if (!this.#isMakingSpare) this.#workOnSpare();
  }

  #workOnSpare(): void {
    this.#isMakingSpare = this.#actor?.stepSpare() === true;
    if (!this.#isMakingSpare) {
      this.#schedule();
      return;
    }
    this.#after(this.#host.latencyMs(), () => this.#workOnSpare());
  }

  #lookForRoom(): void {
    if (this.#isLooking) return;
    this.#isLooking = true;
    this.#after(SPACE_CHECK_INTERVAL_MS, () => {
      this.#isLooking = false;
      this.#actor?.checkFreeSpace();
      if (!this.#isMakingSpare && !this.#isStalled) this.#workOnSpare();
      if (this.#actor !== undefined && this.#actor.diskSpace !== 'enough') this.#lookForRoom();
    });
  }

  #onReply(reply: Exclude<LogReply, { kind: 'opened' }>): void {
    switch (reply.kind) {
      case 'part':
        throw new Error('this directory does not write snapshots in parts');
      case 'diskSpace':
        this.#freeSpace = reply.diskSpace;
        this.onRoom?.(reply.diskSpace);
        return;
      case 'done':
        for (const id of reply.ids) this.#onDone(id);
        return;
      case 'refused': {
        const { effect, done } = this.#take(reply.id);
        this.written = this.durable.copy();
        for (const { effect: asked, freshDataId } of this.#pendingOperations) this.written.apply(asked, freshDataId);
        const isForRoom = reply.failure.kind === 'full';
        const kind = effect.kind === 'saveSnapshot' ? 'snapshotRefused' : 'installRefused';
        done({ kind: isForRoom ? kind : 'persistFailed', reason: JSON.stringify(reply.failure) });
        return;
      }
      case 'failed':
        this.#hasFailed ||= reply.failure.kind === 'disk';
        this.#claims ??= { durable: this.durable.copy(), asked: [...this.#pendingOperations] };
        for (const { done } of this.#pendingOperations.splice(0))
          done({ kind: 'persistFailed', reason: JSON.stringify(reply.failure) });
        this.onFailure?.(JSON.stringify(reply.failure));
        return;
    }
  }

  #onDone(id: number): void {
    // A reset has further steps to complete after its log is closed.
    if (this.#pendingOperations.find((asked) => asked.id === id)?.effect.kind === 'resetLog') return;
    const operation = this.#take(id);
    this.durable.apply(operation.effect, operation.freshDataId);
    operation.done(respondTo(operation));
  }

  #take(id: number): PendingOperation {
    const at = this.#pendingOperations.findIndex((asked) => asked.id === id);
    if (at < 0) throw new Violation(`the log of ${this.#host.nodeId} replied to request ${id} twice`);
    return this.#pendingOperations.splice(at, 1)[0] as PendingOperation;
  }

  #after(delayMs: number, act: () => void): void {
    const generation = this.#generation;
    this.#host.after(delayMs, () => {
      if (generation === this.#generation) act();
    });
  }

  #chooser(): Chooser {
    const { chance } = this.#host;
    if (chance.isHit(0.3)) return LOSE_ALL;
    return chance.isHit(0.2) ? KEEP_ALL : { pick: (options) => chance.below(options) };
  }

  #asideName(): string {
    this.#timesSetAside += 1;
    return quarantineName(this.#timesSetAside * 1_000);
  }

  #mintDataId(): DataId {
    return this.#host.chance.hex(16) as DataId;
  }
}

function toLogRequest({ id, effect }: PendingOperation): LogRequest {
  switch (effect.kind) {
    case 'persist':
      return { kind: 'persist', id, batch: encodePersistBatch(effect.batch) };
    case 'saveSnapshot':
      return { kind: 'saveSnapshot', id, meta: effect.meta, bytes: effect.bytes, keepFrom: effect.keepFrom };
    case 'installSnapshot':
      return { kind: 'installSnapshot', id, meta: effect.meta, bytes: effect.bytes };
    case 'identify':
      return { kind: 'identify', id, clusterId: effect.clusterId };
    case 'resetLog':
      return { kind: 'close', id };
  }
}

function toLogImage(
  { hardState, snapshot, entries, commitHint }: RecoveredLog,
  dataId: DataId,
  clusterId: ClusterId | undefined,
): LogImage {
  const image = new LogImage(dataId);
  return Object.assign(image, { hardState, snapshot, entries: [...entries], commitHint, clusterId });
}

function emptyDisk(): SimulatedDisk {
  const disk = new SimulatedDisk();
  const parent = FOLDER.slice(0, FOLDER.lastIndexOf('/'));
  disk.makeDirectory(parent);
  disk.makeDirectory(FOLDER);
  disk.syncDirectory('');
  disk.syncDirectory(parent);
  return disk;
}

function formatImage({ clusterId, hardState, snapshot, firstIndex, lastIndex, dataId }: LogImage): string {
  const held = `entries ${firstIndex} to ${lastIndex}, snapshot ${snapshot?.meta.lastLog.index ?? 'none'}`;
  return `${dataId} of ${clusterId ?? 'no cluster'}: term ${hardState.term}, vote ${hardState.vote}, ${held}`;
}
