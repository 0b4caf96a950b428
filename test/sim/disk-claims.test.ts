/** Tests the checker for the state recovered after a crash, using synthetic disk images. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ClusterId, LogIndex, DataId } from '../../src/model/ids.ts';
import type { Entry, SnapshotMeta } from '../../src/model/cluster/log.ts';
import { CONFIGURATION, entries, hardState } from '../io/storage/log-model.ts';
import { type DiskEffect, LogImage, type Operation } from './world/directory.ts';
import { isValidRecovery } from './checkers/disk-claims.ts';

const STAMP = '0123456789abcdef' as DataId;
const CLUSTER = 'AAAAAAAAAAAAAAAAAAAAAA' as ClusterId;
const WHOLE = { mayFallBack: false };

let batchSeq = 0;

function persist(first: number, count: number, term: number, truncateFrom?: number): DiskEffect {
  batchSeq += 1;
  const batch = {
    batchSeq,
    underTerm: hardState(term).term,
    entries: entries(first, count, term),
    hardState: hardState(term),
  };
  return {
    kind: 'persist',
    batch: truncateFrom === undefined ? batch : { ...batch, truncateFrom: truncateFrom as LogIndex },
  };
}

function save(index: number, term: number, keepFrom: number): DiskEffect {
  const meta: SnapshotMeta = {
    clusterId: CLUSTER,
    lastLog: { index: index as LogIndex, term: hardState(term).term },
    configuration: CONFIGURATION,
    configurationIndex: 1 as LogIndex,
  };
  return { kind: 'saveSnapshot', meta, bytes: new Uint8Array([index]), keepFrom: keepFrom as LogIndex };
}

function after(...effects: readonly DiskEffect[]): LogImage {
  const image = new LogImage(STAMP);
  image.clusterId = CLUSTER;
  for (const effect of effects) image.apply(effect, STAMP);
  return image;
}

function asked(...effects: readonly DiskEffect[]): Operation[] {
  return effects.map((effect) => ({ effect, freshDataId: STAMP, done: () => undefined }));
}

describe('the state recovered after a crash', () => {
  const one = persist(1, 3, 1);
  const two = persist(4, 2, 1);
  const three = persist(4, 1, 2, 4);

  it('consists of the acknowledged writes plus any prefix of the writes in progress', () => {
    const underWay = asked(two, three);
    for (const found of [after(one), after(one, two), after(one, two, three)])
      assert.ok(isValidRecovery(found, after(one), underWay, WHOLE));
  });

  it('must not have missing, unrequested or reordered writes', () => {
    assert.ok(!isValidRecovery(after(), after(one), [], WHOLE), 'an acknowledged batch is gone');
    assert.ok(!isValidRecovery(after(one), after(one, two), [], WHOLE), 'the last acknowledged batch is gone');
    assert.ok(!isValidRecovery(after(one, two), after(one), [], WHOLE), 'nobody asked for that');
    assert.ok(
      !isValidRecovery(after(one, three), after(one, two), asked(persist(6, 1, 2)), WHOLE),
      'not asked for in this order',
    );
    const altered = after(one);
    altered.entries[1] = entries(2, 1, 1, 21)[0] as Entry;
    assert.ok(!isValidRecovery(altered, after(one), [], WHOLE), 'an entry is another');
    const forgetful = after(one);
    forgetful.hardState = hardState(0);
    assert.ok(!isValidRecovery(forgetful, after(one), [], WHOLE), 'a term is forgotten');
    const stranger = Object.assign(after(one), { dataId: 'fedcba9876543210' as DataId });
    assert.ok(!isValidRecovery(stranger, after(one), [], WHOLE), 'another member');
    const unbound = Object.assign(after(one), { clusterId: undefined });
    assert.ok(!isValidRecovery(unbound, after(one), [], WHOLE), 'its cluster is forgotten');
  });

  it('may lack a snapshot even if it has writes that were requested later', () => {
    const cut = save(2, 1, 3);
    for (const found of [after(one, cut, two), after(one, two)])
      assert.ok(isValidRecovery(found, after(one), asked(cut, two), WHOLE));
  });

  it('may fall back to an older snapshot only after corruption, and only with the entries that follow it', () => {
    const first = save(1, 1, 2);
    const second = save(3, 1, 2);
    const older = after(one, first);
    const newer = after(one, first, second);
    assert.ok(!isValidRecovery(older, newer, [], WHOLE));
    assert.ok(isValidRecovery(older, newer, [], { mayFallBack: true }));
    const short = after(one, first, second);
    short.snapshot = older.snapshot;
    short.entries = short.entries.slice(1);
    assert.ok(!isValidRecovery(short, newer, [], { mayFallBack: true }), 'entry 2 is nowhere');
  });
});
