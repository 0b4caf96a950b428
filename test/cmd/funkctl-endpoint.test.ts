/** Tests what `funkctl` reports when it is given the wrong endpoint. It must not change anything there. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { FunkNode } from '../../src/index.ts';
import { formatEndpoint } from '../../src/model/endpoint.ts';
import { FakeNodeHandle, fakeView } from '../fake-node-handle.ts';
import { until } from '../support/until.ts';
import type { Ended } from '../tools/hosted-program.ts';
import { serve } from '../servers/management/cluster-of-two.ts';
import { runHosted } from './funkctl-program.ts';

const ALPHA = `alpha-${process.pid}`;

describe('funkctl with the wrong endpoint', () => {
  const node = new FunkNode({
    clusterName: ALPHA,
    interface: '127.0.0.1',
    inMemory: true,
    bootstrap: true,
    serfEndpoint: ':0',
  });
  const at = (name: string): string => {
    const endpoint = node.view().endpoints.get(name);
    assert.ok(endpoint !== undefined, name);
    return formatEndpoint(endpoint);
  };
  const ask = (endpoint: string, ...words: string[]): Promise<Ended> => runHosted(['-e', endpoint, ...words]);

  before(async () => {
    await node.start();
    await until(() => node.view().state === 'Operational');
  });
  after(() => node.stop());

  it('refuses to act on a cluster whose name differs from --cluster-name, and prints both names', async () => {
    const management = at('ep.clusterfunk.management');
    const verbs = [['kv', 'put', 'a', '1'], ['status'], ['drain'], ['shards', 'set', '--replicas', '1']];
    for (const verb of verbs) {
      const { code, out, err } = await ask(management, '-n', 'beta', ...verb);
      assert.deepEqual([code, out], [1, ''], verb.join(' '));
      assert.ok(err.includes(`is a node of cluster "${ALPHA}", but --cluster-name is "beta"`), err);
    }
    assert.equal(node.view().state, 'Operational');
    assert.equal((await ask(management, '-n', ALPHA, 'kv', 'get', 'a')).err, 'funkctl: key a does not exist\n');
  });

  it('reports which kind of port it was given, and which one to use', async () => {
    const ports = {
      'ep.serf': 'a gossip port',
      'ep.raft': 'a funknode Raft port',
      'ep.http': 'a funknode HTTP port',
      'ep.client': 'an etcd client port',
    };
    for (const [name, words] of Object.entries(ports))
      for (const verb of [['status'], ['kv', 'get', 'a']]) {
        const { code, err } = await ask(at(name), ...verb);
        assert.equal(code, 3);
        assert.ok(err.startsWith(`funkctl: ${at(name)} is ${words}`), err);
        assert.match(err, /the management port is 7948 by default/);
      }
  });

  it('reports a port that is out of range', async () => {
    const { code, err } = await ask('127.0.0.1:79480', 'status');
    assert.equal(code, 2);
    assert.match(err, /port 79480 exceeds 65535/);
  });
});

describe('funkctl without a leader', () => {
  it('reports which nodes the cluster is waiting for, instead of a generic timeout', async () => {
    const waiting = {
      reason: 'quorum',
      nodes: [],
      since: 0,
      advice: 'start n1 with its data: one more voter is needed',
    } as const;
    const served = await serve(new FakeNodeHandle({ ...fakeView({ id: 'n9', state: 'Voting' }), waiting }), {
      stopGraceMs: 1,
    });
    served.handle.answers.drain = () => new Promise(() => undefined);
    const { code, err } = await runHosted(['-e', served.address, '--timeout', '2s', 'drain']);
    await served.server.close();
    assert.equal(code, 4);
    assert.match(
      err,
      /funkctl: the cluster that n9 belongs to has no leader: start n1 with its data: one more voter is needed\n$/,
    );
  });
});
