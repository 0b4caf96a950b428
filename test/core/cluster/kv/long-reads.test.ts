/** Tests reads that span many turns, on complete nodes on a simulated network. */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { before, describe, it } from 'node:test';
import { utf8 } from '../../../../src/base/bytes.ts';
import { ListExpiredError, pairsOf, type Reader } from '../../../../src/model/kv/item-list.ts';
import type { StoreOperation } from '../../../../src/model/kv/kv.ts';
import type { StoreResponse, StoreRequest } from '../../../../src/model/kv/store-request.ts';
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
} from './kv-calls.ts';

const KEYS = 25_600;
const LEASE = '77';
const LIST = {
  kind: 'range',
  key: utf8('k/'),
  rangeEnd: utf8('k0'),
  limit: 0,
  keysOnly: false,
  countOnly: false,
} as const;
const SORT: StoreOperation = { ...LIST, order: 'ascend', target: 'value' };
const STREAMING: Reader = { isOver: false, delivery: 'streamed' };

describe('long reads', () => {
  let simulation: Simulation;
  let nonVoter: Machine;
  let nonMember: Machine;
  /** The names of the requests that have been answered, in order. */
  const order: string[] = [];
  const answers = new Map<string, StoreResponse>();

  const start = (name: string, machine: Machine, request: StoreRequest, reader?: Reader): void => {
    const onResponse = (answer: StoreResponse): void => {
      order.push(name);
      answers.set(name, answer);
    };
    machine.process?.callStore(request, onResponse, reader);
  };
  const finish = (name: string): StoreResponse => {
    mustBecome(simulation, name, () => (answers.has(name) ? undefined : 'no response yet'), 10_000);
    return answers.get(name) as StoreResponse;
  };

  before(() => {
    simulation = cluster(41, { nonVoters: 1 });
    nonVoter = simulation.machines[3] as Machine;
    nonMember = simulation.addMachine('non-member');
    simulation.start(nonMember);
    const leader = leaderOf(simulation);
    callStore(simulation, leader, { kind: 'grantLease', id: LEASE, ttlSeconds: 3_600 });
    for (let from = 0; from < KEYS; from += 128) {
      const put = (at: number): StoreOperation => putOperation(`k/${at}`, String((at * 7_919) % 10_007), LEASE);
      const success = Array.from({ length: 128 }, (_, at) => put(from + at));
      start(`fill ${from}`, leader, store({ kind: 'txn', compares: [], success, failure: [] }));
    }
    finish(`fill ${KEYS - 128}`);
    simulation.run(5_000);
  });

  it('share the time, so that shorter reads and writes finish first', () => {
    const leader = leaderOf(simulation);
    order.length = 0;
    start('sort', leader, store(SORT));
    start('list', leader, store(LIST));
    start('get', leader, store(getOperation('k/1')));
    start('put', leader, store(putOperation('k/0', 'changed', LEASE)));
    const { kvs } = resultOf(finish('sort'), 'range');
    assert.deepEqual([order[0], order.at(-1), order.length], ['get', 'sort', 4]);
    assert.equal(kvs.length, KEYS);
  });

  it('stop when they are canceled', () => {
    const leader = leaderOf(simulation);
    const reader = { isOver: false };
    start('canceled', leader, store(SORT, 'stale'), reader);
    reader.isOver = true;
    assert.equal(describeOutcome(finish('canceled')), 'STOPPED');
    assert.equal(leader.process?.cluster.stats().kv.waiting, 0);
  });

  it('are served by a non-voter itself, and include every earlier write', () => {
    for (const value of ['first', 'second', 'third']) {
      callStore(simulation, leaderOf(simulation), store(putOperation('k/0', value, LEASE)));
      start(value, nonVoter, store(LIST), STREAMING);
      const answer = finish(value);
      assert(answer.kind === 'done' && answer.lists !== undefined, "the pairs are in the non-voter's own store");
      const pairs = pairsOf(resultOf(answer, 'range'), answer.lists);
      assert.deepEqual([pairs.length, pairs.read(0, 1, 1)[0]?.value], [KEYS, utf8(value)]);
      answer.lists.release();
    }
  });

  it('reach a node without a replica in chunks', () => {
    const leader = leaderOf(simulation);
    const nested: StoreOperation = { kind: 'txn', compares: [], success: [getOperation('none'), SORT], failure: [] };
    const requests: readonly StoreRequest[] = [
      store({ kind: 'txn', compares: [], success: [getOperation('k/1'), nested, { ...LIST, limit: 3 }], failure: [] }),
      { kind: 'readLease', id: LEASE, withKeys: true },
    ];
    const textOf = (machine: Machine, request: StoreRequest): string =>
      JSON.stringify(callStore(simulation, machine, request), (name, value: unknown) => {
        if (name === 'remainingSeconds') return undefined;
        if (value instanceof Uint8Array) return String.fromCharCode(...value);
        const isObject = typeof value === 'object' && value !== null && !Array.isArray(value);
        return isObject ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))) : value;
      });
    for (const request of requests) {
      const expected = textOf(leader, request);
      assert.ok(expected.length > 5 * KEYS);
      assert.ok(textOf(nonMember, request) === expected, `the responses to ${request.kind} differ`);
    }
  });

  it('release lists that their caller has stopped reading', () => {
    start('forgotten', leaderOf(simulation), store(LIST), STREAMING);
    const answer = finish('forgotten');
    assert(answer.kind === 'done');
    const pairs = pairsOf(resultOf(answer, 'range'), answer.lists);
    simulation.run(5_000);
    assert.equal(pairs.read(0, 1, 1).length, 1);
    simulation.run(125_000);
    assert.throws(() => pairs.read(0, 1, 1), ListExpiredError);
  });
});
