/** Tests which members a leader probes. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { LivenessWatch } from '../../../../src/core/cluster/health/liveness-watch.ts';
import type { Peer } from '../../../../src/core/cluster/peers/peer-table.ts';
import { DEFAULT_LIVENESS_CONFIG } from '../../../../src/core/liveness/config.ts';
import type { ClusterId, MemberId, NodeId } from '../../../../src/model/ids.ts';
import { fakeContext, stub } from '../fake-context.ts';

const self = 'self' as MemberId;
const clusterId = 'c' as ClusterId;

function peer(node: string, host: string, isAlive = true): Peer {
  const liveness = { host, port: 7949 };
  const member = `${node}@0000000000000000` as MemberId;
  return stub<Peer>({ node: node as NodeId, member, kind: 'voter', clusterId, liveness, isAlive });
}

/** Returns the first characters of the IDs of the probed peers. `present` lists the peers in order of appearance. */
function asked(present: readonly Peer[]): string[] {
  const configuration = { voters: [self, ...present.map(({ member }) => member)] };
  const ownMember = { self, replica: { configuration, isLeader: true, clusterId, isInGroup: () => true } };
  const peers = { all: () => present, since: (each: Peer) => present.indexOf(each) };
  const watch = new LivenessWatch(fakeContext({ config: { liveness: DEFAULT_LIVENESS_CONFIG }, ownMember, peers }));
  watch.refresh(1_000, []);
  const ids = configuration.voters.filter((id) => watch.liveness.isAlive(id) !== undefined);
  return ids.map((id) => id.slice(0, 2));
}

describe('a leader', () => {
  it('probes a dead voter as long as no other node has its address', () => {
    assert.deepEqual(asked([peer('n1', '10.0.0.1'), peer('n2', '10.0.0.2', false)]), ['n1', 'n2']);
  });

  it('does not probe a dead node whose address another node has taken', () => {
    assert.deepEqual(asked([peer('n1', '10.0.0.1', false), peer('n2', '10.0.0.1')]), ['n2']);
    assert.deepEqual(asked([peer('n2', '10.0.0.1'), peer('n1', '10.0.0.1', false)]), ['n2']);
  });

  it('probes only the newer of two nodes with the same address, even if gossip still considers both alive', () => {
    assert.deepEqual(asked([peer('n1', '10.0.0.1'), peer('n2', '10.0.0.1')]), ['n2']);
  });
});
