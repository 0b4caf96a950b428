/** Tests the statements that the membership and endpoint API makes, on a test cluster. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { StartCheck } from '../../src/core/cluster/identity/start-check.ts';
import { type FunkNode, formatEndpoint } from '../../src/index.ts';
import { lookUpEndpoints } from '../../src/model/gossip/endpoint-directory.ts';
import { startCluster, type TestCluster } from '../../src/testing.ts';
import { until } from '../support/until.ts';

describe('the members of a cluster', () => {
  let cluster: TestCluster;
  const nodeAt = (index: number): FunkNode => cluster.nodes[index] as FunkNode;
  before(async () => {
    cluster = await startCluster({ size: 3 });
  });
  after(() => cluster.stop());

  it('are sorted by name on every node and reader', async () => {
    const sorted = cluster.nodes.map(({ id }) => id).sort();
    for (const node of cluster.nodes) {
      await using reader = await node.openReader();
      for (const { members } of [node, reader])
        assert.deepEqual(
          members.map(({ name }) => name),
          sorted,
        );
    }
  });

  it('have the same dialable endpoints in the library and in the management API', async () => {
    const { id, members } = nodeAt(0);
    const host = members.find(({ name }) => name === id)?.address.host;
    for (const [value, dialed, listed] of [
      [':8080', `${host}:8080`, `${host}:8080 healthy`],
      ['0.0.0.0:8080', `${host}:8080`, `${host}:8080 healthy`],
      ['[::]:8080', `${host}:8080`, `${host}:8080 healthy`],
      ['http://0.0.0.0:81/api', `${host}:81`, `http://${host}:81/api healthy`],
      ['https://shop.example', 'shop.example:443', 'https://shop.example healthy'],
      ['/run/shop.sock', '', '/run/shop.sock invalid'],
    ]) {
      await nodeAt(0).setTags({ 'ep.x': value });
      assert.equal([...nodeAt(0).endpoints('x').values()].map(formatEndpoint).join(), dialed);
      const [entry] = lookUpEndpoints(nodeAt(0).members, { fragment: 'ep.x', members: 'alive' });
      assert.equal(`${entry?.address} ${entry?.health}`, listed);
    }
  });

  it('have endpoints that are not healthy while they are drained', async () => {
    await nodeAt(2).setEndpoint('shop', { port: 80 });
    await using reader = await nodeAt(0).openReader();
    for (const [step, health] of [
      ['drain', 'drained'],
      ['undrain', 'healthy'],
    ] as const) {
      await nodeAt(2).handle[step]();
      await cluster.advance(1_000);
      assert.equal(reader.endpointList('shop')[0]?.health, health);
      assert.equal(lookUpEndpoints(nodeAt(0).members, { fragment: 'ep.shop', members: 'alive' })[0]?.health, health);
    }
  });

  it('keep their endpoints when their tags outgrow gossip', async () => {
    const changes: string[] = [];
    nodeAt(1).subscribe(
      (event) => event.kind === 'endpointChanged' && event.name === 'ep.zz' && changes.push(event.change),
    );
    await nodeAt(0).setEndpoint('zz', { host: 'a-long-host-name.shop.example', port: 80 });
    await cluster.advance(1_000);
    await nodeAt(0).setTags(Object.fromEntries(Array.from({ length: 60 }, (_, at) => [`ep.a${at}`, 'host:80'])));
    await cluster.advance(1_000);
    assert.deepEqual(changes, ['added']);
  });

  it('are not Operational without a lease, even during a pause', async (t) => {
    const leader = cluster.nodes.find(({ role }) => role === 'Leader') as FunkNode;
    await leader.handle.ask('pause', { holder: 'ada', reason: 'test', forMs: 60_000 });
    t.mock.getter(StartCheck.prototype, 'isHeldBack', () => true);
    await until('the leader notices', () => leader.state === 'Voting', 5_000);
    assert.equal(leader.view().holdsLease, false);
  });
});
