import assert from 'node:assert/strict';
import { after, describe, it } from 'node:test';
import { CallRefusedError } from '../../src/client/client-errors.ts';
import { certificateByToken, requestRenewedCertificate } from '../../src/client/certificate-request.ts';
import { parseCertificateIdentity } from '../../src/io/tls/identity-directory.ts';
import { NodeNotReachedError, WrongAuthorityError } from '../../src/io/tls/presented-ca.ts';
import type { TlsIdentity } from '../../src/io/tls/tls-identity.ts';
import { newToken } from '../../src/io/tls/token-text.ts';
import type { Endpoint } from '../../src/model/endpoint.ts';
import { FakeNodeHandle, fakeView } from '../fake-node-handle.ts';
import { TestAuthority } from '../io/tls/test-authority.ts';
import type { ManagementServer } from '../../src/servers/management/server.ts';
import { serve } from '../servers/management/cluster-of-two.ts';
import { FakeAuthStore } from '../servers/management/fake-auth-store.ts';

const DAY_MS = 86_400_000;
const SUBJECT = { nodeId: 'n9', hosts: ['10.0.0.9'], clusterName: 'shop' };
const ours = new TestAuthority();
const others = new TestAuthority();
const store = new FakeAuthStore();
const listening: ManagementServer[] = [];

/** Starts a management server with the given identity, and returns its endpoint. */
async function secured(identity: TlsIdentity | undefined): Promise<Endpoint> {
  const issuer = {
    authority: ours.authority,
    clusterName: 'shop',
    gossipKeys: [new Uint8Array(32)],
    isRemoved: () => false,
  };
  const handle = new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' }));
  const { server } = await serve(handle, identity && { store, identity, issuer });
  listening.push(server);
  return server.endpoint;
}

function joinToken(): string {
  const { text, ...made } = newToken(ours.authority.certificate);
  const use = { kind: 'join', role: 'voter' } as const;
  store.change({ kind: 'addToken', token: { ...made, use, endsAt: Date.now() + 60_000, isForOneUse: false } });
  return text;
}

after(async () => {
  for (const server of listening) await server.close();
});

describe('a certificate requested with a token', () => {
  it("is issued by the cluster that matches the token's fingerprint, along with the clock offset", async () => {
    const at = await secured(ours.node('n1'));
    const now = Date.now() - 3_600_000;
    const issued = await certificateByToken(at, joinToken(), SUBJECT, { now });
    assert.deepEqual(issued.authority, ours.authority);
    assert.deepEqual([issued.clusterName, issued.material.domain, issued.gossipKeys.length], ['shop', ours.domain, 1]);
    assert.ok(Math.abs(issued.clockAheadMs - 3_600_000) < 10_000, `${issued.clockAheadMs} ms`);
  });

  it('authenticates its own renewal, and keeps its node ID and role regardless of the requested name', async () => {
    const at = await secured(ours.node('n1'));
    const follower = ours.node('n9', 'non-voter').material;
    const renewed = await requestRenewedCertificate(
      at,
      follower,
      { ...SUBJECT, nodeId: 'n1', nodeRole: 'voter' },
      { now: Date.now() },
    );
    assert.notEqual(renewed.material.key, follower.key);
    const named = parseCertificateIdentity(renewed.material.certificate);
    assert.deepEqual(named, { kind: 'node', domain: ours.domain, role: 'non-voter', nodeId: 'n9' });
    assert.equal(renewed.authority, undefined);
    const foreign = new TestAuthority(ours.domain).node('n9').material;
    const pretended = { ...foreign, authorities: follower.authorities };
    await assert.rejects(
      requestRenewedCertificate(at, pretended, SUBJECT, { now: Date.now() }),
      /present the certificate/,
    );
  });

  it('is refused with the reason that the cluster gave', async () => {
    const at = await secured(ours.node('n1'));
    const asked = certificateByToken(at, newToken(ours.authority.certificate).text, SUBJECT, { now: Date.now() });
    await assert.rejects(asked, (error) => error instanceof CallRefusedError && error.reason === 'FUNK_BAD_TOKEN');
  });

  it('is not requested from another cluster, an impostor, or a node whose certificate is not currently valid', async () => {
    const token = joinToken();
    const ask = async (identity: TlsIdentity | undefined, now = Date.now()): Promise<unknown> =>
      await certificateByToken(await secured(identity), token, SUBJECT, { now });
    await assert.rejects(ask(others.node('n1')), {
      name: WrongAuthorityError.name,
      message: /a different cluster than the token/,
    });
    await assert.rejects(ask(ours.user('root')), { name: WrongAuthorityError.name, message: /is not a cluster node/ });
    await assert.rejects(ask(ours.node('n1'), Date.now() - 2 * DAY_MS), {
      message: /not valid yet according to this machine's clock/,
    });
    const pretender = new TestAuthority(ours.domain).node('n1');
    const [own = ''] = pretender.material.certificate.split(/(?=-----BEGIN)/);
    pretender.replace({ ...pretender.material, certificate: own + ours.authority.certificate });
    await assert.rejects(ask(pretender), WrongAuthorityError);
    await assert.rejects(ask(undefined), { name: NodeNotReachedError.name, message: /is not a secured node/ });
  });

  it('fails with the cause if no node is reachable', async () => {
    const at = await secured(ours.node('n1'));
    await listening.pop()?.close();
    const asked = certificateByToken(at, joinToken(), SUBJECT, { now: Date.now() });
    await assert.rejects(asked, { name: NodeNotReachedError.name, message: /ECONNREFUSED/ });
  });
});
