/** Tests what a cluster does while its replicas apply one write over many turns. */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { utf8 } from '../../../../src/base/bytes.ts';
import type { StoreOperation } from '../../../../src/model/kv/kv.ts';
import type { StoreResponse, StoreRequest } from '../../../../src/model/kv/store-request.ts';
import { missing } from '../../../sim/checkers/health.ts';
import type { Machine, Simulation } from '../../../sim/world/simulation.ts';
import { mustBecome } from '../../../sim/runs/swarm.ts';
import { callStore, cluster, describeOutcome, leaderOf, putOperation, resultOf, store } from './kv-calls.ts';

/** With the smallest slice, a replica deletes one key per simulated millisecond. */
const KEYS = 4_000;
const ALL = { key: utf8('k'), rangeEnd: utf8('l') };
const DELETE_ALL: StoreRequest = store({ kind: 'delete', ...ALL, prevKv: false });
const COUNT: StoreOperation = { kind: 'range', ...ALL, limit: 0, keysOnly: false, countOnly: true };
const LEASE = '7';

function filledCluster(seed: number, { nonVoters = 0, isLeased = false } = {}): Simulation {
  const settings = Array.from({ length: 3 + nonVoters }, () => ({ sliceWork: 1 }));
  const simulation = cluster(seed, { nonVoters, settings });
  const leader = leaderOf(simulation);
  if (isLeased) callStore(simulation, leader, { kind: 'grantLease', id: LEASE, ttlSeconds: 600 });
  for (let from = 0; from < KEYS; from += 125) {
    const success = Array.from({ length: 125 }, (_, at) =>
      putOperation(`k${from + at}`, '', isLeased ? LEASE : undefined),
    );
    resultOf(callStore(simulation, leader, store({ kind: 'txn', compares: [], success, failure: [] })), 'txn');
  }
  return simulation;
}

/** Sends a request, and returns a function that returns its response once there is one. */
function send(machine: Machine, request: StoreRequest): () => StoreResponse | undefined {
  let answer: StoreResponse | undefined;
  machine.process?.callStore(request, (given) => {
    answer = given;
  });
  return () => answer;
}

function answerOf(simulation: Simulation, sent: () => StoreResponse | undefined): StoreResponse {
  mustBecome(simulation, 'a response', () => (sent() === undefined ? 'there is none' : undefined), 30_000);
  return sent() as StoreResponse;
}

function followerOf(simulation: Simulation): Machine {
  return simulation.machines.find((machine) => machine !== simulation.leader()) as Machine;
}

describe('a write that takes seconds', () => {
  it('delays neither the failover of shards nor lease renewals, and costs no node its lease', () => {
    const simulation = filledCluster(41, { nonVoters: 1 });
    const leader = leaderOf(simulation);
    const follower = followerOf(simulation);
    const survivors = simulation.machines.slice(0, 3);
    const losses = (): unknown => survivors.map(({ process }) => process?.cluster.stats().sharding.leaseLosses);
    const before = losses();
    callStore(simulation, leader, { kind: 'grantLease', id: LEASE, ttlSeconds: 2 });
    const deletion = send(leader, DELETE_ALL);
    simulation.crash(simulation.machines[3] as Machine, 'killed');
    for (let renewal = 0; renewal < 6; renewal++) {
      simulation.run(500);
      const answer = callStore(simulation, follower, { kind: 'renewLease', id: LEASE }, 200);
      assert.equal(resultOf(answer, 'lease').remainingSeconds, 2);
    }
    assert.equal(missing(simulation), undefined);
    assert.equal(deletion(), undefined, 'the delete is still in progress');
    assert.equal(resultOf(answerOf(simulation, deletion), 'delete').deleted, KEYS);
    assert.deepEqual(losses(), before);
    assert.equal(simulation.leader(), leader);
  });

  it('is atomic for readers, and is answered through a follower', () => {
    const simulation = filledCluster(42);
    const follower = followerOf(simulation);
    const deletion = send(follower, DELETE_ALL);
    simulation.run(100);
    const reads = [send(follower, store(COUNT)), send(follower, store(COUNT, 'stale'))];
    const write = send(follower, store(putOperation('other', '')));
    for (const read of reads) assert.equal(resultOf(answerOf(simulation, read), 'range').count, 0);
    assert.equal(resultOf(answerOf(simulation, deletion), 'delete').deleted, KEYS);
    assert.equal(describeOutcome(answerOf(simulation, write)), 'done');
  });

  it('is applied again after a crash, and the lease that it revokes cannot be renewed meanwhile', () => {
    const simulation = filledCluster(43, { isLeased: true });
    const follower = followerOf(simulation);
    send(leaderOf(simulation), { kind: 'revokeLease', id: LEASE });
    simulation.run(300);
    const renewal = send(leaderOf(simulation), { kind: 'renewLease', id: LEASE });
    simulation.crash(follower, 'killed');
    simulation.start(follower);
    assert.equal(resultOf(answerOf(simulation, renewal), 'lease').remainingSeconds, -1);
    assert.equal(resultOf(callStore(simulation, follower, store(COUNT), 30_000), 'range').count, 0);
  });
});
