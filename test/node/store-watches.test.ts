/**
 * Tests watches that are opened in the node's thread, against a fake core. Each watch receives its outcomes in order,
 * tracks its progress, and is notified when it ends.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ClusterInput, WatchChange } from '../../src/core/cluster/messages.ts';
import type { WatchOutcome, WatchRequest } from '../../src/model/kv/store-request.ts';
import { StoreWatches, type WatchHost } from '../../src/node/store-watches.ts';
import { until } from '../support/until.ts';

const REQUEST: WatchRequest = { key: Uint8Array.of(1), rangeEnd: new Uint8Array(), startRevision: 0, prevKv: false };

class FakeCore implements WatchHost {
  isStopped = false;
  keysRefusal: string | undefined;
  cluster = { revision: 7, progressOf: (): number => this.cluster.revision };
  readonly turns: (readonly WatchChange[])[] = [];

  post(input: ClusterInput): void {
    if (input.kind === 'kvWatches') this.turns.push(input.changes);
  }
}

const EVENTS = (revision: number): WatchOutcome => ({ kind: 'events', revision, events: [] });

describe('watches in the node’s thread', () => {
  it('reach the core with the turn’s other requests, and start after any revision that the caller could have read', () => {
    const core = new FakeCore();
    const watches = new StoreWatches(core);
    const first = watches.watch(REQUEST, () => undefined);
    watches.watch({ ...REQUEST, startRevision: 3 }, () => undefined);
    first.pause();
    watches.onTurnStart();
    first.resume();
    first.close();
    first.close();
    const kinds = core.turns.map((changes) => changes.map((change) => `${change.kind} ${change.watch}`));
    assert.deepEqual(kinds, [
      ['open 1', 'open 2', 'pause 1'],
      ['resume 1', 'close 1'],
    ]);
    const begins = core.turns[0]?.map((change) => (change.kind === 'open' ? change.request.startRevision : undefined));
    assert.deepEqual(begins, [8, 3, undefined]);
  });

  it('receive a write in slices if there are thousands, in order and without early progress', async () => {
    const core = new FakeCore();
    const watches = new StoreWatches(core);
    const received = Array.from({ length: 4_000 }, (): (number | string)[] => []);
    const opened = received.map((list) =>
      watches.watch(REQUEST, (outcome) => list.push(outcome.kind === 'events' ? outcome.revision : outcome.kind)),
    );
    const ids = received.map((_, at) => at + 1);
    core.cluster.revision = 9;
    for (const revision of [8, 9]) watches.deliver([{ watches: ids, outcome: EVENTS(revision) }]);
    assert.deepEqual([opened[0]?.progress, opened.at(-1)?.progress], [8, 7]);
    await until(() => opened.at(-1)?.progress === 9);
    watches.deliver([{ watches: ids, outcome: EVENTS(10) }]);
    watches.end('stopped');
    assert.deepEqual(new Set(received.map(String)), new Set(['8,9,10,ended']));
  });

  it('report progress while the events of other watches are waiting', () => {
    const core = new FakeCore();
    const watches = new StoreWatches(core);
    const busy = Array.from({ length: 4_000 }, () => watches.watch(REQUEST, () => undefined));
    const idle = watches.watch(REQUEST, () => undefined);
    core.cluster.revision = 9;
    watches.deliver([{ watches: busy.map((_, at) => at + 1), outcome: EVENTS(9) }]);
    assert.deepEqual([busy.at(-1)?.progress, idle.progress], [7, 9]);
  });

  it('report progress only up to the events delivered in the turn, even if the core is further ahead', () => {
    const core = new FakeCore();
    const watches = new StoreWatches(core);
    const seen: number[] = [];
    const late = watches.watch(REQUEST, () => undefined);
    const early = watches.watch(REQUEST, () => seen.push(early.progress, late.progress));
    watches.onTurnStart();
    core.cluster.revision = 9;
    watches.deliver([
      { watches: [2], outcome: EVENTS(8) },
      { watches: [1], outcome: EVENTS(9) },
    ]);
    assert.deepEqual(seen, [8, 7]);
    watches.onTurnEnd();
    assert.deepEqual([early.progress, late.progress], [9, 9]);
  });

  it('are notified once when they end, and receive nothing after they are closed', async () => {
    const core = new FakeCore();
    const watches = new StoreWatches(core);
    const heard: string[] = [];
    const open = (name: string): ReturnType<StoreWatches['watch']> =>
      watches.watch(REQUEST, ({ kind }) => heard.push(`${name} ${kind}`));
    open('compacted');
    open('closed').close();
    open('left');
    watches.deliver([{ watches: [1], outcome: { kind: 'compacted', compacted: 9 } }]);
    core.isStopped = true;
    watches.end('the node has stopped');
    open('late');
    assert.deepEqual(heard, ['compacted compacted', 'left ended']);
    await new Promise((resolve) => setImmediate(resolve));
    assert.deepEqual(heard, ['compacted compacted', 'left ended', 'late ended']);
  });

  it('end immediately on a node that is not allowed to read keys', async () => {
    const core = new FakeCore();
    const watches = new StoreWatches(core);
    const heard: WatchOutcome[] = [];
    watches.watch(REQUEST, (outcome) => heard.push(outcome));
    core.keysRefusal = 'no keys';
    watches.watch(REQUEST, (outcome) => heard.push(outcome));
    await new Promise((resolve) => setImmediate(resolve));
    assert.deepEqual([heard, watches.size], [[{ kind: 'ended', reason: 'no keys' }], 1]);
  });
});
