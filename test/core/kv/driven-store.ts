/**
 * A store that tests drive step by step. Requests go through the log encoding, as they do on replicas, and watches are
 * drained after each step.
 */
import assert from 'node:assert/strict';
import { ByteWriter } from '../../../src/base/bytes.ts';
import { Kv } from '../../../src/core/kv/kv.ts';
import type { WatchId, WatchOutput } from '../../../src/core/kv/messages.ts';
import type { WatchOutcome, WatchRequest } from '../../../src/model/kv/store-request.ts';
import type { LogIndex, Term } from '../../../src/model/ids.ts';
import type { HistoryLimits, KvEvent, KvReply } from '../../../src/model/kv/kv.ts';
import { decodeKvBatch, encodeKvItem, type KvItem, writeKvBatch } from '../../../src/wire/kv/batch.ts';

export const TERM = 3 as Term;
/** Limits that are high enough that only explicit commands compact the history. */
const ALL_HISTORY: HistoryLimits = { revisions: 1_000_000, ageMs: 0, bytes: 0 };

export interface SeenWatch {
  readonly events: KvEvent[];
  /** The revision of each response. */
  readonly revisions: number[];
  compacted: number | undefined;
}

export class DrivenStore {
  kv: Kv;
  readonly watches: Map<WatchId, SeenWatch> = new Map();
  #index = 0;

  constructor(limits: HistoryLimits = ALL_HISTORY, kv: Kv = new Kv()) {
    this.kv = kv;
    this.apply({ kind: 'keepHistory', limits });
  }

  apply(item: KvItem, timeMs = 1_000): KvReply {
    return this.applyAll([item], timeMs)[0] as KvReply;
  }

  applyAll(items: readonly KvItem[], timeMs = 1_000): KvReply[] {
    const out = new ByteWriter();
    writeKvBatch(
      out,
      timeMs,
      items.map((item) => encodeKvItem(item)),
    );
    this.#index += 1;
    const replies = this.kv.apply(this.#index as LogIndex, TERM, decodeKvBatch(out.finish()));
    this.#see(this.kv.watchers.take());
    return replies;
  }

  watch(request: WatchRequest): WatchId {
    const id = this.watches.size + 1;
    this.kv.watchers.open(id, request);
    this.watches.set(id, { events: [], revisions: [], compacted: undefined });
    return id;
  }

  /** Lets lagging watches read the history, a few events at a time. */
  catchUp(countMax: number, stepsMax: number = Number.POSITIVE_INFINITY): void {
    for (let step = 0; step < stepsMax && this.kv.watchers.isBehind; step++) {
      this.kv.watchers.catchUp(countMax);
      this.#see(this.kv.watchers.take());
    }
  }

  /** Replaces the store with one that is restored from its image. */
  restart(): void {
    const out = new ByteWriter();
    this.kv.writeImage(out);
    const digest = this.kv.digest();
    this.kv.restore(out.finish());
    assert.equal(this.kv.digest(), digest);
  }

  #see(outputs: readonly WatchOutput[]): void {
    for (const { watches, outcome } of outputs) {
      for (const id of watches) {
        const watch = this.watches.get(id);
        assert(watch !== undefined && watch.compacted === undefined, 'only open watches are given something');
        if (outcome.kind === 'compacted') watch.compacted = outcome.compacted;
        else if (outcome.kind === 'events') seeEvents(watch, outcome);
        else assert.fail('a store ends no watch by itself');
      }
    }
  }
}

function seeEvents(watch: SeenWatch, { events, revision }: Extract<WatchOutcome, { kind: 'events' }>): void {
  const first = events.at(0);
  const last = events.at(-1);
  assert(first !== undefined && last !== undefined, 'an output has events');
  assert(first.kv.modRevision > (watch.revisions.at(-1) ?? 0), 'no revision is split, repeated or out of order');
  assert(last.kv.modRevision <= revision);
  watch.events.push(...events);
  watch.revisions.push(revision);
}
