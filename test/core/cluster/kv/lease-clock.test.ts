/** Tests etcd leases: which node tracks their time, and how much time they have under a new leader. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { LeaseId } from '../../../../src/model/kv/kv.ts';
import { STORE_ERRORS } from '../../../../src/wire/kv/store-errors.ts';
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

interface Granted {
  readonly id: LeaseId;
  readonly ttlSeconds: number;
}

/** Grants a lease, and attaches a key that is named after the lease ID. */
function grant(simulation: Simulation, machine: Machine, ttlSeconds: number, id = '0'): Granted {
  const lease = resultOf(callStore(simulation, machine, { kind: 'grantLease', id, ttlSeconds }), 'lease');
  assert.equal(
    describeOutcome(callStore(simulation, machine, store(putOperation(lease.id, 'held', lease.id)))),
    'done',
  );
  return lease;
}

function renew(simulation: Simulation, machine: Machine, id: LeaseId): number {
  return resultOf(callStore(simulation, machine, { kind: 'renewLease', id }), 'lease').remainingSeconds;
}

function remaining(simulation: Simulation, machine: Machine, id: LeaseId): number {
  return resultOf(callStore(simulation, machine, { kind: 'readLease', id, withKeys: false }), 'lease').remainingSeconds;
}

function isHeld(simulation: Simulation, machine: Machine, id: LeaseId): boolean {
  return valueIn(callStore(simulation, machine, store(getOperation(id)))) === 'held';
}

/** Returns the time from now until the lease expires. */
function timeUntilExpiry(simulation: Simulation, machine: Machine, id: LeaseId, withinMs: number): number {
  const since = simulation.now;
  mustBecome(
    simulation,
    'the end of a lease',
    () => (isHeld(simulation, machine, id) ? 'it is held' : undefined),
    withinMs,
  );
  return simulation.now - since;
}

function kill(simulation: Simulation, machine: Machine): Machine {
  simulation.crash(machine, 'killed');
  const next = (): Machine | undefined => simulation.leader();
  mustBecome(simulation, 'another leader', () => (next() === undefined ? 'there is none' : undefined), 10_000);
  return leaderOf(simulation);
}

describe('a lease', () => {
  it('expires with its keys once its TTL passes without a renewal, and not before', () => {
    const simulation = cluster(21, { voters: 1, nonVoters: 1 });
    for (const machine of simulation.machines) {
      const { id, ttlSeconds } = grant(simulation, machine, 2);
      assert.equal(ttlSeconds, 2);
      for (let i = 0; i < 3; i++) {
        simulation.run(1_500);
        assert.equal(renew(simulation, machine, id), 2);
      }
      const lifetimeMs = timeUntilExpiry(simulation, machine, id, 4_000);
      assert(lifetimeMs >= 1_900 && lifetimeMs < 2_600, `it lasted ${lifetimeMs} ms`);
      assert.equal(renew(simulation, machine, id), -1);
      assert.equal(remaining(simulation, machine, id), -1);
      assert.equal(
        describeOutcome(callStore(simulation, machine, { kind: 'revokeLease', id })),
        STORE_ERRORS.leaseNotFound,
      );
    }
  });

  it('has a minimum TTL of 2 s, and its renewals are not written to the log', () => {
    const simulation = cluster(22, { voters: 1 });
    const leader = leaderOf(simulation);
    const { id, ttlSeconds } = grant(simulation, leader, -5);
    assert.equal(ttlSeconds, 2);
    const lastIndex = (): number => leader.process?.cluster.raftStatus?.lastIndex ?? 0;
    const before = lastIndex();
    assert.equal(renew(simulation, leader, id), ttlSeconds);
    assert.equal(lastIndex(), before);
  });

  it('is listed with its keys, cannot be granted twice, and can be revoked on any node', () => {
    const simulation = cluster(23, { voters: 1, nonVoters: 1 });
    const [first] = simulation.machines as [Machine];
    for (const [at, machine] of simulation.machines.entries()) {
      const id = `${at - 2 ** 40}`;
      grant(simulation, machine, 60, id);
      const again = callStore(simulation, first, { kind: 'grantLease', id, ttlSeconds: 2 });
      assert.equal(describeOutcome(again), STORE_ERRORS.leaseExists);
      assert(remaining(simulation, first, id) > 50, 'it keeps its time');
      callStore(simulation, first, store(putOperation('a', '', id)));
      const read = resultOf(callStore(simulation, machine, { kind: 'readLease', id, withKeys: true }), 'lease');
      assert.deepEqual(
        read.keys.map((key) => Buffer.from(key).toString()),
        [id, 'a'],
      );
      assert(read.remainingSeconds >= 58 && read.remainingSeconds <= 60);
      assert.deepEqual(resultOf(callStore(simulation, machine, { kind: 'listLeases' }), 'leases').ids, [id]);
      assert.equal(describeOutcome(callStore(simulation, machine, { kind: 'revokeLease', id })), 'done');
      assert.equal(isHeld(simulation, first, id), false);
      assert.deepEqual(resultOf(callStore(simulation, machine, { kind: 'listLeases' }), 'leases').ids, []);
    }
  });

  it('gets its full TTL under a new leader, and then expires', () => {
    const simulation = cluster(24);
    const { id } = grant(simulation, leaderOf(simulation), 3);
    simulation.run(2_500);
    const next = kill(simulation, leaderOf(simulation));
    const lifetimeMs = timeUntilExpiry(simulation, next, id, 10_000);
    assert(lifetimeMs >= 2_900 && lifetimeMs < 5_000, `it lasted ${lifetimeMs} ms`);
  });

  it('keeps only its remaining time under a new leader after a long silence, but its full TTL once renewed', () => {
    const simulation = cluster(25);
    const first = leaderOf(simulation);
    const silent = grant(simulation, first, 600);
    const renewed = grant(simulation, first, 600);
    simulation.run(70_000);
    assert.equal(renew(simulation, first, renewed.id), 600);
    const left = remaining(simulation, first, silent.id);
    assert(left >= 527 && left <= 530, `${left}`);
    const next = kill(simulation, first);
    const restored = remaining(simulation, next, silent.id);
    assert(restored >= left - 2 && restored <= 541, `${left}, then ${restored}`);
    assert(remaining(simulation, next, renewed.id) >= 598);
  });

  it('does not expire because its leader was paused or a clock jumped', () => {
    const simulation = cluster(26, { voters: 1 });
    const [machine] = simulation.machines as [Machine];
    const { id } = grant(simulation, machine, 4);
    machine.process?.pause(20_000, 'stopped');
    simulation.run(20_010);
    assert.equal(renew(simulation, machine, id), 4);
    machine.process?.post({ kind: 'clockJumped', byMs: 3_600_000 });
    simulation.run(3_000);
    assert.equal(isHeld(simulation, machine, id), true);
  });

  it('can be renewed only by a leader that a majority has confirmed', () => {
    const simulation = cluster(27);
    const leader = leaderOf(simulation);
    const { id } = grant(simulation, leader, 2);
    for (const other of simulation.machines) if (other !== leader) simulation.crash(other, 'poweredOff');
    for (const request of [
      { kind: 'renewLease', id } as const,
      { kind: 'readLease', id, withKeys: false } as const,
      { kind: 'listLeases' } as const,
    ])
      assert.equal(describeOutcome(callStore(simulation, leader, request)), 'NO_LEADER');
    assert.equal(valueIn(callStore(simulation, leader, store(getOperation(id), 'stale'))), 'held');
  });

  it('expires promptly among thousands, and does not wait for all the leases that were due before it', () => {
    const simulation = cluster(28, { voters: 1, settings: [{ sliceWork: 4_000 }] });
    const [machine] = simulation.machines as [Machine];
    let granted = 0;
    for (let i = 1; i <= 4_000; i++)
      machine.process?.callStore({ kind: 'grantLease', id: `${i}`, ttlSeconds: 2 }, () => granted++);
    mustBecome(simulation, 'leases', () => (granted === 4_000 ? undefined : `${granted}`), 1_000);
    // After a restart, all leases are due together, in the order in which they were granted.
    simulation.crash(machine, 'killed');
    simulation.start(machine);
    const list = { kind: 'listLeases' } as const;
    assert.equal(resultOf(callStore(simulation, machine, list), 'leases').ids.length, 4_000);
    const restartedAt = simulation.now;
    simulation.run(2_000);
    let leftByLast = 0;
    let left = 4_000;
    const poll = (): void =>
      machine.process?.callStore(list, (answer) => {
        const { ids } = resultOf(answer, 'leases');
        left = ids.length;
        if (ids.at(-1) !== '4000') leftByLast = Math.max(leftByLast, left);
        if (left > 0) poll();
      });
    poll();
    mustBecome(simulation, 'no leases', () => (left === 0 ? undefined : `${left} are left`), 5_000);
    assert.ok(simulation.now - restartedAt < 2_600, `${simulation.now - restartedAt} ms`);
    assert.ok(leftByLast >= 1_000, `the last lease went when ${leftByLast} were left`);
  });
});
