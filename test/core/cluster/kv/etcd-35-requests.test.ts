/** Tests large writes, large transactions and alarms. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { Alarm } from '../../../../src/model/kv/alarm.ts';
import type { StoreOperation } from '../../../../src/model/kv/kv.ts';
import type { StoreRequest } from '../../../../src/model/kv/store-request.ts';
import { STORE_ERRORS } from '../../../../src/wire/kv/store-errors.ts';
import { missing, missingVoters } from '../../../sim/checkers/health.ts';
import { quietOptions } from '../../../sim/runs/options.ts';
import { type Machine, Simulation } from '../../../sim/world/simulation.ts';
import { mustBecome } from '../../../sim/runs/swarm.ts';
import { Trace } from '../../../sim/world/trace.ts';
import { callStore, cluster, describeOutcome, getOperation, one, putOperation, resultOf, store } from './kv-calls.ts';

const MIB = 1024 * 1024;

function txn(count: number, operation: (key: string) => StoreOperation): StoreRequest {
  const success = Array.from({ length: count }, (_, at) => operation(`k${at}`));
  return store({ kind: 'txn', compares: [], success, failure: [] });
}

const puts = (count: number): StoreRequest => txn(count, (key) => putOperation(key, 'v'));
const putOfSize = (bytes: number): StoreRequest => store(putOperation('large', 'x'.repeat(bytes)));
const alarm = (type: Alarm['type'], isRaised: boolean): StoreRequest => ({
  kind: 'changeAlarm',
  change: { alarm: { type, memberId: '1' }, isRaised },
});

it('higher limits apply on the node that has them', () => {
  const simulation = new Simulation(quietOptions(21, { voters: 1, nonVoters: 2 }), new Trace());
  const [voter, raised, other] = (['voter', 'non-voter', 'non-voter'] as const).map((kind) =>
    simulation.addMachine(kind),
  ) as [Machine, Machine, Machine];
  raised.settings = { requestBytesMax: 2 * MIB, txnPartsMax: 300 };
  for (const machine of simulation.machines) simulation.start(machine);
  mustBecome(simulation, 'a whole cluster', () => missing(simulation) ?? missingVoters(simulation), 60_000);
  const outcome = (machine: Machine, request: StoreRequest): string =>
    describeOutcome(callStore(simulation, machine, request));

  const newer = [puts(129), putOfSize(1.6 * MIB), alarm('NOSPACE', false)];
  for (const request of [...newer, puts(300)]) assert.equal(outcome(raised, request), 'done');
  assert.equal(resultOf(callStore(simulation, raised, txn(300, getOperation)), 'txn').results.length, 300);
  assert.equal(outcome(raised, puts(301)), STORE_ERRORS.tooManyOperations);
  assert.equal(outcome(raised, putOfSize(2 * MIB)), 'TOO_LARGE');
  assert.equal(outcome(voter, puts(129)), STORE_ERRORS.tooManyOperations);
  assert.equal(outcome(voter, putOfSize(1.6 * MIB)), 'TOO_LARGE');
  simulation.run(1_000);
  assert.equal(resultOf(callStore(simulation, other, store(getOperation('k299'), 'stale')), 'range').count, 1);
});

it('NOSPACE rejects writes that add data and CORRUPT rejects all writes, but leases still expire', () => {
  const simulation = cluster(22, { voters: 1, nonVoters: 1 });
  const outcome = (request: StoreRequest): string =>
    describeOutcome(callStore(simulation, simulation.machines[1] as Machine, request));
  const grant: StoreRequest = { kind: 'grantLease', id: '5', ttlSeconds: 3 };
  const remove = store({ kind: 'delete', ...one('k0'), prevKv: false });
  const read = store(getOperation('leased'));
  for (const request of [grant, store(putOperation('leased', 'v', '5')), alarm('NOSPACE', true)])
    assert.equal(outcome(request), 'done');
  assert.deepEqual([puts(1), grant, remove, read].map(outcome), ['STORAGE_FULL', 'STORAGE_FULL', 'done', 'done']);
  assert.equal(outcome(alarm('CORRUPT', true)), 'done');
  assert.deepEqual([puts(1), remove, read].map(outcome), [STORE_ERRORS.corrupt, STORE_ERRORS.corrupt, 'done']);
  simulation.run(4_000);
  assert.equal(resultOf(callStore(simulation, simulation.machines[0] as Machine, read), 'range').count, 0);
  for (const request of [alarm('CORRUPT', false), alarm('NOSPACE', false), puts(1)])
    assert.equal(outcome(request), 'done');
});
