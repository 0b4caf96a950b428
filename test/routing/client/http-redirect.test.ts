import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { describe, it, type TestContext } from 'node:test';
import { HEADER_REASON } from '../../../src/routing/shared/route-headers.ts';
import { type ShardFetch, shardFetch } from '../../../src/client.ts';
import { fakeShardMap } from '../../fake-node-handle.ts';
import { FakeSource } from './fake-source.ts';

/** Starts a server that redirects `/STATUS?LOCATION`, refuses `/refused` as a router does, and records each request. */
async function listen(t: TestContext, seen: unknown[]): Promise<string> {
  const server = createServer((request, response) => {
    const { method, url = '', headers } = request;
    const [status, location] = url.slice(1).split('?');
    void text(request).then((body) => {
      seen.push([method, url, body, headers.authorization, headers.cookie, headers['content-type'], headers['mine']]);
      if (location !== undefined) response.writeHead(Number(status), { location });
      if (url === '/refused') response.writeHead(421, { [HEADER_REASON]: 'moved' });
      response.end();
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close().closeAllConnections());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

function clientFor(address: string, options: { readonly fetch?: typeof fetch } = {}): ShardFetch {
  const source = new FakeSource();
  source.showNodes({ a: { 'ep.app': address } });
  source.show({ shardMap: fakeShardMap(['a'], 10, 40) });
  return shardFetch({ source, endpoint: 'app', waitTimeoutMs: 200, ...options });
}

describe('shardFetch, when the application redirects', () => {
  it('sends the same requests as fetch', async (t) => {
    const seen: unknown[] = [];
    const [owner, other] = [await listen(t, seen), await listen(t, seen)];
    const web = clientFor(owner);
    const headers = { authorization: 'secret', cookie: 'a=b', 'content-type': 'text/x', mine: '1' };
    const outcome = ({ status, url, redirected }: Response): unknown => [status, url, redirected, seen.splice(0)];
    for (const status of [201, 301, 302, 303, 307, 308])
      for (const method of ['HEAD', 'POST', 'PUT'])
        for (const location of ['next', `http://${other}/next`]) {
          const [path, init] = [`/${status}?${location}`, { method, headers, body: method === 'HEAD' ? null : 'body' }];
          assert.deepEqual(outcome(await web.fetch(path, init)), outcome(await fetch(`http://${owner}${path}`, init)));
        }
    await assert.rejects(web.fetch('/303?data:,text', { method: 'POST' }), /fetch failed/);
  });

  it("keeps a custom fetch's credentials from another origin", async (t) => {
    const [atOwner, atOther]: [unknown[], unknown[]] = [[], []];
    const signed: typeof fetch = (url, init) => fetch(url, { ...init, headers: { authorization: 'secret' } });
    await clientFor(await listen(t, atOwner), { fetch: signed }).fetch(`/302?http://${await listen(t, atOther)}/next`);
    assert.deepEqual([atOwner.flat()[3], atOther.flat()[1], atOther.flat()[3]], ['secret', '/next', undefined]);
  });

  it('does not repeat a POST if a router refuses the next request', async (t) => {
    const seen: unknown[] = [];
    const response = await clientFor(await listen(t, seen)).fetch('/303?refused', { method: 'POST' });
    assert.equal(response.status, 421);
    assert.equal(seen.flat().filter((field) => field === 'POST').length, 1);
  });
});
