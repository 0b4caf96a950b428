/** Tests which members a leader probes. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { LivenessWatch } from '../../../../src/core/cluster/health/liveness-watch.ts';
import { DEFAULT_LIVENESS_CONFIG } from '../../../../src/core/liveness/config.ts';
import { fakeContext } from '../fake-context.ts';

function peer(node: string, host: string, isAlive = true): object {
  const liveness = { host, port: 7949 };
  return { node, member: `${node}@0000000000000000`, kind: 'voter', clusterId: 'c', liveness, isAlive };
}

/** Returns the first characters of the IDs of the probed peers. `present` lists the peers in order of appearance. */
function asked(present: readonly object[]): string[] {
  const configuration = { voters: ['self', ...present.map((each) => (each as { member: string }).member)] };
  const ownMember = { self: 'self', replica: { configuration, isLeader: true, clusterId: 'c', isInGroup: () => true } };
  const peers = { all: () => present, since: (each: object) => present.indexOf(each) };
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
