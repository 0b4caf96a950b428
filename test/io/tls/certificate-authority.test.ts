import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { describe, it } from 'node:test';
import { connect, createServer, type TLSSocket } from 'node:tls';
import { BadCertificateRequestError, issueCertificate, newKeyPair } from '../../../src/io/tls/certificate-authority.ts';
import type { TlsMaterial } from '../../../src/io/tls/tls-identity.ts';
import { identityUri } from '../../../src/model/security/identity.ts';
import type { NodeId } from '../../../src/model/ids.ts';
import { TestAuthority } from './test-authority.ts';

const ours = new TestAuthority();

/** Performs a TLS handshake, and returns the URI that the server sees in the client's certificate, or the error. */
async function handshake(server: TlsMaterial, client: TlsMaterial): Promise<string> {
  const listening = createServer({
    cert: server.certificate,
    key: server.key,
    ca: [...server.authorities],
    requestCert: true,
    rejectUnauthorized: false,
    minVersion: 'TLSv1.3',
  }).listen(0, '127.0.0.1');
  await once(listening, 'listening');
  const accepted = once(listening, 'secureConnection') as Promise<[TLSSocket]>;
  const { port } = listening.address() as AddressInfo;
  const socket = connect({
    port,
    host: '127.0.0.1',
    cert: client.certificate,
    key: client.key,
    ca: [...client.authorities],
  });
  try {
    await once(socket, 'secureConnect');
    const [peer] = await accepted;
    return peer.authorized ? String(peer.getPeerX509Certificate()?.subjectAltName) : String(peer.authorizationError);
  } finally {
    socket.destroy();
    listening.close();
  }
}

describe('cluster certificates', () => {
  it('are accepted by TLS, and identify their owner', async () => {
    const server = ours.node('n1').material;
    assert.equal(await handshake(server, ours.user('root').material), `URI:spiffe://${ours.domain}/user/root`);
    const seen = await handshake(server, ours.node('n2', 'non-voter').material);
    assert.ok(seen.startsWith(`URI:spiffe://${ours.domain}/node/non-voter/n2, DNS:localhost, IP Address:127.0.0.1`));
  });

  it('are rejected if they are from another CA or have expired', async () => {
    const server = ours.node('n1').material;
    assert.match(
      await handshake(server, {
        ...new TestAuthority(ours.domain).user('root').material,
        authorities: server.authorities,
      }),
      /UNABLE|SELF_SIGNED/,
    );
    assert.equal(await handshake(server, ours.user('root', { lifetimeMs: -1_000 }).material), 'CERT_HAS_EXPIRED');
    await assert.rejects(handshake(new TestAuthority().node('n1').material, ours.user('root').material), /certificate/);
  });

  it('are backdated by one day and valid for 90 days or the requested time, including dates from 2050 on', () => {
    const now = Date.UTC(2049, 11, 1);
    const certificate = new X509Certificate(ours.node('n1', 'voter', { now }).material.certificate);
    assert.equal(Date.parse(certificate.validFrom), Date.UTC(2049, 10, 30));
    assert.equal(Date.parse(certificate.validTo), Date.UTC(2050, 2, 1));
  });

  it('list the hosts at which clients reach the node', () => {
    const hosts = ['10.0.0.1', 'fd00::1', 'node-1.example.com'];
    const certificate = new X509Certificate(ours.node('n1', 'voter', { hosts }).material.certificate);
    assert.ok(certificate.checkIP('10.0.0.1') && certificate.checkIP('fd00::1') && certificate.checkIP('127.0.0.1'));
    assert.ok(certificate.checkHost('node-1.example.com') && certificate.checkHost('other') === undefined);
  });

  it('are not issued for an invalid key or host', () => {
    const identity = { kind: 'node', domain: ours.domain, role: 'voter', nodeId: 'n1' as NodeId } as const;
    const request = { identity, publicKey: newKeyPair().publicKey, now: Date.now() };
    const refused = (change: object, text: RegExp): void =>
      assert.throws(
        () => issueCertificate(ours.authority, { ...request, ...change }),
        (error) => error instanceof BadCertificateRequestError && text.test(error.message),
      );
    refused({ publicKey: Uint8Array.of(1, 2) }, /key cannot be read/);
    refused({ hosts: ['a b'] }, /"a b" is neither/);
    refused({ hosts: Array.from({ length: 65 }, (_, i) => `h${i}`) }, /at most 64/);
    assert.match(identityUri(identity), /^spiffe:/);
  });
});
