/** Tests the lifecycle of a node in its process, and which calls are allowed in each phase. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { resolveNodeConfig } from '../../src/config/node-config.ts';
import { FunkNode, type NodeEvent, NotRunningError } from '../../src/index.ts';
import { LocalNode } from '../../src/node/local-node.ts';

describe('a node', () => {
  it('cannot be started after it was stopped, because nothing would ever close it', async () => {
    const node = new FunkNode({ bootstrap: true, inMemory: true, interface: '127.0.0.1' });
    await node.stop();
    await assert.rejects(node.start(), NotRunningError);
    assert.equal(node.state, 'Invalid');
  });

  it('installs no signal handlers', async () => {
    const counts = (): number[] => ['SIGINT', 'SIGTERM', 'SIGHUP'].map((signal) => process.listenerCount(signal));
    const before = counts();
    await using node = new FunkNode({ bootstrap: true, inMemory: true, interface: '127.0.0.1', thread: 'caller' });
    await node.start();
    assert.deepEqual(counts(), before);
  });

  it('keeps the tags that are set while it is still opening its servers', async (t) => {
    let early: Promise<void> | undefined;
    const config = resolveNodeConfig({ bootstrap: true, inMemory: true, interface: '127.0.0.1', tag: ['old=yes'] });
    const node = new LocalNode(config, {
      onEvent: () => undefined,
      onRunning: (handle) => {
        early = handle.setTags(new Map(Object.entries({ 'ep.app': '127.0.0.1:80', old: undefined })));
      },
    });
    t.after(() => node.stop());
    await node.start();
    await early;
    const tags = node.handle?.view().members[0]?.tags;
    assert.deepEqual([tags?.get('ep.app'), tags?.has('old')], ['127.0.0.1:80', false]);
  });

  for (const thread of ['own', 'caller'] as const) {
    it(`leaves no consumer waiting after it has stopped (thread: ${thread})`, { timeout: 30_000 }, async () => {
      const node = new FunkNode({ bootstrap: true, inMemory: true, interface: '127.0.0.1', thread });
      await node.start();
      const told: NodeEvent['kind'][] = [];
      const completed = new Promise<void>((complete) => {
        node.events.subscribe({ next: ({ kind }) => told.push(kind), complete });
      });
      const early = [node.gossip.queries(), node.gossip.userEvents()];
      await node.stop();
      for (const feed of [...early, node.gossip.queries()])
        assert.deepEqual(await feed.next(), { done: true, value: undefined });
      await assert.rejects(node.gossip.query('load').next(), { code: 'FUNK_STOPPED' });
      await new Promise<void>((complete) => {
        node.streams.events.subscribe({ complete });
      });
      await completed;
      assert.equal(told.at(-1), 'stopped');
    });
  }
});
