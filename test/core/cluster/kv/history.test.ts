/** Tests automatic compaction and the quota, in the schedule alone and in complete nodes on a simulated network. */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { EMPTY_BYTES, utf8 } from '../../../../src/base/bytes.ts';
import { storeProblem } from '../../../../src/model/health/store-problem.ts';
import type { ClusterConfig } from '../../../../src/core/cluster/config.ts';
import { CompactionSchedule, HISTORY_BYTES } from '../../../../src/core/cluster/kv/history.ts';
import type { AutoCompaction } from '../../../../src/model/kv/kv.ts';
import { STORE_ERRORS } from '../../../../src/wire/kv/store-errors.ts';
import type { Machine, Simulation } from '../../../sim/world/simulation.ts';
import { callStore, cluster, describeOutcome, getOperation, leaderOf, one, putOperation, store } from './kv-calls.ts';

const MIB = 1024 * 1024;
const MINUTE = 60_000;

/** Overwrites `bytes` once a second, so that revision `n` is written at second `n`. Returns the compactions. */
function compactions(setting: AutoCompaction | undefined, bytes: number, minutes: number, liveBytes = 0) {
  const schedule = new CompactionSchedule(setting);
  const found: { second: number; kept: number; isEarly: boolean }[] = [];
  let compacted = 0;
  for (let second = 1; second <= minutes * 60; second++) {
    const historyBytes = (second - compacted) * bytes;
    const sizes = { bytes: liveBytes, historyBytes, supersededBytes: second * bytes };
    const position = { revision: second, firstRevision: 0, compacted, eventsFrom: compacted, ...sizes };
    schedule.observe(position, second * 1_000);
    const next = schedule.next(position, 512 * MIB, second * 1_000);
    if (next === undefined) continue;
    compacted = next.revision;
    found.push({ second, kept: second - compacted, isEarly: next.isEarly });
  }
  return found;
}

function assertKept(found: ReturnType<typeof compactions>, low: number, high: number, isEarly = false): void {
  assert.notEqual(found.length, 0);
  for (const each of found)
    assert(each.kept >= low && each.kept <= high && each.isEarly === isEarly, JSON.stringify(each));
}

describe('the compaction schedule', () => {
  it('keeps a small history for an hour', () => assertKept(compactions(undefined, 100, 70), 3_600, 3_610));

  it('continues after a client has compacted to the current revision', () => {
    const schedule = new CompactionSchedule(undefined);
    const sizes = { bytes: 0, historyBytes: 0, supersededBytes: 0 };
    const at = (revision: number, compacted: number) => ({
      revision,
      firstRevision: 1,
      compacted,
      eventsFrom: compacted,
      ...sizes,
    });
    schedule.observe(at(2, 1), 0);
    schedule.observe(at(5, 5), MINUTE);
    schedule.observe(at(6, 5), 2 * MINUTE);
    assert.deepEqual(schedule.next(at(6, 5), 512 * MIB, 62 * MINUTE), { revision: 6, isEarly: false });
  });

  it('keeps a large history for ten minutes', () => assertKept(compactions(undefined, MIB / 2, 30), 600, 610));

  it('keeps 32 MiB beyond the minimum age', () => assertKept(compactions(undefined, MIB / 32, 30), 1_023, 1_025));

  it('compacts younger history only as far as it does not fit', () => {
    assertKept(compactions(undefined, MIB, 9, 412 * MIB), 127, 132, true);
    assertKept(compactions(undefined, MIB, 9, 512 * MIB), 27, HISTORY_BYTES / MIB, true);
  });

  it('compacts once per period, and at least hourly, in periodic mode', () => {
    const short = compactions({ mode: 'periodic', retention: 5 * MINUTE }, 10 * MIB, 16);
    assert.deepEqual(
      short.map(({ second }) => second),
      [301, 601, 901],
    );
    assertKept(short, 300, 300);
    const long = compactions({ mode: 'periodic', retention: 120 * MINUTE }, 1, 181);
    assert.deepEqual(
      long.map(({ second }) => second),
      [7_201, 10_801],
    );
    assertKept(long, 7_200, 7_220);
  });

  it('compacts every five minutes in revision mode', () => {
    const found = compactions({ mode: 'revision', retention: 50 }, 10 * MIB, 11);
    assert.deepEqual(
      found.map(({ second, kept }) => [second, kept]),
      [
        [301, 50],
        [601, 50],
      ],
    );
  });

  it('never compacts with a retention of 0', () => {
    for (const mode of ['periodic', 'revision'] as const)
      assert.deepEqual(compactions({ mode, retention: 0 }, MIB, 70), []);
  });
});

describe('the history of a cluster', () => {
  const put = (simulation: Simulation, key: string, size: number): string =>
    describeOutcome(callStore(simulation, leaderOf(simulation), store(putOperation(key, 'x'.repeat(size)))));
  const read = (simulation: Simulation, machine: Machine, revision: number): string =>
    describeOutcome(callStore(simulation, machine, store(getOperation('a', revision))));
  const clusterWith = (settings: Partial<ClusterConfig>[], voters = settings.length): Simulation =>
    cluster(41, { voters, settings });

  it('survives 40 MB of writes', () => {
    const simulation = clusterWith([{ snapshots: { entries: 1e6, bytes: 1e9, trailing: 1 } }]);
    put(simulation, 'a', 1);
    for (let i = 0; i < 40; i++) assert.equal(put(simulation, `key${i}`, 1_000_000), 'done');
    assert.equal(read(simulation, leaderOf(simulation), 2), 'done');
  });

  it('is compacted on every node after the configured period', () => {
    const autoCompaction = { mode: 'periodic', retention: 3_000 } as const;
    const simulation = clusterWith([{ autoCompaction }, { autoCompaction }, { autoCompaction }]);
    for (let i = 0; i < 3; i++) put(simulation, 'a', 1);
    simulation.run(2_000);
    for (const machine of simulation.machines) assert.equal(read(simulation, machine, 2), 'done');
    simulation.run(5_000);
    for (const machine of simulation.machines)
      assert.deepEqual(
        [3, 4].map((at) => read(simulation, machine, at)),
        [STORE_ERRORS.compacted, 'done'],
      );
  });

  it('counts toward the quota if the retention is configured, until it is compacted', () => {
    const simulation = clusterWith([{ quotaBytes: 100_000, autoCompaction: { mode: 'periodic', retention: 0 } }]);
    assert.deepEqual(
      [1, 2, 3, 4].map(() => put(simulation, 'a', 30_000)),
      ['done', 'done', 'done', 'STORAGE_FULL'],
    );
    assert.equal(read(simulation, leaderOf(simulation), 2), 'done');
    callStore(simulation, leaderOf(simulation), { kind: 'compact', revision: 4 });
    const remove = store({ kind: 'delete', ...one('b'), prevKv: false });
    assert.equal(describeOutcome(callStore(simulation, leaderOf(simulation), remove)), 'done');
    assert.equal(put(simulation, 'a', 30_000), 'done');
  });

  it('is reported as full only until the write that it rejected would fit', () => {
    for (const quotaBytes of [2 * MIB, 5 * MIB]) {
      const simulation = clusterWith([{ quotaBytes }]);
      const leader = leaderOf(simulation);
      const problem = () => storeProblem(leader.process?.cluster.stats().kv ?? assert.fail());
      for (let count = 0; put(simulation, `${count}`, 300_000) === 'done'; count++) simulation.run(10);
      assert.equal(problem(), 'full');
      for (const key of '012')
        callStore(simulation, leader, store({ kind: 'delete', key: utf8(key), rangeEnd: EMPTY_BYTES, prevKv: false }));
      assert.equal(put(simulation, 'a', 1_000), 'done');
      assert.equal(problem(), quotaBytes === 2 * MIB ? undefined : 'low');
    }
  });

  it('is not reported as full because of a write that was too large, or was rejected long ago', () => {
    const simulation = clusterWith([{ quotaBytes: 2 * MIB }]);
    const problem = () => storeProblem(leaderOf(simulation).process?.cluster.stats().kv ?? assert.fail());
    assert.equal(put(simulation, 'a', 1_300_000), 'done');
    assert.notEqual(put(simulation, 'b', 1_300_000), 'done');
    assert.equal(problem(), undefined);
    assert.notEqual(put(simulation, 'b', 1_000_000), 'done');
    assert.equal(problem(), 'full');
    simulation.run(6 * MINUTE);
    assert.equal(problem(), undefined);
  });

  it('leaves the whole quota free after all keys are deleted and the deletion is compacted', () => {
    const simulation = clusterWith([{ quotaBytes: 100_000, autoCompaction: { mode: 'periodic', retention: 0 } }]);
    const leader = leaderOf(simulation);
    let count = 0;
    while (put(simulation, `${count}`.padEnd(4_000, 'k'), 0) === 'done') count += 1;
    const all = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };
    callStore(simulation, leader, store({ kind: 'delete', ...all, prevKv: false }));
    assert.equal(put(simulation, 'a', 90_000), 'STORAGE_FULL');
    assert.equal(callStore(simulation, leader, { kind: 'compact', revision: count + 2 }).kind, 'done');
    simulation.run(10);
    assert.equal(leader.process?.cluster.stats().kv.chargedBytes, 0);
    assert.equal(put(simulation, 'a', 90_000), 'done');
  });

  it('has the quota of the voter with the least memory, whichever node leads', () => {
    const simulation = clusterWith([{}, { capacityBytes: 20 * MIB }, { capacityBytes: 16 * MIB }]);
    put(simulation, 'a', 1);
    simulation.run(1_500);
    for (const machine of simulation.machines) assert.equal(machine.process?.cluster.stats().kv.bytesMax, 16 * MIB);
  });
});
