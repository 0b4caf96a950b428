/** Compares the rules that are reported as unmet with what happens to each shard. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import * as fc from 'fast-check';
import { planShards } from '../../../src/core/sharding/placement/planner.ts';
import { placementOf, unmetRules } from '../../../src/model/health/unmet-rules.ts';
import type { Boot, NodeId } from '../../../src/model/ids.ts';
import { selectorId, selectorText } from '../../../src/model/shards/node-selector.ts';
import { DEFAULT_SHARD_SETTINGS, type ShardRange, type ShardRule } from '../../../src/model/shards/shard-settings.ts';
import { fakeShardMap, fakeView } from '../../fake-node-handle.ts';

const SHARDS = 12;
const NODES = ['ssd', 'ssd', 'hdd', 'hdd'].map((disk, at) => ({
  node: `n${at}` as NodeId,
  tags: new Map([['disk', disk]]),
}));
/** The nodes that each rule keeps from owning shards. */
const FORBIDDEN: Readonly<Record<string, string>> = {
  n0: 'n0',
  n1: 'n1',
  n2: 'n2',
  n9: '',
  'disk=ssd': 'n0 n1',
  'disk!=ssd': 'n2 n3',
  'disk!=SSD': 'n0 n1 n2 n3',
  'standby:disk=ssd': '',
  'standby:disk=hdd': '',
};

const rule = (from: number, to: number, text: string): ShardRule => ({
  from,
  to,
  node: selectorId(text) ?? (text as NodeId),
});
const textOf = ({ node }: ShardRule): string => selectorText(node) ?? node;

function rules(targets: readonly string[], maxLength: number): fc.Arbitrary<ShardRule[]> {
  const one = fc.tuple(fc.nat(SHARDS - 1), fc.nat(SHARDS - 1), fc.constantFrom(...targets));
  return fc.array(
    one.map(([a, b, text]) => rule(Math.min(a, b), Math.max(a, b), text)),
    { maxLength },
  );
}

it('every shard that breaks a rule or lacks a standby is reported, and every reported rule has such a shard', async () => {
  const zoneLists = fc.constantFrom('aaaa', 'aabb', 'abab', 'abcd');
  const property = fc.property(
    rules(Object.keys(FORBIDDEN), 4),
    rules(['n0', 'n3', 'n9'], 1),
    fc.nat(4),
    zoneLists,
    (avoided, pins, replicas, zones) => {
      const settings = { ...DEFAULT_SHARD_SETTINGS, avoided, pins, replicas };
      const plan = planShards({
        shardCount: SHARDS,
        previous: undefined,
        candidates: NODES.map(({ node }) => ({ node, boot: 1 as Boot })),
        traits: new Map(NODES.map(({ node, tags }, at) => [node, { weight: 1, zone: zones.charAt(at), tags }])),
        settings,
        workerIds: { last: 1 },
      });
      assert.ok(plan !== undefined);
      const covers = ({ from, to }: ShardRange, shard: number): boolean => from <= shard && shard <= to;
      const wrong = [...plan.ownerOf.keys()].filter((shard) => {
        const owner = plan.owners[plan.ownerOf[shard] as number]?.node ?? '';
        const standbys = (plan.standbys ?? []).filter((column) => plan.owners[column[shard] as number]);
        return (
          standbys.length < Math.min(replicas, NODES.length - 1) ||
          pins.some((pin) => covers(pin, shard) && pin.node !== owner) ||
          avoided.some((one) => covers(one, shard) && FORBIDDEN[textOf(one)]?.includes(owner))
        );
      });
      const unmet = unmetRules({ settings, nodes: NODES, placed: plan.standbys });
      for (const shard of wrong)
        assert.ok(
          unmet.some((one) => covers(one, shard)),
          `shard ${shard} is reported`,
        );
      for (const one of unmet)
        assert.ok(
          wrong.some((shard) => covers(one, shard)),
          `${textOf(one)} is met`,
        );
    },
  );
  await fc.assert(property, { seed: 1, numRuns: 1_000 });
});

it('a rule that cannot be met on its own is reported alone, and rules that conflict are reported together', () => {
  const reported = (...texts: string[]): string[] => {
    const settings = { ...DEFAULT_SHARD_SETTINGS, replicas: 1, avoided: texts.map((text, at) => rule(at, 9, text)) };
    return unmetRules({ settings, nodes: NODES, placed: undefined }).map((one) => `${one.problem} ${textOf(one)}`);
  };
  assert.deepEqual(reported('n0', 'disk!=SSD'), ['noOwner disk!=SSD']);
  assert.deepEqual(reported('disk=ssd', 'n9', 'disk=hdd'), ['noOwner disk=ssd', 'noOwner disk=hdd']);
  assert.deepEqual(reported('disk=ssd', 'n2'), ['noStandby disk=ssd', 'noStandby n2']);
  assert.deepEqual(reported('standby:disk!=SSD'), ['noStandby standby:disk!=SSD']);
});

it('a node that is being included again accepts shards, although it is not in the map yet', () => {
  const view = {
    ...fakeView({ id: 'n1', members: [{ name: 'n1' }, { name: 'n2' }] }),
    shardMap: fakeShardMap(['n1'], 4),
  };
  const settings = { ...DEFAULT_SHARD_SETTINGS, pins: [rule(0, 1, 'n2')] };
  const count = (included: string[]): number =>
    unmetRules(placementOf(view, settings, included) ?? assert.fail()).length;
  assert.deepEqual([count([]), count(['n2'])], [1, 0]);
});
