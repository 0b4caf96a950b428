/** Tests all ports of a secured node on real sockets. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { createServer, get } from 'node:https';
import type { AddressInfo } from 'node:net';
import { after, before, describe, it } from 'node:test';
import { resolveNodeConfig } from '../../../src/config/node-config.ts';
import { connectKv, portKindAt } from '../../../src/client.ts';
import { grpcClient } from '../../../src/io/tls/grpc-client.ts';
import { SecureConnect } from '../../../src/io/tls/secure-connect.ts';
import { type ClientMaterial, type ClusterTls, clusterTls } from '../../../src/io/tls/secure-options.ts';
import { type Endpoint, grpcTarget } from '../../../src/model/endpoint.ts';
import type { Logger } from '../../../src/model/ports/logger.ts';
import { FunkNode } from '../../../src/node/library/funk-node.ts';
import { LocalNode } from '../../../src/node/local-node.ts';
import { PeerLinks } from '../../../src/io/transport/peer-links.ts';
import type { MemberId } from '../../../src/model/ids.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { RecordingRelay } from '../../tools/recording-relay.ts';
import { secureData } from '../../io/tls/secured-data.ts';
import { TestAuthority } from '../../io/tls/test-authority.ts';

const ours = new TestAuthority();
const dataDir = tempDir('ports');
// The node saves a credential for the user `root` in this directory.
process.env['XDG_CONFIG_HOME'] = dataDir;

/**
 * Returns the first bytes of a port's response to an HTTP request, or an empty string if the port closes the
 * connection.
 */
async function answer(at: Endpoint, client: SecureConnect, path: string): Promise<string> {
  const socket = client.socket(at, 'http/1.1');
  socket.write(`GET ${path} HTTP/1.1\r\nHost: n1\r\nConnection: close\r\n\r\n`);
  let text = '';
  try {
    for await (const bytes of socket) text += String(bytes);
  } catch (error) {
    return (error as Error).message;
  }
  return text;
}

/** For each port, a function that returns the gRPC or HTTP status that the given client receives. */
const STATUS_PROBES: Readonly<Record<string, (at: Endpoint, client: SecureConnect) => Promise<number>>> = {
  'ep.clusterfunk.management': (at, client) => grpcStatus(at, client, '/funk.v1.Node/GetStatus'),
  'ep.serf': (at, client) => grpcStatus(at, client, '/funk.v1.Node/GetStatus'),
  'ep.client': (at, client) => grpcStatus(at, client, '/etcdserverpb.Maintenance/Status'),
  'ep.raft': (at, client) => grpcStatus(at, client, '/funk.v1.Peer/Exchange'),
  'ep.http': async (at, client) => Number((await answer(at, client, '/metrics')).slice(9, 12)),
};

function grpcStatus(at: Endpoint, client: SecureConnect, path: string): Promise<number> {
  const asIs = (bytes: Buffer): Buffer => bytes;
  const caller = grpcClient(client, grpcTarget(at), {});
  return new Promise((resolve) => {
    const call = caller.makeBidiStreamRequest(path, asIs, asIs);
    call.on('data', () => undefined).on('error', () => undefined);
    call.on('status', ({ code }: { code: number }) => {
      caller.close();
      resolve(code);
    });
    call.end(Buffer.alloc(0));
  });
}

describe('a secured node', () => {
  it('enables the Serf agent RPC only with an auth key', async () => {
    const settings = { bootstrap: true, inMemory: true, interface: '127.0.0.1', serfRpcAddr: '127.0.0.1:0' };
    const node = new LocalNode({ ...resolveNodeConfig(settings), secure: true }, { onEvent: () => undefined });
    await assert.rejects(node.start(), /serf-rpc-addr: .* set serf-rpc-auth/);
  });

  describe('on its ports', () => {
    let node: FunkNode;
    const at = (tag: string): Endpoint => node.view().endpoints.get(tag) ?? assert.fail(tag);

    before(async () => {
      const free = '127.0.0.1:0';
      const settings = {
        bootstrap: true,
        nodeId: 'n1',
        dataDir,
        interface: '127.0.0.1',
        serfEndpoint: free,
        raftEndpoint: free,
        livenessEndpoint: free,
        managementEndpoint: free,
        httpEndpoint: free,
        clientEndpoint: free,
      };
      secureData(dataDir, 'n1', ours);
      const isSecured = new Promise<void>((resolve) => {
        const log = (_level: string, event: string): void => void (event === 'secured' && resolve());
        const logger: Logger = { log, child: () => logger };
        node = new FunkNode(settings, { logger });
      });
      await node.start();
      await isSecured;
      // The node loads its request handlers on the first connection, which can take longer than a port probe waits.
      const root = new SecureConnect({ plain: 'refused', material: ours.user('root').material });
      await grpcStatus(at('ep.clusterfunk.management'), root, '/funk.v1.Node/GetStatus');
    });
    after(() => node.stop());

    it('tells clients without TLS that it uses TLS, and identifies each port to any client', async () => {
      const kinds = {
        'ep.raft': 'raft',
        'ep.clusterfunk.management': 'management',
        'ep.http': 'http',
        'ep.client': 'etcd',
      };
      for (const [tag, kind] of Object.entries(kinds)) {
        assert.match(await answer(at(tag), new SecureConnect(undefined), '/'), /^HTTP\/1.1 400 .*speaks TLS/s, tag);
        assert.equal(await portKindAt(at(tag)), kind);
      }
    });

    it('gives the application its certificate, so that others can authenticate the application’s servers', async () => {
      const server = createServer(node.tls ?? assert.fail('it is secured'), (_request, response) =>
        response.end('served'),
      );
      server.listen(0, '127.0.0.1');
      await once(server, 'listening');
      const { port } = server.address() as AddressInfo;
      const ask = async (tls: ClusterTls | undefined): Promise<string> => {
        const [response] = (await once(get({ host: '127.0.0.1', port, ...tls }), 'response')) as [IncomingMessage];
        return String(response.statusCode);
      };
      try {
        assert.equal(await ask(clusterTls(ours.node('n2').material)), '200');
        await assert.rejects(ask(clusterTls(new TestAuthority().node('n2').material)), /certificate/);
      } finally {
        server.close();
      }
    });

    it('exposes no keys, values, users or peer messages on the wire', async () => {
      const credentials = ours.user('root').material;
      const secretKey = 'key-of-wolf-and-goat';
      const secret = 'Rumpelstilzchen';
      const tagged = ['ep.clusterfunk.management', 'ep.client', 'ep.http', 'ep.raft'] as const;
      const [management, etcd, http, raft] = await Promise.all(tagged.map((tag) => RecordingRelay.to(at(tag))));
      assert(management && etcd && http && raft);
      const kv = connectKv(management.endpoint, { credentials });
      await kv.put(secretKey, secret);
      await kv.close();
      const client = new SecureConnect({ plain: 'refused', material: credentials });
      const key = Buffer.from(secretKey).toString('base64');
      const range = `{"key":"${key}"}`;
      const socket = client.socket(etcd.endpoint, 'http/1.1');
      socket.write(
        `POST /v3/kv/range HTTP/1.1\r\nHost: n1\r\nConnection: close\r\nContent-Length: ${range.length}\r\n\r\n${range}`,
      );
      const value = Buffer.from(secret).toString('base64');
      assert.ok(Buffer.concat(await socket.toArray()).includes(value), 'the value arrives');
      assert.match(await answer(http.endpoint, client, '/metrics'), /funknode_build_info/);
      await using links = new PeerLinks(
        { frame: () => undefined, unreachable: () => undefined },
        () => performance.now(),
        ours.node('n2'),
      );
      // The handshake takes some 3,000 bytes.
      while (raft.seen.length < 4_500) {
        links.send('n1@0000000000000000' as MemberId, raft.endpoint, Buffer.from(secret));
        await new Promise((resolve) => setTimeout(resolve, 5));
      }
      for (const relay of [management, etcd, http, raft]) {
        const { seen } = relay;
        assert.ok(seen.length > 1_000);
        for (const text of [secretKey, secret, key, value, 'root', 'funk.v1', 'funknode_build', 'spiffe', 'HTTP/'])
          assert.ok(!seen.includes(text), text);
        relay[Symbol.dispose]();
      }
    });

    it('rejects clients without a valid credential', async () => {
      const { authorities, domain, ...root } = ours.user('root').material;
      const foreign = new TestAuthority(ours.domain);
      // HTTP 401 and gRPC 16 mean unauthenticated, for which etcd returns 3 if no credential is presented. 0 means OK.
      const table: Readonly<Record<string, readonly [ClientMaterial, ...(readonly number[])]>> = {
        nothing: [{ authorities, domain }, 16, 16, 3, 16, 401],
        'a certificate of others': [{ ...foreign.user('root').material, authorities }, 16, 16, 3, 16, 401],
        'one that has ended': [ours.user('root', { lifetimeMs: -1_000 }).material, 16, 16, 3, 16, 401],
        'one of an unknown user': [ours.user('ann').material, 16, 16, 16, 16, 401],
        'one of a node without a vote': [ours.node('n2', 'non-voter').material, 0, 0, 0, 0, 200],
        'that of root': [{ authorities, domain, ...root }, 0, 0, 0, 16, 200],
      };
      const found = Object.entries(table).map(async ([name, [material]]) => {
        const client = new SecureConnect({ plain: 'refused', material });
        const codes = await Promise.all(Object.entries(STATUS_PROBES).map(([tag, ask]) => ask(at(tag), client)));
        return [name, [material, ...codes]] as const;
      });
      assert.deepEqual(Object.fromEntries(await Promise.all(found)), table);
    });
  });
});
