/** Tests authentication and authorization with certificates, passwords, and tokens that every node accepts. */
import assert from 'node:assert/strict';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Metadata, type ServerInterceptingCallInterface, type StatusObject } from '@grpc/grpc-js';
import { createAuthInterceptor } from '../../../src/servers/management/method-permissions.ts';
import { until } from '../../support/until.ts';
import { test } from 'node:test';
import { EMPTY_BYTES, utf8 } from '../../../src/base/bytes.ts';
import { decide } from '../../../src/api/access/access-control.ts';
import type { Caller, AccessRequirement } from '../../../src/model/security/access.ts';
import type { NodeId } from '../../../src/model/ids.ts';
import { newToken } from '../../../src/io/tls/token-text.ts';
import type { AccessToken, AuthView } from '../../../src/model/security/auth.ts';
import type { Logger } from '../../../src/model/ports/logger.ts';
import type { NodeKind } from '../../../src/model/node/node-state.ts';
import { TestAuthority } from '../../io/tls/test-authority.ts';
import { AuditLog } from '../../../src/servers/access/audit-log.ts';
import { UserAccess } from '../../../src/servers/access/user-access.ts';
import { bearer, certified, Users } from './users.ts';

const READ: AccessRequirement = { kind: 'readKeys', range: { key: utf8('a'), rangeEnd: EMPTY_BYTES } };
const OPERATE: AccessRequirement = { kind: 'manage', permission: 'operate' };

async function outcome(access: UserAccess, caller: Caller, need: AccessRequirement = READ): Promise<string> {
  return (await decide(access, caller, [need]))?.kind ?? 'allowed';
}

test('permissions are not required until authentication is enabled, which takes effect immediately', async () => {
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

test('an anonymous caller can view a cluster only if it does not use certificates', async () => {
  const users = new Users();
  await users.enforce();
  const look = { kind: 'manage', permission: 'read' } as const;
  assert.equal(await outcome(users.node(), bearer(undefined), look), 'allowed');
  assert.deepEqual(users.node().principalOf(bearer(undefined)).rights, ['read']);
  const secured = users.node({ isSecured: true });
  assert.equal(await outcome(secured, bearer(undefined), look), 'unknown');
  assert.deepEqual(secured.principalOf(bearer(undefined)).rights, []);
});

test('a newly started node denies access to keys until it has loaded the users from a leader', async () => {
  const users = new Users();
  await users.add('ann', 'read a');
  const access = users.node();
  assert.equal(access.isEnforced, true);
  assert.equal(access.refusal(bearer(undefined), READ)?.kind, 'unready');
  assert.equal(access.refusal(bearer(undefined), { kind: 'manage', permission: 'read' }), undefined);
  await access.settle(bearer(undefined));
  assert.equal(access.refusal(bearer(undefined), READ), undefined);
});

test('a restarted node remembers that authentication is enabled, and denies access until it learns otherwise', async () => {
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

test("a secured node that has had no leader since it started accepts only the root user's certificate", async () => {
  const access = new Users().node({ isSecured: true });
  assert.equal(access.refusal(certified('root'), OPERATE), undefined);
  assert.equal(access.principalOf(certified('root')).user, 'root');
  assert.match(access.refusal(certified('ann'), OPERATE)?.reason ?? '', /had no leader since it started/);
  assert.match(access.refusal(bearer(undefined), OPERATE)?.reason ?? '', /requires a certificate/);
});

test('a node that does not follow the store queries other nodes', async () => {
  const users = new Users();
  const access = users.node({ followsStore: false });
  assert.equal(await outcome(access, bearer(undefined)), 'allowed');
  await users.enforce();
  const later = users.node({ followsStore: false });
  assert.equal(await outcome(later, bearer(undefined)), 'unknown');
  assert.equal(await outcome(later, certified('root')), 'allowed');
});

test('an idle node that does not follow the store rejects the first request of a deleted user', async () => {
  const users = new Users();
  await users.add('ann', 'read a');
  await users.enforce();
  const access = users.node({ followsStore: false });
  assert.equal(await outcome(access, certified('ann')), 'allowed');
  await users.change({ kind: 'deleteUser', user: 'ann' });
  users.now += 11_000;
  assert.equal(await outcome(access, certified('ann')), 'unknown');
});

test('a login token is valid on every node until it expires, the password changes or all tokens are revoked', async () => {
  const users = new Users();
  const first = users.node({ tokenMs: 1_000 });
  const second = users.node({ tokenMs: 1_000 });
  await users.add('ann', 'read a');
  await users.enforce();
  await users.setPassword('ann', 'secret');
  assert.equal(await first.logIn('ann', 'wrong'), undefined);
  assert.equal(await first.logIn('nobody', 'secret'), undefined);
  const token = bearer(await first.logIn('ann', 'secret'));
  assert(token.token);
  assert.equal(await outcome(second, token), 'allowed');
  assert.deepEqual([second.userOf(token), second.principalOf(token).endsAt], ['ann', users.now + 1_000]);
  const other = token.token.replace(/.$/, (last) => (last === 'A' ? 'Q' : 'A'));
  for (const text of [other, '', 'a.b.c', `${token.token}.`, token.token.slice(1)])
    assert.equal(await outcome(second, bearer(text)), 'unknown', text);

  const stream = second.forStream(token);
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

test('HTTP Basic credentials are accepted', async () => {
  const users = new Users();
  const access = users.node();
  await users.add('ann', '@funknode-operate');
  await users.enforce();
  await users.setPassword('ann', 'a:b');
  const basic = (login: string): Caller => bearer(`Basic ${Buffer.from(login).toString('base64')}`);
  assert.equal(await outcome(access, basic('ann:a:b'), OPERATE), 'allowed');
  await users.setPassword('root', 'secret');
  assert.equal(await outcome(access, basic('root:secret'), OPERATE), 'allowed');
  assert.equal(access.principalOf(basic('ann:a:b')).shown, 'password');
  assert.equal(await outcome(access, basic('ann:a'), OPERATE), 'unknown');
  await users.setPassword('ann', 'other');
  assert.equal(await outcome(access, basic('ann:a:b'), OPERATE), 'unknown');
});

test('with --client-cert-auth, any certificate has full access only while authentication is known to be off', async () => {
  const users = new Users();
  const access = users.node({ isSecured: true, trustsCertificates: true });
  assert.equal(access.refusal(certified('anyone'), READ)?.kind, 'unverified');
  assert.equal(await outcome(access, certified('anyone')), 'allowed');
  assert.equal(await outcome(access, bearer(undefined)), 'unknown');
  await users.enforce();
  assert.equal(await outcome(access, certified('anyone')), 'unknown');
});

test('a node that is catching up does not return to a state without authentication', async () => {
  const leader = new Users();
  const follower = new Users();
  await leader.enforce();
  const askLocally = follower.store.submit.bind(follower.store);
  follower.store.submit = (request, answered) =>
    request.kind === 'readAuth' ? leader.store.submit(request, answered) : askLocally(request, answered);
  const access = follower.node();
  assert.equal(await outcome(access, bearer(undefined)), 'unknown');
  await follower.add('root');
  assert.equal(await outcome(access, bearer(undefined)), 'unknown');
});

test('a node that is catching up does not bring back a deleted user', async () => {
  const leader = new Users();
  const follower = new Users();
  await leader.enforce();
  await leader.add('ann', 'read a');
  await leader.change({ kind: 'deleteUser', user: 'ann' });
  const submitLocally = follower.store.submit.bind(follower.store);
  follower.store.submit = (request, responded) =>
    request.kind === 'readAuth' ? leader.store.submit(request, responded) : submitLocally(request, responded);
  const access = follower.node({ isSecured: true });
  assert.equal(await outcome(access, certified('ann')), 'unknown');
  await follower.enforce();
  await follower.add('ann', 'read a');
  assert.equal(await outcome(access, certified('ann')), 'unknown');
});

test('a secured node grants nothing on the basis of its own store', async () => {
  const identity = { kind: 'node', domain: '', role: 'voter', nodeId: 'n2' as NodeId } as const;
  const node: Caller = { ...bearer(undefined), identity };
  const needs: AccessRequirement[] = [READ, OPERATE, { kind: 'known' }, { kind: 'manage', permission: 'read' }];
  for (const isEnabled of [false, true])
    for (const followsStore of [false, true]) {
      const users = new Users();
      await users.add('ann', '@root');
      if (isEnabled) await users.enforce();
      users.loseLeader();
      const access = users.node({ isSecured: true, trustsCertificates: true, followsStore });
      for (const need of needs) {
        for (const caller of [
          certified('ann'),
          bearer('token'),
          node,
          { ...certified('root'), isForwarded: true } as const,
        ]) {
          assert.equal(await outcome(access, caller, need), 'unverified');
          assert.deepEqual(access.principalOf(caller).rights, []);
        }
        assert.equal(await outcome(access, certified('root'), need), 'allowed');
        assert.equal(await outcome(access, { ...node, isOwn: true }, need), 'allowed');
      }
      await assert.rejects(access.logIn('ann', 'secret'), { code: 'FUNK_NO_LEADER' });
    }
});

test('a confirmed state outlasts the leader, but does not apply in another cluster', async () => {
  const users = new Users();
  let clusterId = 'empty';
  const access = users.node({ isSecured: true, trustsCertificates: true, clusterId: () => clusterId });
  assert.equal(await outcome(access, certified('anyone')), 'allowed');
  users.loseLeader();
  assert.equal(await outcome(access, certified('anyone')), 'allowed');
  clusterId = 'established';
  assert.equal(await outcome(access, certified('anyone')), 'unverified');
});

test('a node that does not follow the store checks every change against the latest users', async () => {
  const users = new Users();
  await users.add('ann', '@funknode-operate');
  await users.enforce();
  const access = users.node({ followsStore: false, isSecured: true });
  assert.equal(await outcome(access, certified('ann'), OPERATE), 'allowed');
  await users.change({ kind: 'deleteUser', user: 'ann' });
  assert.equal(await outcome(access, certified('ann'), OPERATE), 'unknown');
});

test('a non-member that can no longer read the users allows changes only for root', async () => {
  for (const isEnabled of [false, true]) {
    const users = new Users();
    await users.add('ann', '@root');
    if (isEnabled) await users.enforce();
    const access = users.node({ followsStore: false, isSecured: true, trustsCertificates: true });
    assert.equal(await outcome(access, certified('ann'), OPERATE), 'allowed');
    users.loseLeader();
    assert.equal(await outcome(access, certified('ann'), OPERATE), 'unverified');
    assert.equal(await outcome(access, certified('ann'), { kind: 'known' }), isEnabled ? 'allowed' : 'unverified');
    assert.equal(await outcome(access, certified('ann'), { kind: 'manage', permission: 'read' }), 'allowed');
    assert.equal(await outcome(access, certified('root'), OPERATE), 'allowed');
  }
});

test('a replica that is cut off grants privileged calls only to root, from the first call on', async () => {
  for (const isSecured of [false, true]) {
    const users = new Users();
    await users.add('ann', '@root');
    await users.enforce();
    await users.setPassword('root', 'secret');
    const access = users.node({ isSecured });
    const rootLogin = bearer(await access.logIn('root', 'secret'));
    assert.equal(await outcome(access, certified('ann'), OPERATE), 'allowed');
    const submit = users.store.submit.bind(users.store);
    users.loseLeader();
    users.now += 300;
    assert.equal(await outcome(access, certified('ann'), OPERATE), 'unverified');
    assert.equal(await outcome(access, certified('ann'), { kind: 'manage', permission: 'admin' }), 'unverified');
    assert.equal(await outcome(access, certified('ann'), { kind: 'manage', permission: 'read' }), 'allowed');
    assert.equal(await outcome(access, certified('root'), OPERATE), 'allowed');
    assert.equal(await outcome(access, rootLogin, OPERATE), isSecured ? 'unverified' : 'allowed');
    users.store.submit = submit;
    assert.equal(await outcome(access, certified('ann'), OPERATE), 'allowed');
  }
});

test('a call that holds back its request until the node is cut off is refused', async (t) => {
  const users = new Users();
  await users.add('ann', '@root');
  await users.enforce();
  const intercept = createAuthInterceptor(users.node({ isSecured: false }), () => certified('ann'), assert.ifError);
  const steps: string[] = [];
  type Listener = Parameters<ServerInterceptingCallInterface['start']>[0];
  let network: Listener | undefined;
  const call = {
    start: (listener: Listener) => (network = listener),
    sendStatus: ({ details }: StatusObject) => steps.push(details),
  };
  const method = { path: '/funk.v1.Node/StepDown', requestStream: false };
  intercept(method as never, call as never).start({
    onReceiveMetadata: () => steps.push('authorized'),
    onReceiveMessage: () => undefined,
    onReceiveHalfClose: () => steps.push('executed'),
    onCancel: () => undefined,
  });
  network?.onReceiveMetadata(new Metadata());
  await until(() => steps.length === 1);
  users.loseLeader();
  const real = performance.now.bind(performance);
  t.mock.method(performance, 'now', () => real() + 300);
  network?.onReceiveHalfClose();
  await until(() => steps.length === 2);
  assert.match(steps.join(), /^authorized,.*cannot check credentials/);
});

test("an administrator's call waits for an election, and root's does not", async () => {
  const users = new Users();
  await users.add('ann', '@root');
  await users.enforce();
  const access = users.node({ isSecured: true });
  await access.settle(certified('ann'));
  const submit = users.store.submit.bind(users.store);
  const held: Parameters<typeof submit>[] = [];
  users.store.submit = (...call) => void held.push(call);
  users.now += 300;
  const pending = outcome(access, certified('ann'), OPERATE);
  assert.equal(await outcome(access, certified('root'), OPERATE), 'allowed');
  assert.equal(held.length, 1);
  for (const call of held) submit(...call);
  assert.equal(await pending, 'allowed');
});

test('during an outage, a management call does not wait for a leader', async () => {
  const users = new Users();
  users.store.submit = () => undefined;
  const access = users.node({ isSecured: true });
  access.onRead(undefined);
  assert.equal(await outcome(access, certified('ann'), OPERATE), 'unverified');
});

function nodeCaller(nodeId: string, role: NodeKind): Caller {
  return { ...bearer(undefined), identity: { kind: 'node', domain: '', role, nodeId: nodeId as NodeId } };
}

test("a voter's certificate allows everything, and another node's only reading and the use of its own store", async () => {
  const users = new Users();
  const look = { kind: 'manage', permission: 'read' } as const;
  const allowed = async (caller: Caller, followsStore = true): Promise<unknown[]> => {
    const access = users.node({ isSecured: true, ownId: 'me', followsStore });
    const outcomes: unknown[] = [];
    for (const need of [look, READ, OPERATE]) outcomes.push(await outcome(access, caller, need));
    return [...outcomes, access.principalOf(caller).rights.join()];
  };
  assert.deepEqual(await allowed(nodeCaller('n2', 'voter')), ['allowed', 'allowed', 'allowed', 'read,operate,admin']);
  assert.deepEqual(await allowed(nodeCaller('n2', 'non-voter')), ['allowed', 'forbidden', 'forbidden', 'read']);
  assert.deepEqual(await allowed(nodeCaller('me', 'non-voter')), ['allowed', 'allowed', 'forbidden', 'read']);
  assert.deepEqual(await allowed(nodeCaller('me', 'non-member'), false), ['allowed', 'forbidden', 'forbidden', 'read']);
});

test('an access token identifies its user until it expires, and each refusal gives its reason', async () => {
  const users = new Users();
  await users.add('ann', 'read a');
  await users.enforce();
  const access = users.node({ isSecured: true });
  const { certificate } = new TestAuthority().authority;
  const tokenFor = async (use: AccessToken['use'], isForOneUse = false): Promise<string> => {
    const { text, ...fields } = newToken(certificate);
    await users.change({ kind: 'addToken', token: { ...fields, use, isForOneUse, endsAt: users.now + 1_000 } });
    return text;
  };
  const reason = async (caller: Caller, need: AccessRequirement = READ): Promise<string> =>
    (await decide(access, caller, [need]))?.reason ?? 'allowed';
  const login = { kind: 'login', user: 'ann' } as const;
  const token = await tokenFor(login);
  const revoked = { ...certified('ann'), lostAccess: () => 'the certificate was revoked' };
  const other = { key: utf8('b'), rangeEnd: EMPTY_BYTES };
  for (const [caller, need, expected] of [
    [bearer(token), READ, /^allowed$/],
    [bearer(`Basic ${Buffer.from(`any:${token}`).toString('base64')}`), READ, /^allowed$/],
    [{ ...revoked, token }, READ, /^allowed$/],
    [revoked, READ, /^the certificate was revoked$/],
    [bearer(token), OPERATE, /^user ann lacks the "operate" permission, which role funknode-operate grants$/],
    [bearer(token), { kind: 'readKeys', range: other }, /^user ann may not read these keys$/],
    [bearer(token), { kind: 'writeKeys', range: other }, /^user ann may not write these keys$/],
    [bearer(await tokenFor(login, true)), READ, /^a single-use token works only with "funkctl login"/],
    [bearer(await tokenFor({ kind: 'join', role: 'voter' })), READ, /^this token is for joining nodes/],
    [bearer(newToken(certificate).text), READ, /invalid, expired or revoked$/],
    [certified('eve'), READ, /^the certificate's user eve does not exist/],
    [{ ...bearer(undefined), removed: { node: 'n9' as NodeId, by: '' } }, READ, /n9 was removed/],
    [bearer(undefined), READ, /requires a certificate/],
  ] as const)
    assert.match(await reason(caller, need), expected);
  const withdrawn = access.forStream(bearer(await tokenFor(login)));
  const [id = ''] = users.store.auth.tokens.filter(({ id }) => withdrawn.token?.includes(id)).map(({ id }) => id);
  await users.change({ kind: 'deleteToken', id });
  assert.equal(await outcome(access, withdrawn), 'unknown', 'a stream ends when its token is revoked');
  const stream = access.forStream(bearer(token));
  users.now += 1_000;
  assert.deepEqual(
    [
      await outcome(access, bearer(token)),
      await outcome(access, stream),
      await outcome(access, access.forStream(bearer(token))),
    ],
    ['unknown', 'allowed', 'unknown'],
  );
  await users.change({ kind: 'deleteUser', user: 'ann' });
  await users.add('ann', 'read a');
  assert.equal(await outcome(access, stream), 'unknown', 'a new user with the same name does not inherit the stream');
});

test('a node signs logins with one key for a day, and leaves them to the leader if it is told to', async () => {
  const users = new Users();
  await users.enforce();
  await users.setPassword('root', 'secret');
  const access = users.node();
  const keys = [];
  for (const laterMs of [0, 86_400_000, 1]) {
    users.now += laterMs;
    await Promise.all([access.logIn('root', 'secret'), access.logIn('root', 'secret')]);
    keys.push(users.store.auth.loginKeys.length);
  }
  assert.deepEqual(keys, [1, 1, 2]);
  await assert.rejects(users.node({ signsLogins: false }).logIn('root', 'secret'), { name: 'NotLeaderError' });
});

test('a node that cannot read the users says why, and reads them again when it has a leader', async () => {
  const users = new Users();
  await users.enforce();
  const submit = users.store.submit.bind(users.store);
  const refuse = (code: 'NOT_A_MEMBER' | 'NO_LEADER'): void => {
    users.store.submit = (_request, responded) =>
      queueMicrotask(() => responded({ kind: 'refused', code, reason: 'it was removed' }));
  };
  const access = users.node({ isSecured: true, followsStore: false });
  for (const [code, cause] of [
    ['NOT_A_MEMBER', /because it was removed:/],
    ['NO_LEADER', /because it cannot reach a leader/],
  ] as const) {
    refuse(code);
    assert.match((await decide(access, certified('ann'), [READ]))?.reason ?? '', cause);
  }
  assert.equal(await outcome(users.node(), certified('root')), 'allowed');
  assert.equal(await outcome(users.node(), certified('ann')), 'unverified');
  let reads = 0;
  users.store.submit = (request, responded) => {
    reads += 1;
    submit(request, responded);
  };
  for (let i = 0; i < 2; i++) {
    access.onLeaderKnown();
    await nextTurn();
  }
  assert.equal(reads, 1);
});

test('open streams are notified when the users change or the node is secured, and not otherwise', async () => {
  const users = new Users();
  const confirmed: number[] = [];
  const options = { store: users.store, followsStore: true, isSecured: false, wall: () => users.now };
  const settings = { ...options, onConfirmed: ({ users: all }: AuthView) => void confirmed.push(all.length) };
  const access = new UserAccess(settings);
  await access.settle(bearer(undefined));
  let notified = 0;
  const stop = access.onChange(() => void notified++);
  await access.settle(bearer(undefined));
  assert.equal(notified, 0);
  await users.add('ann');
  assert.deepEqual([notified, access.isEnforced], [1, false]);
  settings.isSecured = true;
  access.recheck();
  assert.deepEqual([notified, access.isEnforced], [2, true]);
  stop();
  await users.add('bob');
  await access.settle(bearer(undefined));
  assert.deepEqual([notified, confirmed], [2, [0, 0, 2]]);
});

test('the audit log names the user or the node behind a call', async () => {
  const users = new Users();
  await users.enforce();
  const logger: Logger = { log: () => undefined, child: () => logger };
  const audit = new AuditLog({ file: undefined, logger, wall: () => 0, appliedIndex: () => 0 });
  const access = users.node({ isSecured: true, audit });
  await access.settle(bearer(undefined));
  for (const caller of [certified('root'), nodeCaller('n2', 'voter')]) access.record(caller, 'S/M', undefined);
  assert.deepEqual(
    access.audit(5).map(({ user, node }) => [user, node]),
    [
      ['root', undefined],
      [undefined, 'n2'],
    ],
  );
  assert.deepEqual([users.node().audit(5), access.userOf(nodeCaller('n2', 'voter'))], [[], undefined]);
});

test('how old the users may be depends on the request, and on whether the node replicates them', async (t) => {
  t.mock.method(performance, 'now', () => 1_000);
  const needs = { look: { kind: 'manage', permission: 'read' }, keys: READ, operate: OPERATE } as const;
  const outdated = async (
    followsStore: boolean,
    ageMs: number,
    { isCutOff = false, isSecured = true } = {},
  ): Promise<string> => {
    const users = new Users();
    const access = users.node({ followsStore, isSecured });
    await access.settle(certified('ann'));
    if (isCutOff) access.onRead(undefined);
    users.now += ageMs;
    return Object.entries(needs)
      .flatMap(([name, need]) => (access.isOutdated(certified('ann'), need) ? name : []))
      .join();
  };
  assert.deepEqual(
    [await outdated(true, 250), await outdated(true, 251), await outdated(true, 60_000)],
    ['', 'operate', 'operate'],
  );
  assert.deepEqual([await outdated(false, 2_000), await outdated(false, 2_001)], ['operate', 'keys,operate']);
  assert.deepEqual(
    [await outdated(false, 10_000), await outdated(false, 10_001)],
    ['keys,operate', 'look,keys,operate'],
  );
  assert.equal(await outdated(false, 10_000, { isCutOff: true }), '');
  assert.equal(await outdated(false, 60_000, { isSecured: false }), '');
});

test('a non-member of an open cluster allows changes for 2 s after a read, even if its clock is set back', async (t) => {
  let now = 1_000;
  t.mock.method(performance, 'now', () => now);
  const users = new Users();
  const access = users.node({ followsStore: false });
  await access.settle(bearer(undefined));
  users.now -= 60_000;
  now += 1_999;
  assert.deepEqual([access.isEnforced, access.refusal(bearer(undefined), READ)], [true, undefined]);
  now += 1;
  assert.equal(access.refusal(bearer(undefined), READ)?.kind, 'unready');
  await nextTurn();
  assert.equal(access.refusal(bearer(undefined), READ), undefined);
  access.onRead(undefined);
  assert.equal(access.refusal(bearer(undefined), READ)?.kind, 'unready');
});
