/**
 * Tests the settings that operators can change, and which changes are rejected (ownership.md section 10). Ranges
 * are kept sorted, disjoint and merged where possible.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { NodeId } from '../../../src/model/ids.ts';
import { SHARD_COUNT_MAX } from '../../../src/model/shards/shard-functions.ts';
import type { ShardSettingsChange } from '../../../src/model/shards/shard-plan.ts';
import {
  DEFAULT_SHARD_SETTINGS,
  MOVE_CAP_MAX,
  NODE_WEIGHT_MAX,
  NODE_WEIGHT_MIN,
  REPLICAS_MAX,
  SHARD_COST_MAX,
  SHARD_RULES_MAX,
  type ShardSettings,
  WORKER_QUARANTINE_MS_MAX,
} from '../../../src/model/shards/shard-settings.ts';
import { numberingAfter } from '../../../src/core/sharding/resizing.ts';
import { changedSettings } from '../../../src/core/sharding/settings-change.ts';
import { node } from './rig.ts';

const MAP = { shardCount: 10 };
type Given = Parameters<typeof numberingAfter>[0] | 'none';
const A = node('a');
const B = node('b');

function changed(change: ShardSettingsChange, settings: Partial<ShardSettings> = {}, map: Given = MAP): ShardSettings {
  const after = changedSettings({ ...DEFAULT_SHARD_SETTINGS, ...settings }, change, map === 'none' ? undefined : map);
  assert.ok(!('problem' in after), JSON.stringify(after));
  return after;
}

function refused(change: ShardSettingsChange, settings: Partial<ShardSettings> = {}, map: Given = MAP): string {
  const after = changedSettings({ ...DEFAULT_SHARD_SETTINGS, ...settings }, change, map === 'none' ? undefined : map);
  return 'problem' in after ? after.problem : 'allowed';
}

/** Formats ranges with their node or cost, as in `0-3a 5-5b`. */
function formatRanges(ranges: readonly { from: number; to: number; node?: NodeId; cost?: number }[]): string {
  return ranges.map(({ from, to, node: name, cost }) => `${from}-${to}${name ?? ''}${cost ?? ''}`).join(' ');
}

describe('sharding: changing settings', () => {
  it('settings that are not specified remain unchanged', () => {
    const settings = {
      replicas: 2,
      moveCap: 3,
      workerQuarantineMs: 4,
      excluded: [B],
      pins: [{ from: 1, to: 2, node: A }],
    };
    assert.deepEqual(changed({}, settings), { ...DEFAULT_SHARD_SETTINGS, ...settings });
    const { replicas, moveCap, workerQuarantineMs } = changed(
      { replicas: 0, moveCap: 0, workerQuarantineMs: 0 },
      settings,
    );
    assert.deepEqual([replicas, moveCap, workerQuarantineMs], [0, 0, 0]);
  });

  it('weights can be set and removed, and are sorted by node', () => {
    const nodeWeights = new Map([[B, 2]]);
    assert.deepEqual(
      [...changed({ nodeWeights: new Map([[A, 3]]) }, { nodeWeights }).nodeWeights],
      [
        [A, 3],
        [B, 2],
      ],
    );
    assert.deepEqual([...changed({ nodeWeights: new Map([[B, undefined]]) }, { nodeWeights }).nodeWeights], []);
  });

  it('excluded nodes are sorted, and a node that is both included and excluded is excluded', () => {
    assert.deepEqual(changed({ exclude: [B, A] }).excluded, [A, B]);
    assert.deepEqual(changed({ include: [A] }, { excluded: [A, B] }).excluded, [B]);
    assert.deepEqual(changed({ include: [A], exclude: [A] }).excluded, [A]);
  });

  it('new pins override and split older ones, and merge with adjacent pins to the same node', () => {
    const pin = (from: number, to: number, name: NodeId): ShardSettingsChange => ({ pin: [{ from, to, node: name }] });
    const pins = [{ from: 2, to: 6, node: A }];
    assert.equal(formatRanges(changed(pin(4, 4, B), { pins }).pins), '2-3a 4-4b 5-6a');
    assert.equal(formatRanges(changed(pin(2, 2, B), { pins }).pins), '2-2b 3-6a');
    assert.equal(formatRanges(changed(pin(6, 6, B), { pins }).pins), '2-5a 6-6b');
    assert.equal(formatRanges(changed(pin(0, 9, B), { pins }).pins), '0-9b');
    assert.equal(formatRanges(changed(pin(7, 8, A), { pins }).pins), '2-8a');
    assert.equal(formatRanges(changed(pin(0, 1, A), { pins }).pins), '0-6a');
    assert.equal(formatRanges(changed(pin(8, 9, A), { pins }).pins), '2-6a 8-9a');
    assert.equal(formatRanges(changed(pin(7, 8, B), { pins }).pins), '2-6a 7-8b');
    assert.equal(formatRanges(changed({ unpin: [{ from: 3, to: 4 }] }, { pins }).pins), '2-2a 5-6a');
    assert.equal(formatRanges(changed({ unpin: [{ from: 0, to: 1 }] }, { pins }).pins), '2-6a');
    assert.equal(formatRanges(changed({ unpin: [{ from: 7, to: 9 }] }, { pins }).pins), '2-6a');
    assert.equal(
      formatRanges(changed({ unpin: [{ from: 0, to: 9 }], pin: [{ from: 1, to: 1, node: B }] }, { pins }).pins),
      '1-1b',
    );
  });

  it('a cost of 1 is not stored, and adjacent ranges with the same cost are merged', () => {
    const shardCosts = [{ from: 0, to: 4, cost: 3 }];
    assert.equal(
      formatRanges(changed({ shardCosts: [{ from: 2, to: 2, cost: 1 }] }, { shardCosts }).shardCosts),
      '0-13 3-43',
    );
    assert.equal(
      formatRanges(changed({ shardCosts: [{ from: 5, to: 6, cost: 3 }] }, { shardCosts }).shardCosts),
      '0-63',
    );
    assert.equal(
      formatRanges(changed({ shardCosts: [{ from: 5, to: 6, cost: 2 }] }, { shardCosts }).shardCosts),
      '0-43 5-62',
    );
  });

  it('avoid rules are kept per node, and are sorted by node', () => {
    const avoided = [
      { from: 0, to: 4, node: A },
      { from: 2, to: 3, node: B },
    ];
    const avoid = [{ from: 5, to: 5, node: A }];
    assert.equal(formatRanges(changed({ avoid }, { avoided }).avoided), '0-5a 2-3b');
    assert.equal(
      formatRanges(changed({ unavoid: [{ from: 1, to: 2, node: A }] }, { avoided }).avoided),
      '0-0a 3-4a 2-3b',
    );
    assert.equal(
      formatRanges(changed({ avoid: [{ from: 1, to: 1, node: A }] }, { avoided: [avoided[1] as never] }).avoided),
      '1-1a 2-3b',
    );
  });

  it('boundary values are allowed, and values beyond them are rejected', () => {
    const isAllowed = (change: ShardSettingsChange): boolean => refused(change) === 'allowed';
    const edges: readonly (readonly [ShardSettingsChange, ShardSettingsChange])[] = [
      [{ replicas: REPLICAS_MAX }, { replicas: REPLICAS_MAX + 1 }],
      [{ replicas: 0 }, { replicas: -1 }],
      [{ replicas: 1 }, { replicas: 0.5 }],
      [{ moveCap: MOVE_CAP_MAX }, { moveCap: MOVE_CAP_MAX + 1 }],
      [{ workerQuarantineMs: WORKER_QUARANTINE_MS_MAX }, { workerQuarantineMs: WORKER_QUARANTINE_MS_MAX + 1 }],
      [{ nodeWeights: new Map([[A, NODE_WEIGHT_MAX]]) }, { nodeWeights: new Map([[A, NODE_WEIGHT_MAX + 1]]) }],
      [{ nodeWeights: new Map([[A, NODE_WEIGHT_MIN]]) }, { nodeWeights: new Map([[A, NODE_WEIGHT_MIN / 2]]) }],
      [{ nodeWeights: new Map([[A, 1]]) }, { nodeWeights: new Map([[node('no id'), 1]]) }],
      [
        { shardCosts: [{ from: 0, to: 0, cost: SHARD_COST_MAX }] },
        { shardCosts: [{ from: 0, to: 0, cost: SHARD_COST_MAX + 1 }] },
      ],
      [{ shardCosts: [{ from: 0, to: 0, cost: 1 }] }, { shardCosts: [{ from: 0, to: 0, cost: 0 }] }],
      [{ shardCosts: [{ from: 0, to: 9, cost: 2 }] }, { shardCosts: [{ from: 0, to: 10, cost: 2 }] }],
      [{ pin: [{ from: 9, to: 9, node: A }] }, { pin: [{ from: 9, to: 8, node: A }] }],
      [{ pin: [{ from: 0, to: 9, node: A }] }, { pin: [{ from: -1, to: 9, node: A }] }],
      [{ avoid: [{ from: 0, to: 9, node: A }] }, { avoid: [{ from: 0, to: 10, node: A }] }],
      [{ unavoid: [{ from: 0, to: 9, node: A }] }, { unavoid: [{ from: 0, to: 9, node: node('no id') }] }],
      [{ unpin: [{ from: 0, to: 9 }] }, { unpin: [{ from: 0, to: 10 }] }],
      [{ exclude: [A] }, { exclude: [node('no id')] }],
      [{ include: [A] }, { include: [node('no id')] }],
    ];
    for (const [good, bad] of edges)
      assert.deepEqual([isAllowed(good), isAllowed(bad)], [true, false], JSON.stringify(bad));
    assert.equal(
      refused({ pin: [{ from: 0, to: 10, node: A }] }),
      'shard range 0 to 10 is invalid: shards are numbered from 0 to 9',
    );
    assert.equal(refused({ pin: [{ from: 0, to: 10, node: A }] }, {}, 'none'), 'allowed', 'before there is a map');
  });

  it('the number of rules of each kind is limited', () => {
    const excluded = (count: number): NodeId[] => Array.from({ length: count }, (_, i) => node(`n${i}`));
    assert.equal(refused({ exclude: excluded(SHARD_RULES_MAX) }), 'allowed');
    assert.match(refused({ exclude: excluded(SHARD_RULES_MAX + 1) }), /^at most 1024 rules of one kind/);
  });
});

describe('sharding: a resize', () => {
  const begin = (to: number): ShardSettingsChange => ({ resize: { kind: 'begin', to } });
  const done: ShardSettingsChange = { resize: { kind: 'done' } };
  const abort: ShardSettingsChange = { resize: { kind: 'abort' } };
  const resizing = { shardCount: 10, nextShardCount: 20 };

  it('can start only if there is a map and no other resize is in progress', () => {
    const { shardCount, nextShardCount } = changed(begin(20));
    assert.deepEqual([shardCount, nextShardCount], [10, 20]);
    assert.match(refused(begin(20), {}, 'none'), /no shard map yet/);
    assert.match(refused(begin(10)), /there are already 10 shards/);
    assert.match(refused(begin(30), resizing), /a change to 20 shards is in progress/);
    assert.match(refused(begin(30), {}, resizing), /a change to 20 shards is in progress/);
    assert.equal(refused(begin(SHARD_COUNT_MAX - 10)), 'allowed');
    assert.match(refused(begin(SHARD_COUNT_MAX - 9)), /coexist/);
    assert.match(refused(begin(7), undefined, { shardCount: SHARD_COUNT_MAX }), /65535 shards cannot be resized/);
    assert.deepEqual([refused(begin(1)), /coexist/.test(refused(begin(0)))], ['allowed', true]);
  });

  it('can be completed once the new shards have owners, which drops the costs and pins for the old ones', () => {
    const rules = { ...resizing, pins: [{ from: 0, to: 1, node: A }], shardCosts: [{ from: 0, to: 1, cost: 2 }] };
    const after = changed(done, { ...rules, avoided: [{ from: 0, to: 1, node: B }] }, resizing);
    assert.deepEqual([after.shardCount, after.nextShardCount], [20, 0]);
    assert.deepEqual([after.pins, after.shardCosts, after.avoided], [[], [], [{ from: 0, to: 1, node: B }]]);
    assert.match(refused(done), /no resize is in progress/);
    assert.match(refused(done, resizing), /have no owners yet/);
  });

  it('can be aborted, which keeps the rules', () => {
    const pins = [{ from: 0, to: 1, node: A }];
    const after = changed(abort, { ...resizing, pins }, resizing);
    assert.deepEqual([after.shardCount, after.nextShardCount, after.pins], [10, 0, pins]);
    assert.match(refused(abort), /no resize is in progress/);
  });

  it('changes the numbering of the map one step at a time', () => {
    const next = (map: Parameters<typeof numberingAfter>[0], shardCount: number, nextShardCount: number): unknown =>
      numberingAfter(map, { ...DEFAULT_SHARD_SETTINGS, shardCount, nextShardCount });
    assert.deepEqual(next(MAP, 0, 0), MAP);
    assert.deepEqual(next(MAP, 10, 20), resizing);
    assert.deepEqual(next(MAP, 10, 10), MAP);
    assert.deepEqual(next(resizing, 10, 20), resizing);
    assert.deepEqual(next(resizing, 20, 0), { shardCount: 20 });
    assert.deepEqual(next(resizing, 10, 0), MAP);
    assert.deepEqual(next(resizing, 10, 30), MAP);
  });
});
