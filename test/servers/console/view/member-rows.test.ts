/** Tests filtering and sorting of the member list. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { filterMemberRows, toMemberRows, sortMemberRows } from '../../../../src/servers/console/view/member-rows.ts';
import { fakePicture } from './cluster-states.ts';

const rows = toMemberRows(
  fakePicture({
    id: 'n1',
    leader: 'n1',
    members: [
      { name: 'n1', tags: { zone: 'a', 'meta.serviceName': 'api' } },
      { name: 'n2', tags: { zone: 'b 1', rack: '7', 'meta.serviceName': 'api-gateway' } },
      { name: 'web', raft: '', status: 'failed', tags: { zone: 'a' } },
    ],
  }),
);
const named = (text: string): string[] => filterMemberRows(rows, text).map(({ name }) => name);

describe('member rows', () => {
  it('can be filtered by text, column and tag, and by negation', () => {
    assert.deepEqual(named(''), ['n1', 'n2', 'web']);
    assert.deepEqual(named('zone:a'), ['n1', 'web']);
    assert.deepEqual(named('zone:a -status:alive'), ['web']);
    assert.deepEqual(named('rack=7'), ['n2']);
    assert.deepEqual(named('LEADER'), ['n1']);
    assert.deepEqual(named('10.0.0.2:7946'), ['n2']);
    assert.deepEqual(named('nothing'), []);
  });

  it('match the whole of a column, under the name that its heading shows', () => {
    assert.deepEqual(named('state:alive'), ['n1', 'n2']);
    assert.deepEqual(named('role:voter'), ['n1', 'n2']);
    assert.deepEqual(named('service:api'), ['n1']);
    assert.deepEqual(named('service:api*'), ['n1', 'n2']);
    assert.deepEqual(named('zone:"b 1"'), ['n2']);
    assert.deepEqual(named('zone:'), []);
    assert.deepEqual(named('address:10.0.0.2'), ['n2']);
  });

  it('are sorted by the values that members report, with missing values last', () => {
    const known = new Map([
      ['n2', { version: '0.10.0', loopDelayMs: 1 }],
      ['web', { version: '0.9.0', loopDelayMs: 1 }],
    ]);
    const orders = [false, true].map((isDown) =>
      sortMemberRows(rows, { column: 'version', isDown }, known)
        .map(({ name }) => name)
        .join(),
    );
    assert.deepEqual(orders, ['web,n2,n1', 'n2,web,n1']);
  });

  it('are sorted by a column, with ties broken by name', () => {
    assert.deepEqual(
      sortMemberRows(rows, { column: 'shards', isDown: true }).map(({ name, shards }) => [name, shards]),
      [
        ['n2', 50],
        ['n1', 50],
        ['web', 0],
      ],
    );
  });
});
