/** Tests that the actions' descriptions and commands are true in the cases that differ from the usual one. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { it } from 'node:test';
import { performAction } from '../../../../src/servers/console/view/action.ts';
import { actionsFor } from '../../../../src/servers/console/view/actions.ts';
import { deadLetterAction } from '../../../../src/servers/console/view/dead-letter-actions.ts';
import type { HoldStatus } from '../../../../src/servers/console/view/lock-resources.ts';
import { toMemberRows } from '../../../../src/servers/console/view/member-rows.ts';
import { pauseAction, releaseAction } from '../../../../src/servers/console/view/placement-actions.ts';
import { taskAction } from '../../../../src/servers/console/view/task-actions.ts';
import { fakePicture } from './cluster-states.ts';

it('an undrain promises no shards to a node that would not take any', () => {
  for (const [tags, reason] of [
    [{ 'fn.drained': 'no-shards' }, /no shards, because .* --no-shards/],
    [{ 'fn.drained': 'yes', 'fn.app': 'down' }, /no shards, because its application/],
  ] as const) {
    const picture = fakePicture({ id: 'n1', leader: 'n1', members: [{ name: 'n1', tags }] });
    const undrain = actionsFor(toMemberRows(picture)[0] ?? assert.fail(), picture).find(
      ({ name }) => name === 'Undrain',
    );
    assert.match(undrain?.text ?? '', reason);
    assert.equal(undrain?.plan, undefined);
  }
});

it('releasing one of several readers does not promise the lock to a waiter', () => {
  const textOf = (...standings: HoldStatus[]): string => {
    const places = standings.map((standing, token) => ({ key: `k${token}`, keyBase64: '', token, standing, by: '' }));
    return releaseAction('lock x', places[0] ?? assert.fail(), { kind: 'read-write-lock', places }).text;
  };
  assert.match(textOf('has', 'has', 'waits'), /The other readers keep the lock/);
  assert.match(textOf('has', 'waits'), /The next waiter/);
});

it('a second pause does not replace the first', () => {
  const wanted = { holder: 'console', reason: 'switch', time: '15m', forMs: 900_000 };
  assert.match(pauseAction(wanted, []).command, /--holder console /);
  assert.match(pauseAction(wanted, [{ holder: 'console' }, { holder: 'console-2' }]).command, /--holder console-3 /);
});

it('the command that saves a config is readable, and sh passes the same value', {
  skip: process.platform === 'win32',
}, () => {
  const commandOf = (json: string): string => taskAction('Save', 'checks', 'a', { json, revision: 5 }).command;
  assert.equal(
    commandOf('{\n  "url": "https://example.com/a b",\n  "every": 5\n}'),
    `funkctl tasks put --expect-revision 5 checks a '{"url":"https://example.com/a b","every":5}'`,
  );
  for (const value of [
    { a: `it's "$HOME" \`id\` \\ \\\\ \\n \n ! % & | < > ^ \u2019 \u202e \u{1f600}\\` },
    -1,
    '',
    [null],
  ]) {
    const printed = execFileSync('sh', ['-c', `printf '%s\\n' ${commandOf(JSON.stringify(value, null, 2))}`], {
      encoding: 'utf8',
    });
    assert.deepEqual(JSON.parse(printed.trimEnd().split('\n').at(-1) ?? ''), value);
  }
});

it('a partly completed "Retry all" reports how many dead letters it has retried', async () => {
  const keys = ['a', 'b', 'c'].map((id) => btoa(`shop/.queue/q/failed/${id}`));
  let writes = 0;
  const call = async <Response>(method: string, request: { key?: string; limit?: number }): Promise<Response> => {
    if (method.endsWith('Txn') && ++writes === 3) throw new Error('there is no leader');
    const found = request.limit === 0 ? keys.filter((key) => key === request.key) : keys;
    const kvs = found.map((key) => ({ key, value: btoa('{"value":1}'), modRevision: 2 }));
    return { kvs, more: false, succeeded: true } as Response;
  };
  await assert.rejects(performAction(deadLetterAction('retry', { namespace: 'shop', name: 'q' }), call), {
    message: 'there is no leader (at least 2 retried before the error)',
  });
});
