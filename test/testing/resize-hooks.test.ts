/** Tests which shards the hooks and the events of a node report during a resize. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { NodeEvent } from '../../src/index.ts';
import { type NodeSetup, startCluster } from '../../src/testing.ts';

for (const preparesForResize of [undefined, true])
  it(`the new set is reported only on request (preparesForResize: ${preparesForResize})`, async () => {
    const sources = new Set<string>();
    const ofNextSet = new Set<string>();
    const note = (source: string, isNext: boolean): void => {
      sources.add(source);
      if (isNext) ofNextSet.add(source);
    };
    const noteEvent = (source: string) => (event: NodeEvent) => {
      if (event.kind !== 'shardsStarted' && event.kind !== 'shardsReleasing') return;
      note(
        `${source} ${event.kind}`,
        event.shards.some((shard) => shard >= event.layout.shardCount),
      );
    };
    const setup: NodeSetup = () => ({
      ...(preparesForResize && { preparesForResize }),
      onAcquire: async ({ isNext }) => note('onAcquire', isNext),
      onRelease: async (_shards, _deadlineMs, { isNext }) => note('onRelease', isNext),
      onLost: ({ isNext }) => note('onLost', isNext),
      onResume: ({ isNext }) => note('onResume', isNext),
    });
    await using cluster = await startCluster({ size: 3, nodeOptions: { shards: 12 }, setup });
    const node = cluster.leader;
    node.subscribe(noteEvent('subscribe'));
    node.events.subscribe(noteEvent('events'));
    await node.handle.configureShards({ resize: { kind: 'begin', to: 9 } });
    await cluster.advance(1_000);
    await node.handle.drain();
    await node.handle.undrain();
    await cluster.advance(1_000);
    await cluster.leader.handle.stepDown();
    await cluster.advance(3_000);
    assert.equal(sources.size, 8, [...sources].join());
    assert.deepEqual(ofNextSet, preparesForResize ? sources : new Set());
  });
