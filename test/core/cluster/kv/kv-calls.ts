/** Helpers that create clusters and send requests to them for the tests in this directory. */
import assert from 'node:assert/strict';
import { utf8 } from '../../../../src/base/bytes.ts';
import type { ClusterConfig } from '../../../../src/core/cluster/config.ts';
import type { KvConsistency, StoreOperation } from '../../../../src/model/kv/kv.ts';
import type { StoreResponse, StoreRequest, StoreResult } from '../../../../src/model/kv/store-request.ts';
import { missing, missingVoters } from '../../../sim/checkers/health.ts';
import { quietOptions } from '../../../sim/runs/options.ts';
import { type Machine, Simulation } from '../../../sim/world/simulation.ts';
import { mustBecome } from '../../../sim/runs/swarm.ts';
import { Trace } from '../../../sim/world/trace.ts';

export function cluster(
  seed: number,
  {
    voters = 3,
    nonVoters = 0,
    settings = [],
  }: { voters?: number; nonVoters?: number; settings?: readonly Partial<ClusterConfig>[] } = {},
): Simulation {
  const simulation = new Simulation(quietOptions(seed, { voters, nonVoters }), new Trace());
  for (let i = 0; i < voters; i++) simulation.addMachine('voter');
  for (let i = 0; i < nonVoters; i++) simulation.addMachine('non-voter');
  for (const [at, machine] of simulation.machines.entries()) machine.settings = settings[at];
  for (const machine of simulation.machines) simulation.start(machine);
  mustBecome(simulation, 'being whole', () => missing(simulation), 60_000);
  mustBecome(simulation, 'voters', () => missingVoters(simulation), 60_000);
  simulation.run(500);
  return simulation;
}

export function leaderOf(simulation: Simulation): Machine {
  const leader = simulation.leader();
  assert(leader !== undefined);
  return leader;
}

export function one(key: string): { readonly key: Uint8Array; readonly rangeEnd: Uint8Array } {
  return { key: utf8(key), rangeEnd: new Uint8Array() };
}

export function store(operation: StoreOperation, consistency: KvConsistency = 'linearizable'): StoreRequest {
  return { kind: 'store', operation, consistency };
}

export function putOperation(key: string, value: string, lease?: string): StoreOperation {
  return { kind: 'put', key: utf8(key), value: utf8(value), prevKv: false, ...(lease !== undefined && { lease }) };
}

export function getOperation(key: string, revision = 0): StoreOperation {
  return { kind: 'range', ...one(key), limit: 0, keysOnly: false, countOnly: false, revision };
}

export function callStore(
  simulation: Simulation,
  machine: Machine,
  request: StoreRequest,
  withinMs = 10_000,
): StoreResponse {
  let answer: StoreResponse | undefined;
  machine.process?.callStore(request, (heard) => {
    answer = heard;
  });
  assert.equal(answer, undefined, 'no answer comes within the call');
  mustBecome(simulation, 'an answer', () => (answer === undefined ? 'nothing was heard' : undefined), withinMs);
  return answer as unknown as StoreResponse;
}

export function resultOf<Kind extends StoreResult['kind']>(
  answer: StoreResponse,
  kind: Kind,
): Extract<StoreResult, { kind: Kind }> {
  assert(answer.kind === 'done' && answer.result.kind === kind, JSON.stringify(answer));
  return answer.result as Extract<StoreResult, { kind: Kind }>;
}

export function valueIn(answer: StoreResponse): string | undefined {
  const [kv] = resultOf(answer, 'range').kvs;
  return kv === undefined ? undefined : Buffer.from(kv.value).toString();
}

/** Returns the outcome of a request, such as `done`, or the reason or code if it was refused. */
export function describeOutcome(answer: StoreResponse): string {
  if (answer.kind !== 'refused') return answer.kind;
  return answer.code === 'INVALID' ? answer.reason : answer.code;
}
