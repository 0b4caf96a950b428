/**
 * Simulates a few Raft cores, their disks and the network between them in one thread with virtual time. Disks persist
 * batches sequentially and lose the remaining ones in a crash. Each clock runs at its own rate, and messages are sent
 * in encoded form.
 */
import { assert, present } from '../../../src/base/assert.ts';
import { DeadlineHeap } from '../../../src/base/deadline-heap.ts';
import { DecodeError } from '../../../src/base/errors.ts';
import type { Random } from '../../../src/base/random.ts';
import { SeededRandom, randomBetween } from '../../../src/base/random.ts';
import type { ClusterId, LogIndex, MemberId, RequestId, Term } from '../../../src/model/ids.ts';
import { EMPTY_CONFIGURATION } from '../../../src/model/cluster/log.ts';
import type {
  Configuration,
  Entry,
  HardState,
  PersistBatch,
  RecoveredLog,
  SnapshotMeta,
} from '../../../src/model/cluster/log.ts';
import { DEFAULT_RAFT_CONFIG } from '../../../src/core/raft/config.ts';
import type { RaftConfig } from '../../../src/core/raft/config.ts';
import type { RaftEffect, RaftEvent, RaftInput, RaftMessage, RaftOutcome } from '../../../src/core/raft/messages.ts';
import { Raft } from '../../../src/core/raft/raft.ts';
import { encodeConfiguration } from '../../../src/wire/raft/entry.ts';
import { decodeRaftMessage, encodeRaftMessage } from '../../../src/wire/raft/rpc.ts';
import { timingRecordIn } from '../../../src/wire/command/timing-record.ts';
import { WorldChecks } from './world-checks.ts';

export const WORLD_CLUSTER: ClusterId = 'AAAAAAAAAAAAAAAAAAAAAA' as ClusterId;

/** Converts a short name to a member ID. `n1` is `n1@000…1`, and `n1.2` is the same node with its second data ID. */
export function member(name: string): MemberId {
  const [id, dataId] = name.split('.');
  return `${id}@${(dataId ?? '1').padStart(16, '0')}` as MemberId;
}

export function nameOf(id: MemberId): string {
  const at = id.lastIndexOf('@');
  const dataId = id.slice(at + 1).replace(/^0+/, '');
  return dataId === '1' ? id.slice(0, at) : `${id.slice(0, at)}.${dataId}`;
}

export function configurationOf(voters: readonly string[], learners: readonly string[] = []): Configuration {
  return { ...EMPTY_CONFIGURATION, voters: voters.map(member).sort(), learners: learners.map(member).sort() };
}

export function creationEntry(configuration: Configuration): Entry {
  return { index: 1 as LogIndex, term: 1 as Term, kind: 'config', data: encodeConfiguration(configuration) };
}

export interface WorldOptions {
  readonly seed: number;
  readonly delayMs: readonly [number, number];
  readonly diskMs: readonly [number, number];
  readonly loss: number;
  readonly duplicates: number;
  /** The maximum rate error of a node's clock. */
  readonly rateError: number;
  /** The probability that simultaneous inputs are not flushed immediately. */
  readonly lateFlush: number;
  readonly config: RaftConfig;
  readonly raft: typeof Raft;
}

export const CALM_WORLD: Omit<WorldOptions, 'seed'> = {
  delayMs: [1, 1],
  diskMs: [1, 1],
  loss: 0,
  duplicates: 0,
  rateError: 0,
  lateFlush: 0,
  config: DEFAULT_RAFT_CONFIG,
  raft: Raft,
};

/** The durable contents of a node's disk. */
export interface Disk {
  hardState: HardState;
  entries: Entry[];
  snapshot: SnapshotMeta | undefined;
}

type DiskWork =
  { readonly kind: 'batch'; readonly batch: PersistBatch } | { readonly kind: 'install'; readonly meta: SnapshotMeta };

export interface Node {
  readonly id: MemberId;
  raft: Raft | undefined;
  disk: Disk;
  queue: DiskWork[];
  /** Incremented on every crash, which invalidates the work that the previous run scheduled. */
  life: number;
  pausedUntil: number;
  readonly rate: number;
  readonly offset: number;
  appliedIndex: number;
  wakeAt: number;
  /** The additional latency of disk operations. */
  diskSlowMs: number;
}

export interface TrackedRequest {
  readonly node: MemberId;
  readonly life: number;
  readonly input: RaftInput;
  readonly committedBefore: number;
  outcome: RaftOutcome | undefined;
}

export class World {
  readonly options: WorldOptions;
  readonly random: Random;
  readonly nodes: Map<MemberId, Node> = new Map();
  readonly checks: WorldChecks;
  readonly asked: Map<RequestId, TrackedRequest> = new Map();
  readonly events: { readonly at: number; readonly node: MemberId; readonly event: RaftEvent }[] = [];
  /** The blocked directed links, as `from>to`. */
  readonly cuts: Set<string> = new Set();
  /** Called for every outgoing message. Returning false drops the message. */
  filter: ((from: MemberId, to: MemberId, message: RaftMessage) => boolean) | undefined;
  /** Recently sent messages, which the network may deliver again much later. */
  readonly recent: { readonly from: MemberId; readonly to: MemberId; readonly bytes: Uint8Array }[] = [];
  now = 0;
  turns = 0;
  /** The applied timing entries by index, which stand in for the contents of snapshots. */
  readonly #timings: Map<LogIndex, Extract<RaftInput, { kind: 'timing' }>> = new Map();
  #nextRequest = 1;
  readonly #events: DeadlineHeap<() => void> = new DeadlineHeap();

  constructor(options: WorldOptions) {
    this.options = options;
    this.random = new SeededRandom(options.seed);
    this.checks = new WorldChecks(this);
  }

  /** Creates a cluster in which every member starts with the first entry on its disk. */
  found(voters: readonly string[], learners: readonly string[] = []): void {
    const creation = creationEntry(configurationOf(voters, learners));
    this.checks.created(creation);
    for (const name of [...voters, ...learners]) this.addNode(name, [creation]);
    for (const name of [...voters, ...learners]) this.start(member(name));
  }

  /** Adds a node without starting it. */
  addNode(name: string, entries: readonly Entry[] = []): Node {
    const { rateError } = this.options;
    const term = entries.at(-1)?.term ?? (0 as Term);
    const node: Node = {
      id: member(name),
      raft: undefined,
      disk: { hardState: { term, vote: null }, entries: [...entries], snapshot: undefined },
      queue: [],
      life: 0,
      pausedUntil: 0,
      rate: 1 + randomBetween(this.random, -rateError, rateError),
      offset: Math.floor(this.random.next() * 1e6),
      appliedIndex: 0,
      wakeAt: Number.POSITIVE_INFINITY,
      diskSlowMs: 0,
    };
    this.nodes.set(node.id, node);
    return node;
  }

  node(id: MemberId): Node {
    return present(this.nodes.get(id), `${id} exists`);
  }

  running(): Node[] {
    return [...this.nodes.values()].filter((node) => node.raft !== undefined);
  }

  raftOf(id: MemberId): Raft {
    return present(this.node(id).raft, `${id} runs`);
  }

  /** Returns the running leader with the highest term. */
  leader(): Node | undefined {
    const leaders = this.running().filter((node) => node.raft?.role === 'leader');
    return leaders.sort((a, b) => (b.raft?.term ?? 0) - (a.raft?.term ?? 0))[0];
  }

  localNow(node: Node): number {
    return node.offset + this.now * node.rate;
  }

  start(id: MemberId): void {
    const node = this.node(id);
    if (node.raft !== undefined) return;
    const { disk } = node;
    const recovered: RecoveredLog = {
      hardState: disk.hardState,
      snapshot: disk.snapshot === undefined ? undefined : { meta: disk.snapshot, bytes: new Uint8Array(0) },
      entries: disk.entries,
      commitHint: 0 as LogIndex,
      tornTail: undefined,
    };
    const random = new SeededRandom(Math.floor(this.random.next() * 2 ** 32));
    node.raft = new this.options.raft(this.options.config, id, recovered, random, this.localNow(node));
    node.appliedIndex = disk.snapshot?.lastLog.index ?? 0;
    this.#reportTiming(node);
    this.checks.started(node);
    this.#wake(node);
  }

  /** The disk operation in progress may or may not complete, and all queued operations are lost. */
  crash(id: MemberId): void {
    const node = this.node(id);
    if (node.raft === undefined) return;
    node.raft = undefined;
    node.life += 1;
    node.pausedUntil = 0;
    const underWay = node.queue[0];
    if (underWay !== undefined && this.random.next() < 0.5) this.#doDiskWork(node, underWay);
    node.queue = [];
    node.wakeAt = Number.POSITIVE_INFINITY;
  }

  pause(id: MemberId, ms: number): void {
    this.node(id).pausedUntil = this.now + ms;
  }

  cut(from: MemberId, to: MemberId): void {
    this.cuts.add(`${from}>${to}`);
  }

  /** Allows messages only between nodes in the same group. */
  partition(groups: readonly (readonly MemberId[])[]): void {
    for (const group of groups) {
      for (const inside of group) {
        for (const other of this.nodes.keys()) {
          if (group.includes(other)) continue;
          this.cut(inside, other);
          this.cut(other, inside);
        }
      }
    }
  }

  heal(): void {
    this.cuts.clear();
  }

  ask(id: MemberId, input: (requestId: RequestId) => RaftInput): RequestId {
    const requestId = this.#nextRequest as RequestId;
    this.#nextRequest += 1;
    const node = this.node(id);
    const question = input(requestId);
    this.asked.set(requestId, {
      node: id,
      life: node.life,
      input: question,
      committedBefore: this.checks.committedThrough,
      outcome: undefined,
    });
    this.step(node, question);
    return requestId;
  }

  outcomeOf(requestId: RequestId): RaftOutcome | undefined {
    return this.asked.get(requestId)?.outcome;
  }

  /** Runs everything that is due within the next `ms`. */
  advance(ms: number): void {
    const until = this.now + ms;
    for (;;) {
      const at = this.#events.next();
      if (at > until) break;
      this.now = Math.max(this.now, at);
      present(this.#events.popDue(at), 'an event is due')();
    }
    this.now = until;
  }

  /** Runs until `condition` holds. Returns false if this does not happen within `ms`. */
  advanceUntil(condition: () => boolean, ms: number): boolean {
    const until = this.now + ms;
    while (!condition()) {
      if (this.now >= until) return false;
      this.advance(Math.min(1, until - this.now));
    }
    return true;
  }

  at(ms: number, run: () => void): void {
    this.#events.set(() => run(), this.now + ms);
  }

  /**
   * Processes one input, and ends the turn immediately or slightly later. A paused node processes the input when it
   * resumes.
   */
  step(node: Node, input: RaftInput): void {
    this.#whenAwake(node, () => {
      if (node.raft === undefined) return;
      const { commitIndex } = node.raft;
      this.#turn(node, (effects) => node.raft?.step(input, this.localNow(node), effects));
      if (input.kind === 'message') this.checks.taken(node, input.message, commitIndex);
      if (this.random.next() < this.options.lateFlush) this.at(this.random.next(), () => this.#flushIfDue(node));
      else this.#tick(node);
    });
  }

  /** Takes a snapshot of all applied entries, and keeps `trailing` entries in the log. */
  compact(id: MemberId, trailing: number): boolean {
    const node = this.node(id);
    const { raft } = node;
    if (raft === undefined || node.pausedUntil > this.now) return false;
    const index = node.appliedIndex as LogIndex;
    const { configuration, index: configurationIndex } = raft.committedConfiguration;
    const term = raft.termAt(index);
    if (term === undefined || index === 0 || configurationIndex > index) return false;
    const lastLog = { term, index };
    const meta: SnapshotMeta = { clusterId: WORLD_CLUSTER, lastLog, configuration, configurationIndex };
    const firstIndex = Math.max(1, Math.min(index - trailing, raft.compactFloor)) as LogIndex;
    node.disk.snapshot = meta;
    node.disk.entries = node.disk.entries.filter((entry) => entry.index >= firstIndex);
    this.step(node, { kind: 'compacted', meta, firstIndex });
    return true;
  }

  /** Passes the timing in the node's snapshot to its core, as the replica does. */
  #reportTiming(node: Node): void {
    const index = Math.max(...[...this.#timings.keys()].filter((at) => at <= node.appliedIndex));
    const input = this.#timings.get(index as LogIndex);
    if (input !== undefined) node.raft?.step(input, this.localNow(node), []);
  }

  #whenAwake(node: Node, act: () => void): void {
    if (node.pausedUntil <= this.now) return act();
    const { life } = node;
    this.#events.set(() => {
      if (node.life === life) this.#whenAwake(node, act);
    }, node.pausedUntil);
  }

  #wake(node: Node): void {
    if (node.raft === undefined) return;
    const deadline = (node.raft.nextDeadline() - node.offset) / node.rate;
    // Wake the node slightly later, so that rounding between the two clocks does not wake it just before its deadline.
    const at = Math.max(this.now, deadline + 1e-6);
    if (at === node.wakeAt || at === Number.POSITIVE_INFINITY) return;
    node.wakeAt = at;
    const { life } = node;
    this.#events.set(() => {
      if (node.life !== life || node.wakeAt !== at) return;
      node.wakeAt = Number.POSITIVE_INFINITY;
      this.#whenAwake(node, () => this.#tick(node));
    }, at);
  }

  #flushIfDue(node: Node): void {
    this.#whenAwake(node, () => {
      if (node.raft !== undefined && node.raft.nextDeadline() <= this.localNow(node)) this.#tick(node);
    });
  }

  #tick(node: Node): void {
    if (node.raft === undefined) return;
    this.#turn(node, (effects) => node.raft?.tick(this.localNow(node), effects));
    this.#wake(node);
  }

  #turn(node: Node, act: (effects: RaftEffect[]) => void): void {
    const effects: RaftEffect[] = [];
    this.turns += 1;
    act(effects);
    this.checks.afterTurn(node, effects);
    for (const effect of effects) this.#perform(node, effect);
  }

  #perform(node: Node, effect: RaftEffect): void {
    switch (effect.kind) {
      case 'persist':
        return this.#enqueue(node, { kind: 'batch', batch: effect.batch });
      case 'installSnapshot':
        return this.#enqueue(node, { kind: 'install', meta: effect.meta });
      case 'send':
        return this.#send(node, effect.to, effect.message);
      case 'commit':
        for (const entry of effect.entries) {
          const timing = timingRecordIn(entry)?.timing;
          if (timing !== undefined) this.#timings.set(entry.index, { kind: 'timing', timing, index: entry.index });
        }
        node.appliedIndex = present(effect.entries.at(-1), 'a commit has entries').index;
        return this.step(node, { kind: 'applied', index: node.appliedIndex as LogIndex });
      case 'reply':
        return this.#onReply(effect.requestId, effect.outcome);
      case 'streamSnapshot':
        return this.#stream(node, effect.to, effect.minIndex);
      case 'notify':
        this.events.push({ at: this.now, node: node.id, event: effect.event });
        return;
      case 'stop':
        return this.crash(node.id);
    }
  }

  #onReply(requestId: RequestId, outcome: RaftOutcome): void {
    const asked = present(this.asked.get(requestId), 'a reply answers a request');
    assert(asked.outcome === undefined, 'I-22: a request is answered once');
    asked.outcome = outcome;
    this.checks.replied(asked, outcome);
  }

  #enqueue(node: Node, work: DiskWork): void {
    node.queue.push(work);
    if (node.queue.length === 1) this.#startDiskWork(node);
  }

  #startDiskWork(node: Node): void {
    const { life } = node;
    this.at(randomBetween(this.random, ...this.options.diskMs) + node.diskSlowMs, () => {
      if (node.life !== life) return;
      const work = present(node.queue[0], 'disk work is queued');
      this.#doDiskWork(node, work);
      node.queue.shift();
      if (node.queue.length > 0) this.#startDiskWork(node);
      if (work.kind === 'batch') this.step(node, { kind: 'persisted', batchSeq: work.batch.batchSeq });
      else {
        node.appliedIndex = work.meta.lastLog.index;
        this.#reportTiming(node);
        this.step(node, { kind: 'snapshotInstalled', meta: work.meta });
      }
    });
  }

  #doDiskWork(node: Node, work: DiskWork): void {
    const { disk } = node;
    if (work.kind === 'install') {
      disk.snapshot = work.meta;
      disk.entries = [];
      return;
    }
    const { hardState, truncateFrom, entries } = work.batch;
    if (hardState !== undefined) disk.hardState = hardState;
    if (truncateFrom !== undefined) disk.entries = disk.entries.filter((entry) => entry.index < truncateFrom);
    for (const entry of entries ?? []) {
      const last = disk.entries.at(-1)?.index ?? disk.snapshot?.lastLog.index ?? 0;
      assert(entry.index === last + 1, 'a log on disk has no gap');
      disk.entries.push(entry);
    }
    this.checks.durable(node);
  }

  #send(node: Node, to: MemberId, message: RaftMessage): void {
    if (this.filter !== undefined && !this.filter(node.id, to, message)) return;
    const bytes = encodeRaftMessage(message);
    this.recent.push({ from: node.id, to, bytes });
    if (this.recent.length > 400) this.recent.shift();
    const copies = this.random.next() < this.options.duplicates ? 2 : 1;
    for (let i = 0; i < copies; i++) this.transmit(node.id, to, bytes);
  }

  transmit(from: MemberId, to: MemberId, bytes: Uint8Array): void {
    if (this.cuts.has(`${from}>${to}`) || this.random.next() < this.options.loss) return;
    const [least, most] = this.options.delayMs;
    // Most messages are fast, but a few approach the maximum delay. This long tail causes reordering.
    const delay = least + (most - least) * this.random.next() ** 3;
    this.at(delay, () => {
      const target = this.nodes.get(to);
      if (target?.raft === undefined || this.cuts.has(`${from}>${to}`)) return;
      const message = decodeRaftMessage(bytes);
      assert(!(message instanceof DecodeError), 'what a core sends can be read');
      // A node that resumes from a pause may process network messages and local requests in either order.
      const jitterMs = target.pausedUntil > this.now ? target.pausedUntil - this.now + this.random.next() : 0;
      this.at(jitterMs, () => this.step(target, { kind: 'message', from, message }));
    });
  }

  #stream(node: Node, to: MemberId, minIndex: LogIndex): void {
    const meta = present(node.disk.snapshot, 'a leader that streams has a snapshot');
    assert(meta.lastLog.index >= minIndex, 'the newest snapshot reaches the log');
    const term = present(node.raft, 'the leader runs').term;
    const { life } = node;
    this.at(randomBetween(this.random, ...this.options.delayMs) * 3, () => {
      const target = this.nodes.get(to);
      const isLost =
        target?.raft === undefined || this.cuts.has(`${node.id}>${to}`) || this.random.next() < this.options.loss;
      if (!isLost && target !== undefined) {
        this.step(target, { kind: 'snapshotReceived', from: node.id, term, meta });
      }
      if (node.life === life) this.step(node, { kind: 'snapshotStatus', peer: to, ok: !isLost });
    });
  }
}
