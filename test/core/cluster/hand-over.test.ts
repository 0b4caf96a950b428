/** Tests that a leader transfers leadership to the named voter, and rejects a target that cannot lead. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ClusterOutcome } from '../../../src/core/cluster/messages.ts';
import type { NodeId } from '../../../src/model/ids.ts';
import { mustBecome } from '../../sim/runs/swarm.ts';
import { cluster, leaderOf } from './kv/kv-calls.ts';

test('leadership is transferred to the named voter and to no other node', () => {
  const simulation = cluster(1, { voters: 3, nonVoters: 1 });
  const handOver = (to: NodeId): ClusterOutcome => {
    let outcome: ClusterOutcome | undefined;
    simulation.request(leaderOf(simulation), { kind: 'stepDown', to: to }, (heard) => {
      outcome = heard;
    });
    mustBecome(simulation, 'an answer', () => (outcome === undefined ? 'nothing was heard' : undefined), 10_000);
    return outcome as unknown as ClusterOutcome;
  };
  const voters = simulation.machines.slice(0, 3);
  const [follower] = voters.filter((machine) => machine !== leaderOf(simulation));
  const [watcher] = simulation.machines.slice(3);
  assert(follower !== undefined && watcher !== undefined);
  const refused = handOver(watcher.nodeId);
  assert.deepEqual([refused.kind, 'code' in refused && refused.code], ['refused', 'UNKNOWN_NODE']);
  assert.equal(handOver(follower.nodeId).kind, 'done');
  assert.equal(leaderOf(simulation), follower);
});
