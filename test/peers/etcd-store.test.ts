/**
 * Sends the same random history to a real etcd and to the in-process store. Every response and every event must match.
 */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { inspect } from 'node:util';
import { SeededRandom } from '../../src/base/random.ts';
import type { WatchRequest } from '../../src/model/kv/store-request.ts';
import { NO_LEASE, type StoreOperation } from '../../src/model/kv/kv.ts';
import { budget, TEST_SEED } from '../budget.ts';
import { DrivenStore, type SeenWatch } from '../core/kv/driven-store.ts';
import { type StoreStep, StoreSteps } from '../core/kv/store-steps.ts';
import { Scratch } from '../e2e/support/node-process.ts';
import { until } from '../support/until.ts';
import { replyToJson, eventToJson, type Json, toGatewayRequest, watchToJson } from './etcd-json.ts';
import { EtcdMembers } from './etcd-members.ts';
import { pause, peerOrSkip } from './peer.ts';

const SEEDS: number = budget({ full: 20, long: 200 });
const STEPS = 200;
const DELETE_ALL: StoreOperation = {
  kind: 'delete',
  key: Uint8Array.of(0),
  rangeEnd: Uint8Array.of(0),
  prevKv: false,
};
const WAIT_TIMEOUT_MS = 10_000;
/** etcd delivers past events to a new watch within 100 ms. A compaction before that would cancel the watch. */
const CATCH_UP_MS = 250;

/** A watch on etcd that collects events as they arrive. */
class EtcdWatch {
  readonly request: string;
  readonly events: Json[] = [];
  canceled: Json | undefined;
  readonly #abort: AbortController = new AbortController();

  constructor(request: WatchRequest) {
    this.request = formatRequest(request);
  }

  async open(url: string, request: Json): Promise<void> {
    const response = await fetch(`${url}/v3/watch`, {
      method: 'POST',
      body: JSON.stringify(request),
      signal: this.#abort.signal,
    });
    const lines = linesOf(response.body as ReadableStream<Uint8Array>);
    const first = await lines.next();
    assert.equal((first.value as Json)['created'], true);
    void this.#read(lines);
  }

  close(): void {
    this.#abort.abort();
  }

  async #read(lines: AsyncGenerator<Json>): Promise<void> {
    try {
      for await (const result of lines) {
        if (result['canceled'] === true) this.canceled = result;
        this.events.push(...((result['events'] ?? []) as Json[]));
      }
    } catch {
      // The watch was aborted because the history has finished.
    }
  }
}

async function* linesOf(body: ReadableStream<Uint8Array>): AsyncGenerator<Json> {
  const decoder = new TextDecoder();
  let rest = '';
  for await (const chunk of body) {
    const parts = (rest + decoder.decode(chunk, { stream: true })).split('\n');
    rest = parts.pop() ?? '';
    for (const line of parts) if (line !== '') yield (JSON.parse(line) as { result: Json }).result;
  }
}

/** Formats an event on one line, so that diffs are readable. */
function formatEventLine(event: Json): string {
  return inspect(event, { breakLength: Number.POSITIVE_INFINITY, sorted: true });
}

/** Removes the fields that only etcd can know from a response. */
function comparable(answer: Json, isGrant: boolean): Json {
  if (answer['error'] !== undefined) return { error: answer['error'] };
  const { ID, TTL, header, ...rest } = answer;
  const kept = isGrant ? {} : { ...(ID !== undefined && { ID }), ...(TTL !== undefined && { TTL }) };
  return { ...rest, ...kept, header: { revision: (header as Json)['revision'] } };
}

/**
 * Removes two cases that permanently crash etcd 3.4 from a transaction. One is using a lease that does not exist, and
 * the other is keeping the value or lease of a key that the transaction has deleted.
 */
function harmless(operation: StoreOperation, store: DrivenStore, isInside = false): StoreOperation {
  if (operation.kind === 'txn') {
    const [success, failure] = [operation.success, operation.failure].map((branch) =>
      branch.map((part) => harmless(part, store, true)),
    ) as [StoreOperation[], StoreOperation[]];
    return { ...operation, success, failure };
  }
  if (operation.kind !== 'put' || !isInside) return operation;
  const isKnown = store.kv.leases().some(({ id }) => id === operation.lease);
  return {
    ...operation,
    ignoreLease: false,
    ignoreValue: false,
    lease: isKnown ? (operation.lease ?? NO_LEASE) : NO_LEASE,
  };
}

/** Avoids starting a watch at the compacted revision, because etcd 3.4 loses a deletion at that revision. */
function comparableStep(step: StoreStep, store: DrivenStore): StoreStep {
  const { compacted } = store.kv;
  if (step.kind === 'store') return { ...step, operation: harmless(step.operation, store) };
  if (step.kind !== 'watch' || step.request.startRevision !== compacted) return step;
  return { ...step, request: { ...step.request, startRevision: compacted + 1 } };
}

/** Sends the same requests to the store and to etcd. */
class StorePair {
  readonly store: DrivenStore = new DrivenStore();
  readonly #url: string;
  readonly #watches: Map<number, EtcdWatch> = new Map();

  constructor(url: string) {
    this.#url = url;
  }

  async ask(step: Exclude<StoreStep, { kind: 'watch' }>, where: string): Promise<void> {
    if (step.kind === 'compact') await this.settle();
    const before = this.store.kv.revision;
    const reply = step.kind === 'read' ? this.store.kv.read({ kind: 'range', ...step.query }) : this.store.apply(step);
    const answer = await this.etcd(...toGatewayRequest(step));
    assert.deepEqual(comparable(answer, step.kind === 'grantLease'), replyToJson(reply, before), where);
  }

  async etcd(path: string, body: Json): Promise<Json> {
    const response = await fetch(`${this.#url}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) });
    return (await response.json()) as Json;
  }

  async watch(request: WatchRequest): Promise<void> {
    const watch = new EtcdWatch(request);
    await watch.open(this.#url, watchToJson(request));
    this.#watches.set(this.store.watch(request), watch);
  }

  /** Waits until all watches have received their expected events. */
  async settle(): Promise<void> {
    this.store.catchUp(10);
    for (const [id, watch] of this.#watches) {
      const count = this.store.watches.get(id)?.events.length ?? 0;
      const hasAll = (): true | string => watch.events.length >= count || `${watch.events.length} of ${count}`;
      await until(`events of watch ${id}`, hasAll, WAIT_TIMEOUT_MS);
    }
    await pause(CATCH_UP_MS);
  }

  /** Compares the events that the watches received, and closes the watches. */
  async endWatches(where: string): Promise<void> {
    await this.settle();
    for (const [id, watch] of this.#watches) {
      const { events, compacted } = this.store.watches.get(id) as SeenWatch;
      assert.deepEqual(
        watch.events.map(formatEventLine),
        events.map(eventToJson).map(formatEventLine),
        `${where}, watch ${id}: ${watch.request}`,
      );
      const end = compacted === undefined ? undefined : `${compacted}`;
      assert.equal(watch.canceled?.['compact_revision'], end, `${where}, watch ${id}: ${watch.request}`);
      watch.close();
      this.store.kv.watchers.close(id);
    }
    this.#watches.clear();
  }
}

async function compareHistory(sides: StorePair, seed: number): Promise<void> {
  const steps = new StoreSteps(new SeededRandom(seed));
  const { kv } = sides.store;
  for (let count = 1; count <= STEPS; count++) {
    const step = comparableStep(steps.next(kv.revision, kv.compacted), sides.store);
    if (step.kind === 'watch') await sides.watch(step.request);
    else await sides.ask(step, `seed ${seed}, step ${count}: ${formatRequest(step)}`);
  }
  await sides.endWatches(`seed ${seed}`);
  for (const { id } of kv.leases())
    await sides.ask({ kind: 'revokeLease', id, term: undefined }, `seed ${seed}, the end`);
  await sides.ask({ kind: 'store', operation: DELETE_ALL }, `seed ${seed}, the end`);
}

function formatRequest(request: StoreStep | WatchRequest): string {
  return JSON.stringify(request, (_, held: unknown) =>
    held instanceof Uint8Array ? Buffer.from(held).toString('latin1') : held,
  );
}

it('the store responds to every request as etcd does, and delivers the same watch events', async (t) => {
  if (peerOrSkip(t, 'etcd') === undefined || peerOrSkip(t, 'etcdctl') === undefined) return;
  await using scratch = new Scratch();
  await using etcd = await EtcdMembers.start(scratch.directory, 1);
  const sides = new StorePair(etcd.urls[0] as string);
  // A new etcd allows one compaction to its first revision.
  await sides.etcd('kv/compaction', { revision: 1 });
  for (let seed = TEST_SEED; seed < TEST_SEED + SEEDS; seed++) await compareHistory(sides, seed);
});
