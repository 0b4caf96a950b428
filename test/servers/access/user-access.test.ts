/** Who may do what: with certificates, passwords, and tokens that any node takes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { EMPTY_BYTES, utf8 } from '../../../src/base/bytes.ts';
import { decide } from '../../../src/api/access/access-control.ts';
import type { Caller, Need } from '../../../src/model/access.ts';
import type { UserAccess } from '../../../src/servers/access/user-access.ts';
import { bearer, certified, Users } from './users.ts';

const READ: Need = { kind: 'readKeys', range: { key: utf8('a'), rangeEnd: EMPTY_BYTES } };
const OPERATE: Need = { kind: 'manage', right: 'operate' };

async function outcome(access: UserAccess, caller: Caller, need: Need = READ): Promise<string> {
  return (await decide(access, caller, [need]))?.kind ?? 'allowed';
}

test('nobody needs rights until users are enforced, and then at once', async () => {
  const users = new Users();
  const access = users.node();
  assert.equal(await outcome(access, bearer(undefined)), 'allowed');
  assert.equal(access.isEnforced, false);
  await users.add('ann', 'read a');
  assert.equal(access.isEnforced, false);
  await users.enforce();
  assert.equal(access.isEnforced, true);
  assert.equal(await outcome(access, bearer(undefined)), 'unknown');
  assert.equal(await outcome(access, certified('ann')), 'allowed');
  assert.equal(await outcome(access, certified('ann'), OPERATE), 'forbidden');
  assert.equal(await outcome(access, certified('nobody')), 'unknown');
  assert.equal(await outcome(access, certified('root'), OPERATE), 'allowed');
  await users.change({ kind: 'disable' });
  assert.equal(access.isEnforced, false);
});

test('who has shown nothing may look at a cluster without certificates, and at no other', async () => {
  const users = new Users();
  await users.enforce();
  const look = { kind: 'manage', right: 'read' } as const;
  assert.equal(await outcome(users.node(), bearer(undefined), look), 'allowed');
  assert.deepEqual(users.node().standingOf(bearer(undefined)).rights, ['read']);
  const secured = users.node({ isSecured: true });
  assert.equal(await outcome(secured, bearer(undefined), look), 'unknown');
  assert.deepEqual(secured.standingOf(bearer(undefined)).rights, []);
});

test('a node that has just started lets nobody at the keys before a leader has told it of users', async () => {
  const users = new Users();
  await users.add('ann', 'read a');
  const access = users.node();
  assert.equal(access.isEnforced, true);
  assert.equal(access.refusal(bearer(undefined), READ)?.kind, 'unready');
  assert.equal(access.refusal(bearer(undefined), { kind: 'manage', right: 'read' }), undefined);
  await access.settle(bearer(undefined));
  assert.equal(access.refusal(bearer(undefined), READ), undefined);
});

test('a node remembers across a restart that users are enforced, and lets nobody in before it hears otherwise', async () => {
  const users = new Users();
  const told: boolean[] = [];
  const remember = (isEnforced: boolean): void => void told.push(isEnforced);
  const before = users.node({ memory: { wasEnforced: false, remember } });
  await before.settle(bearer(undefined));
  await users.enforce();
  assert.deepEqual(told, [true]);
  const restarted = new Users().node({ memory: { wasEnforced: true, remember } });
  assert.equal(restarted.refusal(bearer(undefined), OPERATE)?.kind, 'unknown');
  await restarted.settle(bearer(undefined));
  assert.equal(restarted.refusal(bearer(undefined), OPERATE), undefined);
  assert.deepEqual(told, [true, false]);
});

test('without a leader after its start, a secured node knows the certificate of root alone', async () => {
  const access = new Users().node({ isSecured: true });
  assert.equal(access.refusal(certified('root'), OPERATE), undefined);
  assert.equal(access.standingOf(certified('root')).user, 'root');
  assert.match(access.refusal(certified('ann'), OPERATE)?.reason ?? '', /had no leader since it started/);
  assert.match(access.refusal(bearer(undefined), OPERATE)?.reason ?? '', /requires a certificate/);
});

test('a node that does not follow the store asks others', async () => {
  const users = new Users();
  const access = users.node({ followsStore: false });
  assert.equal(await outcome(access, bearer(undefined)), 'allowed');
  await users.enforce();
  const later = users.node({ followsStore: false });
  assert.equal(await outcome(later, bearer(undefined)), 'unknown');
  assert.equal(await outcome(later, certified('root')), 'allowed');
});

test('a token for a password counts on every node, and ends by time, by another password, and when all are revoked', async () => {
  const users = new Users();
  const [first, second] = [users.node({ tokenMs: 1_000 }), users.node({ tokenMs: 1_000 })];
  await users.add('ann', 'read a');
  await users.enforce();
  await users.setPassword('ann', 'secret');
  assert.equal(await first.logIn('ann', 'wrong'), undefined);
  assert.equal(await first.logIn('nobody', 'secret'), undefined);
  const token = bearer(await first.logIn('ann', 'secret'));
  assert(token.token);
  assert.equal(await outcome(second, token), 'allowed');
  assert.deepEqual([second.userOf(token), second.standingOf(token).endsAt], ['ann', users.now + 1_000]);
  const other = token.token.replace(/.$/, (last) => (last === 'A' ? 'Q' : 'A'));
  for (const text of [other, '', 'a.b.c', `${token.token}.`, token.token.slice(1)])
    assert.equal(await outcome(second, bearer(text)), 'unknown', text);

  const stream = second.lasting(token);
  users.now += 1_000;
  assert.equal(await outcome(second, token), 'unknown');
  assert.equal(await outcome(second, stream), 'allowed', 'a stream outlives the token with which it was opened');
  const next = bearer(await first.logIn('ann', 'secret'));
  assert.equal(await outcome(second, next), 'allowed');
  await users.setPassword('ann', 'secret');
  for (const caller of [next, stream]) assert.equal(await outcome(second, caller), 'unknown');

  const last = bearer(await first.logIn('ann', 'secret'));
  assert.equal(await outcome(second, last), 'allowed');
  await users.change({ kind: 'deleteAllTokens' });
  assert.equal(await outcome(second, last), 'unknown');
  assert.equal(await outcome(second, bearer(await first.logIn('ann', 'secret'))), 'allowed');
});

test('a name and password count as HTTP sends them', async () => {
  const users = new Users();
  const access = users.node();
  await users.add('ann', '@funknode-operate');
  await users.enforce();
  await users.setPassword('ann', 'a:b');
  const basic = (login: string): Caller => bearer(`Basic ${Buffer.from(login).toString('base64')}`);
  assert.equal(await outcome(access, basic('ann:a:b'), OPERATE), 'allowed');
  assert.equal(access.standingOf(basic('ann:a:b')).shown, 'password');
  assert.equal(await outcome(access, basic('ann:a'), OPERATE), 'unknown');
  await users.setPassword('ann', 'other');
  assert.equal(await outcome(access, basic('ann:a:b'), OPERATE), 'unknown');
});
