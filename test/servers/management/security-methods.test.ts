/** Tests the methods of funk.v1.Security that manage users and roles, rotate the CA and finish securing a cluster. */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { OPEN_ACCESS } from '../../../src/api/access/access-control.ts';
import type { CertificateAuthority } from '../../../src/io/tls/certificate-authority.ts';
import { fingerprintOf } from '../../../src/io/tls/token-text.ts';
import { AuditLog } from '../../../src/servers/access/audit-log.ts';
import { FakeNodeHandle, fakeMember, fakeView } from '../../fake-node-handle.ts';
import { TestAuthority } from '../../io/tls/test-authority.ts';
import { Users } from '../access/users.ts';
import { RecordingLogger, serve } from './cluster-of-two.ts';
import { localLeader } from './local-calls.ts';

const ours = new TestAuthority();

describe('users and roles', () => {
  async function cluster(t: TestContext) {
    const users = new Users();
    await users.enforce();
    const { call } = await localLeader(t, { store: users.store });
    return {
      call,
      user: (change: string, user: string, ...roles: string[]) => call('Security/ChangeUser', { change, user, roles }),
      role: (change: string, role: string, allows = '', key = '', isPrefix = false) =>
        call('Security/ChangeRole', { change, role, allows, key: Buffer.from(key, 'latin1'), isPrefix }),
      users,
    };
  }
  const ROOT = { name: 'root', roles: ['root'], hasPassword: false };

  it('are added, granted, revoked and deleted', async (t) => {
    const { call, user, role } = await cluster(t);
    await role('add', 'shop');
    await role('grant', 'shop', 'readWrite', 'shop/', true);
    await role('grant', 'shop', 'read', 'prices');
    await user('add', 'ann', 'shop', 'funknode-read');
    await user('grant', 'ann', 'shop', 'root');
    assert.deepEqual(await call('Security/ListUsers'), {
      users: [{ name: 'ann', roles: ['funknode-read', 'root', 'shop'], hasPassword: false }, ROOT],
      roles: [
        { name: 'funknode-read', keys: [] },
        { name: 'shop', keys: ['read prices', 'read and write shop/*'] },
      ],
    });
    await user('revoke', 'ann', 'root', 'shop');
    await role('revoke', 'shop', '', 'shop/', true);
    await role('delete', 'funknode-read');
    const roles = [{ name: 'shop', keys: ['read prices'] }];
    assert.deepEqual(await call('Security/ListUsers'), { users: [{ ...ROOT, name: 'ann', roles: [] }, ROOT], roles });
    await user('delete', 'ann');
    assert.deepEqual(await call('Security/ListUsers'), { users: [ROOT], roles });
  });

  it('show every kind of key range, and escape bytes that are not text', async (t) => {
    const { call, role, users } = await cluster(t);
    await users.add('ann', 'read \0-\0', 'read a-c', 'write m-\0', 'read é');
    await role('add', 'z');
    await role('grant', 'z', 'read', '\x01\xffa');
    const { roles } = await call<{ roles: { keys: string[] }[] }>('Security/ListUsers');
    assert.deepEqual(
      roles.flatMap(({ keys }) => keys),
      ['read *', 'read a..c', 'read é', 'write m..', 'read \\x01\\xffa'],
    );
  });

  it('are unchanged by an invalid request, whose error gives the reason', async (t) => {
    const { call, user, role } = await cluster(t);
    await role('add', 'r'.repeat(128));
    const before = await call('Security/ListUsers');
    for (const [request, reason] of [
      [() => user('add', ''), /INVALID_ARGUMENT: the user name is required/],
      [() => user('add', 'root'), /FAILED_PRECONDITION: user root already exists/],
      [() => user('add', 'ann', 'shop'), /role shop does not exist: create it first/],
      [() => user('grant', 'root', 'shop'), /role shop does not exist: create it first/],
      [() => user('grant', 'root'), /specify a role to grant/],
      [() => user('revoke', 'root'), /specify a role to revoke/],
      [() => user('revoke', 'root', 'shop'), /user root does not have the role shop/],
      [() => user('delete', 'eve'), /user eve does not exist/],
      [() => user('password', 'eve'), /user eve does not exist/],
      [() => user('delete', 'root'), /root user and its role cannot be removed/],
      [() => user('rename', 'root'), /the user operation must be one of/],
      [() => call('Security/ChangeUser', { change: 'add', user: 'ann', password: 'x' }), /does not accept passwords/],
      [() => role('add', 'r'.repeat(129)), /a role name must not exceed 128 bytes/],
      [() => role('rename', 'shop'), /the role operation must be one of/],
      [() => role('grant', 'shop', 'eat', 'a'), /the key permission must be one of/],
      [() => role('grant', 'shop', 'read'), /specify a key or a prefix/],
      [() => role('grant', 'shop', 'read', 'a'), /role shop does not exist/],
    ] as const)
      await assert.rejects(request, reason);
    assert.deepEqual(await call('Security/ListUsers'), before);
  });

  it('identify themselves, and appear in the audit log', async (t) => {
    const users = new Users();
    users.now = Date.now();
    t.mock.timers.enable({ apis: ['Date'], now: users.now });
    await users.add('ann', '@funknode-operate', 'read a');
    await users.enforce();
    await users.setPassword('ann', 'secret');
    const wall = (): number => users.now - 700;
    const audit = new AuditLog({ file: undefined, logger: new RecordingLogger(), wall, appliedIndex: () => 42 });
    const access = users.node({ isSecured: true, tokenMs: 60_000, audit });
    const { call } = await localLeader(t, { store: users.store, access });
    const token = await access.logIn('ann', 'secret');
    const nobody = { isEnforced: true, user: '', nodeId: '', shown: 'none', endsInMs: 0, plainConnections: '' };
    assert.deepEqual(await call('Security/WhoAmI'), { ...nobody, rights: [], roles: [], keys: [] });
    assert.deepEqual(await call('Security/WhoAmI', {}, token), {
      ...nobody,
      ...{ user: 'ann', shown: 'token', endsInMs: 60_000, rights: ['read', 'operate'] },
      ...{ roles: ['ann read a', 'funknode-operate'], keys: ['read a'] },
    });
    await call('Node/Drain', {}, token);
    await assert.rejects(call('Security/ReadAudit', {}, token), /PERMISSION_DENIED/);
    await users.change({ kind: 'grantRole', user: 'ann', role: 'root' });
    const entry = { ageMs: 700, address: '127.0.0.1:5', user: 'ann', nodeId: '', logIndex: 42 };
    const { entries } = await call<{ entries: { method: string }[] }>('Security/ReadAudit', {}, token);
    assert.deepEqual(entries.slice(0, 2), [
      { ...entry, method: 'funk.v1.Node/Drain', outcome: 'allowed' },
      {
        ...entry,
        method: 'funk.v1.Security/ReadAudit',
        outcome: 'user ann lacks the "admin" permission, which role root grants',
      },
    ]);
    assert.equal((await call<{ entries: unknown[] }>('Security/ReadAudit', { limit: 1 }, token)).entries.length, 1);
  });
});

describe("a caller's credential", () => {
  async function withUsers() {
    const users = new Users();
    await users.add('ann', '@funknode-operate');
    await users.enforce();
    await users.setPassword('ann', 'secret');
    const audit = new AuditLog({
      file: undefined,
      logger: new RecordingLogger(),
      wall: () => 0,
      appliedIndex: () => 0,
    });
    const access = users.node({ audit });
    const recorded = (): string[] => audit.read(100).map(({ user, method }) => `${user} ${method.split('/')[1]}`);
    return { access, recorded, token: await access.logIn('ann', 'secret') };
  }

  it('is checked for each kind of key-value request, and a refusal is recorded under its method', async (t) => {
    const { access, recorded, token } = await withUsers();
    const { call } = await localLeader(t, { access });
    const key = Buffer.from('a');
    const requests = { Range: { key }, Put: { key }, Delete: { key }, Txn: { success: [{ put: { key } }] } };
    for (const [method, request] of Object.entries(requests))
      await assert.rejects(call(`Kv/${method}`, request, token), /PERMISSION_DENIED: user ann may not/);
    assert.deepEqual(recorded(), ['ann Range', 'ann Put', 'ann Delete', 'ann Txn']);
  });

  it('can be a password that an administrator has set', async (t) => {
    const users = new Users();
    const access = users.node();
    t.mock.method(access, 'hash', async (password: string) => `hash of ${password}`);
    const { call } = await localLeader(t, { store: users.store, access });
    for (const [change, password, hash] of [
      ['add', 'one', 'hash of one'],
      ['password', 'two', 'hash of two'],
      ['password', '', ''],
    ]) {
      await call('Security/ChangeUser', { change, user: 'ann', password });
      assert.equal(users.store.auth.users[0]?.passwordHash, hash);
    }
  });

  it('is not called unknown by a secured node that cannot check it', async (t) => {
    const users = new Users();
    users.loseLeader();
    const { call } = await localLeader(t, { access: users.node({ isSecured: true }), identity: ours.node('n1') });
    await assert.rejects(call('Security/WhoAmI', {}, 'a token'), /this node cannot check credentials/);
    const { shown, plainConnections } = await call('Security/WhoAmI');
    assert.deepEqual([shown, plainConnections], ['none', 'refused']);
  });

  it('accompanies a command that is forwarded to the leader', async (t) => {
    const { access, recorded, token } = await withUsers();
    const leader = await serve(new FakeNodeHandle(fakeView({ id: 'n2', leader: 'n2' })), { access });
    t.after(() => leader.server.close());
    const { handle, call } = await localLeader(t);
    handle.change(
      fakeView({
        id: 'n1',
        leader: 'n2',
        members: [{ name: 'n1' }, { name: 'n2', management: leader.server.endpoint }],
      }),
    );
    const permit = { holder: 'ansible', leaseMs: 5_000 };
    await assert.rejects(call('Node/TakeRestartPermit', permit), /UNAUTHENTICATED/);
    assert.deepEqual(await call('Node/TakeRestartPermit', permit, token), {
      leaderId: 'n2',
      holder: 'ansible',
      nodeId: 'n1',
    });
    assert.deepEqual(leader.handle.calls, [{ name: 'takePermit', input: { ...permit, node: 'n1' } }]);
    assert.equal(recorded().at(-1), 'ann TakeRestartPermit');
  });
});

describe('a CA rotation', () => {
  async function secured(t: TestContext) {
    const { store } = new Users();
    const withGossipKeys: boolean[] = [];
    const issuer = {
      authority: ours.authority,
      nextAuthority: undefined as CertificateAuthority | undefined,
      clusterName: 'demo',
      gossipKeys: [],
      isRemoved: (node: string) => node === 'removed',
      prepareCa: async (next: CertificateAuthority, { withGossipKey }: { withGossipKey: boolean }) => {
        issuer.nextAuthority = next;
        withGossipKeys.push(withGossipKey);
        return '';
      },
    };
    const { handle, call } = await localLeader(t, { store, identity: ours.node('n1'), issuer });
    /** Sets the marks that n1 and n2 publish once they have completed a phase. */
    const publish = (...marks: string[]): void => {
      const tagsOf = (at: number): Record<string, string> => (marks[at] ? { 'fn.authority': marks[at] } : {});
      const nodes = ['n1', 'n2', 'removed'].map((name, at) => fakeMember({ name, tags: tagsOf(at) }));
      handle.change({ members: [...nodes, fakeMember({ name: 'n3', status: 'failed' })] });
    };
    publish();
    const rotate = (request: object = {}) =>
      call<{ exchange: string; phase: string }>('Security/ExchangeAuthority', request);
    return { handle, call, issuer, withGossipKeys, publish, rotate };
  }

  it('advances when all running nodes are ready, and drops the old CA and its tokens only on request', async (t) => {
    const { call, issuer, publish, rotate } = await secured(t);
    await call('Security/CreateToken', { nodeRole: 'voter' });
    const first = await rotate();
    const exchange = fingerprintOf(issuer.nextAuthority?.certificate ?? '');
    const state = (phase: string, ...waitingFor: string[]): object => ({ exchange, phase, waitingFor, away: ['n3'] });
    const [trusting, signing] = [`trusting-${exchange.slice(0, 8)}`, `signing-${exchange.slice(0, 8)}`];
    assert.deepEqual(first, state('trusting', 'n1', 'n2'));
    assert.deepEqual(await rotate(), first);
    await assert.rejects(rotate({ exchange: 'other' }), /another CA rotation has started/);
    publish(trusting);
    assert.deepEqual(await rotate({ exchange }), state('trusting', 'n2'));
    const { status } = await call<{ status: Record<string, unknown> }>('Node/GetStatus');
    assert.deepEqual([status['authorityPhase'], status['authorityWaitingFor']], ['trusting', ['n2']]);
    publish(trusting, trusting);
    assert.deepEqual(await rotate({ exchange }), state('signing', 'n1', 'n2'));
    assert.deepEqual(await rotate({ exchange, dropsFormer: true }), state('signing', 'n1', 'n2'));
    publish(signing, signing);
    assert.deepEqual(await rotate({ exchange }), state('signing'));
    assert.equal((await call<{ tokens: unknown[] }>('Security/ListTokens')).tokens.length, 1);
    assert.deepEqual(await rotate({ exchange, dropsFormer: true }), state('ended', 'n1', 'n2'));
    assert.deepEqual(await call('Security/ListTokens'), { tokens: [] });
    publish();
    await call('Security/CreateToken', { nodeRole: 'voter' });
    assert.deepEqual(await rotate({ exchange }), state('ended'));
    assert.deepEqual(await call('Security/ListTokens'), { tokens: [] });
  });

  it('starts over if no running voter has the new key, and keeps the gossip key beside Serf agents', async (t) => {
    const { handle, issuer, withGossipKeys, publish, rotate } = await secured(t);
    const { exchange } = await rotate();
    issuer.nextAuthority = undefined;
    publish('', `trusting-${exchange.slice(0, 8)}`);
    assert.equal((await rotate()).exchange, exchange);
    handle.change({ members: [fakeMember({ name: 'n1' }), fakeMember({ name: 'agent', raft: '' })] });
    assert.notEqual((await rotate()).exchange, exchange);
    assert.deepEqual(withGossipKeys, [true, false]);
  });
});

describe('a cluster without a CA', () => {
  it('explains why it has no certificates, tokens or rotation', async (t) => {
    const { call } = await localLeader(t, { store: new Users().store });
    for (const method of ['IssueCertificate', 'ExchangeAuthority', 'CreateToken', 'ListTokens'])
      await assert.rejects(call(`Security/${method}`), /FAILED_PRECONDITION: this cluster is not secured/);
    await assert.rejects(call('Security/FinishSecuring'), /this node has no certificate/);
  });

  it('finishes securing only for a caller who would not be locked out', async (t) => {
    const users = new Users();
    await users.add('root', '@root');
    await users.setPassword('root', 'secret');
    const access = users.node();
    const finish = t.mock.fn(() => Promise.resolve());
    const { call } = await localLeader(t, { access, securing: { notReady: [], finish } });
    await assert.rejects(call('Security/FinishSecuring'), /you would be locked out/);
    await call('Security/FinishSecuring', {}, await access.logIn('root', 'secret'));
    assert.equal(finish.mock.callCount(), 1);
  });

  it('finishes securing for an administrator whom this node has not heard of yet', async (t) => {
    const rights: string[] = [];
    const access = {
      ...OPEN_ACCESS,
      settle: async () => void rights.push('admin'),
      principalOf: () => ({ rights }) as never,
    };
    const { call } = await localLeader(t, { access, securing: { notReady: [], finish: () => Promise.resolve() } });
    assert.deepEqual(await call('Security/FinishSecuring'), {});
  });
});
