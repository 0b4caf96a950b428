/** Tests how the two ends of a connection authenticate each other. */
import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { describe, it } from 'node:test';
import { connect as connectTls, type SecureVersion } from 'node:tls';
import { parseCertificate } from '../../../src/io/tls/node-certificates.ts';
import { CurrentIdentity } from '../../../src/io/tls/current-identity.ts';
import { SecureAccept } from '../../../src/io/tls/secure-accept.ts';
import { SecureConnect } from '../../../src/io/tls/secure-connect.ts';
import type { ClientMaterial } from '../../../src/io/tls/secure-options.ts';
import { identityIn, nodeProof, peerOf } from '../../../src/io/tls/secure-names.ts';
import type { TlsIdentity } from '../../../src/io/tls/tls-identity.ts';
import type { Identity } from '../../../src/model/security/identity.ts';
import type { NodeId } from '../../../src/model/ids.ts';
import { until } from '../../support/until.ts';
import { SlowWork } from '../pacing/slow-work.ts';
import { TestAuthority } from './test-authority.ts';

const ours = new TestAuthority();
const foreign = new TestAuthority(ours.domain);
const n1 = ours.node('n1');

/** Sends data from `client`, and returns the identity that the server sees or the client's error. */
async function seen(
  server: TlsIdentity,
  client: ClientMaterial | undefined,
  says = 'who am I?',
  onHeard?: () => void,
): Promise<Identity | string | undefined> {
  let refusal = '';
  const listening = createServer((socket) => accept.take(socket)).listen(0, '127.0.0.1');
  using accept = new SecureAccept({
    identity: server,
    protocols: ['test'],
    accept: (socket) =>
      socket.once('data', (bytes) => {
        onHeard?.();
        if (String(bytes) !== 'quiet') socket.end(JSON.stringify([peerOf(socket, server).identity]));
      }),
    onRefused: (_from, reason) => {
      refusal = reason;
    },
  });
  await once(listening, 'listening');
  const { port } = listening.address() as AddressInfo;
  const connect = new SecureConnect(client && { plain: 'refused', material: client });
  const socket: Socket = connect.socket({ host: '127.0.0.1', port }, 'test');
  socket.write(says);
  let answer = '';
  try {
    for await (const bytes of socket) answer += String(bytes);
    return answer === '' ? refusal : (JSON.parse(answer) as [Identity | undefined])[0];
  } catch (error) {
    return (error as Error).message;
  } finally {
    listening.close();
  }
}

describe('a secured port', () => {
  it('identifies the owner of a certificate from its cluster', async () => {
    assert.deepEqual(await seen(n1, ours.user('root').material), { kind: 'user', domain: ours.domain, user: 'root' });
    const n2 = await seen(n1, ours.node('n2', 'non-voter').material);
    assert.deepEqual(n2, { kind: 'node', domain: ours.domain, role: 'non-voter', nodeId: 'n2' });
  });

  it('treats clients with a foreign, expired or missing certificate as anonymous', async () => {
    const { authorities, domain } = ours.user('root').material;
    const pretending = { ...foreign.user('root').material, authorities };
    const ended = ours.user('root', { lifetimeMs: -1_000 }).material;
    for (const client of [{ authorities, domain }, pretending, ended]) assert.equal(await seen(n1, client), null);
  });

  it('closes a connection when the client’s certificate expires', async () => {
    const closed = await seen(n1, ours.user('root', { lifetimeMs: 2_500 }).material, 'quiet');
    assert.equal(closed, '');
  });

  it('closes the connections of a removed node, and of clients whose CA has been dropped', async () => {
    const next = new TestAuthority(ours.domain);
    const believed = [...n1.material.authorities, next.authority.certificate];
    const removed = { node: 'n2' as NodeId, before: 2, by: '' };
    const changes: Readonly<Record<string, (server: CurrentIdentity) => void>> = {
      removed: (server) => server.shutOut([removed]),
      exchanged: (server) => server.replace({ ...server.material, authorities: believed.slice(1) }),
    };
    for (const change of Object.values(changes)) {
      const server = new CurrentIdentity({ ...n1.material, authorities: believed });
      const ended = seen(server, ours.node('n2').material, 'quiet', () => change(server));
      assert.equal(await ended, '');
    }
    const server = new CurrentIdentity(n1.material);
    server.shutOut([removed]);
    assert.equal(await seen(server, ours.node('n2').material), null);
    assert.deepEqual(await seen(server, ours.user('n2').material), { kind: 'user', domain: ours.domain, user: 'n2' });
  });

  it('closes only the connections of a dropped CA at once, and checks the others in several iterations', async () => {
    const next = new TestAuthority(ours.domain);
    const authorities = [...n1.material.authorities, next.authority.certificate];
    const server = new CurrentIdentity({ ...n1.material, authorities });
    const accepted: Socket[] = [];
    using accept = new SecureAccept({ identity: server, protocols: ['test'], accept: (one) => accepted.push(one) });
    const listening = createServer((socket) => accept.take(socket)).listen(0, '127.0.0.1');
    await once(listening, 'listening');
    const endpoint = { host: '127.0.0.1', port: (listening.address() as AddressInfo).port };
    const clients = [ours.user('dropped'), next.user('kept')].flatMap(({ material }) => {
      const connect = new SecureConnect({ plain: 'refused', material: { ...material, authorities } });
      return Array.from({ length: 30 }, () => connect.socket(endpoint, 'test').on('error', () => undefined));
    });
    try {
      await until(() => accepted.length === clients.length);
      const work = new SlowWork();
      const identify = server.identify.bind(server);
      server.identify = (certificate) => {
        work.perform();
        return identify(certificate);
      };
      server.replace({ ...server.material, authorities: authorities.slice(1) });
      assert.equal(accepted.filter(({ destroyed }) => destroyed).length, 30);
      await until(() => work.total === 30);
      assert.ok(work.longestRun < 20, `${work.longestRun} connections were checked together`);
      const left = accepted.filter(({ destroyed }) => !destroyed).map((socket) => peerOf(socket, server).identity);
      assert.deepEqual(left, new Array(30).fill({ kind: 'user', domain: ours.domain, user: 'kept' }));
    } finally {
      for (const socket of [...clients, ...accepted]) socket.destroy();
      listening.close();
    }
  });

  it('does not accept a handshake that started before its CA was dropped', async () => {
    const next = new TestAuthority(ours.domain).authority.certificate;
    const server = new CurrentIdentity({ ...n1.material, authorities: [...n1.material.authorities, next] });
    let accepted = 0;
    using accept = new SecureAccept({ identity: server, protocols: ['test'], accept: () => accepted++ });
    const listening = createServer((socket) => accept.take(socket)).listen(0, '127.0.0.1');
    await once(listening, 'listening');
    const endpoint = { host: '127.0.0.1', port: (listening.address() as AddressInfo).port };
    const client = new SecureConnect(ours.user('root')).socket(endpoint, 'test').on('error', () => undefined);
    // In TLS 1.3, the client is done before the server has seen its certificate.
    await once(client, 'secureConnect');
    server.replace({ ...server.material, authorities: [next] });
    client.resume();
    try {
      await until(() => client.destroyed || accepted > 0);
      assert.equal(accepted, 0);
    } finally {
      client.destroy();
      listening.close();
    }
  });

  it('ignores a trusted CA whose key algorithm is unknown', async () => {
    const raw = Buffer.from(new X509Certificate(new TestAuthority().authority.certificate).raw);
    const ecPublicKey = Buffer.from('2a8648ce3d0201', 'hex');
    raw[raw.indexOf(ecPublicKey) + ecPublicKey.length - 1] = 0x7f;
    const authorities = [...n1.material.authorities, new X509Certificate(raw).toString()];
    const caller = await seen(new CurrentIdentity({ ...n1.material, authorities }), ours.user('root').material);
    assert.deepEqual(caller, { kind: 'user', domain: ours.domain, user: 'root' });
  });

  it('is trusted by clients that know either CA during a rotation', async () => {
    const next = ours.next();
    const [former, later] = [ours, next].map((one) => one.authority.certificate);
    assert(former !== undefined && later !== undefined);
    const server = new CurrentIdentity({ ...next.node('n1').material, authorities: [former, later] });
    for (const authorities of [[former], [later]]) {
      for (const one of [ours, next]) {
        const found = await seen(server, { ...one.user('root').material, authorities });
        assert.deepEqual(found, { kind: 'user', domain: ours.domain, user: 'root' });
      }
    }
  });

  it('requires TLS 1.3', async (t) => {
    using accept = new SecureAccept({ identity: n1, protocols: ['test'], accept: (socket) => socket.destroy() });
    const listening = createServer((socket) => accept.take(socket)).listen(0, '127.0.0.1');
    t.after(() => listening.close());
    await once(listening, 'listening');
    const { port } = listening.address() as AddressInfo;
    const handshake = (maxVersion: SecureVersion): Promise<unknown> => {
      const options = { host: '127.0.0.1', port, maxVersion, ALPNProtocols: ['test'], rejectUnauthorized: false };
      const client = connectTls(options).on('error', () => undefined);
      return once(client, 'secureConnect').finally(() => client.destroy());
    };
    await handshake('TLSv1.3');
    await assert.rejects(handshake('TLSv1.2'), /protocol version/);
  });

  it('rejects connections without TLS', async () => {
    assert.equal(await seen(n1, undefined), 'it does not use TLS');
  });

  it('receives nothing from a client that does not trust it', async () => {
    const root = ours.user('root').material;
    assert.match(String(await seen(foreign.node('n1'), root)), /certificate/);
    assert.match(String(await seen(ours.node('n1', 'voter', { lifetimeMs: -1_000 }), root)), /expired/);
    assert.match(String(await seen(ours.user('n1'), root)), /purpose|not belong to a node/);
  });
});

describe('names in certificates', () => {
  const named = (subjectaltname: string): Identity | undefined => identityIn({ subjectaltname }, ours.domain);
  const root = `spiffe://${ours.domain}/user/root`;

  it('are valid only if there is exactly one and it belongs to this cluster', () => {
    assert.equal(named(`DNS:localhost, URI:${root}, IP Address:127.0.0.1`)?.kind, 'user');
    assert.equal(named(`URI:${root}, URI:spiffe://${ours.domain}/user/ann`), undefined);
    assert.equal(named('URI:spiffe://0123456789abcdef/user/root'), undefined);
  });

  it('are not matched inside other names', () => {
    assert.equal(named(`DNS:"localhost, URI:${root}"`), undefined);
    assert.equal(named(`DNS:"\\", URI:${root}, DNS:x"`), undefined);
  });

  it('from an external CA identify servers as nodes, and others as users by their common name', async () => {
    const own = (identity: CurrentIdentity): CurrentIdentity =>
      new CurrentIdentity({ ...identity.material, domain: undefined });
    assert.deepEqual(await seen(own(n1), own(ours.user('ann')).material), { kind: 'user', domain: '', user: 'ann' });
    const { identity: server } = own(n1).identify(parseCertificate(ours.node('n2').material.certificate));
    assert.deepEqual(nodeProof({ address: '', identity: server }), {
      role: 'voter',
      nodeId: undefined,
    });
    assert.deepEqual(
      nodeProof({
        address: '',
        identity: identityIn({ subjectaltname: `URI:${root}` }, ours.domain),
      }),
      undefined,
    );
    assert.equal(((await seen(own(n1), own(ours.node('n2' as NodeId)).material)) as Identity).kind, 'node');
  });
});
