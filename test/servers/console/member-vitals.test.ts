/** Tests how often vitals are requested from members. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { type FetchStatus, MemberVitals } from '../../../src/servers/console/member-vitals.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';

const VITALS = { version: '1.2.3', loopDelayMs: 2 };
const NAMES = Array.from({ length: 3_000 }, (_, at) => `n${at}`);
const tags = { 'fn.reads': '1' };
const view = fakeView({
  id: 'n0',
  leader: 'n0',
  members: [...NAMES.map((name) => ({ name, tags })), { name: 'old' }, { name: 'dead', status: 'failed', tags }],
});
const noStatus: FetchStatus = () => Promise.resolve(undefined);

function open(answer: unknown): { handle: FakeNodeHandle; vitals: MemberVitals; asked: string[] } {
  const handle = new FakeNodeHandle(view);
  const asked: string[] = [];
  const vitals = new MemberVitals({
    handle,
    read: ({ name }) => {
      asked.push(name);
      return Promise.resolve(answer);
    },
  });
  return { handle, vitals, asked };
}

describe('member vitals', () => {
  it('are requested once for all pages, and never from dead, outdated or unknown members', async () => {
    const { handle, vitals, asked } = open(VITALS);
    const pages = await Promise.all([1, 2].map(() => vitals.collect(['n1', 'old', 'dead', 'stranger'], noStatus)));
    for (const { members } of pages)
      assert.deepEqual(Object.fromEntries(members), { n1: VITALS, old: null, dead: null });
    handle.monotonicMs += 5_000;
    await vitals.collect(['n1'], noStatus);
    assert.deepEqual(asked, ['n1', 'n1']);
  });

  it('are limited to two requests per second, however many members are listed', async () => {
    const { handle, vitals, asked } = open(VITALS);
    for (let at = 0; at < NAMES.length; at += 60) await vitals.collect(NAMES.slice(at), noStatus);
    assert.equal(asked.length, 256);
    handle.monotonicMs += 10_000;
    assert.equal((await vitals.collect(NAMES.slice(1_000), noStatus)).members.length, 20);
  });

  it('are read from the management port if the HTTP port returns nothing usable', async () => {
    for (const answer of [undefined, null, 'text', { version: {} }]) {
      const { vitals } = open(answer);
      const { members } = await vitals.collect(['n1'], () =>
        Promise.resolve({ ...VITALS, holdsLease: true, certificateEndsInMs: 0 }),
      );
      assert.deepEqual(members, [['n1', { ...VITALS, holdsLease: true }]]);
      assert.deepEqual((await vitals.collect(['n2'], noStatus)).members, [['n2', null]]);
    }
  });
});
