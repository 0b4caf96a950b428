/** Tests pipelined writes from the client to the log, with whole nodes on a simulated network. See raft.md 6.4. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import * as fc from 'fast-check';
import { withTimeLimit } from '../../../../src/api/abortable.ts';
import { OutcomeUnknownError } from '../../../../src/api/handle-errors.ts';
import { type KvSend, KvClient } from '../../../../src/api/kv/kv-client.ts';
import { utf8 } from '../../../../src/base/bytes.ts';
import type { KvRequest, WriteId } from '../../../../src/model/kv/kv.ts';
import type { Timer, Timers } from '../../../../src/model/ports/timers.ts';
import { budget, TEST_SEED } from '../../../budget.ts';
import type { Machine, Simulation } from '../../../sim/world/simulation.ts';
import { cluster, leaderOf } from './kv-calls.ts';
import type { StoreResponse } from '../../../../src/model/kv/store-request.ts';
import { type KvDone, storeError } from '../../../../src/api/kv/kv-errors.ts';

const STEP_MS = 5;

/** What happens to a write. A number is an additional delay, which lets later writes overtake it. */
type Fate = number | 'request lost' | 'response lost';

/** A client whose requests cross a link with a simulated delay. */
class Link implements Timers {
  readonly client: KvClient;
  writes = 0;
  bytesPerMs: number = Number.POSITIVE_INFINITY;
  #freeAt = 0;
  fates: Fate[] = [];
  readonly #simulation: Simulation;
  #now = 0;
  readonly #timers: Set<{ readonly at: number; readonly callback: () => void }> = new Set();

  constructor(simulation: Simulation, machine: Machine, roundTripMs: number) {
    this.#simulation = simulation;
    const ask: KvSend = async (request, { timeoutMs, leaderWaitMs, signal }) => {
      const fate = request.kind === 'mutate' ? this.fates.shift() : undefined;
      if (request.kind === 'mutate') this.writes += 1;
      const bytes = request.kind === 'mutate' && request.mutation.kind === 'put' ? request.mutation.value.length : 0;
      this.#freeAt = Math.max(this.#now, this.#freeAt) + bytes / this.bytesPerMs;
      const uploadMs = this.#freeAt - this.#now;
      assert.ok(uploadMs < timeoutMs, 'the attempt times out behind earlier uploads');
      await this.sleep(uploadMs + roundTripMs / 2 + (typeof fate === 'number' ? fate : 0));
      if (fate === 'request lost') throw new OutcomeUnknownError(fate);
      const response = new Promise<StoreResponse>((resolve) =>
        machine.process?.callStore(request, resolve, undefined, leaderWaitMs),
      );
      const timedOut = (): Error => new OutcomeUnknownError('no response');
      const done = await withTimeLimit(response, timeoutMs, timedOut, signal, this);
      await this.sleep(roundTripMs / 2);
      if (fate === 'response lost') throw new OutcomeUnknownError(fate);
      if (done.kind !== 'done') throw storeError(done);
      return done as KvDone;
    };
    this.client = new KvClient(
      ask,
      undefined,
      () => this,
      () => true,
    );
  }

  now(): number {
    return this.#now;
  }

  after(ms: number, callback: () => void): Timer {
    const timer = { at: this.#now + ms, callback };
    this.#timers.add(timer);
    return { cancel: () => void this.#timers.delete(timer), keepAlive: () => undefined };
  }

  soon(callback: () => void): Timer {
    return this.after(0, callback);
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => void this.after(ms, resolve));
  }

  /** Runs the simulation until all calls have ended. */
  async finish<T>(calls: readonly Promise<T>[]): Promise<T[]> {
    const limit = this.#now + 60_000;
    const ended = Promise.allSettled(calls);
    while ((await Promise.race([ended, setImmediate()])) === undefined) {
      assert.ok(this.#now < limit, 'the calls hang');
      this.#simulation.run(STEP_MS);
      this.#now += STEP_MS;
      for (const timer of [...this.#timers].filter(({ at }) => at <= this.#now)) {
        this.#timers.delete(timer);
        timer.callback();
      }
    }
    return await Promise.all(calls);
  }

  /** Puts one key at a fixed rate, checks that each call replaces the previous call's value, and returns latencies. */
  putInOrder(length: number, everyMs: number): Promise<number[]> {
    const calls = Array.from({ length }, async (_, at) => {
      await this.sleep(at * everyMs);
      const startedAt = this.#now;
      const { prev } = await this.client.put('orders/latest', `order-${at}`);
      assert.equal(prev?.text, at === 0 ? undefined : `order-${at - 1}`);
      return this.#now - startedAt;
    });
    return this.finish(calls);
  }
}

function followerOf(simulation: Simulation): Machine {
  return simulation.machines.findLast((machine) => machine !== leaderOf(simulation)) as Machine;
}

describe("a client's writes to one key", () => {
  it('take one round trip each, also after a write was lost', async () => {
    const simulation = cluster(1);
    const link = new Link(simulation, followerOf(simulation), 300);
    link.fates = [0, 0, 'request lost'];
    const latencies = await link.putInOrder(800, 5);
    assert.ok(Math.max(...latencies.slice(-100)) < 450, `${latencies.slice(-100).join()}`);
    assert.ok(link.writes < 1_000, `${link.writes} attempts`);
  });

  it('are sent once each in a burst that needs several sessions', async () => {
    const simulation = cluster(2, { voters: 1, nonVoters: 1 });
    const link = new Link(simulation, followerOf(simulation), 100);
    assert.ok(Math.max(...(await link.putInOrder(1_000, 0))) < 1_500);
    assert.equal(link.writes, 1_000);
  });

  it('do not wait for each other because some calls were aborted', async () => {
    const simulation = cluster(6, { voters: 1 });
    const link = new Link(simulation, leaderOf(simulation), 300);
    const calls = Array.from(
      { length: 50 },
      (_, at): Promise<unknown> =>
        at % 5 === 1
          ? assert.rejects(link.client.put('a', '', { signal: AbortSignal.abort() }))
          : link.client.put('a', ''),
    );
    await link.finish(calls);
    assert.ok(link.now() < 900, `${link.now()} ms`);
  });

  it('do not time out behind each other on a slow link', async () => {
    const simulation = cluster(7, { voters: 1 });
    for (const [length, bytes] of [
      [3, 140_000],
      [15, 20_000],
    ] as const) {
      const link = new Link(simulation, leaderOf(simulation), 10);
      link.bytesPerMs = 40;
      await link.finish(Array.from({ length }, () => link.client.put('a', new Uint8Array(bytes))));
      assert.equal(link.writes, length);
    }
  });

  it('can use the space that earlier ones free, and no more', async () => {
    const simulation = cluster(8, { voters: 1, settings: [{ quotaBytes: 30_000 }] });
    const link = new Link(simulation, leaderOf(simulation), 10);
    const put = (key: string, bytes = 20_000): Promise<unknown> => link.client.put(key, new Uint8Array(bytes));
    await link.finish([put('cache/old'), put('cache/old'), put('cache/old')]);
    const cleared = link.client.delete({ prefix: 'cache/' });
    await link.finish([
      cleared,
      put('cache/new'),
      assert.rejects(put('cache/new', 31_000), { code: 'FUNK_STORAGE_FULL' }),
    ]);
  });

  for (const how of ['is killed', 'stops'])
    it(`keep their order when the leader ${how}`, async () => {
      const simulation = cluster(TEST_SEED);
      const leader = leaderOf(simulation);
      const link = new Link(simulation, followerOf(simulation), 100);
      link.after(400, () => (how === 'stops' ? simulation.leave(leader) : simulation.crash(leader, 'killed')));
      await link.putInOrder(600, 2);
    });

  it('give the same results as sequential ones when requests overtake each other, are lost or are rejected', async () => {
    const simulation = cluster(4, { voters: 1 });
    const key = fc.constantFrom('a', 'a/1', 'a/2', 'b');
    const kinds = fc.constantFrom('put', 'put', 'delete', 'putIfMissing', 'aborted');
    const calls = fc.array(fc.tuple(kinds, key, key), { minLength: 60, maxLength: 150 });
    const fates = fc.array(fc.constantFrom<Fate>(0, 0, 0, 0, 10, 50, 'request lost', 'response lost'), {
      minLength: 40,
    });
    const property = fc.property(calls, fates, async (writes, faults) => {
      const link = new Link(simulation, leaderOf(simulation), 10);
      const { client } = link;
      await link.finish([client.delete({ prefix: '' })]);
      link.fates = [...faults];
      const model = new Map<string, string>();
      const checks = writes.map(async ([kind, target, other], at) => {
        const value = `${at}`;
        if (kind === 'aborted') return await assert.rejects(client.put(target, value, { signal: AbortSignal.abort() }));
        if (kind === 'delete') {
          const deleted = [...model.keys()].filter((one) => one.startsWith(target));
          for (const one of deleted) model.delete(one);
          return assert.equal((await client.delete({ prefix: target })).deleted, deleted.length);
        }
        const previous = model.get(target);
        const isMissing = !model.has(other);
        if (kind === 'put' || isMissing) model.set(target, value);
        if (kind === 'put') return assert.equal((await client.put(target, value)).prev?.text, previous);
        const missing = { key: other, target: 'version', relation: 'equal', operand: 0 } as const;
        assert.equal((await client.txn([missing], [{ kind: 'put', key: target, value }])).succeeded, isMissing);
      });
      await link.finish(checks);
    });
    await fc.assert(property, { seed: TEST_SEED, numRuns: budget({ quick: 10, full: 200, long: 2_000 }) });
  });
});

it('the leader rejects a write whose earlier write is missing, or has lost its session in the same entry', () => {
  const simulation = cluster(5, { voters: 1 });
  const together = (...requests: KvRequest[]): (string | number)[] => {
    const outcomes: (string | number)[] = [];
    for (const [at, request] of requests.entries())
      leaderOf(simulation).process?.callStore(request, (done) => {
        if (done.kind !== 'done') outcomes[at] = storeError(done).constructor.name;
        else outcomes[at] = done.result.kind === 'session' ? done.result.session : 'done';
      });
    simulation.run(500);
    return outcomes;
  };
  const put = (id: WriteId, ...after: WriteId[]): KvRequest => ({
    kind: 'mutate',
    mutation: { kind: 'put', key: utf8('a'), value: utf8(''), prevKv: false },
    session: { ...id, ackedBelow: 0, after },
  });
  const sessions = together({ kind: 'openSession' }, { kind: 'openSession' });
  const first = { session: Number(sessions[0]), seq: 1 };
  const second = { session: Number(sessions[1]), seq: 1 };
  assert.deepEqual(together(put(second, first), put(first, first)), ['BusyError', 'BusyError']);
  assert.deepEqual(together(put(second, ...new Array<WriteId>(17).fill(first))), ['InvalidKvRequestError']);
  const outcomes = together({ kind: 'closeSession', session: first.session }, put(first), put(second, first));
  assert.deepEqual(outcomes.slice(1), ['SessionExpiredError', 'BusyError']);
});
