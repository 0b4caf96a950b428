/** Tests the whole responses that probes, scrapers and people get, and the targets that a node remembers. */
import assert from 'node:assert/strict';
import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import type { TlsIdentity } from '../../../src/io/tls/tls-identity.ts';
import type { LogIndex } from '../../../src/model/ids.ts';
import type { NodeView } from '../../../src/model/node/node-view.ts';
import type { ShardSettings } from '../../../src/model/shards/shard-settings.ts';
import { type PageSources, renderPage } from '../../../src/servers/metrics/http-pages.ts';
import { ScrapeList } from '../../../src/servers/metrics/scrape-list.ts';
import { type FakeMember, FakeNodeHandle, fakeShardMap, fakeView } from '../../fake-node-handle.ts';
import { TestAuthority } from '../../io/tls/test-authority.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { until } from '../../support/until.ts';

const HOUR_MS = 3_600_000;
const FOLLOWER: NodeView = fakeView({ id: 'n2', leader: 'n1' });

describe('/readyz', () => {
  const READY = {
    ready: true,
    node: 'n2',
    state: 'Operational',
    role: 'Follower',
    leader: 'n1',
    inStateSeconds: 10,
    reason: null,
    waitingFor: [],
    waitingSeconds: 0,
    advice: null,
    certificateEndsInSeconds: null,
    diskRoom: 'enough',
    ailment: null,
  };

  async function readiness(view: Partial<NodeView>, sharding: object = {}, identity?: TlsIdentity) {
    const handle = new FakeNodeHandle({ ...FOLLOWER, ...view });
    handle.setStats({ sharding: { ...handle.stats().sharding, ...sharding } });
    const { status, body } = await renderPage('/readyz', '', { handle, identity } as unknown as PageSources);
    const page = JSON.parse(body) as typeof READY;
    assert.equal(status, page.ready ? 200 : 503);
    return page;
  }

  it('describes the node, and fails for a stalled disk but not for a slow loop', async () => {
    assert.deepEqual(await readiness({}), READY);
    const justNow = { leader: undefined, stateSince: 60_000, ailment: 'loop', room: 'low' } as const;
    const expected = { leader: null, inStateSeconds: 0, ailment: 'loop', diskRoom: 'low' };
    assert.deepEqual(await readiness(justNow), { ...READY, ...expected });
    assert.deepEqual(await readiness({ ailment: 'disk' }), { ...READY, ready: false, ailment: 'disk' });
  });

  it('fails while the application serves none of its shards, unless all nodes are loading after a resize', async () => {
    const loading = { ...READY, ready: false, advice: 'the application is loading its shards' };
    const failing = { ...loading, advice: 'the application has failed to load its shards: see its log' };
    const resized = { shardSettings: { shardCount: 1 } as ShardSettings };
    const moved = { ...fakeShardMap(['n1', 'n2'], 2), epochs: Float64Array.of(41, 7), committedAt: 41 as LogIndex };
    assert.deepEqual(await readiness({}, { shardsLoading: 1 }), loading);
    assert.deepEqual(await readiness({}, { shardsLoading: 1, shardsOwned: 1 }), READY);
    assert.deepEqual(await readiness(resized, { shardsLoading: 1 }), READY);
    assert.deepEqual(await readiness({ ...resized, shardMap: moved }, { shardsLoading: 1 }), loading);
    assert.deepEqual(await readiness(resized, { shardsLoading: 1, shardsFailing: 1 }), failing);
  });

  it('fails once the certificate has expired, and then gives that advice first', async () => {
    const waiting = { reason: 'shards', nodes: [], since: 59_000, advice: 'wait' } as const;
    const expired = new TestAuthority().node('n2', 'voter', { now: Date.now() - 2 * HOUR_MS, lifetimeMs: HOUR_MS });
    const { ready, advice } = await readiness({ waiting }, {}, expired);
    assert.equal(ready, false);
    assert.match(String(advice), /^The certificate for n2 has expired/);
  });

  it("fails with the entities' problem, unless the node waits for more than its shards", async () => {
    const handle = new FakeNodeHandle(
      fakeView({ id: 'n2', members: [{ name: 'n2', tags: { 'fn.entities': 'down' } }] }),
    );
    const entities = [{ service: 'a' }, { service: 'b', problem: 'ECONNREFUSED' }] as never;
    handle.setStats({ entities });
    const pages = [];
    for (const reason of [undefined, 'shards', 'quorum'] as const) {
      handle.change({ waiting: reason && { reason, nodes: [], since: 0, advice: 'wait' } });
      const { status, body } = await renderPage('/readyz', '', { handle } as unknown as PageSources);
      pages.push(`${status} ${(JSON.parse(body) as typeof READY).advice}`);
    }
    const problem = "503 this node's entities cannot use their store: ECONNREFUSED";
    assert.deepEqual(pages, [problem, problem, '503 wait']);
  });
});

describe('/status.json and /', () => {
  it('show the same members', async () => {
    const members = [
      { name: 'n0', status: 'left', tags: { 'fn.drained': '1' } },
      { name: 'n2', tags: { 'meta.serviceName': 'shop' } },
    ] as const;
    const view = fakeView({ id: 'n2', members });
    const agent = view.members.map((one) =>
      one.name === 'n0' ? { ...one, tags: new Map(), knownSince: 60_000 } : one,
    );
    const sources = { handle: new FakeNodeHandle({ ...view, members: agent }) } as unknown as PageSources;
    const endpoints = { 'ep.raft': '10.0.0.2:7947', 'ep.serf': '10.0.0.2:7946' };
    assert.deepEqual(JSON.parse((await renderPage('/status.json', '', sources)).body), {
      node: 'n2',
      cluster: 'demo',
      service: 'shop',
      state: 'Operational',
      role: 'Follower',
      leader: null,
      counts: { alive: 1, left: 1 },
      members: [
        ['n2', 'alive', '10.0.0.2:7946', 'shop', 'voter', 50, endpoints],
        ['n0', 'left', '10.0.0.1:7946', '', '', 0, {}],
      ].map(([name, status, address, service, kind, knownSeconds, endpoints]) => ({
        ...{ name, status, address, service, kind, knownSeconds, endpoints },
        isDrained: false,
      })),
    });
    const { body } = await renderPage('/', '', sources);
    assert.match(body, /Cluster: demo<br>Service: shop\n.*\n.*\n.*\n<br>Members: 1 alive, 1 left\n/);
    assert.match(body, /<tr><td>n2<td>alive<td>10\.0\.0\.2:7946<td>shop<td>voter<td>50 ?s<td>ep\.raft /);
    assert.deepEqual(
      [...body.matchAll(/href="(.*?)"/g)].map(([, path]) => path),
      ['/metrics', '/metrics/clusterfunk', '/healthz', '/readyz', '/sd', '/status.json'],
    );
  });
});

describe('/sd', () => {
  const member = (name: string, host: number, more: Partial<FakeMember> = {}): FakeMember => ({
    name,
    tags: { 'ep.http': `10.0.0.${host}:7950` },
    ...more,
  });
  const handleWith = (...others: FakeMember[]): FakeNodeHandle =>
    new FakeNodeHandle(fakeView({ id: 'n1', members: [member('n1', 1), ...others] }));
  const names = (list: ScrapeList): string =>
    list
      .targets()
      .map(({ labels }) => labels['node'])
      .join();

  it('tells Prometheus to use TLS, unless the cluster still accepts the plaintext that it has used', async () => {
    const scrapeList = await ScrapeList.open(handleWith(), undefined);
    const schemes = [];
    for (const [plain, usesTls] of [
      [undefined, false],
      ['sent', false],
      ['sent', true],
      ['refused', false],
    ] as const) {
      const sources = { handle: handleWith(), scrapeList, identity: plain && { plain } } as unknown as PageSources;
      const { body } = await renderPage('/sd', '', sources, usesTls ? { usesTls } : undefined);
      schemes.push(/"__scheme__":"(\w+)"/.exec(body)?.[1]);
    }
    assert.deepEqual(schemes, [undefined, undefined, 'https', 'https']);
  });

  it('remembers a node for a day after it was last alive, unless another node takes its address', async () => {
    let now = 1_000 * HOUR_MS;
    const store = { path: join(tempDir('scraped'), 'SCRAPED'), wall: () => now };
    const run = async (handle: FakeNodeHandle): Promise<string> => {
      const list = await ScrapeList.open(handle, store);
      const listed = names(list);
      await list.close();
      return listed;
    };
    await run(handleWith(member('n2', 2), member('n3', 3)));
    now += 12 * HOUR_MS;
    await run(handleWith(member('n2', 2, { status: 'failed' }), member('n3', 3)));
    now += 12 * HOUR_MS;
    assert.equal(await run(handleWith()), 'n1,n2,n3');
    now += 1;
    assert.equal(await run(handleWith()), 'n1,n3');
    assert.equal(await run(handleWith(member('n4', 3))), 'n1,n4');
  });

  it('is saved every five seconds if it has changed, and otherwise once an hour', async (t) => {
    t.mock.timers.enable({ apis: ['setInterval'] });
    let now = 1_000 * HOUR_MS;
    const path = join(tempDir('scraped'), 'SCRAPED');
    const list = await ScrapeList.open(handleWith(member('n2', 2)), { path, wall: () => now });
    t.mock.timers.tick(5_000);
    await until(() => existsSync(path));
    const isSavedAfter = async (ms: number): Promise<boolean> => {
      await list.close();
      rmSync(path, { force: true });
      now += ms;
      await list.close();
      return existsSync(path);
    };
    assert.deepEqual([await isSavedAfter(HOUR_MS - 1), await isSavedAfter(1)], [false, true]);
  });
});
