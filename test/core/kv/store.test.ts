/**
 * Compares the store, as etcd clients see it, with a simple model. It covers responses, history, leases, watches, and
 * images taken at any point.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ByteWriter } from '../../../src/base/bytes.ts';
import { SeededRandom } from '../../../src/base/random.ts';
import { Kv } from '../../../src/core/kv/kv.ts';
import type { WatchRequest } from '../../../src/model/kv/store-request.ts';
import type { KvEvent } from '../../../src/model/kv/kv.ts';
import { budget } from '../../budget.ts';
import { DrivenStore, type SeenWatch } from './driven-store.ts';
import { StoreModel } from './store-model.ts';
import { StoreSteps } from './store-steps.ts';

const SEEDS: number = budget({ quick: 15, full: 500, long: 20_000 });
const STEPS = 200;

interface OpenWatch {
  readonly request: WatchRequest;
  readonly start: number;
}

/** An image that is written while the store keeps changing. It must reflect the state at the time it was started. */
class SlowImage {
  readonly #out: ByteWriter = new ByteWriter();
  readonly #steps: Generator<void, void, undefined>;
  readonly #digest: number;
  readonly #atOnce: Uint8Array;

  constructor(kv: Kv) {
    const out = new ByteWriter();
    kv.writeImage(out);
    this.#atOnce = out.finish();
    this.#digest = kv.digest();
    this.#steps = kv.imageSteps(this.#out, 3);
    this.#steps.next();
  }

  /** Performs one step, and returns true when the image is complete. */
  step(): boolean {
    if (this.#steps.next().done !== true) return false;
    const bytes = this.#out.finish();
    assert.deepEqual(bytes, this.#atOnce);
    const copy = new Kv();
    copy.restore(bytes);
    assert.equal(copy.digest(), this.#digest);
    return true;
  }
}

function run(seed: number): void {
  const random = new SeededRandom(seed);
  const steps = new StoreSteps(random);
  const model = new StoreModel();
  const store = new DrivenStore();
  const watches: Map<number, OpenWatch> = new Map();
  let image: SlowImage | undefined;
  for (let count = 1; count <= STEPS; count++) {
    const step = steps.next(model.revision, model.compacted);
    const where = `seed ${seed}, step ${count}`;
    if (step.kind === 'watch') {
      const start = step.request.startRevision || model.revision + 1;
      watches.set(store.watch(step.request), { request: step.request, start });
    } else {
      const reply = step.kind === 'read' ? store.kv.read({ kind: 'range', ...step.query }) : store.apply(step);
      assert.deepEqual(reply, model.apply(step), where);
    }
    if (random.next() < 0.03) store.restart();
    if (image === undefined || image.step()) image = random.next() < 0.1 ? new SlowImage(store.kv) : undefined;
    // Lagging watches catch up only occasionally, so a compaction may overtake them.
    if (random.next() < 0.3) store.catchUp(1 + Math.floor(random.next() * 8), 2);
  }
  store.catchUp(5);
  // An event's previous value may have been compacted by the time the watch reaches it.
  const comparable = (events: readonly KvEvent[]): KvEvent[] =>
    events.map(({ kind, kv, prev }) =>
      prev === undefined || kv.modRevision <= model.compacted ? { kind, kv } : { kind, kv, prev },
    );
  for (const [id, { request, start }] of watches) {
    const { events, compacted } = store.watches.get(id) as SeenWatch;
    const expected = model.eventsOf(request, start);
    if (compacted !== undefined) {
      const next = Math.max(start, (events.at(-1)?.kv.modRevision ?? 0) + 1);
      assert.ok(next < compacted && compacted <= model.compacted, `seed ${seed}, watch ${id} has lost no history`);
    }
    const given = compacted === undefined ? expected : expected.slice(0, events.length);
    assert.deepEqual(comparable(events), comparable(given), `seed ${seed}, watch ${id}`);
  }
}

test('for any history, all responses and events match the model, even across restores from images', () => {
  for (let seed = 1; seed <= SEEDS; seed++) run(seed);
});
