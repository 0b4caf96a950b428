import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { ClusterBoundary } from '../../../../src/core/cluster/identity/cluster-boundary.ts';
import { TAG_CLUSTER_ID, TAG_SERVICE_NAME } from '../../../../src/model/gossip/tags.ts';
import { quietOptions } from '../../../sim/runs/options.ts';
import { form } from '../../../sim/stories/scenarios.ts';
import { Simulation } from '../../../sim/world/simulation.ts';
import { Trace } from '../../../sim/world/trace.ts';

const SEED_ADDRESS = { host: '10.0.0.1', port: 7946 };
const UNDECLARED_VOTER = new Map([
  [TAG_CLUSTER_ID, 'K8BSKs56Xp8-H1F1fRWyrw'],
  [TAG_SERVICE_NAME, 'shop'],
]);

/** Returns the boundary of a node that has just started without data, and whose `--join` is still pending. */
function newNode(discovery: { zeroconf?: boolean; remembersPeers?: boolean } = {}): ClusterBoundary {
  const context = {
    config: { clusterName: 'shop', creation: {}, discovery: { join: true, ...discovery } },
    recovered: { entries: [] },
    clusterIdentity: {},
    ownMember: { replica: {} },
    peers: { isFirstJoinPending: true, joinAddresses: () => [SEED_ADDRESS] },
  };
  return new ClusterBoundary(context as unknown as ConstructorParameters<typeof ClusterBoundary>[0]);
}

describe("a new node's wait for its --join addresses", () => {
  it('does not block an explicit join of an undeclared cluster', () => {
    const simulation = new Simulation(quietOptions(1, { hasJoinName: true, votersMin: 0 }), new Trace());
    const [member] = Array.from({ length: 3 }, () => simulation.addMachine('voter'));
    form(simulation);
    const added = simulation.addMachine('voter');
    // Its --join name does not lead to this cluster.
    added.isNeighbor = true;
    simulation.start(added);
    const addresses = [member?.process?.endpoints.get('gossip') ?? assert.fail('no address')];
    simulation.request(added, { kind: 'join', addresses });
    simulation.run(1_000);
    assert.equal(simulation.view(added)?.clusterId, member?.process?.cluster.clusterId ?? assert.fail('no cluster'));
  });

  for (const [responder, tags] of [
    ['a Serf agent', new Map<string, string>()],
    ['a seed that has outlived its cluster', new Map([[TAG_CLUSTER_ID, 'E7OJCoXtE8pSHSQ9O13WdQ']])],
  ] as const)
    it(`ends when ${responder} responds`, () => {
      const node = newNode();
      assert.equal(node.relationTo(UNDECLARED_VOTER), 'stranger');
      node.onListed(tags, SEED_ADDRESS);
      assert.equal(node.relationTo(UNDECLARED_VOTER), 'rival');
    });

  it('does not keep out an undeclared cluster if the node also uses mDNS or remembers members', () => {
    assert.equal(newNode({ zeroconf: true }).relationTo(UNDECLARED_VOTER), 'rival');
    assert.equal(newNode({ remembersPeers: true }).relationTo(UNDECLARED_VOTER), 'rival');
  });
});
