/**
 * Tests large results on complete nodes on a simulated network. A committed write must never be reported as refused.
 */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { utf8 } from '../../../../src/base/bytes.ts';
import { crc32c } from '../../../../src/base/crc32c.ts';
import type { StoreOperation } from '../../../../src/model/kv/kv.ts';
import type { StoreResponse } from '../../../../src/model/kv/store-request.ts';
import type { Machine, Simulation } from '../../../sim/world/simulation.ts';
import { mustBecome } from '../../../sim/runs/swarm.ts';
import {
  callStore,
  cluster,
  describeOutcome,
  getOperation,
  leaderOf,
  putOperation,
  resultOf,
  store,
  valueIn,
} from './kv-calls.ts';

const JOBS = { key: utf8('jobs/'), rangeEnd: utf8('jobs0') } as const;
const LIST: StoreOperation = { kind: 'range', ...JOBS, limit: 0, keysOnly: false, countOnly: false };
const TAKE: StoreOperation = { kind: 'delete', ...JOBS, prevKv: true };
const MEGABYTE = 1_000_000;

function fill(simulation: Simulation, megabytes: number): void {
  for (let at = 0; at < megabytes; at++)
    resultOf(
      callStore(simulation, leaderOf(simulation), store(putOperation(`jobs/${at}`, `${at}`.repeat(MEGABYTE)))),
      'put',
    );
}

function putAndLists(lists: number): StoreOperation {
  return {
    kind: 'txn',
    compares: [],
    success: [putOperation('a', '1'), ...Array<StoreOperation>(lists).fill(LIST)],
    failure: [],
  };
}

/** Sends the requests in one turn, and returns the responses in order of arrival. */
function askAll(simulation: Simulation, machine: Machine, operations: readonly StoreOperation[]): StoreResponse[] {
  const answers: StoreResponse[] = [];
  for (const operation of operations) machine.process?.callStore(store(operation), (answer) => answers.push(answer));
  mustBecome(
    simulation,
    'all answers',
    () => (answers.length < operations.length ? 'some are missing' : undefined),
    20_000,
  );
  return answers;
}

describe('large results', () => {
  it('reach callers on non-voters and followers', () => {
    const simulation = cluster(31, { nonVoters: 1 });
    const nonVoter = simulation.machines[3] as Machine;
    const follower = simulation.machines.find((machine) => machine !== leaderOf(simulation)) as Machine;
    fill(simulation, 5);
    const { kvs } = resultOf(callStore(simulation, nonVoter, store(LIST)), 'range');
    assert.deepEqual(
      kvs.map(({ value }) => [value.length, value.at(-1)]),
      [48, 49, 50, 51, 52].map((byte) => [MEGABYTE, byte]),
    );
    const { prevs } = resultOf(callStore(simulation, follower, store(TAKE)), 'delete');
    assert.deepEqual(
      prevs.map(({ value }) => crc32c(value)),
      kvs.map(({ value }) => crc32c(value)),
    );
  });

  it('are refused above the limit before the write takes effect, and are queued below it', () => {
    const simulation = cluster(32);
    const leader = leaderOf(simulation);
    fill(simulation, 1);
    for (const machine of simulation.machines)
      assert.equal(describeOutcome(callStore(simulation, machine, store(putAndLists(127)))), 'TOO_LARGE');
    assert.equal(valueIn(callStore(simulation, leader, store(getOperation('a')))), undefined);
    const lastIndex = (): number => leader.process?.cluster.stats().raft?.lastIndex ?? 0;
    const before = lastIndex();
    const answers = askAll(simulation, leader, [putAndLists(35), putAndLists(35), putOperation('a', 'last')]);
    assert.deepEqual(answers.map(describeOutcome), ['done', 'done', 'done']);
    assert.equal(lastIndex(), before + 2);
    assert.equal(valueIn(callStore(simulation, leader, store(getOperation('a')))), 'last');
  });

  it('report a write as committed if its result outgrew the estimate', () => {
    const simulation = cluster(33);
    const follower = simulation.machines.find((machine) => machine !== leaderOf(simulation)) as Machine;
    const success = [putOperation('jobs/0', 'x'.repeat(MEGABYTE)), ...Array<StoreOperation>(127).fill(LIST)];
    const answer = callStore(simulation, follower, store({ kind: 'txn', compares: [], success, failure: [] }));
    assert(answer.kind === 'unknown' && answer.isCommitted === true, answer.kind);
    assert.equal(valueIn(callStore(simulation, follower, store(getOperation('jobs/0'))))?.length, MEGABYTE);
  });

  it('report a write as committed if the leader dies while it sends the result', () => {
    const simulation = cluster(34);
    const leader = leaderOf(simulation);
    const follower = simulation.machines.find((machine) => machine !== leader) as Machine;
    fill(simulation, 5);
    let answer: StoreResponse | undefined;
    follower.process?.callStore(store(TAKE), (heard) => {
      answer = heard;
    });
    simulation.runUntil(() => leader.process?.cluster.stats().kv.keys === 0, 1_000, 0.05);
    simulation.run(1);
    simulation.crash(leader, 'killed');
    mustBecome(simulation, 'an answer', () => (answer === undefined ? 'none yet' : undefined), 10_000);
    assert.match(
      answer?.kind === 'unknown' ? answer.reason : String(answer?.kind),
      /took effect; its response was lost/,
    );
  });
});

describe('the leader', () => {
  it('spreads puts that copy their value over several entries', () => {
    const simulation = cluster(35, { voters: 1 });
    const leader = leaderOf(simulation);
    callStore(simulation, leader, store(putOperation('a', '1')));
    const batches = (): number => leader.process?.cluster.stats().kv.batches ?? 0;
    const before = batches();
    const copy = { ...putOperation('a', ''), ignoreValue: true };
    const answers = askAll(simulation, leader, Array<StoreOperation>(100).fill(copy));
    assert.deepEqual([new Set(answers.map(describeOutcome)), batches() - before], [new Set(['done']), 3]);
  });

  it('rejects names that are too long or would not survive a snapshot unchanged', () => {
    const simulation = cluster(36, { voters: 1 });
    const add = (name: string): string[] =>
      (
        [
          { kind: 'addUser', user: name, passwordHash: '' },
          { kind: 'addRole', role: name },
        ] as const
      ).map((change) => describeOutcome(callStore(simulation, leaderOf(simulation), { kind: 'changeAuth', change })));
    assert.deepEqual(add('n'.repeat(128)), ['done', 'done']);
    for (const fate of add('é'.repeat(65))) assert.match(fate, /name is too long: the limit is 128 bytes/);
    for (const fate of add('\uFEFF\uFEFFroot')) assert.match(fate, /name starts with a byte order mark/);
  });
});
