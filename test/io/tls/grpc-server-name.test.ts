/** Tests what a TLS server sees when funknode's gRPC clients dial it by address or by name. */
import assert from 'node:assert/strict';
import dns from 'node:dns';
import { syncBuiltinESMExports } from 'node:module';
import { once } from 'node:events';
import { createSecureServer, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { describe, it, mock } from 'node:test';
import type { TLSSocket } from 'node:tls';
import { credentials, type ServiceError, status } from '@grpc/grpc-js';
import { EtcdMember } from '../../../src/io/etcd-client/etcd-members.ts';
import { AUTHORITY, NODE_CERTIFICATE, NODE_KEY } from '../../routing/server/certificates.ts';
import { skipWithoutLoopback } from '../../tools/platform-needs.ts';

/**
 * Calls a server on `host` whose certificate is for owner.test and 127.0.0.1. The server responds to every call with
 * NOT_FOUND.
 */
async function callAt(
  host: string,
  name?: string,
): Promise<{ readonly names: unknown[]; readonly error: ServiceError | null }> {
  const names: unknown[] = [];
  const server = createSecureServer({ cert: NODE_CERTIFICATE, key: NODE_KEY });
  server.on('secureConnection', (socket: TLSSocket & { servername: unknown }) => names.push(socket.servername));
  server.on('stream', (stream: ServerHttp2Stream) =>
    stream.respond({ 'content-type': 'application/grpc', 'grpc-status': status.NOT_FOUND }, { endStream: true }),
  );
  await once(server.listen(0, host), 'listening');
  const { port } = server.address() as AddressInfo;
  const pinned = name === undefined ? undefined : host;
  const member = new EtcdMember(
    { url: `https://${name ?? host}:${port}`, pinned },
    credentials.createSsl(Buffer.from(AUTHORITY)),
  );
  const same = (bytes: Buffer): Buffer => bytes;
  const error = await new Promise<ServiceError | null>((resolve) => {
    member.brief.makeUnaryRequest('/a.B/C', same, same, Buffer.alloc(0), resolve);
  });
  member.close();
  server.close();
  return { names, error };
}

mock.method(dns.promises, 'lookup', async () => [{ address: '127.0.0.1', family: 4 }]);
syncBuiltinESMExports();

describe('a TLS connection to etcd at one of the addresses of a name', () => {
  it('sends the name, and accepts a certificate for it', async () => {
    const { names, error } = await callAt('127.0.0.1', 'owner.test');
    assert.deepEqual([names, error?.code], [['owner.test'], status.NOT_FOUND]);
  });

  it('rejects a certificate that has the address but not the name', async () => {
    const { error } = await callAt('127.0.0.1', 'other.test');
    assert.match(error?.details ?? '', /other\.test\. is not in the cert's altnames/);
  });
});

describe('a TLS connection to etcd at an IP address', () => {
  it('sends no server name', async () => {
    const { names, error } = await callAt('127.0.0.1');
    assert.deepEqual([names, error?.code], [[false], status.NOT_FOUND]);
  });

  it('rejects a certificate for another address', { skip: skipWithoutLoopback('127.0.0.2') }, async () => {
    const { error } = await callAt('127.0.0.2');
    assert.match(error?.details ?? '', /127\.0\.0\.2 is not in the cert's list/);
  });
});
