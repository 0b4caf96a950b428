/** Tests a node's history: the records of events and their causes, and the files that store them. */
import assert from 'node:assert/strict';
import { appendFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { type AccessControl, OPEN_ACCESS } from '../../../src/api/access/access-control.ts';
import { queryEventHistory } from '../../../src/api/event-query.ts';
import type { HistoryRecord } from '../../../src/model/node/history.ts';
import type { Boot, LogIndex, NodeId } from '../../../src/model/ids.ts';
import type { ShardMap } from '../../../src/model/shards/shard-map.ts';
import { HistoryFile } from '../../../src/servers/events/history-file.ts';
import { recordHistory } from '../../../src/servers/events/node-history.ts';
import { FakeNodeHandle, fakeMember, fakeView } from '../../fake-node-handle.ts';
import { SlowWork } from '../../io/pacing/slow-work.ts';
import { tempDir } from '../../support/temp-dir.ts';

const directory = tempDir('history');

/**
 * Builds a shard map. An owner is written as `n1:1` (node and boot), and each shard is assigned by an index into
 * `owners`.
 */
function mapOf(owners: readonly string[], ownerOf: readonly number[]): ShardMap {
  return {
    version: 7 as LogIndex,
    committedAt: 8 as LogIndex,
    shardCount: ownerOf.length,
    owners: owners.map((text, workerId) => {
      const [node = '', boot = '1'] = text.split(':');
      return { node: node as NodeId, boot: Number(boot) as Boot, workerId };
    }),
    ownerOf: Uint16Array.from(ownerOf),
    epochs: new Float64Array(ownerOf.length),
  };
}

function collecting(holdsLease = true): {
  readonly handle: FakeNodeHandle;
  readonly notes: Omit<HistoryRecord, 'at'>[];
} {
  const members = [
    { name: 'n1' },
    { name: 'n2' },
    { name: 'n3', status: 'left' as const },
    { name: 'n4', tags: { 'fn.app': 'down' } },
  ];
  const handle = new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1', members }));
  handle.change({ shardMap: undefined, holdsLease });
  const notes: Omit<HistoryRecord, 'at'>[] = [];
  recordHistory(handle, { note: (record) => notes.push(record), read: () => Promise.resolve([]) });
  return { handle, notes };
}

describe('the node history', () => {
  it('records why shards moved', () => {
    const { handle, notes } = collecting();
    const tell = (map: ShardMap): void => handle.emit({ kind: 'shardMapChanged', map });
    tell(mapOf(['n1', 'n2', 'n3'], [0, 1, 2, 2]));
    tell(mapOf(['n1', 'n2'], [0, 1, 0, 1]));
    handle.emit({ kind: 'livenessChanged', node: 'n2' as NodeId, alive: false });
    tell(mapOf(['n1'], [0, 0, 0, 0]));
    handle.emit({ kind: 'livenessChanged', node: 'n2' as NodeId, alive: true });
    tell(mapOf(['n1', 'n2:2'], [0, 1, 0, 1]));
    tell(mapOf(['n1', 'n2:3'], [0, 1, 0, 1]));
    tell(mapOf(['n1', 'n2:3'], [0, 1, 1, 1]));
    tell(mapOf(['n1'], [0, 0, 0, 0]));
    const drained = fakeMember({ name: 'n2', tags: { 'fn.drained': 'yes' } });
    handle.emit({ kind: 'memberUpdated', member: drained });
    assert.deepEqual(
      notes.map(({ what, node, moved }) => [what, node, moved]),
      [
        ['first', undefined, undefined],
        ['left', 'n3', 2],
        ['death', 'n2', 2],
        ['joined', 'n2', 2],
        ['joined', 'n2', 0],
        ['balance', undefined, 1],
        ['drain', 'n2', 3],
      ],
    );
    assert.match(notes.at(-1)?.text ?? '', /n2 was drained$/);
    tell(mapOf(['n1', 'n4'], [0, 1, 0, 1]));
    tell(mapOf(['n1'], [0, 0, 0, 0]));
    assert.match(notes.at(-1)?.text ?? '', /2 of 4 shards.*n4 failed its application check$/);
    handle.change({ role: 'Follower' });
    tell(mapOf(['n2'], [0, 0, 0, 0]));
    handle.emit({ kind: 'stopped', reason: 'on request', exitCode: 0 });
    assert.match(notes.at(-2)?.text ?? '', /4 of 4 shards.*n1 lost its shards without reporting a cause; n2 restarted/);
  });

  it('does not record the past that a restarted node catches up on', () => {
    const { handle, notes } = collecting(false);
    const n1 = 'n1' as NodeId;
    const n2 = 'n2' as NodeId;
    handle.emit({ kind: 'memberJoined', member: fakeMember({ name: n2 }) });
    handle.emit({ kind: 'leaderChanged', leader: n2, term: handle.view().term });
    for (const voters of [[n1], [n1, n2]]) {
      handle.emit({ kind: 'configurationChanged', voters, learners: [] });
      handle.emit({ kind: 'restartPermitChanged', permit: undefined });
      handle.emit({ kind: 'shardMapChanged', map: mapOf(voters, [0, voters.length - 1]) });
    }
    handle.emit({ kind: 'leaseGained' });
    assert.deepEqual(
      notes.map(({ kind, what = '' }) => `${kind} ${what}`),
      ['member found', 'leader found', 'voters ', 'map first', 'node leaseGained'],
    );
    assert.match(notes[2]?.text ?? '', /n1, n2$/);
  });

  it('lists a move that was explained late at the time when it happened', async () => {
    const history = new HistoryFile({ directory: undefined, wall: () => 5_000, onFailure: assert.fail });
    history.note({ kind: 'member', text: 'n2 is not responding' });
    history.note({ kind: 'map', text: 'n2 failed' }, 3_000);
    assert.deepEqual(
      (await history.read()).map(({ at, kind }) => `${at} ${kind}`),
      ['2000 map', '5000 member'],
    );
  });

  it('records a repeated warning only once', () => {
    const { handle, notes } = collecting();
    for (const text of ['a', 'b', 'a']) handle.emit({ kind: 'warning', text });
    assert.deepEqual(
      notes.map(({ text }) => text),
      ['a', 'b'],
    );
  });
});

describe('history files', () => {
  const options = { directory, onFailure: (text: string) => assert.fail(text), fileBytesMax: 4_000 };

  it('keep the newest records within the size limit, across a restart and a truncated line', async () => {
    let at = 0;
    const first = new HistoryFile({ ...options, wall: () => at });
    for (; at < 300 * 60_000; at += 60_000) {
      first.note({ kind: 'warning', text: `warning ${at / 60_000}` });
      await first.written();
    }
    appendFileSync(join(directory, 'EVENTS'), '{"at":1,"kind":"warn');
    const second = new HistoryFile({ ...options, wall: () => at });
    second.note({ kind: 'leader', text: 'n1 leads' });
    const records = await second.read();
    assert.equal(records.at(-1)?.text, 'n1 leads');
    assert.equal(records.at(-2)?.text, 'warning 299');
    const times = records.map((record) => record.at);
    assert.deepEqual(
      times,
      [...times].sort((a, b) => a - b),
    );
    assert.ok(records.length > 40 && records.length < 200, `${records.length} records`);
    for (const name of ['EVENTS', 'EVENTS.old']) assert.ok(statSync(join(directory, name)).size <= 4_100, name);
  });

  it('are read once for concurrent readers, who still see every record that was noted before their call', async () => {
    const history = new HistoryFile({ ...options, directory: tempDir('shared-history'), wall: () => 1 });
    const readings = ['a', 'b', 'c'].flatMap((text) => {
      history.note({ kind: 'warning', text });
      return [history.read(), history.read()];
    });
    const results = await Promise.all(readings);
    for (const [at, records] of results.entries()) assert.equal(records[at >> 1]?.text, 'aabbcc'[at]);
    assert.equal(new Set([...results, await history.read()]).size, 2);
  });

  it('are queried within the time budget, and show callers only to administrators', async () => {
    const history = new HistoryFile({ directory: undefined, onFailure: assert.fail, wall: () => 1 });
    history.note({ kind: 'command', text: 'pause', by: 'ann' });
    history.note({ kind: 'refusal', text: 'no', by: 'bob' });
    const reader: AccessControl = { ...OPEN_ACCESS, refusal: () => ({ kind: 'unknown', reason: 'not an admin' }) };
    const caller = { address: '', identity: undefined, token: undefined };
    const work = new SlowWork();
    const query = async (access: AccessControl): Promise<string> => {
      const { events } = await queryEventHistory(history, { access, caller }, { from: 0, kinds: [], limit: 0 });
      work.perform();
      return events.map(({ text, by }) => `${text}:${by}`).join();
    };
    const pairs = await Promise.all(Array.from({ length: 20 }, () => Promise.all([OPEN_ACCESS, reader].map(query))));
    for (const pair of pairs) assert.deepEqual(pair, ['pause:ann,no:bob', 'pause:']);
    assert(work.longestRun <= 8, `${work.longestRun} queries ran together`);
  });

  it('count events instead of storing them when one kind exceeds its rate limit', async () => {
    let at = 0;
    const history = new HistoryFile({ directory: undefined, onFailure: assert.fail, wall: () => at });
    for (let i = 0; i < 150; i++) history.note({ kind: 'refusal', text: 'no' });
    history.note({ kind: 'member', text: 'n2 joined' });
    at = 60_000;
    history.note({ kind: 'member', text: 'n3 joined' });
    const texts = (await history.read()).map(({ text }) => text);
    assert.equal(texts.length, 103);
    assert.match(texts[101] ?? '', /^50 more events/);
  });

  it('fall back to memory when disk writes fail, and report the failure once', async () => {
    const failures: string[] = [];
    const history = new HistoryFile({
      directory: join(directory, 'none'),
      wall: () => 1,
      onFailure: (text) => failures.push(text),
    });
    for (const text of ['a', 'b']) {
      history.note({ kind: 'warning', text });
      await history.written();
    }
    assert.equal(failures.length, 1);
    assert.deepEqual(
      (await history.read()).map(({ text }) => text),
      ['a', 'b'],
    );
  });
});
