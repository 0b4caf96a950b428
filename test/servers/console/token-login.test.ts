/** Logging in to the console with a token, against the real access control. */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import type { LocalCall } from '../../../src/api/local-calls.ts';
import { hashOfSecret, formatToken } from '../../../src/io/tls/token-text.ts';
import type { AccessToken } from '../../../src/model/security/auth.ts';
import { AuditLog } from '../../../src/servers/access/audit-log.ts';
import type { UserAccess, UserAccessOptions } from '../../../src/servers/access/user-access.ts';
import { Console } from '../../../src/servers/console/console.ts';
import type { PageCaller } from '../../../src/servers/console/view/messages.ts';
import { PageFiles } from '../../../src/servers/console/page-files.ts';
import { createHttpServer } from '../../../src/servers/metrics/http-server.ts';
import { failTest } from '../../fake-failures.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import { Users } from '../access/users.ts';
import { FakeAuthStore } from '../management/fake-auth-store.ts';
import { LineLogger } from '../metrics/sample-node.ts';

const VALID_MS = 60_000;
const ID = 'abcdefgh';
const SECRET = new Uint8Array(16).fill(7);
const TOKEN = formatToken({ fingerprint: 'a'.repeat(26), id: ID, secret: SECRET });

async function usersWithToken(change: Partial<AccessToken> = {}, role = '@funknode-read'): Promise<Users> {
  const users = new Users();
  await users.add('ann', role);
  await users.enforce();
  const token: AccessToken = {
    id: ID,
    secretHash: hashOfSecret(SECRET),
    authority: '',
    use: { kind: 'login', user: 'ann' },
    endsAt: users.now + VALID_MS,
    isForOneUse: false,
    ...change,
  };
  assert.equal((await users.change({ kind: 'addToken', token })).kind, 'done');
  return users;
}

interface Served {
  readonly access: UserAccess;
  readonly handle: FakeNodeHandle;
  readonly calls: readonly LocalCall[];
  get(path: string, login?: string, headers?: Record<string, string>): Promise<Response>;
  call(method: string, login?: string): Promise<Response>;
}

async function serve(t: TestContext, users: Users, options: Partial<UserAccessOptions> = {}): Promise<Served> {
  const logger = new LineLogger();
  const wall = (): number => users.now;
  const audit = new AuditLog({ file: undefined, logger, wall, appliedIndex: () => 0 });
  const access = users.node({ isSecured: true, audit, ...options });
  const handle = new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' }));
  const calls: LocalCall[] = [];
  const console = new Console({
    handle,
    access,
    wall,
    reportFailure: failTest,
    files: new PageFiles(),
    version: '1.2.3',
    storeFor: () => new FakeAuthStore(),
    callManagement: (call) => {
      calls.push(call);
      return Promise.resolve({ kind: 'done', response: {} });
    },
  });
  const endpoint = { host: '127.0.0.1', port: 0 };
  const server = await createHttpServer({
    handle,
    reportFailure: failTest,
    endpoint,
    metrics: undefined,
    logger,
    console,
  });
  t.after(() => server.close());
  const url = `http://127.0.0.1:${server.local.port}`;
  return {
    access,
    handle,
    calls,
    get: (path, login = `:${TOKEN}`, headers = {}) =>
      fetch(url + path, { headers: { accept: 'text/html', authorization: `Basic ${btoa(login)}`, ...headers } }),
    call: (method, login = `:${TOKEN}`) =>
      fetch(`${url}/console/ask`, {
        method: 'POST',
        // The Via header removes the privileges of a loopback client.
        headers: { authorization: `Basic ${btoa(login)}`, 'content-type': 'application/json', via: 'a proxy' },
        body: JSON.stringify({ method, request: {} }),
      }),
  };
}

describe('a token as the password of the console', () => {
  it("grants the permissions of the token's user, whatever user name is entered", async (t) => {
    const { get, call } = await serve(t, await usersWithToken());
    for (const login of [`:${TOKEN}`, `ann:${TOKEN}`, `root:${TOKEN}`, `ann: ${TOKEN} `]) {
      const { user, rights } = (await (await get('/console/caller', login)).json()) as PageCaller;
      assert.deepEqual([user, rights], ['ann', ['read']]);
    }
    assert.equal((await call('funk.v1.Node/Drain')).status, 403);
  });

  it('is passed to the management API as a bearer token', async (t) => {
    const { call, calls } = await serve(t, await usersWithToken());
    assert.equal((await call('funk.v1.Node/GetStatus')).status, 200);
    assert.equal(calls[0]?.caller.sent('authorization'), `Bearer ${TOKEN}`);
  });

  it('does not shadow a stored password that looks like a token', async (t) => {
    const users = await usersWithToken();
    await users.setPassword('ann', TOKEN);
    users.now += VALID_MS;
    const { call, calls } = await serve(t, users);
    assert.equal((await call('funk.v1.Node/GetStatus', `ann:${TOKEN}`)).status, 200);
    assert.match(calls[0]?.caller.sent('authorization') ?? '', /^Basic /);
  });

  it('leaves logins and failed attempts in the audit log, without the secret', async (t) => {
    const { get, access } = await serve(t, await usersWithToken());
    const wrong = formatToken({ fingerprint: 'a'.repeat(26), id: ID, secret: new Uint8Array(16) });
    assert.equal((await get('/')).status, 200);
    for (const login of [`ann:${wrong}`, `${TOKEN}:`]) assert.equal((await get('/', login)).status, 401);
    const records = access.audit(10);
    assert.deepEqual(
      records.map(({ user, outcome }) => [user, outcome === 'allowed']),
      [
        ['ann', true],
        [undefined, false],
        [undefined, false],
      ],
    );
    assert.doesNotMatch(JSON.stringify(records), /fnk1/);
  });

  it('is rejected with a reason, and not used up, if it is a single-use or join token', async (t) => {
    const cases = [
      [{ isForOneUse: true }, /--once/],
      [{ use: { kind: 'join', role: 'voter' } }, /joining nodes/],
    ] as const;
    for (const [change, reason] of cases) {
      const users = await usersWithToken(change);
      const response = await (await serve(t, users)).get('/');
      assert.equal(response.status, 401);
      assert.match(await response.text(), reason);
      assert.equal(users.store.auth.tokens.length, 1);
    }
  });

  it('makes the browser ask again if its user lacks the read permission', async (t) => {
    const { get } = await serve(t, await usersWithToken({}, 'read a'));
    assert.deepEqual([(await get('/')).status, (await get('/console/stream')).status], [401, 403]);
  });

  const endings: Readonly<Record<string, (users: Users) => unknown>> = {
    'it expires': (users) => {
      users.now += VALID_MS;
    },
    'it is revoked': (users) => users.change({ kind: 'deleteToken', id: ID }),
    'its user is deleted': (users) => users.change({ kind: 'deleteUser', user: 'ann' }),
  };
  for (const [cause, end] of Object.entries(endings))
    for (const followsStore of [true, false])
      it(`stops working on a ${followsStore ? 'voter' : 'non-member'} when ${cause}, even in an open page`, async (t) => {
        const users = await usersWithToken();
        const { get } = await serve(t, users, { followsStore });
        const stream = await get('/console/stream');
        assert.equal(stream.status, 200);
        await end(users);
        await stream.text();
        const { status, headers } = await get('/console/stream', undefined, { 'sec-fetch-dest': 'empty' });
        assert.equal(status, 401);
        assert.match(headers.get('www-authenticate') ?? '', /^Bearer /, 'background requests open no login dialog');
      });

  it('gets 503 instead of 401 from a node that has had no leader to load the users from', async (t) => {
    const users = new Users();
    users.loseLeader();
    const { get } = await serve(t, users);
    assert.equal((await get('/console/stream')).status, 503);
  });
});
