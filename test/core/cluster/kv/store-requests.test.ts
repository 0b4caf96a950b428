/** Tests etcd client requests to complete nodes on a simulated network. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { utf8 } from '../../../../src/base/bytes.ts';
import { DEFAULT_SNAPSHOT_POLICY } from '../../../../src/core/cluster/replica/snapshot-schedule.ts';
import type { StoreRequest } from '../../../../src/model/kv/store-request.ts';
import { STORE_ERRORS } from '../../../../src/wire/kv/store-errors.ts';
import { missing } from '../../../sim/checkers/health.ts';
import type { Machine } from '../../../sim/world/simulation.ts';
import { mustBecome } from '../../../sim/runs/swarm.ts';
import {
  callStore,
  cluster,
  describeOutcome,
  getOperation,
  leaderOf,
  one,
  putOperation,
  resultOf,
  store,
  valueIn,
} from './kv-calls.ts';

describe('etcd client requests', () => {
  it('can be sent to any node, including reads of old revisions', () => {
    const simulation = cluster(11, { nonVoters: 1 });
    const { machines } = simulation;
    let revision = 1;
    for (const [at, machine] of machines.entries()) {
      const answer = callStore(simulation, machine, store(putOperation('a', `${at}`)));
      revision += 1;
      assert(answer.kind === 'done');
      assert.equal(answer.revision, revision);
      for (const other of machines)
        assert.equal(valueIn(callStore(simulation, other, store(getOperation('a')))), `${at}`);
    }
    for (const machine of machines) {
      assert.equal(valueIn(callStore(simulation, machine, store(getOperation('a', 2)))), '0');
      assert.equal(valueIn(callStore(simulation, machine, store(getOperation('a', 4)))), '2');
    }
  });

  it('succeed through any node while slow disks make each commit take two syncs of 2 s', () => {
    const settings = Array.from({ length: 3 }, () => ({ snapshots: DEFAULT_SNAPSHOT_POLICY }));
    const simulation = cluster(13, { nonVoters: 1, settings });
    callStore(simulation, leaderOf(simulation), store(putOperation('a', 'first')));
    for (const machine of simulation.machines) machine.syncMs = 2_000;
    const answers: string[] = [];
    for (let round = 0; round < 10; round++) {
      for (const { process } of simulation.machines)
        process?.callStore(store(putOperation('a', `${round}`)), ({ kind }) => answers.push(kind));
      simulation.run(400);
    }
    simulation.run(10_000);
    assert.deepEqual(answers, Array(40).fill('done'));
  });

  it('support nested transactions, compaction and deletion', () => {
    const simulation = cluster(12, { nonVoters: 1 });
    for (const machine of simulation.machines) {
      const inner = {
        kind: 'txn',
        compares: [],
        success: [putOperation('b', '1'), getOperation('b')],
        failure: [],
      } as const;
      const isThere = { ...one('a'), target: 'version', relation: 'greater', operand: 0 } as const;
      const txn = store({
        kind: 'txn',
        compares: [isThere],
        success: [inner],
        failure: [putOperation('a', '1'), inner],
      });
      assert.equal(resultOf(callStore(simulation, machine, txn), 'txn').succeeded, false);
      const second = callStore(simulation, machine, txn);
      assert.equal(resultOf(second, 'txn').succeeded, true);
      assert(second.kind === 'done');
      const compact: StoreRequest = { kind: 'compact', revision: second.revision };
      assert.equal(resultOf(callStore(simulation, machine, compact), 'done').kind, 'done');
      assert.equal(describeOutcome(callStore(simulation, machine, compact)), STORE_ERRORS.compacted);
      assert.equal(
        describeOutcome(callStore(simulation, machine, store(getOperation('a', second.revision - 1)))),
        STORE_ERRORS.compacted,
      );
      const everything = { key: utf8('\0'), rangeEnd: new Uint8Array(1) };
      const deleted = callStore(simulation, machine, store({ kind: 'delete', ...everything, prevKv: true }));
      assert.equal(resultOf(deleted, 'delete').deleted, 2);
    }
  });

  it('add no log entry if they only read, and share one entry per turn if they write', () => {
    const simulation = cluster(13);
    const leader = leaderOf(simulation);
    callStore(simulation, leader, store(putOperation('a', '1')));
    const lastIndex = (): number => leader.process?.cluster.stats().raft?.lastIndex ?? 0;
    const before = lastIndex();
    const reading = store({ kind: 'txn', compares: [], success: [getOperation('a')], failure: [getOperation('b')] });
    assert.equal(resultOf(callStore(simulation, leader, reading), 'txn').succeeded, true);
    assert.equal(lastIndex(), before);
    for (let i = 0; i < 50; i++) leader.process?.callStore(store(putOperation('a', `${i}`)), () => undefined);
    simulation.run(100);
    assert.equal(lastIndex(), before + 1);
    // While two entries are in flight, new requests are batched into the next one.
    let answers = 0;
    for (let i = 0; i < 50; i++) {
      leader.process?.callStore(store(putOperation('a', `${i}`)), () => answers++);
      simulation.run(0.1);
    }
    simulation.run(100);
    assert.equal(answers, 50);
    assert(lastIndex() - before < 20, `${lastIndex() - before} entries`);
  });

  it('are rejected with etcd’s error messages, and never reach the log if replicas could not decode them', () => {
    const simulation = cluster(14, { nonVoters: 1 });
    const many = Array.from({ length: 129 }, (_, i) => putOperation(`${i}`, ''));
    const nested = (depth: number): StoreRequest => {
      let operation = putOperation('a', '1');
      for (let i = 0; i < depth; i++) operation = { kind: 'txn', compares: [], success: [operation], failure: [] };
      return store(operation);
    };
    const cases: readonly (readonly [StoreRequest, string])[] = [
      [store(putOperation('', '1')), STORE_ERRORS.emptyKey],
      [store(getOperation('')), STORE_ERRORS.emptyKey],
      [store(getOperation('a', 1_000_000)), STORE_ERRORS.futureRevision],
      [store({ kind: 'txn', compares: [], success: many, failure: [] }), STORE_ERRORS.tooManyOperations],
      [nested(129), STORE_ERRORS.tooManyOperations],
      [store(putOperation('a', '1', '77')), STORE_ERRORS.leaseNotFound],
      [{ kind: 'revokeLease', id: '77' }, STORE_ERRORS.leaseNotFound],
      [{ kind: 'grantLease', id: '0', ttlSeconds: 9_000_000_001 }, STORE_ERRORS.leaseTooLong],
      [{ kind: 'compact', revision: -1 }, STORE_ERRORS.compacted],
      [{ kind: 'compact', revision: 1_000_000 }, STORE_ERRORS.futureRevision],
    ];
    for (const machine of simulation.machines)
      for (const [request, text] of cases) assert.equal(describeOutcome(callStore(simulation, machine, request)), text);
    for (const machine of simulation.machines)
      assert.equal(describeOutcome(callStore(simulation, machine, store(putOperation('a', '1')))), 'done');
  });

  it('return users and roles on every node, including one that was killed after they changed', () => {
    const simulation = cluster(16, { nonVoters: 1 });
    for (const [at, machine] of simulation.machines.entries()) {
      const change = { kind: 'addRole', role: `role${at}` } as const;
      assert.equal(describeOutcome(callStore(simulation, machine, { kind: 'changeAuth', change })), 'done');
      const permission = { ...one('a'), allows: 'readWrite' } as const;
      const grant = { kind: 'grantPermission', role: `role${at}`, permission } as const;
      assert.equal(describeOutcome(callStore(simulation, machine, { kind: 'changeAuth', change: grant })), 'done');
      for (const other of simulation.machines) {
        const { auth } = resultOf(callStore(simulation, other, { kind: 'readAuth' }), 'auth');
        assert.deepEqual(auth.roles.at(-1), { name: `role${at}`, permissions: [permission] });
      }
    }
    const [first, killed] = simulation.machines as [Machine, Machine];
    simulation.crash(killed, 'killed');
    callStore(simulation, first, store(putOperation('b', '1')));
    simulation.start(killed);
    mustBecome(simulation, 'being whole', () => missing(simulation), 60_000);
    const states = simulation.machines.map((machine) => {
      const revision = machine.process?.cluster.revision;
      const { auth } = resultOf(callStore(simulation, machine, { kind: 'readAuth' }), 'auth');
      return { revision, auth, ...resultOf(callStore(simulation, machine, { kind: 'hash', revision: 0 }), 'hash') };
    });
    for (const state of states) assert.deepEqual(state, states[0]);
  });

  it('need no leader for stale reads and checksums, which match on all members', () => {
    const simulation = cluster(15);
    const [first, ...others] = simulation.machines as [Machine, Machine, Machine];
    for (let i = 0; i < 5; i++) callStore(simulation, first, store(putOperation(`${i % 3}`, `${i}`)));
    simulation.run(500);
    const hashes = (revision: number): unknown[] =>
      simulation.machines.map((machine) =>
        resultOf(callStore(simulation, machine, { kind: 'hash', revision }), 'hash'),
      );
    const newest = hashes(0);
    const old = hashes(4);
    assert.deepEqual(newest, Array(3).fill(newest[0]));
    assert.deepEqual(old, Array(3).fill(old[0]));
    assert.notDeepEqual(newest[0], old[0]);
    assert.deepEqual(hashes(6), newest);
    for (const other of others) simulation.crash(other, 'killed');
    assert.equal(valueIn(callStore(simulation, first, store(getOperation('1'), 'stale'), 100)), '4');
    assert.equal(describeOutcome(callStore(simulation, first, { kind: 'hash', revision: 0 }, 100)), 'done');
    assert.equal(describeOutcome(callStore(simulation, first, store(getOperation('1')), 5_000)), 'NO_LEADER');
  });
});

it('are not served by a removed node until it is added again', () => {
  const simulation = cluster(19, { nonVoters: 1 });
  const leader = leaderOf(simulation);
  const removed = simulation.machines.find((machine) => machine !== leader) as Machine;
  callStore(simulation, leader, store(putOperation('a', '1')));
  const outcomes: string[] = [];
  removed.process?.watches.watch({ ...one('a'), startRevision: 0, prevKv: false }, ({ kind }) => outcomes.push(kind));
  const fates = (): string[] =>
    [store(getOperation('a'), 'stale'), store(getOperation('a')), store(putOperation('b', '1'))].map((request) =>
      describeOutcome(callStore(simulation, removed, request)),
    );
  const change = (kind: 'removeNode' | 'addNode'): void => {
    simulation.request(leader, { kind, node: removed.nodeId });
    const isDone = (): boolean => simulation.view(removed)?.isRemoved === (kind === 'removeNode');
    mustBecome(simulation, kind, () => (isDone() ? undefined : 'not yet'), 10_000);
  };
  change('removeNode');
  assert.deepEqual(fates(), ['NOT_A_MEMBER', 'NOT_A_MEMBER', 'NOT_A_MEMBER']);
  assert.equal(outcomes.at(-1), 'ended');
  change('addNode');
  simulation.run(3_000);
  assert.deepEqual(fates(), ['done', 'done', 'done']);
});
