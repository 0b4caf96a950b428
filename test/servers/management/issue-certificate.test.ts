import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { after, before, describe, it } from 'node:test';
import { type Client, type ServiceError, status } from '@grpc/grpc-js';
import type { IssueCertificateRequest } from '../../../src/gen/funk/v1/IssueCertificateRequest.ts';
import type { IssueCertificateResponse__Output } from '../../../src/gen/funk/v1/IssueCertificateResponse.ts';
import { type AccessControl, OPEN_ACCESS } from '../../../src/api/access/access-control.ts';
import { deadlineIn } from '../../../src/io/deadlines.ts';
import { newKeyPair } from '../../../src/io/tls/certificate-authority.ts';
import { grpcClient } from '../../../src/io/tls/grpc-client.ts';
import { SecureConnect } from '../../../src/io/tls/secure-connect.ts';
import { newToken } from '../../../src/io/tls/token-text.ts';
import type { AccessToken } from '../../../src/model/security/auth.ts';
import { loadProtos } from '../../../src/api/management/protos.ts';
import { callUnary } from '../../../src/api/management/unary-call.ts';
import { TestAuthority } from '../../io/tls/test-authority.ts';
import { FakeNodeHandle, fakeMember, fakeView } from '../../fake-node-handle.ts';
import { type ServedNode, serve } from './cluster-of-two.ts';
import { FakeAuthStore } from './fake-auth-store.ts';
import { localLeader } from './local-calls.ts';

const { IssueCertificate } = loadProtos().security;
const ours = new TestAuthority();
const { authority } = ours;
const store = new FakeAuthStore();
const { publicKey } = newKeyPair();
const GOSSIP_KEY = new Uint8Array(32).fill(7);
const audit: string[] = [];
let served: ServedNode;
let client: Client;

function tokenFor(use: AccessToken['use'], { isForOneUse = false, endsAt = Date.now() + 60_000 } = {}): string {
  const { text, ...made } = newToken(authority.certificate);
  store.change({ kind: 'addToken', token: { ...made, use, endsAt, isForOneUse } });
  return text;
}

function issue(request: IssueCertificateRequest, from: Client = client): Promise<IssueCertificateResponse__Output> {
  return callUnary(
    from,
    IssueCertificate,
    { publicKey: Buffer.from(publicKey), nodeId: 'n9', ...request },
    { deadline: deadlineIn(5_000), signal: undefined, errorOf: (error) => error },
  );
}

async function refused(request: IssueCertificateRequest, code: status, text: RegExp): Promise<void> {
  await assert.rejects(issue(request), (error: ServiceError) => {
    assert.match(error.details, text);
    return error.code === code;
  });
}

before(async () => {
  const handle = new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1', members: [{ name: 'n1' }] }));
  const issuer = {
    authority,
    clusterName: 'shop',
    gossipKeys: [GOSSIP_KEY],
    isRemoved: (node: string) => node === 'n8',
  };
  const access: AccessControl = {
    ...OPEN_ACCESS,
    record: ({ identity }, _method, refusal) => {
      const who = identity?.kind === 'node' ? identity.nodeId : identity?.user;
      audit.push(refusal === undefined ? `to ${who}` : refusal.reason);
    },
  };
  served = await serve(handle, { store, identity: ours.node('n1'), issuer, access });
  // A client that has only a token does not present a certificate.
  const material = { authorities: [authority.certificate], domain: ours.domain };
  client = grpcClient(new SecureConnect({ plain: 'refused', material }), served.address, {});
});
after(async () => {
  client.close();
  await served.server.close();
});

describe('IssueCertificate', () => {
  it("issues a certificate for the token's role, and gives the CA key only to voters", async () => {
    const voter = await issue({ token: tokenFor({ kind: 'join', role: 'voter' }), hosts: ['10.0.0.9'] });
    const certificate = new X509Certificate(voter.certificate);
    assert.match(certificate.subjectAltName ?? '', new RegExp(`^URI:spiffe://${ours.domain}/node/voter/n9/\\d+,`));
    assert.ok(
      certificate.checkIP('10.0.0.9') && certificate.verify(new X509Certificate(authority.certificate).publicKey),
    );
    assert.deepEqual([voter.authorityKey, voter.clusterName], [authority.key, 'shop']);
    assert.deepEqual(
      voter.gossipKeys.map((key) => new Uint8Array(key)),
      [GOSSIP_KEY],
    );
    const follower = await issue({ token: tokenFor({ kind: 'join', role: 'non-voter' }) });
    assert.deepEqual([follower.authorityKey, follower.gossipKeys.length], ['', 1]);
    const lesser = await issue({ token: tokenFor({ kind: 'join', role: 'voter' }), nodeRole: 'non-voter' });
    assert.match(new X509Certificate(lesser.certificate).subjectAltName ?? '', /\/node\/non-voter\/n9\/\d+,/);
    assert.equal(lesser.authorityKey, '');
    store.change({ kind: 'addUser', user: 'ann', passwordHash: '' });
    const person = await issue({ token: tokenFor({ kind: 'login', user: 'ann' }), nodeId: '' });
    assert.equal(
      new X509Certificate(person.certificate).subjectAltName,
      `URI:spiffe://${ours.domain}/user/ann/${store.auth.users[0]?.since}`,
    );
    assert.deepEqual([person.authorityKey, person.gossipKeys], ['', []]);
  });

  it('renews the certificate of a connection, unless its node was removed from the cluster', async () => {
    const renewed = async (nodeId: string): Promise<string> => {
      const node = grpcClient(new SecureConnect(ours.node(nodeId, 'non-voter')), served.address, {});
      const request = { token: '', nodeId, publicKey: Buffer.from(publicKey) };
      const terms = { deadline: deadlineIn(5_000), signal: undefined, errorOf: (error: ServiceError) => error };
      const { certificate } = await callUnary(node, IssueCertificate, request, terms).finally(() => node.close());
      return new X509Certificate(certificate).subjectAltName ?? '';
    };
    assert.match(await renewed('n7'), /\/node\/non-voter\/n7,/);
    await assert.rejects(renewed('n8'), /n8 was removed from the cluster/);
  });

  it("renews a user's certificate only while that user exists", async () => {
    store.change({ kind: 'addUser', user: 'bob', passwordHash: '' });
    const since = store.auth.users.find(({ name }) => name === 'bob')?.since ?? 0;
    const material = ours.material({ kind: 'user', domain: ours.domain, user: 'bob', since });
    const bob = grpcClient(new SecureConnect({ plain: 'refused', material }), served.address, {});
    try {
      const { certificate } = await issue({}, bob);
      assert.equal(new X509Certificate(certificate).subjectAltName, `URI:spiffe://${ours.domain}/user/bob/${since}`);
      store.change({ kind: 'deleteUser', user: 'bob' });
      await assert.rejects(issue({}, bob), /user bob no longer exists/);
    } finally {
      bob.close();
    }
  });

  it('refuses a node that could not join with the certificate', async () => {
    const token = tokenFor({ kind: 'join', role: 'voter' });
    const { INVALID_ARGUMENT, FAILED_PRECONDITION } = status;
    const { members, clusterId } = served.handle.view();
    const others = [{ ...fakeMember({ name: 'n8' }), isRemoved: true }, fakeMember({ name: 'n9', status: 'failed' })];
    served.handle.change({ members: [...members, ...others] });
    await refused({ token, nodeId: 'a b' }, INVALID_ARGUMENT, /a node id must consist of/);
    await refused({ token, nodeRole: 'king' }, INVALID_ARGUMENT, /role must be voter, non-voter or non-member/);
    await refused({ token, nodeId: 'n8' }, FAILED_PRECONDITION, /the removed node n8 is still running/);
    await refused({ token, clusterId: 'B'.repeat(22) }, INVALID_ARGUMENT, /data belongs to another cluster/);
    assert.equal((await issue({ token, clusterId: clusterId ?? '', clusterName: 'shop' })).clusterName, 'shop');
  });

  it('uses the configured lifetime, and gives the next CA only to voters', async (t) => {
    const nextAuthority = ours.next().authority;
    const issuer = {
      authority,
      nextAuthority,
      lifetimeMs: 3_600_000,
      clusterName: 'shop',
      gossipKeys: [],
      isRemoved: () => false,
    };
    const { call } = await localLeader(t, { store, identity: ours.node('n1'), issuer });
    t.mock.timers.enable({ apis: ['Date'], now: 1_000 * Math.ceil(Date.now() / 1_000) });
    for (const role of ['voter', 'non-voter'] as const) {
      const request = { token: tokenFor({ kind: 'join', role }), nodeId: 'n9', publicKey: Buffer.from(publicKey) };
      const issued = await call<IssueCertificateResponse__Output>('Security/IssueCertificate', request);
      assert.equal(Date.parse(new X509Certificate(issued.certificate).validTo) - Date.now(), 3_600_000);
      assert.equal(issued.nextAuthority.includes(nextAuthority.key), role === 'voter');
    }
  });

  it('is left to the leader by a node without the CA key, and to the operator with their own CA', async (t) => {
    const issuer = { authority: undefined, clusterName: 'shop', gossipKeys: [], isRemoved: () => false };
    const identity = ours.node('n2', 'non-voter');
    const { handle, call } = await localLeader(t, { store, identity, issuer });
    await assert.rejects(call('Security/ExchangeAuthority'), /the leader does not have the CA key/);
    handle.change(fakeView({ id: 'n2', leader: 'n1', members: [{ name: 'n1', management: served.server.endpoint }] }));
    const request = {
      token: tokenFor({ kind: 'join', role: 'voter' }),
      nodeId: 'n9',
      publicKey: Buffer.from(publicKey),
    };
    assert.equal((await call('Security/IssueCertificate', request))['authorityKey'], authority.key);
    await assert.rejects(call('Security/IssueCertificate'), /only voters can process certificate renewals/);
    identity.replace({ ...identity.material, domain: undefined });
    for (const method of ['IssueCertificate', 'ExchangeAuthority'])
      await assert.rejects(call(`Security/${method}`), /FAILED_PRECONDITION: .* signed by your own CA/);
  });

  it('reports why a token is invalid', async () => {
    const join = { kind: 'join', role: 'voter' } as const;
    const { UNAUTHENTICATED } = status;
    await refused({ token: 'hunter2' }, UNAUTHENTICATED, /is not a token/);
    await refused(
      { token: newToken(authority.certificate).text },
      UNAUTHENTICATED,
      /used, was revoked, or has expired/,
    );
    await refused({ token: tokenFor(join, { endsAt: Date.now() - 1 }) }, UNAUTHENTICATED, /this token has expired/);
    await refused({ token: tokenFor({ kind: 'login', user: 'ann' }) }, UNAUTHENTICATED, /is a user token/);
    await refused({ token: tokenFor(join), nodeId: '' }, UNAUTHENTICATED, /is a node token/);
    const lesser = tokenFor({ kind: 'join', role: 'non-voter' });
    await refused({ token: lesser, nodeRole: 'voter' }, UNAUTHENTICATED, /for a non-voter, but the node is a voter/);
    await refused({ token: '' }, UNAUTHENTICATED, /present the certificate/);
  });

  it('accepts a single-use token once, and does not consume it for a rejected request', async () => {
    const token = tokenFor({ kind: 'join', role: 'voter' }, { isForOneUse: true });
    audit.length = 0;
    await refused({ token, clusterName: 'shoes' }, status.INVALID_ARGUMENT, /--cluster-name shop/);
    await refused({ token, nodeId: 'n1' }, status.FAILED_PRECONDITION, /named n1 is already running/);
    await refused({ token, publicKey: Buffer.from('x') }, status.INVALID_ARGUMENT, /public key/);
    const both = await Promise.allSettled([issue({ token }), issue({ token })]);
    assert.deepEqual(both.map((one) => one.status).sort(), ['fulfilled', 'rejected']);
    await refused({ token }, status.UNAUTHENTICATED, /used, was revoked/);
    assert.deepEqual(
      audit.map((line) => line.split(/[:;]/)[0]).filter((line) => line?.startsWith('to ')),
      ['to n9'],
    );
    assert.equal(audit.length, 3, 'the two uses of the spent token are audited too');
  });
});
