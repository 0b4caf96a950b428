/** Tests watches and reads between the moment a voter discards its keys and the end of the snapshot load. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { ByteWriter } from '../../../../src/base/bytes.ts';
import { KvReads } from '../../../../src/core/cluster/kv/kv-reads.ts';
import { KvWatches } from '../../../../src/core/cluster/kv/kv-watches.ts';
import type { LeaseClock } from '../../../../src/core/cluster/kv/lease-clock.ts';
import type { PendingRequests } from '../../../../src/core/cluster/kv/pending-requests.ts';
import type { ClusterEffect } from '../../../../src/core/cluster/messages.ts';
import { Kv } from '../../../../src/core/kv/kv.ts';
import type { KvItem, WatchId } from '../../../../src/core/kv/messages.ts';
import type { LogIndex, Term } from '../../../../src/model/ids.ts';
import { fakeContext, stub } from '../fake-context.ts';
import { one, putOperation } from './kv-calls.ts';

describe('while a snapshot is being loaded', () => {
  it('a watch that is behind waits, and then continues from the history in the snapshot', () => {
    const kv = new Kv();
    const items: KvItem[] = [
      { kind: 'keepHistory', limits: { revisions: 100, ageMs: 0, bytes: 0 } },
      ...['1', '2', '3'].map((value) => ({ kind: 'store', operation: putOperation('a', value) }) as const),
    ];
    kv.apply(1 as LogIndex, 1 as Term, { timeMs: 1, items });
    const image = new ByteWriter();
    kv.writeImage(image);
    const replica = { state: { kv, hasRemoved: () => false } };
    const watches = new KvWatches(
      fakeContext({ ownMember: { replica, kv: { keysMax: 100, reportWaiting: () => undefined } } }),
    );
    const request = { ...one('a'), prevKv: false, startRevision: 2 };
    watches.onChanges([{ kind: 'open', watch: 1 as WatchId, request }], 0, []);
    const effects: ClusterEffect[] = [];
    kv.unloadKeys();
    watches.tick(1, effects);
    assert.deepEqual([effects.length, watches.nextDeadline()], [0, Number.POSITIVE_INFINITY]);
    kv.restore(image.finish());
    watches.tick(2, effects);
    const revisions = effects
      .flatMap((effect) => (effect.kind === 'kvWatched' ? effect.outputs : []))
      .flatMap(({ outcome }) => (outcome.kind === 'events' ? outcome.events : []))
      .map((event) => event.kv.modRevision);
    assert.deepEqual(revisions, [2, 3, 4]);
  });

  it('a read of the users and roles waits, because an entry that changed them may have been discarded', () => {
    const state = { kv: new Kv(), isLoading: true, appliedIndex: 5 as LogIndex };
    const context = fakeContext({ config: {}, ownMember: { replica: { state, backlog: { isBusy: false } } } });
    let answers = 0;
    const pending = stub<PendingRequests>({ respond: () => void answers++ });
    const reads = new KvReads(context, pending, stub<LeaseClock>({}));
    reads.serveAt(
      { caller: { kind: 'nobody' }, request: { kind: 'readAuth' }, hops: 0, deadline: 9 },
      5 as LogIndex,
      0,
    );
    assert.equal(answers, 0);
    Object.assign(state, { isLoading: false, appliedIndex: 8 });
    reads.onApplied(8 as LogIndex, 1);
    assert.equal(answers, 1);
  });
});
