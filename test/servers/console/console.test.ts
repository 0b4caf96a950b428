/** Tests the console's routes over HTTP on loopback. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import { writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { gzipSync } from 'node:zlib';
import type { ClusterStateMessage } from '../../../src/servers/console/view/messages.ts';
import type { AccessControl } from '../../../src/api/access/access-control.ts';
import { OPEN_ACCESS } from '../../../src/api/access/access-control.ts';
import type { CallManagement, LocalResponse, LocalCall } from '../../../src/api/local-calls.ts';
import type { PageCaller } from '../../../src/servers/console/view/messages.ts';
import { Console } from '../../../src/servers/console/console.ts';
import { foreignHost } from '../../../src/api/access/host-names.ts';
import { isForeignScript } from '../../../src/servers/console/request-origin.ts';
import { PageFiles } from '../../../src/servers/console/page-files.ts';
import { createHttpServer, type HttpServer } from '../../../src/servers/metrics/http-server.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { until } from '../../support/until.ts';
import { FakeAuthStore } from '../management/fake-auth-store.ts';
import { LineLogger } from '../metrics/sample-node.ts';
import { failTest } from '../../fake-failures.ts';

const members = ['n1', 'n2', 'n3'].map((name) => ({
  name,
  tags: { 'ep.http': `${name}.example:7950`, 'fn.reads': '1' },
}));
const BROWSER = { accept: 'text/html,application/xhtml+xml,*/*;q=0.8' };

interface Answer {
  readonly status: number;
  readonly headers: NodeJS.Dict<string | string[]>;
  readonly body: string;
}

describe('the console on the HTTP port', () => {
  const folder = tempDir('console');
  const servers: HttpServer[] = [];

  before(() => {
    for (const name of ['index.html', 'page.js'])
      writeFileSync(join(folder, `${name}.gz`), gzipSync(`this is ${name}`));
  });
  after(async () => {
    await Promise.all(servers.map((server) => server.close()));
  });

  async function serve(
    access: AccessControl = OPEN_ACCESS,
    management?: CallManagement,
  ): Promise<{ readonly handle: FakeNodeHandle; readonly port: number; readonly server: HttpServer }> {
    const handle = new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1', members }));
    const console = new Console({
      handle,
      reportFailure: failTest,
      files: new PageFiles(folder),
      version: '1.2.3',
      wall: () => 5,
      access,
      callManagement: management,
      storeFor: () => new FakeAuthStore(),
      ownNames: ['ops.example.com'],
    });
    const endpoint = { host: '127.0.0.1', port: 0 };
    const server = await createHttpServer({
      handle,
      reportFailure: failTest,
      endpoint,
      metrics: undefined,
      logger: new LineLogger(),
      console,
    });
    servers.push(server);
    return { handle, port: server.local.port, server };
  }

  function ask(
    port: number,
    path: string,
    headers: Record<string, string> = {},
    method = 'GET',
    body?: unknown,
  ): Promise<Answer> {
    return new Promise((resolve, reject) => {
      const asked = request({ port, path, headers, method, host: '127.0.0.1' }, (response) => {
        let body = '';
        response.on('data', (chunk) => {
          body += String(chunk);
          // An event stream never ends, so close it after the first chunk.
          if (response.headers['content-type'] === 'text/event-stream') response.destroy();
        });
        response.on('close', () => resolve({ status: response.statusCode ?? 0, headers: response.headers, body }));
      });
      asked.on('error', reject).end(body === undefined ? undefined : JSON.stringify(body));
    });
  }

  it('frees the streams of pipelined requests when their connection closes', async () => {
    const { handle, port } = await serve();
    const quiet = handle.listenerCount;
    const socket = connect(port, '127.0.0.1');
    socket.write('GET /console/stream HTTP/1.1\r\nHost: localhost\r\n\r\n'.repeat(3));
    await once(socket, 'data');
    socket.destroy();
    await until('nothing follows the node', () => handle.listenerCount === quiet || 'a stream is open', 30_000);
  });

  it('rejects requests that protobuf cannot encode safely, and method names inherited from Object', async () => {
    const { port } = await serve(OPEN_ACCESS, () => assert.fail('the request was passed on'));
    const post = async (method: string, fields: unknown): Promise<number> =>
      (await ask(port, '/console/ask', { 'content-type': 'application/json' }, 'POST', { method, request: fields }))
        .status;
    assert.equal(await post('funk.v1.Kv/Range', { key: { length: 2e9 } }), 400);
    assert.equal(await post('funk.v1.Kv/Range', { key: JSON.parse(`${'['.repeat(100)}${']'.repeat(100)}`) }), 400);
    assert.equal(await post('funk.v1.Kv/Range', { key: Array(35_001).fill({}) }), 400);
    assert.equal(await post('constructor', { key: 'x'.repeat(2 * 1024 * 1024) }), 404);
  });

  it('serves its vitals only under its own name, and never to other sites', async () => {
    const { port } = await serve();
    assert.match((await ask(port, '/console/own?part=vitals&name=n1')).body, /"version":"1.2.3"/);
    assert.equal((await ask(port, '/console/own?part=vitals&name=n2')).status, 409);
    for (const path of ['/console/own?name=n1', '/console/vitals?name=n1'])
      assert.equal((await ask(port, path, { origin: 'http://other.example' })).status, 403);
  });

  it('serves the console page to browsers and the plain responses to other clients', async () => {
    const { port } = await serve();
    const page = await ask(port, '/', BROWSER);
    assert.deepEqual([page.status, page.body], [200, 'this is index.html']);
    assert.match((await ask(port, '/', { accept: '*/*' })).body, /<table/);
    assert.match((await ask(port, '/?plain', BROWSER)).body, /<table/);
    assert.equal((await ask(port, '/readyz')).status, 200);
    assert.equal((await ask(port, '/console/nothing.js')).status, 404);
    assert.equal((await ask(port, '/console/..%2f..%2fpackage.json')).status, 404);
    assert.equal((await ask(port, '/console/page.js', {}, 'DELETE')).status, 405);
    const again = await ask(port, '/', { ...BROWSER, 'if-none-match': String(page.headers['etag']) });
    assert.equal(again.status, 304);
  });

  it('allows the page to load only its own resources and to probe only the health check of other hosts', async () => {
    const { port } = await serve();
    const policy = String((await ask(port, '/', BROWSER)).headers['content-security-policy']);
    assert.match(policy, /^default-src 'none'; script-src 'self'; style-src 'self';/);
    assert.match(policy, /connect-src 'self' http:\/\/\*:\*\/healthz;/);
  });

  it('streams the full state first, and stays idle when no client is connected', async () => {
    const { handle, port } = await serve();
    const quiet = handle.listenerCount;
    const { body, headers } = await ask(port, '/console/stream');
    assert.equal(headers['content-type'], 'text/event-stream');
    const message = JSON.parse(body.slice('data: '.length)) as ClusterStateMessage;
    assert.deepEqual([message.isWhole, message.node?.id, message.members?.length], [true, 'n1', 3]);
    while (handle.listenerCount > quiet) await new Promise((resolve) => setImmediate(resolve));
  });

  it('closes its streams when the server closes', async () => {
    const { port, server } = await serve();
    const answer = await fetch(`http://127.0.0.1:${port}/console/stream`);
    await Promise.all([answer.text(), server.close()]);
  });

  it('rejects untrusted host names and cross-site scripts', async () => {
    const { port } = await serve();
    const named = await ask(port, '/console/stream', { host: 'evil.example.com:7950' });
    assert.equal(named.status, 421);
    assert.match(named.body, /host name evil\.example\.com, because anyone/);
    const proxied = await ask(port, '/console/stream', { origin: 'http://evil.example.com' });
    assert.equal(proxied.status, 403);
    assert.match(proxied.body, /proxy_set_header Host \$http_host;/);
    assert.equal((await ask(port, '/console/stream', { host: 'Ops.example.com:443' })).status, 200);
  });

  it('requires credentials when authentication is enabled', async () => {
    const refusal = { kind: 'unknown', reason: 'no valid credential' } as const;
    const noted: string[] = [];
    const record = (_: unknown, method: string): void => void noted.push(method);
    const { port } = await serve({ ...OPEN_ACCESS, isEnforced: true, refusal: () => refusal, record });
    for (const path of ['/', '/console/stream', '/console/page.js']) {
      const { status, headers } = await ask(port, path, BROWSER);
      assert.deepEqual([status, String(headers['www-authenticate']).slice(0, 5)], [401, 'Basic'], path);
    }
    // A browser requests the page before it prompts for a password, so that rejection is not recorded.
    assert.deepEqual(noted, ['GET /console/stream', 'GET /console/page.js']);
  });

  it('calls the management port only for its own page, and allows changes only from the local machine', async () => {
    const asked: LocalCall[] = [];
    const answer = async (call: LocalCall): Promise<LocalResponse> => {
      asked.push(call);
      return { kind: 'done', response: { key: Buffer.from('a') } };
    };
    const { port } = await serve(OPEN_ACCESS, answer);
    const call = (method: string, headers: Record<string, string> = {}): Promise<Answer> =>
      ask(port, '/console/ask', { 'content-type': 'application/json', ...headers }, 'POST', { method, request: {} });
    const host = `127.0.0.1:${port}`;
    const drained = await call('funk.v1.Node/Drain', { origin: `http://${host}` });
    assert.deepEqual([drained.status, drained.body], [200, '{"response":{"key":"YQ=="}}']);
    const refused: readonly (readonly [status: number, method: string, headers: Record<string, string>])[] = [
      [403, 'funk.v1.Node/Drain', { 'x-forwarded-for': '10.0.0.9' }],
      [403, 'funk.v1.Node/Drain', { host: `10.0.0.1:${port}` }],
      [403, 'funk.v1.Node/Drain', { 'sec-fetch-site': 'same-origin', origin: 'https://proxy.example' }],
      [403, 'funk.v1.Node/Drain', { origin: 'http://evil.example' }],
      [421, 'funk.v1.Node/PlanShards', { host: 'evil.example' }],
      [415, 'funk.v1.Node/Drain', { 'content-type': 'text/plain' }],
      [404, 'funk.v1.Node/Backup', {}],
    ];
    const elsewhere = { method: 'funk.v1.Node/Drain', request: {}, node: 'n2' };
    const headersOfPage = { 'content-type': 'application/json' };
    assert.equal((await ask(port, '/console/ask', headersOfPage, 'POST', elsewhere)).status, 400);
    for (const [status, method, headers] of refused)
      assert.equal((await call(method, headers)).status, status, JSON.stringify(headers));
    assert.equal((await call('funk.v1.Node/PlanShards', { 'x-forwarded-for': '10.0.0.9' })).status, 200);
    assert.deepEqual(
      asked.map(({ method }) => method),
      ['funk.v1.Node/Drain', 'funk.v1.Node/PlanShards'],
    );
    assert.match(
      (await ask(port, '/console/ask', { 'content-type': 'application/json' }, 'POST', 7)).body,
      /the body must be/,
    );
    const caller = JSON.parse((await ask(port, '/console/caller', { via: 'a proxy' })).body) as PageCaller;
    assert.deepEqual([caller.rights, caller.why === ''], [['read'], false]);
  });

  it('checks with the leader whether authentication is enabled before it offers or performs any action', async () => {
    const asked: string[] = [];
    const access = { ...OPEN_ACCESS, isEnforced: true };
    access.settle = async () => {
      access.isEnforced = false;
    };
    const { port } = await serve(access, async ({ method }) => {
      asked.push(method);
      return { kind: 'done', response: {} };
    });
    const json = { 'content-type': 'application/json', via: 'a proxy' };
    const drain = { method: 'funk.v1.Node/Drain', request: {} };
    assert.equal((await ask(port, '/console/ask', json, 'POST', drain)).status, 403);
    assert.deepEqual(asked, []);
    access.isEnforced = true;
    const caller = JSON.parse((await ask(port, '/console/caller')).body) as PageCaller;
    assert.deepEqual([caller.isEnforced, caller.rights.length], [false, 3]);
  });

  it('recognizes host names that are used on private networks', () => {
    const ours = [
      '127.0.0.1:7950',
      '[::1]:7950',
      'localhost',
      'node1:7950',
      'node1.local',
      'funk-0.funk.shop.svc:7950',
    ];
    for (const host of [...ours, 'db.corp.internal', '10.1.2.3']) assert.equal(foreignHost(host), undefined, host);
    assert.equal(foreignHost('Node1.Example.com:7950'), 'node1.example.com');
  });

  it("trusts the browser's headers about the requesting site, even behind a proxy", () => {
    assert.equal(
      isForeignScript({ host: '10.0.0.1', origin: 'https://ops.example', 'sec-fetch-site': 'same-origin' }),
      false,
    );
    assert.equal(isForeignScript({ host: '10.0.0.1', 'sec-fetch-site': 'cross-site' }), true);
    assert.equal(isForeignScript({ host: '10.0.0.1:7950', origin: 'http://10.0.0.1:7950' }), false);
    assert.equal(isForeignScript({ host: '10.0.0.1:7950', origin: 'null' }), true);
  });
});
