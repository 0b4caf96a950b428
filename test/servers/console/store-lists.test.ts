/** Tests that the console's lists count the store's keys correctly, and can be paged and searched to their end. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { binaryText } from '../../../src/base/bytes.ts';
import type { KeyValue, LeaseId } from '../../../src/model/kv/kv.ts';
import { asideName } from '../../../src/model/workloads/recipe-keys.ts';
import { listHeldResources } from '../../../src/servers/console/held-resources.ts';
import { listDeadLetters, listKeys, listQueues, listSchedules } from '../../../src/servers/console/store-lists.ts';
import { type ListRequest, toBytes } from '../../../src/servers/console/store-pages.ts';
import { failedRunsText, type ListPage, positionText } from '../../../src/servers/console/view/lists.ts';
import { AUTH_ERRORS } from '../../../src/wire/kv/auth-errors.ts';
import { resultLimitText } from '../../../src/wire/kv/store-errors.ts';
import { FakeAuthStore } from '../management/fake-auth-store.ts';

/** A key as a binary string, optionally with its value. Keys with the value `holder` have the lease `ff`. */
type Entry = string | readonly [key: string, value: string];

/** The keys are created in the given order. The store refuses results with more than `keysMax` keys. */
function requestFor(entries: readonly Entry[], change: Partial<ListRequest> = {}, keysMax = 1_000): ListRequest {
  const stored = entries
    .map((entry, at): readonly [string, KeyValue] => {
      const [key, value] = typeof entry === 'string' ? [entry, ''] : entry;
      const revisions = { createRevision: at + 2, modRevision: at + 2, version: 1 };
      const lease = value === 'holder' && { lease: '255' as LeaseId };
      return [key, { key: toBytes(key), value: toBytes(value), ...revisions, ...lease }];
    })
    .sort(([a], [b]) => (a < b ? -1 : 1));
  const store = new FakeAuthStore();
  store.submit = (request, respond) => {
    assert.ok(request.kind === 'store' && request.operation.kind === 'range');
    const { key, rangeEnd, limit, countOnly, target } = request.operation;
    const [from, end] = [binaryText(key), binaryText(rangeEnd) || `${binaryText(key)}\0`];
    const found = stored.filter(([name]) => name >= from && (end === '\0' || name < end)).map(([, kv]) => kv);
    if (target === 'createRevision') found.sort((a, b) => a.createRevision - b.createRevision);
    const kvs = countOnly ? [] : found.slice(0, limit || undefined);
    if (kvs.length > keysMax) respond({ kind: 'refused', code: 'INVALID', reason: resultLimitText('be too large') });
    else respond({ kind: 'done', revision: 1, result: { kind: 'range', kvs, count: found.length, more: false } });
  };
  return { store, prefix: '', find: '', from: '', signal: new AbortController().signal, ...change };
}

async function allPages<Row>(
  list: (request: ListRequest) => Promise<ListPage<Row>>,
  request: ListRequest,
): Promise<{ readonly rows: Row[]; readonly positions: string[]; readonly cursors: string[] }> {
  const pages: ListPage<Row>[] = [];
  do pages.push(await list({ ...request, from: binaryText(Buffer.from(pages.at(-1)?.next ?? '', 'base64url')) }));
  while (pages.at(-1)?.next !== '');
  return {
    rows: pages.flatMap(({ rows }) => rows),
    positions: pages.map((page) => positionText(page, 'item')),
    cursors: pages.map(({ next }) => next),
  };
}

function numbered<Made>(count: number, make: (number: string) => Made): Made[] {
  return Array.from({ length: count }, (_, at) => make(String(at).padStart(4, '0')));
}

const listLocks = (request: ListRequest): ReturnType<typeof listHeldResources> => listHeldResources(request, false);

describe('the list of keys', () => {
  const many = [...numbered(1_500, (n) => `a/${n}`), 'z/1', 'z/2'];

  it('shows every directory with its count, also behind a large one', async () => {
    const { rows, positions } = await allPages(listKeys, requestFor(['/etcd/x', 'a/', 'plain', ...many]));
    assert.deepEqual(
      rows.map((row) => `${row.name} ${row.kind === 'key' ? 'key' : row.count}`),
      ['/etcd/ 1', 'a/ 1501', 'plain key', 'z/ 2'],
    );
    assert.deepEqual(positions, ['1,505 items']);
  });

  it('has each key on exactly one page', async () => {
    const { rows, positions } = await allPages(listKeys, requestFor(many, { prefix: 'a/' }));
    assert.deepEqual(
      rows.map(({ name }) => name),
      many.slice(0, 1_500),
    );
    assert.deepEqual([positions[0], positions.at(-1)], ['1–100 of 1,500 items', '1,401–1,500 of 1,500 items']);
  });

  it('counts the keys in the directories of a page', async () => {
    const keys = numbered(150, (n) => [`d${n}/x`, `d${n}/y`]).flat();
    const { rows, positions } = await allPages(listKeys, requestFor(keys));
    assert.deepEqual([rows.length, positions], [150, ['1–200 of 300 items', '201–300 of 300 items']]);
  });

  it('can be searched in all directories', async () => {
    const { rows, positions } = await allPages(listKeys, requestFor(many, { find: '/1' }));
    assert.deepEqual([rows.length, rows.at(-1)?.name, positions.at(-1)], [501, 'z/1', '501–501 of 501 items']);
  });

  it('continues a search that runs out of time, and shows only a lower bound', async () => {
    const { rows, positions } = await allPages(listKeys, requestFor(many, { find: '99', scanMs: 0 }));
    assert.deepEqual(
      rows.map(({ name }) => name),
      many.filter((key) => key.includes('99')),
    );
    assert.ok(positions.every((position) => position.includes('at least')));
  });

  it('escapes binary names, and identifies them by their bytes', async () => {
    const { rows } = await listKeys(requestFor(['\0', 'caf\xc3\xa9/x', '\xff\x01/x', '\xff\xff']));
    assert.deepEqual(
      rows.map((row) => `${row.name} ${row.kind === 'key' ? row.keyBase64 : row.count}`),
      ['\\x00 AA==', 'café/ 1', '\\xff\\x01/x /wEveA==', '\\xff\\xff //8='],
    );
  });

  it('pages keys that are too long for one result, one response or a URL', async () => {
    const long = numbered(40, (n) => n + 'x'.repeat(20_000));
    const { rows, cursors } = await allPages(listKeys, requestFor(long, { find: 'x' }, 16));
    assert.deepEqual([rows.length, cursors.length], [40, 3]);
    assert.ok(cursors.every(({ length }) => length < 10));
  });

  it('lists the keys of a directory whose name would not fit in a URL', async () => {
    const { rows } = await listKeys(requestFor([`${'a'.repeat(70_000)}/1`, 'b/1']));
    assert.deepEqual(
      rows.map(({ kind }) => kind),
      ['key', 'directory'],
    );
  });

  it('explains how to get access, and stops when the browser has gone', async () => {
    const request = requestFor(many);
    await assert.rejects(listKeys({ ...request, signal: AbortSignal.abort() }), /canceled/);
    request.store.submit = (_, respond) =>
      respond({ kind: 'refused', code: 'INVALID', reason: AUTH_ERRORS.permissionDenied });
    await assert.rejects(listKeys(request), /None of your roles grants access to .* funkctl role grant/);
  });
});

describe('the list of locks', () => {
  const held = (key: string): Entry => [key, 'holder'];
  const describeLocks = async (...keys: readonly Entry[]): Promise<string[]> =>
    (await listLocks(requestFor(keys))).rows.map(
      ({ kind, name, places, more }) => `${kind} ${name}: ${places.map(({ standing }) => standing).join()} +${more}`,
    );

  it('has all of 150 locks, also behind other keys', async () => {
    const locks = numbered(150, (n) => [held(`s/.lock/${n}/1`), held(`s/.lock/${n}/2`)]).flat();
    const keys = [...numbered(6_000, (n) => `s/-${n}`), ...locks];
    const { rows, positions } = await allPages(listLocks, requestFor(keys));
    assert.deepEqual([rows.length, positions], [150, ['1–100 of 150 items', '101–150 of 150 items']]);
    assert.equal((await listLocks(requestFor(locks, { find: '014' }))).count, 11);
  });

  it('shows the first to arrive as the holder, and counts the waiters that it omits', async () => {
    const waiters = numbered(20, (n) => held(`s/.lock/a%2Fb/${n}`)).reverse();
    assert.deepEqual(await describeLocks(...waiters, held('s/.semaphore/m/1'), held('s/.semaphore/m/2')), [
      `lock a/b: has${',waits'.repeat(7)} +12`,
      'semaphore m: has,perhaps +0',
    ]);
  });

  it('lets readers share a lock, unless they are queued behind a writer', async () => {
    const keys = ['read/1', 'read/2', 'write/3', 'read/4'].map((key) => held(`s/.read-write-lock/c/${key}`));
    assert.deepEqual(await describeLocks(...keys), ['read-write-lock c: has,has,waits,waits +0']);
    assert.deepEqual(await describeLocks(...keys.slice(2)), ['read-write-lock c: has,waits +0']);
  });

  it('shows that a lock and a read-write lock with the same name wait for each other', async () => {
    const keys = ['read-write-lock/c/read/1', 'lock/c/2', 'read-write-lock/c/read/3'].map((key) => held(`s/.${key}`));
    assert.deepEqual(await describeLocks(...keys), ['lock c: waits +0', 'read-write-lock c: has,waits +0']);
  });

  it('lets an etcd client wait for an older lock whose name continues its own', async () => {
    assert.deepEqual(await describeLocks(held('db/users/ff'), held('db/ff')), [
      'etcd db: waits +0',
      'etcd db/users: has +0',
    ]);
  });

  it('has running jobs and the locks of etcd clients, but no other keys with a lease', async () => {
    const others = ['s/.once/a/done', 's/.queue/q/wants/ff', 'deploy/fe'].map(held);
    const jobs = ['s/.once/b/line/1', 's/.schedule/r/running', 'job/ff'].map(held);
    assert.deepEqual(await describeLocks('s/.schedule/r/last', 's/.schedule/idle/last', ...others, ...jobs), [
      'etcd job: has +0',
      'once b: has +0',
      'schedule r: has +0',
    ]);
  });
});

describe('the lists of jobs', () => {
  const next = '2030-01-01T00:00:00.000Z';
  const jobs = numbered<Entry[]>(120, (n) => [`s/.queue/q${n}/items/1`, [`s/.schedule/r${n}/next`, next]]).flat();

  it('have all queues', async () => {
    const request = requestFor([...jobs, ...numbered(500, (n) => `s/.queue/q0000/items/x${n}`)]);
    const { rows, positions } = await allPages((page) => listQueues(page, 0), request);
    assert.deepEqual([rows[0]?.counts.waiting, rows[119]?.name, positions[1]], [501, 'q0119', '101–120 of 120 items']);
  });

  it('have all schedules, with their next run', async () => {
    const { rows } = await allPages(
      (page) => listSchedules(page, 0),
      requestFor([...jobs, ['s/.schedule/z/next', 'never']]),
    );
    assert.deepEqual([rows.length, rows[0]?.nextRunAt, rows[120]?.nextRunAt], [121, Date.parse(next), undefined]);
  });

  it('call a schedule overdue when the health check does, even while its previous run hangs', async () => {
    const request = requestFor([
      ['s/.schedule/r/next', next],
      ['s/.schedule/r/running', 'holder'],
    ]);
    const isOverdueAfter = async (ms: number) =>
      (await listSchedules(request, Date.parse(next) + ms)).rows[0]?.isOverdue;
    assert.deepEqual([await isOverdueAfter(59_000), await isOverdueAfter(60_000)], [false, true]);
  });

  it('do not present the limit on stored failed runs as their number', () => {
    assert.deepEqual([99, 100].map(failedRunsText), ['99', '100 or more']);
  });

  it('have all dead letters, with their ID and error', async () => {
    const letters = [...numbered(120, (n) => n), asideName({ id: '0119', failedAt: 7 })].flatMap((name): Entry[] => [
      `s/.queue/q/failed/${name}`,
      [`s/.queue/q/errors/${name}`, '{"attempts":3,"error":"bounced"}'],
    ]);
    const request = requestFor(letters, { prefix: 's/.queue/q/' });
    assert.deepEqual((await allPages(listDeadLetters, request)).positions[1], '101–121 of 121 items');
    const { rows } = await listDeadLetters({ ...request, find: '119' });
    assert.deepEqual(
      rows.map(({ id, attempts, error }) => `${id} ${attempts} ${error}`),
      ['0119 3 bounced', '0119 3 bounced'],
    );
  });
});
