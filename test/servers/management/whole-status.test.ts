/** Tests every field of GetStatus, as a client receives it. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { connectManagement } from '../../../src/client.ts';
import { packageVersion } from '../../../src/io/package-version.ts';
import type { Boot, LogIndex, NodeId } from '../../../src/model/ids.ts';
import type { NodeView } from '../../../src/model/node/node-view.ts';
import { FakeNodeHandle, fakeBoot } from '../../fake-node-handle.ts';
import { serve } from './cluster-of-two.ts';
import { unevenView } from './uneven-cluster.ts';

/** Returns the status without the node's clock, which it checks. */
async function statusOf(view: NodeView): Promise<object> {
  const node = await serve(new FakeNodeHandle(view));
  node.handle.setStats({ loop: { ...node.handle.stats().loop, delayP99Ms: 4.5 } });
  try {
    using client = await connectManagement(node.address);
    const before = Date.now();
    const { nowMs, ...status } = (await client.status()).status;
    assert.ok(nowMs >= before - 1 && nowMs <= Date.now() + 1, `nowMs is ${nowMs}`);
    return status;
  } finally {
    await node.server.close();
  }
}

const FOLLOWER = {
  nodeId: 'n2',
  stamp: '6e32000000000000',
  boot: fakeBoot('n2'),
  kind: 'voter',
  clusterName: 'demo',
  clusterId: 'AAAAAAAAAAAAAAAAAAAAAA',
  createdMs: 1_700_000_000_000,
  state: 'Operational',
  stateForMs: 10_000,
  role: 'Follower',
  term: 12,
  leaderId: 'n1',
  commitIndex: 58,
  appliedIndex: 57,
  voterCount: 7,
  votersDown: 2,
  learnerCount: 1,
  memberCount: 9,
  minVoters: 3,
  shrunkFrom: 8,
  mapVersion: 40,
  pendingVersion: 56,
  shardCount: 100,
  shardsOwned: 23,
  holdsLease: true,
  waiting: null,
  endpoints: { 'ep.serf': '10.0.0.2:7946', 'ep.raft': '10.0.0.2:7947', 'ep.metrics': '10.0.0.2:9100' },
  room: 'enough',
  ailment: '',
  restartPermit: null,
  features: [],
  pauses: [],
  version: packageVersion(),
  loopDelayMs: 4.5,
  isRemoved: false,
  isBesideOriginal: false,
  isDrained: false,
  drainedNodes: ['n5'],
  timing: {
    leaseMs: 3_600,
    heartbeatMs: 120,
    electionMs: 1_100,
    clockDrift: 0.02,
    isAdaptive: true,
    cause: '',
    changedMs: 1_700_000_050_000,
  },
  problems: [],
  certificateEndsInMs: 0,
  certificateIsOverdue: false,
  certificateLifetimeMs: 0,
  expiringCa: '',
  securing: null,
  authorityPhase: '',
  authorityWaitingFor: [],
};

describe('the whole status', () => {
  it('of a follower in a cluster in which every count differs', async () => {
    assert.deepEqual(await statusOf(unevenView('n2')), FOLLOWER);
  });

  it('of a restarted node that has no shards or lease yet, during maintenance', async () => {
    const index = 50 as LogIndex;
    const boot = 99 as Boot;
    const same = { boot, holdsLease: false, room: 'low', ailment: 'loop', isBesideOriginal: true } as const;
    const status = await statusOf({
      ...unevenView('n2'),
      ...same,
      restartPermit: { holder: 'ansible', node: 'n2' as NodeId, boot, leaseMs: 300_000, index },
      pauses: [
        { holder: 'ann', reason: 'backup', endsAt: 75_000, voters: 7, index },
        { holder: 'bob', reason: 'just expired', endsAt: 59_000, voters: 7, index },
      ],
    });
    assert.deepEqual(status, {
      ...FOLLOWER,
      ...same,
      shardsOwned: 0,
      restartPermit: { holder: 'ansible', nodeId: 'n2', leaseMs: 300_000, index },
      pauses: [
        { holder: 'ann', reason: 'backup', endsInMs: 15_000 },
        { holder: 'bob', reason: 'just expired', endsInMs: 0 },
      ],
    });
  });
});
