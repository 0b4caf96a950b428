/** Tests the management client's credentials against a gRPC server that requests client certificates. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { Server, ServerCredentials, type ServerUnaryCall, type sendUnaryData } from '@grpc/grpc-js';
import { type ClusterCredentials, connectManagement, UnreachableError } from '../../src/client.ts';
import { loadProtos } from '../../src/api/management/protos.ts';
import { TestAuthority } from '../io/tls/test-authority.ts';

const ours = new TestAuthority();
const theirs = new TestAuthority();

describe('management client credentials', () => {
  const server = new Server();
  let address = '';
  before(async () => {
    server.addService(loadProtos().security, {
      RevokeTokens: (call: ServerUnaryCall<{ id: string }, object>, answer: sendUnaryData<object>) => {
        const { subject } = call.getAuthContext().sslPeerCertificate ?? {};
        answer({ code: 7, details: `${subject?.CN ?? 'nobody'} ${String(call.metadata.get('authorization')[0])}` });
      },
    });
    const { certificate, key, authorities } = ours.node('n1').material;
    const pair = { cert_chain: Buffer.from(certificate), private_key: Buffer.from(key) };
    const credentials = ServerCredentials.createSsl(Buffer.from(authorities.join('')), [pair], true);
    const port = await new Promise<number>((resolve, reject) => {
      server.bindAsync('127.0.0.1:0', credentials, (error, bound) => (error === null ? resolve(bound) : reject(error)));
    });
    address = `127.0.0.1:${port}`;
  });
  after(() => server.forceShutdown());

  async function seenAs(credentials: ClusterCredentials): Promise<string> {
    using client = await connectManagement(address, { credentials });
    return await client.revokeToken('x').then(
      () => 'done',
      (error: Error) => error.message,
    );
  }

  it('are presented to a cluster node as a certificate, plus a token on each call', async () => {
    assert.equal(await seenAs(ours.user('ann').material), 'ann undefined');
    assert.equal(await seenAs({ ...ours.user('bob').material, token: 'secret' }), 'bob Bearer secret');
  });

  it('are not presented to any other server', async () => {
    await assert.rejects(seenAs(theirs.user('ann').material), UnreachableError);
    const pretender = { ...ours.user('ann').material, domain: theirs.domain };
    await assert.rejects(seenAs(pretender), UnreachableError);
  });
});
