/** Tests tokens by calling the funk.v1.Security handlers on an in-memory store. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { CreateTokenRequest } from '../../../src/gen/funk/v1/CreateTokenRequest.ts';
import type { AuthView } from '../../../src/model/security/auth.ts';
import { readAuth } from '../../../src/api/access/auth-store.ts';
import { RefusedError } from '../../../src/api/handle-errors.ts';
import { fingerprintOf, verifySecret, parseToken } from '../../../src/io/tls/token-text.ts';
import { InvalidRequestError } from '../../../src/api/management/errors.ts';
import { createToken, listTokens, revokeTokens } from '../../../src/servers/management/handlers/tokens.ts';
import type { HandlerContext } from '../../../src/servers/management/rpc.ts';
import type { UnaryCall } from '../../../src/servers/management/unary-call.ts';
import { TestAuthority } from '../../io/tls/test-authority.ts';
import { FakeStoreAccess } from '../etcd-api/fake-store-access.ts';

const HOUR_MS = 3_600_000;
const EMPTY = { nodeRole: '', user: '', roles: [], lastsMs: 0, isForOneUse: false };
const ours = new TestAuthority();

function secured(): { readonly store: FakeStoreAccess; readonly context: HandlerContext } {
  const store = new FakeStoreAccess();
  // The handlers use only these two fields of the context.
  return { store, context: { store, identity: ours.node('n1') } as unknown as HandlerContext };
}

function fakeUnaryCall<Request>(request: Request): UnaryCall<Request> {
  const caller = { address: '', identity: undefined, token: undefined };
  return { request, caller, hops: 0, deadline: 0, signal: new AbortController().signal };
}

function create(context: HandlerContext, request: CreateTokenRequest): ReturnType<typeof createToken> {
  return createToken(context, fakeUnaryCall({ ...EMPTY, ...request } as typeof EMPTY));
}

function userIn({ users }: AuthView, name: string): readonly string[] | undefined {
  return users.find((user) => user.name === name)?.roles;
}

describe('tokens in a secured cluster', () => {
  it('can grant a node role, are valid for a day, and are stored only as a hash', async () => {
    const { store, context } = secured();
    const { token = '', created } = await create(context, { nodeRole: 'voter' });
    const parts = parseToken(token);
    assert.ok(typeof parts !== 'string', String(parts));
    assert.equal(parts.fingerprint, fingerprintOf(ours.authority.certificate));
    assert.deepEqual(created, {
      id: parts.id,
      nodeRole: 'voter',
      user: '',
      endsInMs: 24 * HOUR_MS,
      isForOneUse: false,
    });
    const [kept] = (await readAuth(store)).tokens;
    assert.ok(kept !== undefined && verifySecret(parts.secret, kept.secretHash));
    assert.deepEqual(kept.use, { kind: 'join', role: 'voter' });
    assert.ok(!JSON.stringify(kept).includes(token.slice(-29)));
  });

  it('create their user if necessary, and grant any roles that the user lacks', async () => {
    const { store, context } = secured();
    await create(context, { user: 'ann', roles: ['funknode-operate'], lastsMs: HOUR_MS, isForOneUse: true });
    assert.deepEqual(userIn(await readAuth(store), 'ann'), ['funknode-operate']);
    await create(context, { user: 'ann', roles: ['funknode-operate', 'root'] });
    await create(context, { user: 'ann' });
    assert.deepEqual(userIn(await readAuth(store), 'ann'), ['funknode-operate', 'root']);
    await assert.rejects(
      create(context, { user: 'bob', roles: ['shop'] }),
      /role shop does not exist.*funkctl role add shop/,
    );
    assert.equal(userIn(await readAuth(store), 'bob'), undefined);
  });

  it('are listed until they expire or are revoked', async () => {
    const { store, context } = secured();
    await create(context, { nodeRole: 'voter', lastsMs: 1 });
    await new Promise((resolve) => setTimeout(resolve, 2));
    assert.deepEqual(await listTokens(context, fakeUnaryCall({})), { tokens: [] });
    const { created } = await create(context, { nodeRole: 'non-voter' });
    await create(context, { user: 'ann', roles: ['root'] });
    assert.equal((await readAuth(store)).tokens.length, 2, 'the one that had ended is deleted');
    await revokeTokens(context, fakeUnaryCall({ id: created?.id ?? '' }));
    const { tokens = [] } = await listTokens(context, fakeUnaryCall({}));
    assert.deepEqual(
      tokens.map(({ user }) => user),
      ['ann'],
    );
    await assert.rejects(revokeTokens(context, fakeUnaryCall({ id: 'none' })), /token not found/);
    await revokeTokens(context, fakeUnaryCall({ id: '' }));
    assert.deepEqual((await listTokens(context, fakeUnaryCall({}))).tokens, []);
  });

  it('are not created for an invalid request, and the error gives the reason', async () => {
    const { store, context } = secured();
    const invalid = (request: CreateTokenRequest, text: RegExp): Promise<void> =>
      assert.rejects(create(context, request), (e) => e instanceof InvalidRequestError && text.test(e.message));
    await invalid({}, /either a node role or a user/);
    await invalid({ nodeRole: 'voter', user: 'ann' }, /either a node role or a user/);
    await invalid({ user: 'ann' }, /user ann does not exist yet/);
    await invalid({ nodeRole: 'king' }, /one of voter, non-voter, non-member/);
    await invalid({ nodeRole: 'voter', roles: ['root'] }, /apply to users, not to node tokens/);
    await invalid({ user: 'x'.repeat(129) }, /128 bytes/);
    await invalid({ nodeRole: 'voter', lastsMs: 367 * 24 * HOUR_MS }, /366d/);
    const open = { ...context, identity: undefined };
    await assert.rejects(create(open, { nodeRole: 'voter' }), (e) => e instanceof RefusedError);
    const ownCa = { ...context, identity: { material: { certificate: '' } } } as HandlerContext;
    await assert.rejects(create(ownCa, { nodeRole: 'voter' }), /signed by your own CA/);
    assert.deepEqual((await readAuth(store)).tokens, []);
    await create(context, { user: 'x'.repeat(128), roles: ['root'], lastsMs: 366 * 24 * HOUR_MS });
  });
});
