/** Tests HTTP requests to the shard owner, with real servers on loopback and a fake cluster. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { Readable } from 'node:stream';
import { afterEach, describe, it } from 'node:test';
import { runInNewContext } from 'node:vm';
import { setTimeout as sleep } from 'node:timers/promises';
import { SeededRandom } from '../../../src/base/random.ts';
import { crc64Shard } from '../../../src/model/shards/shard-functions.ts';
import { NoOwnerError, ShardFetch, type ShardFetchOptions } from '../../../src/routing/client/shard-fetch.ts';
import { fakeShardMap } from '../../fake-node-handle.ts';
import { FakeSource } from './fake-source.ts';

class NamedServer {
  readonly name: string;
  seen: IncomingMessage[] = [];
  bodies: string[] = [];
  port = 0;
  /** Returns the headers of a refusal to send instead of a response. */
  refuse: () => Readonly<Record<string, string>> | undefined = () => undefined;
  /** Whether the server drops the connection after reading the request. */
  breaks = false;
  #server: Server | undefined;

  constructor(name: string) {
    this.name = name;
  }

  get address(): string {
    return `127.0.0.1:${this.port}`;
  }

  async start(): Promise<this> {
    const server = createServer((request, response) => {
      this.seen.push(request);
      let body = '';
      request.on('data', (chunk: Buffer) => {
        body += chunk.toString();
      });
      request.on('end', () => {
        this.bodies.push(body);
        const refusal = this.refuse();
        if (this.breaks) request.socket.destroy();
        else if (refusal !== undefined) response.writeHead(421, refusal).end('refused');
        else response.end(`${this.name}:${request.url ?? ''}:${body}`);
      });
    });
    await new Promise<void>((resolve) => server.listen(this.port, '127.0.0.1', resolve));
    this.port = (server.address() as AddressInfo).port;
    this.#server = server;
    return this;
  }

  closeConnections(): void {
    this.#server?.closeAllConnections();
  }

  kill(): void {
    this.#server?.close();
    this.#server?.closeAllConnections();
    this.#server = undefined;
  }
}

const open: (() => void)[] = [];

afterEach(() => {
  while (open.length > 0) open.pop()?.();
});

async function rig(
  names: readonly string[],
  options: Partial<ShardFetchOptions> = {},
): Promise<{ source: FakeSource; servers: readonly NamedServer[]; web: ShardFetch }> {
  const servers = await Promise.all(names.map((name) => new NamedServer(name).start()));
  for (const server of servers) open.push(() => server.kill());
  const source = new FakeSource();
  return { source, servers, web: new ShardFetch({ source, endpoint: 'web', random: new SeededRandom(5), ...options }) };
}

function show(source: FakeSource, servers: readonly NamedServer[], owners: readonly string[], version = 40): void {
  source.showNodes(Object.fromEntries(servers.map((server) => [server.name, { 'ep.web': server.address }])));
  source.show({ shardMap: fakeShardMap(owners, 10, version) });
}

/**
 * Returns a port that ignores packets, like a host that is down. It belongs to a suspended process whose connection
 * backlog is full.
 */
async function silentPort(): Promise<number> {
  const program = `require('net').createServer().listen({ port: 0, host: '127.0.0.1', backlog: 1 }, function () { console.log(this.address().port) })`;
  const child = spawn(process.execPath, ['-e', program], { stdio: ['ignore', 'pipe', 'inherit'] });
  const [line] = (await once(child.stdout, 'data')) as [Buffer];
  const port = Number(line);
  child.kill('SIGSTOP');
  open.push(() => child.kill('SIGKILL'));
  for (let isTaken = true; isTaken;) {
    const socket = connect(port, '127.0.0.1').on('error', () => undefined);
    open.push(() => socket.destroy());
    isTaken = await Promise.race([once(socket, 'connect').then(() => true), sleep(500, false)]);
  }
  return port;
}

const of = (key: number) => ({ shardOf: (count: number) => crc64Shard(key, count) });

it('does not send a POST on a connection that was closed while the process stalled', async (t) => {
  const { source, servers, web } = await rig(['a']);
  show(source, servers, ['a']);
  const post = async (): Promise<string> => (await web.fetch('/', { method: 'POST', body: 'x' })).text();
  await post();
  await sleep(0);
  const now = performance.now.bind(performance);
  t.mock.method(performance, 'now', () => now() + 1_000);
  servers[0]?.closeConnections();
  assert.equal(await post(), 'a:/:x');
});

describe('fetch by shard', () => {
  it('sends the path, query, body and custom headers to the owner', async () => {
    const { source, servers, web } = await rig(['a', 'b'], { redirect: true });
    show(source, servers, ['a', 'b']);
    const response = await web.fetch('/cart?x=1', { ...of(13), method: 'POST', body: 'apple', headers: { mine: '1' } });
    assert.equal(await response.text(), 'b:/cart?x=1:apple');
    const headers = servers[1]?.seen[0]?.headers;
    assert.deepEqual(
      [headers?.['mine'], headers?.['funknode-shard'], headers?.['funknode-map'], headers?.['funknode-redirect']],
      ['1', '3', '40', '1'],
    );
  });

  it('balances requests without a key round-robin', async () => {
    const { source, servers, web } = await rig(['a', 'b']);
    show(source, servers, ['a', 'b']);
    const texts = [await web.fetch('/'), await web.fetch('/')].map((response) => response.text());
    assert.deepEqual((await Promise.all(texts)).sort(), ['a:/:', 'b:/:']);
  });

  it('follows a "moved" hint immediately, resends the body, and remembers the hint', async () => {
    const { source, servers, web } = await rig(['a', 'b']);
    const [a, b] = servers as [NamedServer, NamedServer];
    show(source, servers, ['a']);
    a.refuse = () => ({
      'funknode-reason': 'moved',
      'funknode-owner': 'b',
      'funknode-endpoint': b.address,
      'funknode-map': '50',
    });
    const post = async (): Promise<string> =>
      await (await web.fetch('/x', { ...of(1), method: 'POST', body: 'apple' })).text();
    assert.equal(await post(), 'b:/x:apple');
    // The Fetch standard itself retries once after a 421.
    const asked = a.seen.length;
    assert.ok(asked <= 2);
    assert.equal(await post(), 'b:/x:apple');
    assert.equal(a.seen.length, asked, 'the second request knew');
  });

  it('waits while the owner is dead or the shard has no owner, and continues with the next map', async () => {
    const { source, servers, web } = await rig(['a', 'b']);
    const [a, b] = servers as [NamedServer, NamedServer];
    show(source, servers, ['a']);
    a.kill();
    const waiting = web.fetch('/x', { ...of(1), method: 'POST', body: 'apple' });
    await sleep(100);
    show(source, servers, ['b'], 50);
    assert.equal(await (await waiting).text(), 'b:/x:apple');
    assert.deepEqual(b.bodies, ['apple']);
    assert.deepEqual([web.waiting, source.listenerCount], [0, 0]);
  });

  it('retries a refused POST when the errors of fetch come from another realm, as under Jest', async (t) => {
    const { source, servers, web } = await rig(['a']);
    show(source, servers, ['a']);
    const refused = runInNewContext("new TypeError('fetch failed', { cause: { code: 'ECONNREFUSED' } })") as Error;
    const { mock } = t.mock.method(globalThis, 'fetch');
    mock.mockImplementationOnce(() => Promise.reject(refused));
    const response = await web.fetch('/x', { ...of(1), method: 'POST', body: 'apple' });
    assert.deepEqual([await response.text(), mock.callCount()], ['a:/x:apple', 2]);
  });

  it('gives up on an unreachable host after a second if its shards have moved', async () => {
    const { source, servers, web } = await rig(['a', 'b']);
    const [a, b] = servers as [NamedServer, NamedServer];
    const silent = await silentPort();
    a.kill();
    a.port = silent;
    show(source, [a, b], ['a']);
    const from = performance.now();
    setTimeout(() => show(source, [a, b], ['b'], 41), 500);
    const answer = await web.fetch('/', { ...of(3), method: 'POST', body: 'x' });
    assert.equal(await answer.text(), 'b:/:x');
    assert.ok(performance.now() - from < 6_000, `${performance.now() - from} ms`);
  });

  it('retries only idempotent requests after a broken connection', async () => {
    const { source, servers, web } = await rig(['a']);
    const [a] = servers as [NamedServer];
    show(source, servers, ['a']);
    a.breaks = true;
    await assert.rejects(web.fetch('/x', { ...of(1), method: 'POST', body: 'apple' }), /fetch failed/);
    assert.equal(a.seen.length, 1);
    const waiting = web.fetch('/x', of(1));
    await sleep(50);
    a.breaks = false;
    assert.equal(await (await waiting).text(), 'a:/x:');
  });

  it('returns a refusal that is unrelated to ownership to the caller', async () => {
    const { source, servers, web } = await rig(['a']);
    const [a] = servers as [NamedServer];
    show(source, servers, ['a']);
    a.refuse = () => ({ 'funknode-reason': 'bad-key' });
    assert.equal((await web.fetch('/x', of(1))).status, 421);
  });

  it('fails on abort, on timeout, and when the queue is full', async () => {
    const { web } = await rig([], { queuedMax: 1, waitTimeoutMs: 300 });
    const aborter = new AbortController();
    const aborted = web.fetch('/x', { ...of(1), signal: aborter.signal });
    await assert.rejects(web.fetch('/x', of(1)), NoOwnerError);
    aborter.abort(new Error('enough'));
    await assert.rejects(aborted, /enough/);
    await assert.rejects(web.fetch('/x', of(1)), /no response: no shard map is known yet/);
    assert.equal(web.waiting, 0);
  });

  it('propagates errors from the shard function', async () => {
    const { source, servers, web } = await rig(['a']);
    show(source, servers, ['a']);
    await assert.rejects(web.fetch('/x', of(-1)), { code: 'FUNK_SHARD_KEY' });
  });
});

describe('fetch by shard with unusual arguments', () => {
  it('sends every path to the owner, even one that looks like another host', async () => {
    const { source, servers, web } = await rig(['a', 'b']);
    show(source, servers, ['a']);
    const other = (servers[1] as NamedServer).address;
    for (const [path, sent] of [
      [`//${other}/x`, `//${other}/x`],
      [`http://${other}/x?y`, '/x?y'],
      ['user:7', '/user:7'],
    ] as const)
      assert.equal(await (await web.fetch(path, of(0))).text(), `a:${sent}:`);
  });

  it('does not retry a request whose body is a Node.js stream', async () => {
    const { source, servers, web } = await rig(['a'], { waitTimeoutMs: 2_000 });
    const [a] = servers as [NamedServer];
    show(source, servers, ['a']);
    a.refuse = () => (a.bodies.length === 1 ? { 'funknode-reason': 'moving' } : undefined);
    const body = Readable.from([Buffer.from('once')]);
    assert.equal((await web.fetch('/', { ...of(0), method: 'PUT', body, duplex: 'half' })).status, 421);
    assert.deepEqual(a.bodies, ['once']);
  });

  it('rejects an invalid request with its own error', async () => {
    const { source, servers, web } = await rig(['a'], { waitTimeoutMs: 2_000 });
    show(source, servers, ['a']);
    await assert.rejects(web.fetch('/', { ...of(0), body: 'a GET has none' }), TypeError);
    await assert.rejects(web.fetch('/', { ...of(0), headers: { expect: '100-continue' } }), TypeError);
  });

  it('returns the response of a fetch that has its own Response class, after one request', async () => {
    let sent = 0;
    const response = { status: 200, headers: new Headers() } as Response;
    const own = async (): Promise<Response> => {
      sent += 1;
      return response;
    };
    const { source, servers, web } = await rig(['a'], { fetch: own, waitTimeoutMs: 2_000 });
    show(source, servers, ['a']);
    assert.equal(await web.fetch('/', { ...of(0), method: 'POST' }), response);
    assert.equal(sent, 1);
  });
});
