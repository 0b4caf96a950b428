/**
 * Tests, over real connections, which management methods and keys each user can access when authentication is enabled.
 */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import type { ServiceDefinition } from '@grpc/grpc-js';
import { utf8 } from '../../../src/base/bytes.ts';
import { type CallRefusedError, connectKv, connectManagement, type ManagementClient } from '../../../src/client.ts';
import { ForbiddenError } from '../../../src/api/access/access-errors.ts';
import { SessionExpiredError } from '../../../src/api/kv/kv-errors.ts';
import type { CertificateIssuer } from '../../../src/io/tls/certificate-issuer.ts';
import type { KvRequest } from '../../../src/model/kv/kv.ts';
import { callKv } from '../../../src/servers/management/guarded-kv.ts';
import { permissionForMethod } from '../../../src/servers/management/method-permissions.ts';
import { loadProtos } from '../../../src/api/management/protos.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import { certified, Users } from '../access/users.ts';
import { serve, type ServedNode } from './cluster-of-two.ts';

/** Returns client options that log in as `user`. Each user's password is the same as the name. */
function as(user: string): {
  readonly credentials: { authorities: string[]; login: { user: string; password: string } };
} {
  return { credentials: { authorities: [], login: { user, password: user } } };
}

function refused(status: string): (error: CallRefusedError) => boolean {
  return (error) => error.status === status;
}

it('allows anonymous callers only WhoAmI and IssueCertificate', () => {
  const services: readonly ServiceDefinition[] = Object.values(loadProtos());
  const paths = services.flatMap((service) => Object.values(service).map(({ path }) => path));
  assert.deepEqual(paths.filter((path) => permissionForMethod(path) === undefined).sort(), [
    '/funk.v1.Security/IssueCertificate',
    '/funk.v1.Security/WhoAmI',
  ]);
  assert.deepEqual(permissionForMethod('/funk.v2.New/Method'), { kind: 'manage', permission: 'admin' });
});

describe('the management API with authentication enabled', () => {
  const users = new Users();
  const access = users.node({ isSecured: true });
  let node: ServedNode;
  const clients: ManagementClient[] = [];
  const client = async (user?: string): Promise<ManagementClient> => {
    const connected = await connectManagement(node.address, user === undefined ? {} : as(user));
    clients.push(connected);
    return connected;
  };

  before(async () => {
    await users.add('ann', 'readWrite shop/-shop0', 'read a');
    await users.add('op', '@funknode-operate');
    await users.enforce();
    for (const user of ['ann', 'op', 'root']) await users.setPassword(user, user);
    node = await serve(new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' })), { access });
  });
  after(async () => {
    for (const one of clients) one.close();
    await node.server.close();
  });

  it("authorizes calls by the user's roles", async () => {
    await assert.rejects((await client()).status(), refused('UNAUTHENTICATED'));
    await assert.rejects((await client('ann')).status(), refused('PERMISSION_DENIED'));
    const operator = await client('op');
    assert.equal((await operator.status()).status.nodeId, 'n1');
    await operator.drain();
    await assert.rejects(operator.removeNode('n2'), refused('PERMISSION_DENIED'));
    await (await client('root')).removeNode('n2');
  });

  it("reports the caller's identity and permissions", async () => {
    const nobody = await (await client()).whoAmI();
    assert.deepEqual([nobody.isEnforced, nobody.user, nobody.shown, nobody.rights], [true, '', 'none', []]);
    const ann = await (await client('ann')).whoAmI();
    assert.deepEqual([ann.user, ann.shown, ann.keys], ['ann', 'password', ['read a', 'read and write shop/*']]);
    assert.deepEqual((await (await client('op')).whoAmI()).rights, ['read', 'operate']);
  });

  it('closes a cluster watch when its user loses permission', async () => {
    await users.add('eve', '@funknode-read');
    await users.setPassword('eve', 'eve');
    const updates = (await client('eve')).watch();
    assert.equal((await updates.next()).done, false);
    await users.change({ kind: 'revokeRole', user: 'eve', role: 'funknode-read' });
    await assert.rejects(async () => {
      for await (const _update of updates);
    }, refused('PERMISSION_DENIED'));
  });

  it('grants access to keys according to permissions', async () => {
    const ann = connectKv(node.address, as('ann'));
    const root = connectKv(node.address, as('root'));
    const stranger = connectKv(node.address);
    try {
      await root.put('secret', '1');
      await ann.put('shop/1', '1');
      assert.equal((await ann.get('shop/1'))?.version, 1);
      await assert.rejects(ann.get('secret'), { reason: 'FUNK_FORBIDDEN' });
      await assert.rejects(ann.put('a', '1'), { reason: 'FUNK_FORBIDDEN' });
      await assert.rejects(ann.range({ prefix: 's' }), { reason: 'FUNK_FORBIDDEN' });
      await assert.rejects(stranger.get('a'), refused('UNAUTHENTICATED'));
    } finally {
      for (const kv of [ann, root, stranger]) await kv.close();
    }
  });

  it('restricts a session to the user who opened it, even after the gossip keys change', async () => {
    const old = new Uint8Array(32).fill(1);
    const fresh = new Uint8Array(32).fill(2);
    const ask = async (user: string, request: KvRequest, gossipKeys = [old]): Promise<number> => {
      const issuer = { gossipKeys } as unknown as CertificateIssuer;
      const { result } = await callKv({ handle: node.handle, access, issuer }, certified(user), request, {});
      return result.kind === 'session' ? result.session : 0;
    };
    const session = await ask('ann', { kind: 'openSession' });
    const put = (seq: number): KvRequest => {
      const mutation = { kind: 'put', key: utf8('shop/2'), value: utf8('2'), prevKv: false } as const;
      return { kind: 'mutate', mutation, session: { session, seq, ackedBelow: 1 } };
    };
    await ask('ann', put(1));
    await ask('ann', put(2), [fresh, old]);
    for (const request of [put(3), { kind: 'closeSession', session } as const])
      await assert.rejects(ask('root', request), SessionExpiredError);
    await ask('ann', { kind: 'closeSession', session });
    await assert.rejects(ask('ann', put(4)), SessionExpiredError);
  });

  it('does not return a cached reply to a user who may not read its contents', async () => {
    const { handle } = node;
    const { result } = await handle.kv({ kind: 'openSession' });
    assert(result.kind === 'session');
    const session = { session: result.session, seq: 1, ackedBelow: 1 };
    const put = (key: string): KvRequest => {
      const mutation = { kind: 'put', key: utf8(key), value: utf8('2'), prevKv: true } as const;
      return { kind: 'mutate', mutation, session };
    };
    await handle.kv({ ...put('secret'), session: undefined } as KvRequest);
    await callKv({ handle, access }, certified('root'), put('secret'), {});
    await assert.rejects(callKv({ handle, access }, certified('ann'), put('shop/1'), {}), ForbiddenError);
  });

  it('reports a write as committed if its user is deleted before the response', async (t) => {
    await users.add('eve', 'readWrite e');
    await users.setPassword('eve', 'eve');
    await using kv = connectKv(node.address, as('eve'));
    await kv.put('e', '1');
    const write = node.handle.sendKv.bind(node.handle);
    t.mock.method(node.handle, 'sendKv', async (request: KvRequest) => {
      const done = await write(request);
      await users.change({ kind: 'deleteUser', user: 'eve' });
      return done;
    });
    await assert.rejects(kv.put('e', '2'), { code: 'FUNK_REPLY_GONE' });
  });
});
