/** Tests that the console lists the members as `funkctl members` does, also where gossip and Raft differ. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { stateWord } from '../../../../src/model/node/member-list.ts';
import type { NodeView } from '../../../../src/model/node/node-view.ts';
import { actionsFor } from '../../../../src/servers/console/view/actions.ts';
import { toClusterFacts } from '../../../../src/servers/console/view/cluster-state.ts';
import { toMemberRows } from '../../../../src/servers/console/view/member-rows.ts';
import { bestResponding, otherConsoles } from '../../../../src/servers/console/view/other-consoles.ts';
import { groupByService } from '../../../../src/servers/console/view/services.ts';
import { downMembersNote, toleranceNote } from '../../../../src/servers/console/view/summary.ts';
import { memberMessages } from '../../../../src/servers/management/node-messages.ts';
import { type FakeMember, fakeShardMap, fakeView } from '../../../fake-node-handle.ts';
import { fakePicture, pictureOf } from './cluster-states.ts';

const VOTERS: readonly FakeMember[] = [{ name: 'n1' }, { name: 'n2' }, { name: 'n3' }];
const SPARE = { name: 'n4', raft: '', tags: { 'fn.role': 'voter' } } as const;
const healthy = fakeView({ id: 'n1', leader: 'n1', members: [...VOTERS, SPARE] });
const afterPowerCut = { ...healthy, members: healthy.members.slice(0, 2), shardMap: fakeShardMap(['n1', 'n2']) };
const withN4 = (change: object): NodeView => ({
  ...healthy,
  members: healthy.members.map((member) => (member.name === 'n4' ? { ...member, ...change } : member)),
});
const removed = withN4({ status: 'left', isRemoved: true });
const rowOf = (view: NodeView, name: string) =>
  toMemberRows(pictureOf(view)).find((row) => row.name === name) ?? assert.fail(name);

describe("the console's members", () => {
  it('have the names and states of funkctl members', () => {
    for (const view of [healthy, afterPowerCut, removed, withN4({ status: 'failed' }), { ...healthy, isRemoved: true }])
      assert.deepEqual(
        toMemberRows(pictureOf(view)).map(({ name, status }) => [name, status]),
        memberMessages(view, 0).map(({ name, serfState = '', isRemoved = false }) => [
          name,
          stateWord({ status: serfState, isRemoved }),
        ]),
      );
  });

  it('include a voter that gossip has not seen since the restart, which can be removed', () => {
    const picture = pictureOf(afterPowerCut);
    const row = rowOf(afterPowerCut, 'n3');
    assert.deepEqual([row.status, row.role, row.since], ['unknown', 'voter', undefined]);
    assert.equal(downMembersNote(picture), '1 down: n3');
    const remove = actionsFor(row, picture).at(-1);
    assert.deepEqual([remove?.command, remove?.plan], ['funkctl node rm n3', undefined]);
    assert.equal(remove?.outlook?.(picture).severity, 'warning');
  });

  it('show a removed node that still runs as removed', () => {
    const row = rowOf(removed, 'n4');
    assert.deepEqual([row.status, actionsFor(row, pictureOf(removed))], ['removed', []]);
  });

  it('name a dead spare', () => {
    const view = withN4({ status: 'failed' });
    assert.deepEqual([downMembersNote(pictureOf(view)), rowOf(view, 'n4').role], ['1 down: n4', 'spare']);
  });

  it('tolerate no failure without a quorum, although gossip lists all voters as alive', () => {
    const noteOf = (change: Partial<NodeView>): string =>
      toleranceNote(toClusterFacts(pictureOf({ ...healthy, ...change })));
    assert.equal(noteOf({}), 'tolerates 1 failure');
    assert.equal(noteOf({ leader: undefined }), 'fault tolerance unknown');
    assert.equal(
      noteOf({ leader: undefined, waiting: { reason: 'quorum', nodes: [], since: 0, advice: '' } }),
      'no quorum',
    );
  });

  it('have an unknown number of shards on a node without the shard map', () => {
    const rows = toMemberRows(pictureOf({ ...healthy, role: 'NonMember', leader: undefined, shardMap: undefined }));
    assert.deepEqual(new Set(rows.map(({ shards }) => shards)), new Set([undefined]));
  });

  it('are grouped into services, with their addresses', () => {
    const tags = (address: string) => ({ 'meta.serviceName': 'api', 'ep.grpc': address });
    const members = [
      { name: 'n1', tags: tags('10.0.0.1:80') },
      { name: 'n2', tags: { ...tags('10.0.0.2:81'), 'fn.drained': 'yes' } },
      { name: 'n3', status: 'failed', tags: tags('10.0.0.3:82') },
    ] as const;
    const [service] = groupByService(toMemberRows(fakePicture({ id: 'n1', leader: 'n1', members })));
    const entries = new Map(service?.endpoints).get('grpc');
    assert.deepEqual(
      entries?.map(({ address, health }) => `${address} ${health}`),
      ['10.0.0.1:80 healthy', '10.0.0.2:81 drained'],
    );
  });
});

describe('a failover', () => {
  const tags = (name: string) => ({ 'fn.reads': '1', 'ep.http': `${name}:7950` });
  const members = [
    { name: 'a-seed', raft: '', tags: { ...tags('a-seed'), 'fn.role': 'non-member' } } as const,
    ...VOTERS.map(({ name }) => ({ name, tags: tags(name) })),
  ];
  const picture = fakePicture({ id: 'n1', leader: 'n1', members });

  it('chooses a voter that responds, even if a non-member responds sooner', async () => {
    const slowly = (isUp: boolean): Promise<boolean> => new Promise((resolve) => setImmediate(resolve, isUp));
    const choose = async (up: string) =>
      (
        await bestResponding(otherConsoles(picture), (origin) =>
          origin.includes('seed') ? Promise.resolve(true) : slowly(origin.includes(up)),
        )
      )?.name;
    assert.deepEqual([await choose('n3'), await choose('none')], ['n3', 'a-seed']);
  });

  it("uses the nodes' scheme", () => {
    const secured = { ...picture, node: { ...picture.node, certificate: { endsAt: 1, isOverdue: false } } };
    assert.deepEqual(
      [picture, secured].map((one) => otherConsoles(one)[0]?.origin),
      ['http://n2:7950', 'https://n2:7950'],
    );
  });
});
