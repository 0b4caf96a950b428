/** Tests routing between nodes that use mutual TLS with certificates from the same CA. */
import { credentials, ServerCredentials, status as Status } from '@grpc/grpc-js';
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer as createPlainServer } from 'node:http';
import { createServer, request as httpsRequest, type Server } from 'node:https';
import { type AddressInfo, connect, createServer as createTcpServer } from 'node:net';
import { afterEach, describe, it } from 'node:test';
import { pipeline } from 'node:stream';
import { text } from 'node:stream/consumers';
import { HttpRouting } from '../../../src/routing/server/http-routing.ts';
import type { OwnerTls, OwnerTlsSettings } from '../../../src/routing/server/owner-connections.ts';
import * as headers from '../../../src/routing/shared/route-headers.ts';
import { ShardRouter } from '../../../src/routing/server/shard-router.ts';
import { AUTHORITY, NODE_CERTIFICATE, NODE_KEY, STRANGE_AUTHORITY } from './certificates.ts';
import { FakeCluster } from './fake-cluster.ts';
import { WordClient, wordServers } from './grpc-rig.ts';

const NODES = ['n1', 'n2', 'n3'];
const TRUSTED: OwnerTlsSettings = {
  ca: AUTHORITY,
  cert: NODE_CERTIFICATE,
  key: NODE_KEY,
  servername: 'owner.test',
};
const SERVED = { ca: AUTHORITY, cert: NODE_CERTIFICATE, key: NODE_KEY, requestCert: true, rejectUnauthorized: true };
const closers: (() => void)[] = [];
/** What the relays of {@link delayed} have passed to the owners. */
const relayed: Buffer[] = [];

afterEach(() => {
  relayed.length = 0;
  for (const close of closers.splice(0)) close();
});

/** Returns an endpoint that accepts connections at once, and relays them to `port` after a delay. */
async function delayed(port: number, delayMs: number): Promise<{ host: string; port: number }> {
  const host = '127.0.0.1';
  if (delayMs === 0) return { host, port };
  const relay = createTcpServer((socket) => {
    socket.on('error', () => undefined);
    setTimeout(() => {
      pipeline(socket, connect(port, host), socket, () => undefined);
      socket.on('data', (bytes: Buffer) => relayed.push(bytes));
    }, delayMs);
  });
  await once(relay.listen(0, host), 'listening');
  closers.push(() => relay.close());
  return { host, port: (relay.address() as AddressInfo).port };
}

async function startWordServers(tls: OwnerTls | undefined, waitMsMax = 500, handshakeMs = 0): Promise<WordClient> {
  const [authority, key, certificate] = [AUTHORITY, NODE_KEY, NODE_CERTIFICATE].map((pem) => Buffer.from(pem)) as [
    Buffer,
    Buffer,
    Buffer,
  ];
  const serverCredentials = ServerCredentials.createSsl(
    authority,
    [{ private_key: key, cert_chain: certificate }],
    true,
  );
  const cluster = new FakeCluster(NODES);
  const servers = await wordServers(cluster, NODES, { ...(tls && { tls }), serverCredentials, waitMsMax });
  for (const { id, endpoint } of servers) cluster.publish(id, 'words', await delayed(endpoint.port, handshakeMs));
  const client = new WordClient(servers[0] as (typeof servers)[0], credentials.createSsl(authority, key, certificate));
  closers.push(() => client.close(), ...servers.map((server) => () => server.close()));
  return client;
}

interface Page {
  readonly status: number | undefined;
  readonly body: string;
}

/** Starts three shops that serve `/<shard>` over HTTPS, and returns a function that sends a request to the first. */
async function openShops(
  tls: OwnerTls | undefined,
  waitMsMax = 500,
  handshakeMs = 0,
): Promise<(path: string, host?: string) => Promise<Page>> {
  const cluster = new FakeCluster(NODES);
  const ports: number[] = [];
  for (const id of NODES) {
    const router = new ShardRouter({ handle: cluster.handle(id) }, { service: 'shop', waitMsMax, ...(tls && { tls }) });
    const routing = new HttpRouting(router);
    const handler = routing.handler(
      ({ url }) => Number(url?.slice(1)),
      (request, response) => void response.end(`${id} ${Number(headers.HEADER_SHARD in request.headers)}`),
    );
    const server: Server = createServer(SERVED, handler);
    server.listen(0, '127.0.0.1');
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    ports.push(port);
    cluster.publish(id, 'shop', await delayed(port, handshakeMs));
    closers.push(() => {
      server.close();
      server.closeAllConnections();
      routing.close();
      router.close();
    });
  }
  return async (path, host) => {
    const request = httpsRequest({ ...TRUSTED, host: '127.0.0.1', port: ports[0], path, agent: false });
    if (host !== undefined) request.setHeader('host', host);
    request.end();
    const [response] = await once(request, 'response');
    return { status: response.statusCode, body: await text(response) };
  };
}

describe('routing over TLS', () => {
  it('forwards gRPC calls to their owners with mutual authentication', async () => {
    const client = await startWordServers(TRUSTED, 30_000);
    const said = await Promise.all([0, 1, 2].map((shard) => client.say(shard, 'hello')));
    assert.deepEqual(
      said.map(({ echo }) => echo?.node),
      NODES,
    );
  });

  it('forwards HTTP requests to their owners', async () => {
    const ask = await openShops(TRUSTED, 30_000);
    assert.deepEqual(await ask('/0'), { status: 200, body: 'n1 0' });
    assert.deepEqual(await ask('/1'), { status: 200, body: 'n2 1' });
    assert.deepEqual(await ask('/2'), { status: 200, body: 'n3 1' });
  });

  it('forwards nothing in plain text if the router has no tls option', async () => {
    const client = await startWordServers(undefined, 500, 1);
    const ask = await openShops(undefined, 500, 1);
    const [said, page] = await Promise.all([client.say(1, 'secret'), ask('/1', 'secret.example')]);
    assert.doesNotMatch(Buffer.concat(relayed).toString('latin1'), /secret/);
    assert.equal(said.error?.code, Status.UNAVAILABLE);
    assert.match(`${page.status} ${page.body}`, /^502 .*arrived over HTTPS, but the router has no tls option/);
    assert.equal((await ask('/0')).status, 200);
  });

  it("tells a fetch-style server's own TLS from a proxy's", async () => {
    const cluster = new FakeCluster(NODES);
    const owner = createPlainServer((_request, response) => void response.end());
    await once(owner.listen(0, '127.0.0.1'), 'listening');
    closers.push(() => owner.close());
    cluster.publish('n2', 'shop', { host: '127.0.0.1', port: (owner.address() as AddressInfo).port });
    using router = new ShardRouter({ handle: cluster.handle('n1') }, { service: 'shop' });
    using routing = new HttpRouting(router);
    const serve = routing.fetch(
      () => 1,
      () => assert.fail(),
    );
    const url = 'https://shop.example/';
    const responses = await Promise.all([
      serve(new Request(url)),
      serve(new Request(url, { headers: { 'x-forwarded-proto': 'https' } }), {
        incoming: { socket: { encrypted: true } },
      }),
      serve(new Request(url, { headers: { 'x-forwarded-proto': 'https' } })),
      serve(new Request(url), { incoming: { socket: {} } }),
    ]);
    assert.deepEqual(
      responses.map(({ status }) => status),
      [502, 502, 200, 200],
    );
  });

  it('reaches an owner whose handshake takes more than a second', async () => {
    const client = await startWordServers(TRUSTED, 30_000, 1_200);
    const ask = await openShops(TRUSTED, 30_000, 1_200);
    const [said, page] = await Promise.all([client.say(1, 'hello'), ask('/1')]);
    assert.deepEqual([said.echo?.node, page.body], ['n2', 'n2 1']);
  });

  it("verifies the certificate against the owner's address, regardless of the caller's Host header", async () => {
    const { servername: _servername, ...byAddress } = TRUSTED;
    const ask = await openShops(byAddress, 30_000);
    for (const host of ['shop.example', '[', 'h'.repeat(300)])
      assert.deepEqual(await ask('/1', host), { status: 200, body: 'n2 1' });
  });

  for (const [what, tls] of [
    ['an owner whose authority is not trusted', { ...TRUSTED, ca: STRANGE_AUTHORITY }],
    ['an owner of another name', { ...TRUSTED, servername: 'somebody.else' }],
    ['an owner that asks for a certificate, without one', { ca: AUTHORITY, servername: 'owner.test' }],
  ] as const) {
    it(`sends nothing to ${what}, and reports it as unavailable`, async () => {
      const client = await startWordServers(tls);
      const { echo, error } = await client.say(1, 'secret');
      assert.equal(echo, undefined);
      assert.equal(error?.code, Status.UNAVAILABLE);
      const ask = await openShops(tls);
      const page = await ask('/1');
      assert.ok(page.status === 503 || page.status === 502, `${page.status} ${page.body}`);
      assert.equal((await ask('/0')).status, 200, 'what is its own it serves');
    });
  }

  it('reads the settings again for each connection, so that renewed certificates are used', async () => {
    let settings: OwnerTlsSettings = { ...TRUSTED, ca: STRANGE_AUTHORITY };
    const client = await startWordServers(() => settings);
    const ask = await openShops(() => settings);
    assert.notEqual((await client.say(1, 'too early')).error, undefined);
    assert.notEqual((await ask('/1')).status, 200);
    settings = TRUSTED;
    assert.equal((await client.say(1, 'hello')).echo?.node, 'n2');
    assert.deepEqual(await ask('/1'), { status: 200, body: 'n2 1' });
  });
});
