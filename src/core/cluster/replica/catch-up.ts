/** Tracks how far a node that is behind has got with a snapshot or with the log, for its status and its log. */
import type { MonotonicMs } from '../../../base/machine.ts';
import { type LogIndex, type MemberId, NO_INDEX, type NodeId, nodeIdOf } from '../../../model/ids.ts';
import type { SnapshotChunk } from './snapshot-transfer.ts';

/** The node is no longer catching up once its source has been silent for this long. */
const SILENCE_MS = 3_000;

export interface CatchUpProgress {
  readonly from: NodeId;
  readonly since: MonotonicMs;
  /** A snapshot is measured in bytes, and the log in entries. */
  readonly unit: 'bytes' | 'entries';
  readonly done: number;
  readonly total: number;
}

interface Episode {
  readonly source: MemberId;
  readonly since: MonotonicMs;
  /** The applied index at the start, and the index at which the episode ends. */
  readonly start: LogIndex;
  readonly target: LogIndex;
  readonly snapshot?: { readonly size: number; received: number };
}

export class CatchUp {
  readonly #state: { readonly appliedIndex: LogIndex };
  #episode: Episode | undefined;
  #heardAt: MonotonicMs = Number.NEGATIVE_INFINITY;

  constructor(state: { readonly appliedIndex: LogIndex }) {
    this.#state = state;
  }

  /** Whether the node started without any state, and has applied only a part of the log so far. */
  get isReplayingLog(): boolean {
    return this.#state.appliedIndex > NO_INDEX && this.#unfinished()?.start === NO_INDEX;
  }

  progress(now: MonotonicMs): CatchUpProgress | undefined {
    const episode = this.#unfinished();
    if (episode === undefined || now - this.#heardAt >= SILENCE_MS) return undefined;
    const { source, since, start, target, snapshot } = episode;
    const from = nodeIdOf(source);
    return snapshot === undefined
      ? { from, since, unit: 'entries', done: this.#state.appliedIndex - start, total: target - start }
      : { from, since, unit: 'bytes', done: snapshot.received, total: snapshot.size };
  }

  /** Called for each message with a commit index from the leader or the followed voter. */
  onCommitIndex(source: MemberId, target: LogIndex, now: MonotonicMs): void {
    const start = this.#state.appliedIndex;
    if (target > start && this.#unfinished()?.source !== source) this.#episode = { source, since: now, start, target };
    if (this.#episode?.source === source) this.#heardAt = now;
  }

  onChunk(source: MemberId, { meta, offset, size, bytes }: SnapshotChunk, now: MonotonicMs): void {
    const target = meta.lastLog.index;
    const episode = this.#episode;
    const known = episode?.source === source && episode.target === target ? episode.snapshot : undefined;
    if (known === undefined && offset > 0) return;
    const snapshot = known ?? { size, received: 0 };
    if (known === undefined) this.#episode = { source, since: now, start: this.#state.appliedIndex, target, snapshot };
    if (offset === snapshot.received) snapshot.received += bytes.length;
    this.#heardAt = now;
  }

  #unfinished(): Episode | undefined {
    return this.#state.appliedIndex < (this.#episode?.target ?? 0) ? this.#episode : undefined;
  }
}
