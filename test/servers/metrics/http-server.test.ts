/** Tests the HTTP endpoint over real sockets on loopback. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { describe, it, mock } from 'node:test';
import { EndpointUnusableError } from '../../../src/io/transport/bind-error.ts';
import { formatFor, renderPage, type PageSources } from '../../../src/servers/metrics/http-pages.ts';
import {
  createHttpServer,
  type ExtraPages,
  type HttpServer,
  type HttpServerOptions,
} from '../../../src/servers/metrics/http-server.ts';
import type { MetricsSource } from '../../../src/servers/metrics/metrics-source.ts';
import { ScrapeList } from '../../../src/servers/metrics/scrape-list.ts';
import { httpApplications, scrapeTargets } from '../../../src/servers/metrics/service-discovery.ts';
import type { NodeState } from '../../../src/model/node/node-state.ts';
import type { NodeView } from '../../../src/model/node/node-view.ts';
import { TAG_ENTITIES } from '../../../src/model/gossip/tags.ts';
import { type FakeMember, FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import { TestAuthority } from '../../io/tls/test-authority.ts';
import { freePort } from '../../support/ports.ts';
import { Users } from '../access/users.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { until } from '../../support/until.ts';
import { LineLogger, sampleMetrics, sampleNode, waitForQuorum } from './sample-node.ts';
import { failTest, recordFailures } from '../../fake-failures.ts';

interface Running {
  readonly server: HttpServer;
  readonly base: string;
  readonly logger: LineLogger;
}

async function serve(handle: FakeNodeHandle, options: Partial<HttpServerOptions> = {}): Promise<Running> {
  const logger = new LineLogger();
  const server = await createHttpServer({
    handle,
    reportFailure: failTest,
    endpoint: { host: '127.0.0.1', port: 0 },
    metrics: undefined,
    logger,
    ...options,
  });
  return { server, base: `http://127.0.0.1:${server.local.port}`, logger };
}

/** Sends raw bytes, and resolves with everything received until the server closes the connection. */
function raw(port: number, bytes: string | Uint8Array): Promise<string> {
  return new Promise((resolve) => {
    const socket = connect({ host: '127.0.0.1', port });
    let answer = '';
    socket.on('data', (chunk) => {
      answer += String(chunk);
    });
    socket.on('error', () => socket.destroy());
    socket.on('close', () => resolve(answer));
    socket.write(bytes);
  });
}

describe('http: pages', () => {
  it('/metrics responds in the requested format', async () => {
    const handle = sampleNode();
    const metrics = sampleMetrics(handle);
    const { server, base } = await serve(handle, { metrics });
    const text = await fetch(`${base}/metrics`, { headers: { accept: '*/*' } });
    assert.match(text.headers.get('content-type') ?? '', /^text\/plain; version=0\.0\.4/);
    assert.ok((await text.text()).includes('\nfunknode_node_state{state="Operational"} 1\n'));
    const prometheus =
      'application/openmetrics-text;version=1.0.0,application/openmetrics-text;version=0.0.1;q=0.75,text/plain;version=0.0.4;q=0.5,*/*;q=0.1';
    const open = await fetch(`${base}/metrics?x=1`, { headers: { accept: prometheus } });
    assert.match(open.headers.get('content-type') ?? '', /^application\/openmetrics-text; version=1\.0\.0/);
    assert.ok((await open.text()).endsWith('# EOF\n'));
    const theirs = await fetch(`${base}/metrics/clusterfunk`);
    assert.ok((await theirs.text()).includes('cf_cluster_shard_count{node="n1"} 2'));
    await server.close();
    metrics.close();
  });

  it('the Accept header selects between the two formats', () => {
    assert.equal(formatFor(''), 'text');
    assert.equal(formatFor('*/*'), 'text');
    assert.equal(formatFor('application/json, application/openmetrics-text;q=0.5'), 'openmetrics');
    assert.equal(formatFor('application/openmetrics-text;version=1.0.0;q=0.4,text/plain;q=0.9'), 'text');
    assert.equal(formatFor('application/openmetrics-text; q=0'), 'text');
    assert.equal(formatFor('text/plain;q=0.5, Application/OpenMetrics-Text'), 'openmetrics');
  });

  it('with metrics disabled, the metrics pages return 404 and all other pages work', async () => {
    const { server, base } = await serve(sampleNode());
    for (const path of ['/metrics', '/metrics/clusterfunk']) {
      const answer = await fetch(base + path);
      assert.equal(answer.status, 404);
      assert.match(await answer.text(), /--metrics none/);
    }
    for (const path of ['/', '/healthz', '/readyz', '/sd']) assert.equal((await fetch(base + path)).status, 200);
    await server.close();
  });

  it('/readyz succeeds only while Operational, and otherwise gives the reason', async () => {
    const handle = sampleNode();
    const { server, base } = await serve(handle);
    const states: NodeState[] = ['Invalid', 'Starting', 'Joining', 'Voting', 'Resharding', 'Draining', 'Stopping'];
    for (const state of states) {
      handle.enter(state);
      assert.equal((await fetch(`${base}/readyz`)).status, 503, state);
    }
    handle.enter('Voting');
    waitForQuorum(handle);
    const answer = await fetch(`${base}/readyz`);
    const { state, reason, waitingFor, waitingSeconds, advice } = (await answer.json()) as Record<string, unknown>;
    assert.deepEqual(
      { state, reason, waitingFor, waitingSeconds, advice },
      {
        state: 'Voting',
        reason: 'quorum',
        waitingFor: ['n2'],
        waitingSeconds: 4,
        advice: 'start n2',
      },
    );
    handle.enter('Operational');
    assert.equal((await fetch(`${base}/readyz`)).status, 200);
    await server.close();
  });

  it('/readyz blames the store only for entities that are down', async () => {
    const adviceFor = async (state: string): Promise<string> => {
      const handle = sampleNode();
      const tags = new Map([[TAG_ENTITIES, state]]);
      handle.change({ members: handle.view().members.map((one) => ({ ...one, tags })) });
      const { body } = await renderPage('/readyz', '', { handle } as unknown as PageSources);
      return (JSON.parse(body) as { advice: string }).advice;
    };
    assert.match(await adviceFor('down'), /entities cannot use their store/);
    assert.match(await adviceFor('refused'), /entities have not been admitted/);
  });

  it('/readyz reports a certificate that is overdue for renewal', async () => {
    const handle = sampleNode();
    const ours = new TestAuthority();
    const answerWith = async (lifetimeMs: number): Promise<Record<string, unknown>> => {
      const sources = { handle, identity: ours.node('n1', 'voter', { lifetimeMs }) } as unknown as PageSources;
      const { body } = await renderPage('/readyz', '', sources);
      return JSON.parse(body) as Record<string, unknown>;
    };
    const fresh = await answerWith(90 * 86_400_000);
    const overdue = await answerWith(3_600_000);
    assert.deepEqual([Math.round(Number(fresh['certificateEndsInSeconds']) / 86_400), fresh['advice']], [90, null]);
    assert.match(String(overdue['advice']), /certificate for n1 expires in \w+\. It has not been renewed/);
  });

  it('/healthz fails while the loop has not turned for ten seconds, and after the node has stopped', async (t) => {
    t.mock.timers.enable({ apis: ['setInterval'] });
    const handle = sampleNode();
    const { server } = await serve(handle);
    t.after(() => server.close());
    const health = async (): Promise<string> => {
      const response = await raw(server.local.port, 'GET /healthz HTTP/1.0\r\n\r\n');
      return response.replace(/^HTTP\/1\.1 (\d+).*\r\n\r\n/s, '$1 ');
    };
    const turn = (): void => {
      const { loop } = handle.stats();
      handle.setStats({ loop: { ...loop, turns: loop.turns + 1 } });
      t.mock.timers.tick(2_500);
    };
    for (let i = 0; i < 10; i++) turn();
    t.mock.timers.tick(9_999);
    assert.equal(await health(), '200 ok\n');
    t.mock.timers.tick(1);
    assert.equal(await health(), '503 the node loop is stalled\n');
    turn();
    assert.equal(await health(), '200 ok\n');
    handle.emit({ kind: 'stopped', reason: 'the disk failed', exitCode: 74 });
    assert.match(await health(), /^503 /);
    await server.close();
    assert.equal(handle.listenerCount, 0);
  });

  it('the index page escapes names and forbids all scripts', async () => {
    const handle = sampleNode();
    handle.change({ clusterName: '<script>alert(1)</script>' });
    const { server, base } = await serve(handle);
    const answer = await fetch(base);
    assert.match(answer.headers.get('content-security-policy') ?? '', /default-src 'none'/);
    const body = await answer.text();
    assert.ok(body.includes('&lt;script&gt;') && !body.includes('<script>'));
    await server.close();
  });
});

describe('http: a cluster with users', () => {
  it('serves probes to anyone, and details only to callers that may read', async (t) => {
    const users = new Users();
    await users.add('ann', '@funknode-read');
    await users.add('bob');
    await users.enforce();
    for (const user of ['ann', 'bob']) await users.setPassword(user, 'secret');
    const access = users.node({ isSecured: true, tokenMs: 500_000 });
    const handle = sampleNode();
    const { server, base } = await serve(handle, { metrics: sampleMetrics(handle), access });
    t.after(() => server.close());
    const get = async (path: string, user?: string): Promise<string> => {
      const token = user && (await access.logIn(user, 'secret'));
      const response = await fetch(base + path, { headers: token ? { authorization: `Bearer ${token}` } : {} });
      return `${response.status} ${response.headers.get('www-authenticate')} ${await response.text()}`;
    };
    assert.equal(await get('/healthz'), '200 null ok\n');
    assert.equal(await get('/readyz'), '200 null {"ready":true,"state":"Operational"}\n');
    assert.match(await get('/readyz', 'ann'), /^200 null .*"leader":"n1"/);
    for (const path of ['/', '/metrics', '/sd', '/status.json']) {
      assert.match(await get(path), /^401 Basic realm="funknode"/);
      assert.match(await get(path, 'bob'), /^403 null user bob lacks the "read" permission/);
    }
    assert.match(await get('/metrics', 'ann'), /^funknode_http_token_end_timestamp_seconds 1500$/m);
    handle.enter('Draining');
    assert.equal(await get('/readyz'), '503 null {"ready":false,"state":"Draining"}\n');
  });
});

describe('http: the server', () => {
  it('counts requests by path and status, and keeps a connection open for any number of them', async (t) => {
    const { server } = await serve(sampleNode());
    t.after(() => server.close());
    const socket = connect(server.local).setEncoding('latin1');
    const responses = socket[Symbol.asyncIterator]();
    for (const path of [...new Array<string>(40).fill('/healthz?x=1'), '/secret', '/metrics']) {
      socket.write(`HEAD ${path} HTTP/1.1\r\nHost: a\r\n\r\n`);
      const response = String((await responses.next()).value);
      assert.match(response, /\r\nConnection: keep-alive\r\n/);
      assert.doesNotMatch(response, /\r\nAllow:/);
    }
    const { connections, requests } = server.stats();
    assert.deepEqual(
      [connections, ...requests.map(({ path, code, count }) => `${path} ${code} ${count}`)],
      [1, '/healthz 200 40', 'other 404 1', '/metrics 404 1'],
    );
    socket.destroy();
  });

  it('passes requests to the console, fails /healthz without a lease, and moves to another port', async (t) => {
    const handle = sampleNode();
    const close = t.mock.fn();
    const console: ExtraPages = {
      canHandle: ({ url }) => url === '/console/',
      respond: (_request, response) => Promise.resolve(response.writeHead(202).end().statusCode),
      close,
    };
    const { server, base } = await serve(handle, { console, leaselessMs: 5_000 });
    t.after(() => server.close());
    assert.equal((await fetch(`${base}/console/`)).status, 202);
    assert.deepEqual(server.stats().requests, [{ path: '/console', code: '202', count: 1 }]);
    handle.change({ holdsLease: false });
    handle.monotonicMs += 5_000;
    const port = await freePort();
    await server.moveTo({ host: '127.0.0.1', port });
    const response = await fetch(`http://127.0.0.1:${port}/healthz`);
    assert.match(`${response.status} ${await response.text()}`, /^503 .*without a lease for too long/);
    await server.close();
    assert.deepEqual([close.mock.callCount(), handle.listenerCount], [1, 0]);
  });
});

describe('http: host names', () => {
  it('serves no details under a name that anyone could point at the node', async () => {
    const handle = new FakeNodeHandle(
      fakeView({ id: 'n1', members: [{ name: 'n1', tags: { 'ep.http': 'n1.example.com:7950' } }] }),
    );
    const { server } = await serve(handle, { metrics: sampleMetrics(handle), ownNames: ['ops.example.com'] });
    await using _ = server;
    const get = (path: string, host: string): Promise<string> =>
      raw(server.local.port, `GET ${path} HTTP/1.1\r\nHost: ${host}:7950\r\nConnection: close\r\n\r\n`);
    for (const path of ['/metrics', '/sd', '/', '/?plain']) {
      assert.match(await get(path, 'n1.example.org'), /^HTTP\/1.1 421 .*--console-name n1\.example\.org\n$/s, path);
      for (const host of ['10.0.0.1', '[::1]', 'node1', 'n1.example.com', 'ops.example.com', 'a.b.svc.cluster.local'])
        assert.match(await get(path, host), /^HTTP\/1.1 200 /, `${host}${path}`);
    }
    for (const path of ['/healthz', '/readyz']) {
      const response = await get(path, 'shop.example.org');
      assert.match(response, /^HTTP\/1.1 200 /);
      assert.doesNotMatch(response, /n1/);
    }
  });
});

describe('http: Prometheus service discovery', () => {
  const view = fakeView({
    id: 'n1',
    members: [
      { name: 'n1', tags: { 'ep.http': '10.0.0.1:7950' } },
      { name: 'n2', tags: { 'ep.http': '10.0.0.2:7950', 'ep.metrics': '10.0.0.2:9100' } },
      { name: 'n3', tags: { 'ep.http': '[fd00::3]:7950', 'fn.role': 'non-voter' } },
      { name: 'n4', status: 'failed', tags: { 'ep.http': '10.0.0.4:7950' } },
      { name: 'n5', tags: { 'ep.http': 'nonsense/../' } },
      { name: 'n6', raft: '', tags: { 'ep.metrics': 'db.internal:9187', 'fn.role': 'a label of my own' } },
      { name: 'n7' },
      { name: 'n8', status: 'left', tags: { 'ep.http': '10.0.0.8:7950' } },
      { name: 'n9', status: 'failed', tags: { 'ep.http': '10.0.0.1:7950' } },
    ],
  });

  it("lists an application's endpoint named metrics beside its node", () => {
    assert.deepEqual(httpApplications(view), [
      { targets: ['10.0.0.2:9100'], labels: { cluster: 'demo', node: 'n2', node_kind: 'application' } },
    ]);
  });

  it('lists nodes by their HTTP port and other members by ep.metrics, except those that have left or been replaced', () => {
    assert.deepEqual(
      scrapeTargets(view).map(({ targets, labels }) => [
        labels['node'],
        targets[0],
        labels['node_kind'],
        labels['cluster'],
      ]),
      [
        ['n1', '10.0.0.1:7950', 'voter', 'demo'],
        ['n2', '10.0.0.2:7950', 'voter', 'demo'],
        ['n3', '[fd00::3]:7950', 'non-voter', 'demo'],
        ['n4', '10.0.0.4:7950', 'voter', 'demo'],
        ['n6', 'db.internal:9187', 'unknown', 'demo'],
      ],
    );
  });

  it('keeps the previous targets after a restart, until gossip reports on them', async () => {
    const folder = tempDir('scraped');
    const path = join(folder, 'SCRAPED');
    const memory = { path, wall: () => 1_800_000_000_000 };
    const named = (list: ScrapeList): string[] => list.targets().map(({ labels }) => labels['node'] ?? '');
    const before = await ScrapeList.open(new FakeNodeHandle(view), memory);
    assert.deepEqual(named(before), ['n1', 'n2', 'n3', 'n4', 'n6']);
    await before.close();

    const self = { name: 'n1', tags: { 'ep.http': '10.0.0.1:7950' } };
    const alone = (members: readonly FakeMember[]): NodeView => fakeView({ id: 'n1', members });
    const { configuration } = alone([self, { name: 'n2' }, { name: 'n4' }]);
    const handle = new FakeNodeHandle({ ...alone([self]), configuration });
    const after = await ScrapeList.open(handle, memory);
    assert.deepEqual(named(after), ['n1', 'n2', 'n3', 'n4', 'n6']);
    assert.ok(after.targets().every(({ labels }) => labels['node_needed'] === undefined));
    handle.change({ leader: handle.view().id });
    const unneeded = after.targets().filter(({ labels }) => labels['node_needed'] === 'false');
    assert.deepEqual(
      unneeded.map(({ labels }) => labels['node']),
      ['n3', 'n6'],
    );
    const elsewhere = { name: 'n3', tags: { 'ep.http': '10.0.0.33:7950' } };
    handle.change({ members: alone([self, { name: 'n2', status: 'left' }, elsewhere]).members });
    assert.deepEqual(
      after.targets().map(({ targets }) => targets[0]),
      ['10.0.0.1:7950', '10.0.0.33:7950', '10.0.0.4:7950', 'db.internal:9187'],
    );
    // Gossip eventually forgets the member.
    handle.change({ members: alone([self]).members });
    assert.deepEqual(named(after), ['n1', 'n4', 'n6']);
    await after.close();

    for (const text of ['', '[{"target":{}}]', '{"a":1}', '[null, 7]', 'torn [']) {
      writeFileSync(path, text);
      const anew = await ScrapeList.open(handle, memory);
      assert.deepEqual(named(anew), ['n1'], text);
      await anew.close();
    }
    rmSync(folder, { recursive: true });
  });
});

describe('http: invalid requests and failures', () => {
  it('only GET and HEAD are allowed, and HEAD returns no body', async () => {
    const { server, base } = await serve(sampleNode());
    for (const method of ['POST', 'PUT', 'DELETE', 'OPTIONS', 'PATCH']) {
      const answer = await fetch(`${base}/sd`, { method, ...(method === 'POST' ? { body: 'x'.repeat(100) } : {}) });
      assert.equal(answer.status, 405, method);
      assert.equal(answer.headers.get('allow'), 'GET, HEAD');
    }
    // `fetch` would discard a body.
    const head = await raw(server.local.port, 'HEAD /sd HTTP/1.0\r\n\r\n');
    assert.match(head, /^HTTP\/1\.1 200 .*\r\nContent-Length: [1-9].*\r\n\r\n$/is);
    const unknown = await fetch(`${base}/../../etc/passwd`);
    assert.equal(unknown.status, 404);
    assert.deepEqual(server.stats().requests.find(({ path, code }) => path === '/sd' && code === '405')?.count, 5);
    await server.close();
  });

  it("ignores an offer to upgrade, and accepts a login proxy's cookies", async () => {
    const { server } = await serve(sampleNode());
    const offer = 'Connection: Upgrade, HTTP2-Settings, close\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABk';
    for (const headers of [offer, `Connection: close\r\nCookie: session=${'x'.repeat(40_000)}`])
      for (const path of ['/healthz', '/sd', '/status.json'])
        assert.match(
          await raw(server.local.port, `GET ${path} HTTP/1.1\r\nHost: a\r\n${headers}\r\n\r\n`),
          /^HTTP\/1\.1 200/,
        );
    await server.close();
  });

  it('accepts a request target in absolute form', async () => {
    const { server } = await serve(sampleNode());
    for (const target of ['http://a:7950/healthz', 'HTTP://[::1]/sd?endpoint=x', 'http://a', 'http://a?b/c'])
      assert.match(
        await raw(server.local.port, `GET ${target} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n`),
        /^HTTP\/1\.1 200/,
      );
    await server.close();
  });

  it('garbage is counted, is logged once every ten seconds, and does not affect the next scrape', {
    timeout: 30_000,
  }, async () => {
    const handle = sampleNode();
    const { server, base, logger } = await serve(handle);
    const { port } = server.local;
    const noise = Uint8Array.from({ length: 2_000 }, (_, at) => (at * 73 + 19) & 255);
    const garbage: (string | Uint8Array)[] = [
      'nonsense\r\n\r\n',
      noise,
      '\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03',
      'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n',
      `GET / HTTP/1.1\r\nHost: a\r\nX: ${'y'.repeat(70_000)}\r\n\r\n`,
      'GET / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n',
      'CONNECT 10.0.0.1:80 HTTP/1.1\r\nHost: a\r\n\r\n',
      'GET / HTTP/1.1\r\n\r\n',
      'GET / HTTP/1.1\r\nHost: a\r\nExpect: much\r\n\r\n',
    ];
    const answers = await Promise.all(garbage.map((bytes) => raw(port, bytes)));
    assert.ok(
      answers.every((answer) => /^HTTP\/1\.1 4.*\r\n\r\n.*\w+ \w+/s.test(answer)),
      answers.join('|'),
    );
    assert.deepEqual(
      Object.entries(server.stats().garbage).filter(([, count]) => count > 0),
      Object.entries({ malformed: 5, 'header-overflow': 1, connect: 1 }),
    );
    assert.equal(logger.lines.length, 1);
    handle.monotonicMs += 10_001;
    await raw(port, 'more nonsense\r\n\r\n');
    assert.deepEqual(
      logger.lines.map(({ event, fields }) => [event, fields['count']]),
      [
        ['httpGarbage', 1],
        ['httpGarbage', 7],
      ],
    );
    assert.equal((await fetch(`${base}/healthz`)).status, 200);
    await server.close();
  });

  it('a request with a body gets a response, and its connection is closed without reading the body', {
    timeout: 20_000,
  }, async () => {
    const { server } = await serve(sampleNode());
    const answer = await raw(server.local.port, `GET /healthz HTTP/1.1\r\nHost: a\r\nContent-Length: 500\r\n\r\nhello`);
    assert.match(answer, /^HTTP\/1\.1 200 OK\r\n/);
    assert.match(answer, /\r\nConnection: close\r\n/i);
    await server.close();
  });

  it('stalled connections neither block a scraper nor prevent the server from closing', {
    timeout: 20_000,
  }, async () => {
    const { server, base } = await serve(sampleNode());
    const silent = Array.from({ length: 40 }, () => connect({ host: '127.0.0.1', port: server.local.port }));
    for (const socket of silent) {
      socket.on('error', () => socket.destroy());
      socket.write('GET /healthz HT');
    }
    assert.equal((await fetch(`${base}/healthz`)).status, 200);
    await until(() => server.stats().connections >= 40);
    await server.close();
    await server.close();
    for (const socket of silent) socket.destroy();
  });

  it('a rejected connection is closed by the server, even if the client keeps it open', async (t) => {
    const { server } = await serve(sampleNode());
    t.after(() => server.close());
    const sockets = ['nonsense\r\n\r\n', 'CONNECT a:80 HTTP/1.1\r\nHost: a\r\n\r\n'].map((request) => {
      const socket = connect({ ...server.local, allowHalfOpen: true }).on('error', () => undefined);
      socket.write(request);
      t.after(() => socket.destroy());
      return socket;
    });
    await Promise.all(sockets.map((socket) => once(socket, 'data')));
    await until(() => server.stats().connections === 0);
  });

  it('a connection that pipelines too many requests is closed', async () => {
    const render = mock.fn(() => new Promise<never>(() => undefined));
    const { server } = await serve(sampleNode(), { metrics: { render, renderClusterfunk: render } });
    const socket = connect(server.local).on('error', () => undefined);
    socket.resume().write('GET /metrics HTTP/1.1\r\nHost: a\r\n\r\n'.repeat(1_000));
    await new Promise((resolve) => socket.once('close', resolve));
    assert.ok(render.mock.callCount() <= 32, `${render.mock.callCount()} scrapes began`);
    await server.close();
  });

  it('a failing metrics source causes a logged 500, not a crash', async () => {
    const broken: MetricsSource = {
      render: () => Promise.reject(new Error('no reading')),
      renderClusterfunk: () => Promise.reject(new Error('no reading')),
    };
    const failures = recordFailures();
    const { server, base } = await serve(sampleNode(), { metrics: broken, reportFailure: failures.report });
    assert.equal((await fetch(`${base}/metrics`)).status, 500);
    assert.deepEqual(
      failures.reported.map(({ operation }) => operation),
      ['GET /metrics'],
    );
    await server.close();
  });

  it('a port that is in use causes an error that names it, and nothing is leaked', async () => {
    const handle = sampleNode();
    const { server } = await serve(handle);
    const again = new FakeNodeHandle(fakeView({ id: 'n2' }));
    await assert.rejects(
      createHttpServer({
        handle: again,
        reportFailure: failTest,
        endpoint: server.local,
        metrics: undefined,
        logger: new LineLogger(),
      }),
      (error) =>
        error instanceof EndpointUnusableError &&
        error.code === 'FUNK_HTTP_BIND' &&
        error.message.includes(`127.0.0.1:${server.local.port}`),
    );
    assert.equal(again.listenerCount, 0);
    await server.close();
  });
});
