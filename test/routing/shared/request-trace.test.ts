/** Tests the tracing of routed requests, both by header propagation alone and with spans from a registered tracer. */
import { trace } from '@opentelemetry/api';
import { credentials, Metadata } from '@grpc/grpc-js';
import assert from 'node:assert/strict';
import { channel } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { createServer, type IncomingHttpHeaders, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, beforeEach, describe, it } from 'node:test';
import { SeededRandom } from '../../../src/base/random.ts';
import { ShardCalls } from '../../../src/routing/client/shard-calls.ts';
import { ShardFetch } from '../../../src/routing/client/shard-fetch.ts';
import { HttpRouting } from '../../../src/routing/server/http-routing.ts';
import { ShardRouter } from '../../../src/routing/server/shard-router.ts';
import { echoClient, EchoServer, say } from '../client/echo-server.ts';
import { FakeSource } from '../client/fake-source.ts';
import { fakeShardMap } from '../../fake-node-handle.ts';
import { FakeCluster } from '../server/fake-cluster.ts';
import { WordClient, type WordServer, wordServers } from '../server/grpc-rig.ts';
import { RecordedSpans, type RecordedSpan } from '../server/recorded-spans.ts';
import { until } from '../../support/until.ts';

const TRACE = '0af7651916cd43dd8448eb211c80319c';
const SENT = { traceparent: `00-${TRACE}-b7ad6b7169203331-01`, tracestate: 'vendor=1' };
const shardOf = ({ url = '' }: { readonly url?: string | undefined }): number => Number(url.split(/[/?]/)[1]);

function parentOf(span: RecordedSpan | undefined): string | undefined {
  return span?.parentSpanContext?.spanId;
}

class Shop {
  readonly router: ShardRouter;
  readonly routing: HttpRouting;
  readonly server: Server;
  headers: IncomingHttpHeaders = {};
  /** The active span ID, as seen by an application that creates its own spans. */
  active: string | undefined;

  constructor(id: string, cluster: FakeCluster) {
    this.router = new ShardRouter({ handle: cluster.handle(id) }, { service: 'shop' });
    this.routing = new HttpRouting(this.router);
    const handler = this.routing.handler(shardOf, (request, response) => {
      this.headers = request.headers;
      this.active = trace.getActiveSpan()?.spanContext().spanId;
      response.end(id);
    });
    this.server = createServer(handler);
  }

  get endpoint(): { readonly host: string; readonly port: number } {
    return { host: '127.0.0.1', port: (this.server.address() as AddressInfo).port };
  }
}

describe('traces of HTTP requests', { timeout: 120_000 }, () => {
  let cluster: FakeCluster;
  let n1: Shop;
  let n2: Shop;

  beforeEach(async () => {
    cluster = new FakeCluster(['n1', 'n2']);
    [n1, n2] = [new Shop('n1', cluster), new Shop('n2', cluster)];
    for (const [id, shop] of Object.entries({ n1, n2 })) {
      await once(shop.server.listen(0, '127.0.0.1'), 'listening');
      cluster.publish(id, 'shop', shop.endpoint);
    }
  });

  afterEach(() => {
    for (const shop of [n1, n2]) {
      shop.routing.close();
      shop.router.close();
      shop.server.close();
      shop.server.closeAllConnections();
    }
  });

  const ask = async (path: string): Promise<string> =>
    (await fetch(`http://127.0.0.1:${n1.endpoint.port}${path}`, { headers: SENT })).text();

  it('propagate their headers unchanged when the application has no tracer', async () => {
    assert.equal(await ask('/1'), 'n2');
    const { traceparent, tracestate } = n2.headers;
    assert.deepEqual({ traceparent, tracestate }, SENT);
  });

  it('have a span for a forwarded request, and none for one that is served immediately', async () => {
    using spans = new RecordedSpans();
    assert.equal(await ask('/0'), 'n1');
    assert.equal(n1.active, 'b7ad6b7169203331');
    assert.equal(await ask('/1?token=secret'), 'n2');
    await until(() => spans.names.length > 0);
    assert.deepEqual(spans.names, ['GET']);
    const [span] = spans.named('GET');
    assert.equal(parentOf(span), 'b7ad6b7169203331');
    assert.equal(span?.instrumentationScope.name, 'funknode');
    assert.deepEqual(span.attributes, {
      'funknode.service': 'shop',
      'funknode.hops': 0,
      'http.request.method': 'GET',
      'url.path': '/1',
      'server.address': '127.0.0.1',
      'server.port': n2.endpoint.port,
      'funknode.shard': 1,
      'funknode.owner': 'n2',
      'funknode.epoch': 41,
      'http.response.status_code': 200,
      'funknode.attempts': 1,
    });
    assert.equal(n2.headers['traceparent'], `00-${TRACE}-${span.spanContext().spanId}-01`);
    assert.equal(n2.headers['tracestate'], 'vendor=1');
    assert.equal(n2.active, span.spanContext().spanId);
  });

  it('record where a request waited, for which move, and why it was resent', async () => {
    using spans = new RecordedSpans();
    cluster.pause('n2');
    const asked = ask('/1');
    await until(() => n2.router.waiting === 1);
    cluster.move([1], 'n1', ['n2']);
    // n2 has the newer map and sends the request back to n1, which waits for that map.
    await until(() => n1.router.waiting === 1);
    cluster.deliverMap(['n1']);
    assert.equal(await asked, 'n1');
    await until(() => spans.names.length === 4);
    const [back, there] = spans.named('GET');
    const [atSecond, atFirst] = spans.named('wait for owner');
    assert.equal(parentOf(atSecond), back?.spanContext().spanId);
    assert.equal(parentOf(back), there?.spanContext().spanId);
    assert.equal(parentOf(atFirst), back?.spanContext().spanId);
    assert.deepEqual(atSecond?.attributes, {
      'funknode.service': 'shop',
      'funknode.hops': 1,
      'funknode.reasons': ['moving'],
      'funknode.owner.before': 'n2',
      'funknode.epoch.before': 41,
      'funknode.shard': 1,
      'funknode.owner': 'n1',
      'funknode.epoch': cluster.mapVersion + 1,
    });
    assert.deepEqual(atFirst?.attributes['funknode.reasons'], ['map-behind']);
    assert.equal(atFirst.attributes['funknode.owner'], 'n1');
  });

  it('end with the reason when no owner could be reached', async () => {
    using spans = new RecordedSpans();
    n2.server.close();
    n2.server.closeAllConnections();
    const asked = ask('/1');
    await until(() => n1.router.waiting === 1);
    n1.router.close();
    assert.match(await asked, /stopping/);
    const [span] = spans.named('GET');
    assert.equal(span?.attributes['error.type'], 'stopping');
    assert.deepEqual(span.events[0]?.attributes, {
      'funknode.reason': 'unreachable',
      'funknode.shard': 1,
      'funknode.owner': 'n2',
      'funknode.epoch': 41,
    });
    assert.deepEqual(spans.named('wait for owner')[0]?.attributes['funknode.reasons'], ['unreachable']);
  });

  it('record why an owner rejected a request, and where it went next', async () => {
    using spans = new RecordedSpans();
    n2.router.close();
    const asked = ask('/1');
    await until(() => n1.router.waiting === 1);
    cluster.move([1], 'n1');
    assert.equal(await asked, 'n1');
    await until(() => spans.named('GET').length === 1);
    const [span] = spans.named('GET');
    assert.equal(span?.events[0]?.attributes?.['funknode.reason'], 'stopping');
    const { attributes } = spans.named('wait for owner').at(-1) as RecordedSpan;
    assert.deepEqual(attributes['funknode.reasons'], ['stopping']);
    assert.deepEqual([attributes['funknode.owner.before'], attributes['funknode.owner']], ['n2', 'n1']);
  });

  it('start at the client, which records what it waited for', async () => {
    using spans = new RecordedSpans();
    const source = new FakeSource();
    const web = new ShardFetch({ source, endpoint: 'shop', random: new SeededRandom(5) });
    const asked = web.fetch('/1', { shardOf: () => 1 });
    source.showNodes({ n1: { 'ep.shop': `127.0.0.1:${n1.endpoint.port}` } });
    source.show({ shardMap: fakeShardMap(['n1'], 12) });
    assert.equal(await (await asked).text(), 'n2');
    await until(() => spans.names.length === 3);
    const first = spans.named('GET').find((span) => parentOf(span) === undefined);
    const passedOn = spans.named('GET').find((span) => parentOf(span) === first?.spanContext().spanId);
    assert.equal(first?.attributes['funknode.owner'], 'n2');
    assert.match(String(n2.headers['traceparent']), new RegExp(`-${passedOn?.spanContext().spanId}-01$`, 'u'));
    const [wait] = spans.named('wait for owner');
    assert.equal(parentOf(wait), first.spanContext().spanId);
    assert.deepEqual(wait?.attributes['funknode.reasons'], ['no-owner']);
  });

  it('have a single `traceparent` even when `fetch` is also instrumented', async () => {
    using spans = new RecordedSpans();
    const instrument = (message: unknown): void =>
      (message as { request: { addHeader(name: string, value: string): void } }).request.addHeader(
        'traceparent',
        `00-${TRACE}-${trace.getActiveSpan()?.spanContext().spanId}-01`,
      );
    const created = channel('undici:request:create');
    created.subscribe(instrument);
    try {
      const source = new FakeSource();
      source.showNodes({ n1: { 'ep.shop': `127.0.0.1:${n1.endpoint.port}` } });
      const web = new ShardFetch({ source, endpoint: 'shop', random: new SeededRandom(5) });
      assert.equal(await (await web.fetch('/0')).text(), 'n1');
      const [span] = spans.named('GET');
      assert.equal(n1.headers['traceparent'], `00-${TRACE}-${span?.spanContext().spanId}-01`);
    } finally {
      created.unsubscribe(instrument);
    }
  });
});

describe('traces of gRPC calls', { timeout: 120_000 }, () => {
  let cluster: FakeCluster;
  let servers: WordServer[];
  let client: WordClient;
  let heard: Metadata;
  let active: string | undefined;

  beforeEach(async () => {
    cluster = new FakeCluster(['n1', 'n2']);
    servers = await wordServers(cluster, ['n1', 'n2']);
    for (const server of servers) {
      server.handlers.say = (call, callback) => {
        heard = call.metadata;
        active = trace.getActiveSpan()?.spanContext().spanId;
        callback(null, server.echo(call.metadata, 'said'));
      };
    }
    client = new WordClient(servers[0] as WordServer);
  });

  afterEach(() => {
    client.close();
    for (const server of servers) server.close();
  });

  const metadata = (): Metadata => {
    const sent = new Metadata();
    for (const [name, value] of Object.entries(SENT)) sent.set(name, value);
    return sent;
  };

  it('propagate their metadata unchanged when the application has no tracer', async () => {
    assert.equal((await client.say(1, 'hello', { metadata: metadata() })).echo?.node, 'n2');
    assert.deepEqual([heard.get('traceparent'), heard.get('tracestate')], [[SENT.traceparent], [SENT.tracestate]]);
  });

  it('have a span for a forwarded call, including the wait for a move', async () => {
    using spans = new RecordedSpans();
    cluster.pause('n2');
    const said = client.say(1, 'hello', { metadata: metadata() });
    await until(() => servers[1]?.router.waiting === 1);
    cluster.resume('n2');
    assert.equal((await said).echo?.node, 'n2');
    await until(() => spans.named('test.Words/Say').length === 1);
    const [span] = spans.named('test.Words/Say');
    assert.equal(parentOf(span), 'b7ad6b7169203331');
    const { attributes } = span as RecordedSpan;
    assert.deepEqual(
      [attributes['rpc.system.name'], attributes['rpc.method'], attributes['rpc.status_code']],
      ['grpc', 'test.Words/Say', 'OK'],
    );
    const waits = spans.named('wait for owner');
    assert.deepEqual(
      waits.map((wait) => wait.attributes['funknode.reasons']),
      [['connecting'], ['moving']],
    );
    assert.deepEqual([...new Set(waits.map(parentOf))], [span?.spanContext().spanId]);
    assert.deepEqual(heard.get('traceparent'), [`00-${TRACE}-${span?.spanContext().spanId}-01`]);
    assert.equal(active, span?.spanContext().spanId);
  });

  it('start at the client, with an event for each rejection', async () => {
    using spans = new RecordedSpans();
    await using server = await new EchoServer('n1').start();
    let refusals = 0;
    server.refuse = () => {
      const refused = new Metadata();
      refused.set('funknode-reason', 'moving');
      return refusals++ === 0 ? { code: 14, details: 'moving', metadata: refused } : undefined;
    };
    const source = new FakeSource();
    source.showNodes({ n1: { 'ep.echo': server.address } });
    source.show({ shardMap: fakeShardMap(['n1'], 12) });
    const random = new SeededRandom(5);
    using calls = new ShardCalls({
      source,
      endpoint: 'echo',
      credentials: credentials.createInsecure(),
      random,
      shardOf: { '/test.Echo/Say': () => 3 },
    });
    const echo = echoClient('unused', calls.clientOptions());
    assert.equal((await say(echo, 'hello', { metadata: metadata(), timeoutMs: 60_000 })).by, 'n1');
    const [span] = spans.named('test.Echo/Say');
    assert.equal(parentOf(span), 'b7ad6b7169203331');
    assert.deepEqual([span?.attributes['funknode.attempts'], span?.attributes['funknode.shard']], [2, 3]);
    assert.deepEqual(span?.events[0]?.attributes, { 'funknode.reason': 'moving', 'funknode.owner': 'n1' });
    assert.equal(server.lastMetadata?.get('traceparent')[0], `00-${TRACE}-${span.spanContext().spanId}-01`);
    assert.deepEqual(
      spans.named('wait for owner').map((wait) => wait.attributes['funknode.reasons']),
      [['connecting'], ['moving']],
    );
  });
});
