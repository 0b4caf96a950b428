import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Peers } from '../../../../src/core/cluster/peers/peers.ts';
import { quietOptions } from '../../../sim/options.ts';
import { form } from '../../../sim/scenarios.ts';
import { Simulation } from '../../../sim/simulation.ts';
import { Trace } from '../../../sim/trace.ts';

describe("a new node's wait for its --join addresses", () => {
  for (const votersMin of [3, 0])
    it(`does not block an explicit join of a cluster with ${votersMin} voters declared`, () => {
      const simulation = new Simulation(quietOptions(1, { hasJoinName: true, votersMin }), new Trace());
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

  it('ends when a Serf agent at one of them responds, although another is silent', () => {
    const context = { serf: { members: () => [] }, config: { nodeId: 'new' } };
    const peers = new Peers(context as unknown as ConstructorParameters<typeof Peers>[0]);
    const agent = { host: '10.0.0.1', port: 7946 };
    const addresses = [agent, { host: '10.0.0.2', port: 7946 }];
    peers.onDiscovered({ gossip: addresses, searched: false, named: [{ name: 'seeds', addresses }] }, 0);
    assert.equal(peers.isFirstJoinPending, true);
    peers.onJoinEnded(agent, undefined, 10);
    assert.equal(peers.isFirstJoinPending, false);
  });
});
