/** Tests the Cluster service: the member operations that are allowed, and the advice given when one is rejected. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Member } from '../../../src/gen/etcd-messages.ts';
import { clusterService } from '../../../src/servers/etcd-api/cluster-service.ts';
import { etcdIdOf } from '../../../src/servers/etcd-api/reply-header.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import type { NodeId } from '../../../src/model/ids.ts';
import { createFakeContext, replies, reply } from './service-calls.ts';

const idOf = (node: string): string => etcdIdOf(node as NodeId);

/** Creates a handle for a cluster in which n1 is the leader, n3 is a learner, and n4 only takes part in gossip. */
function handleOf(id = 'n1'): FakeNodeHandle {
  const members = [
    { name: 'n1', tags: { 'ep.client': '10.0.0.1:2379' } },
    { name: 'n2' },
    { name: 'n3', raft: 'Staging' },
    { name: 'n4', raft: '', tags: { 'ep.raft': '10.0.0.4:7947' } },
  ] as const;
  return new FakeNodeHandle(fakeView({ id, leader: 'n1', members }));
}

function shown({ name, peerURLs, clientURLs, isLearner }: Member): string {
  return [name, ...peerURLs, ...clientURLs, ...(isLearner ? ['learner'] : [])].join(' ');
}

test('the member list contains the voters and learners with their addresses', async () => {
  const { members } = await reply(clusterService(createFakeContext(handleOf())), '/etcdserverpb.Cluster/MemberList', {
    linearizable: true,
  });
  assert.deepEqual(members.map(shown), [
    'n1 http://10.0.0.1:7947 http://10.0.0.1:2379',
    'n2 http://10.0.0.2:7947',
    'n3 http://10.0.0.3:7947 learner',
  ]);
  assert.equal(members[0]?.ID, idOf('n1'));
});

test('a gossip member can be added by URL, a learner can be promoted, and a member can be removed', async () => {
  const handle = handleOf();
  const cluster = clusterService(createFakeContext(handle));
  const peerURLs = ['http://10.0.0.4:7947'];
  const { member, members } = await reply(cluster, '/etcdserverpb.Cluster/MemberAdd', { peerURLs });
  assert.equal(member?.name, 'n4');
  assert.equal(members.length, 4);
  await reply(cluster, '/etcdserverpb.Cluster/MemberPromote', { ID: idOf('n3') });
  assert.deepEqual(
    handle.calls.map(({ name, input }) => [name, input]),
    [
      ['addNode', { node: 'n4' }],
      ['addNode', { node: 'n3' }],
    ],
  );
  const left = await reply(cluster, '/etcdserverpb.Cluster/MemberRemove', { ID: idOf('n2') });
  assert.equal(
    left.members.some(({ name }) => name === 'n2'),
    false,
  );
});

test('operations that work differently in funknode are rejected with a suggested alternative', async () => {
  const cluster = clusterService(createFakeContext(handleOf()));
  const add = '/etcdserverpb.Cluster/MemberAdd';
  const known = ['http://10.0.0.2:7947'];
  const unknown = ['http://10.0.0.9:7947'];
  assert.equal(await replies(cluster, add, { peerURLs: known }), '9 Peer URLs already exists');
  for (const peerURLs of [[], ['10.0.0.4:7947'], ['http://10.0.0.4']])
    assert.equal(await replies(cluster, add, { peerURLs }), '3 given member URLs are invalid');
  assert.match(
    String(await replies(cluster, add, { peerURLs: unknown })),
    /^9 no known node .* start the node with --join/,
  );
  assert.match(String(await replies(cluster, add, { peerURLs: unknown, isLearner: true })), /--role non-voter/);
  const update = '/etcdserverpb.Cluster/MemberUpdate';
  const ID = idOf('n2');
  assert.equal((await reply(cluster, update, { ID, peerURLs: known })).members.length, 3);
  assert.match(String(await replies(cluster, update, { ID, peerURLs: unknown })), /start n2 with a different/);
  assert.equal(
    await replies(cluster, '/etcdserverpb.Cluster/MemberPromote', { ID }),
    '9 can only promote a learner member',
  );
  for (const path of ['MemberRemove', 'MemberUpdate', 'MemberPromote'] as const)
    assert.equal(await replies(cluster, `/etcdserverpb.Cluster/${path}`, { ID: '7' }), '5 member not found');
});

test('a follower names the leader if it cannot reach it, and does not forward a request indefinitely', async () => {
  const cluster = clusterService(createFakeContext(new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n2' }))));
  const path = '/etcdserverpb.Cluster/MemberRemove';
  const request = { ID: idOf('n3') } as const;
  assert.match(String(await replies(cluster, path, request)), /^14 only the leader n2 can do this/);
  assert.equal(await replies(cluster, path, request, { 'funknode-relayed': '2' }), '14 leader changed');
});
