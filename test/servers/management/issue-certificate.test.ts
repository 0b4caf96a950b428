import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { after, before, describe, it } from 'node:test';
import { type Client, type ServiceError, status } from '@grpc/grpc-js';
import type { IssueCertificateRequest } from '../../../src/gen/funk/v1/IssueCertificateRequest.ts';
import type { IssueCertificateResponse__Output } from '../../../src/gen/funk/v1/IssueCertificateResponse.ts';
import { type AccessControl, OPEN_ACCESS } from '../../../src/api/access/access-control.ts';
import { deadlineIn } from '../../../src/io/deadlines.ts';
import { newKeyPair } from '../../../src/io/tls/authority.ts';
import { grpcClient } from '../../../src/io/tls/grpc-client.ts';
import { SecureConnect } from '../../../src/io/tls/secure-connect.ts';
import { newToken } from '../../../src/io/tls/token-text.ts';
import type { AccessToken } from '../../../src/model/auth.ts';
import { loadProtos } from '../../../src/api/management/protos.ts';
import { callUnary } from '../../../src/api/management/unary-call.ts';
import { TestAuthority } from '../../io/tls/test-authority.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import { type ServedNode, serve } from './cluster-of-two.ts';
import { FakeAuthStore } from './fake-auth-store.ts';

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

function issue(request: IssueCertificateRequest): Promise<IssueCertificateResponse__Output> {
  return callUnary(
    client,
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
    await refused({ token, clusterName: 'shoes' }, status.INVALID_ARGUMENT, /--cluster-name shop/);
    await refused({ token, nodeId: 'n1' }, status.FAILED_PRECONDITION, /named n1 is already running/);
    await refused({ token, publicKey: Buffer.from('x') }, status.INVALID_ARGUMENT, /public key/);
    const both = await Promise.allSettled([issue({ token }), issue({ token })]);
    assert.deepEqual(both.map((one) => one.status).sort(), ['fulfilled', 'rejected']);
    await refused({ token }, status.UNAUTHENTICATED, /used, was revoked/);
    const recorded = audit.filter((line) => !line.startsWith('to ')).length;
    assert.ok(audit.includes('to ann') && audit.includes('to n9') && recorded > 5, audit.join('\n'));
  });
});
