/** Tests shard rules that select nodes by tag. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { type Boot, isNodeId, type NodeId } from '../../../src/model/ids.ts';
import { compileSelector, selectorId, selectorText } from '../../../src/model/shards/node-selector.ts';
import { DEFAULT_SHARD_SETTINGS } from '../../../src/model/shards/shard-settings.ts';
import { planShards } from '../../../src/core/sharding/placement/planner.ts';

it('a selector round-trips, and a short one has the form of a node ID', () => {
  for (const text of ['disk=ssd', 'disk!=', 'standby:zone!=rack 7/ö', `t=${'x'.repeat(42)}`, `t=${'x'.repeat(398)}`]) {
    const id = selectorId(text);
    assert.ok(id !== undefined, text);
    assert.equal(selectorText(id), text);
    assert.equal(isNodeId(id), text.length <= 44);
  }
  for (const none of ['n1', '', '=x', `t=${'x'.repeat(399)}`]) assert.equal(selectorId(none), undefined, none);
  assert.equal(selectorText('_tag.n1' as NodeId), undefined);
  const n1 = { node: 'n1' as NodeId, tags: new Map([['disk', 'ssd']]) };
  const means = (text: string): boolean => compileSelector(selectorId(text) ?? (text as NodeId), 'owner')(n1);
  assert.deepEqual(['disk=ssd', 'disk!=ssd', 'zone=', 'n1', 'n2', 'standby:disk=ssd'].map(means), [
    true,
    false,
    true,
    true,
    false,
    false,
  ]);
});

it('shards and standbys are placed only where the nodes’ tags allow', () => {
  const racks = { a: 'x', b: 'x', c: 'y', d: 'y' } as const;
  const names = Object.keys(racks) as (keyof typeof racks)[];
  const rule = (from: number, to: number, text: string): { from: number; to: number; node: NodeId } => ({
    from,
    to,
    node: selectorId(text) as NodeId,
  });
  const plan = planShards({
    shardCount: 40,
    previous: undefined,
    candidates: names.map((node) => ({ node: node as string as NodeId, boot: 1 as Boot })),
    traits: new Map(
      names.map((node) => [node as string as NodeId, { weight: 1, zone: '', tags: new Map([['rack', racks[node]]]) }]),
    ),
    settings: {
      ...DEFAULT_SHARD_SETTINGS,
      replicas: 1,
      avoided: [rule(0, 19, 'rack!=x'), rule(20, 39, 'standby:rack=x')],
    },
    workerIds: { last: 1 },
  });
  assert.ok(plan?.standbys?.[0] !== undefined);
  const [owners, standbys] = [plan.ownerOf, plan.standbys[0]].map((column) =>
    Array.from(column, (at) => plan.owners[at]?.node ?? '').join(''),
  ) as [string, string];
  assert.match(owners.slice(0, 20), /^[ab]+$/);
  assert.match(standbys.slice(0, 20), /^[ab]+$/);
  assert.match(standbys.slice(20), /^[cd]+$/);
  for (const name of names) assert.ok(Math.abs(owners.split(name).length - 11) <= 1, `${name} has its share`);
});
