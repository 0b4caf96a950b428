/** Runs a real kube-apiserver on three nodes with default options, and moves one from etcd to funknode. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { budget } from '../budget.ts';
import { until } from '../support/until.ts';
import { StoreCluster } from './etcd-stores.ts';
import { CONFIG_MAPS, configMap, inParallel, KubeApiserver, type KubeList, type KubeObject } from './kube-apiserver.ts';
import { pause } from './peer.ts';
import { skipUnlessAvailable } from './third-party.ts';

const CREATES = budget({ full: 300, long: 3_000 });
const LARGE_CREATES = budget({ full: 5, long: 45 });
/** How long a paginated list is left unfinished. Kubernetes promises five minutes. */
const LIST_AGE_MS = budget({ full: 0, long: 295_000 });
const STREAMED_LIST = 'sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true';
const CACHE_STARTS = 'apiserver_watch_cache_initializations_total';
const CACHED_READS = 'apiserver_watch_cache_consistent_read_total';

/** Maps the name of each object to its resource version. */
function toVersions(items: readonly KubeObject[]): Map<string, string> {
  return new Map(items.map(({ metadata }) => [metadata.name, metadata.resourceVersion]));
}

/** Retries after any error, as a controller would. Returns the object's resource version. */
async function create(kube: KubeApiserver, name: string, bytes: number): Promise<string> {
  let version = '';
  const attempt = async (): Promise<true | string> => {
    let response = await kube.call('POST', CONFIG_MAPS, configMap(name, bytes));
    if (response.status === 409) response = await kube.call('GET', `${CONFIG_MAPS}/${name}`);
    if (response.status >= 300) return response.body.toString();
    version = (JSON.parse(response.body.toString()) as KubeObject).metadata.resourceVersion;
    return true;
  };
  await until(`${name} is created`, () => attempt().catch(String));
  return version;
}

/** Exercises the requests whose outcome depends on the store, and returns those outcomes. */
async function useApi(kube: KubeApiserver, namespace: string): Promise<unknown[]> {
  await kube.json('POST', '/api/v1/namespaces', { metadata: { name: namespace } });
  const path = `/api/v1/namespaces/${namespace}/configmaps`;
  const statusOf = async (...args: Parameters<KubeApiserver['call']>): Promise<number> =>
    (await kube.call(...args)).status;
  const original = await kube.json('POST', path, configMap('a', 1));
  const watch = await kube.watch(path, `resourceVersion=${original.metadata.resourceVersion}`);
  for (const name of ['b', 'c']) await kube.json('POST', path, configMap(name, 1));
  const page = await kube.json<KubeList>('GET', `${path}?limit=1`);
  const statuses = [
    await statusOf('POST', path, configMap('a', 1)),
    await statusOf('PUT', `${path}/a`, { ...original, data: { text: 'new' } }),
    await statusOf('PUT', `${path}/a`, { ...original, data: { text: 'stale' } }),
    await statusOf('DELETE', `${path}/c`),
    await statusOf('GET', `${path}/c`),
    // An event is stored with a lease.
    await statusOf('POST', `/api/v1/namespaces/${namespace}/events`, {
      metadata: { name: 'e' },
      involvedObject: { namespace },
    }),
  ];
  await until(() => watch.events.length >= 4);
  return [statuses, [...toVersions(await kube.remainingItems(path, page, 1)).keys()], watch.events];
}

describe('kube-apiserver', { skip: skipUnlessAvailable({ conda: 'kube-apiserver' }) }, () => {
  it('keeps its objects, lists and caches through load, a killed leader and a rolling restart', async () => {
    await using store = await StoreCluster.start('funknode', { members: 3 });
    await using kube = await KubeApiserver.start(store.urls);
    const acknowledged = new Map<string, string>();
    const createMany = (prefix: string, count: number, bytes: number): Promise<void> =>
      inParallel(count, bytes > 10_000 ? 2 : 8, async (n) =>
        acknowledged.set(`${prefix}-${n}`, await create(kube, `${prefix}-${n}`, bytes)),
      );
    await createMany('before', CREATES / 3, 1_000);

    const watch = await kube.watch(CONFIG_MAPS, STREAMED_LIST);
    await until('the streamed list ends', () => watch.events.includes('END') || watch.events.slice(-1).join());
    assert.equal(watch.events.indexOf('END'), acknowledged.size);
    const cacheStarts = await kube.metric(CACHE_STARTS);
    assert.ok(cacheStarts > 20);
    const page = await kube.json<KubeList>('GET', `${CONFIG_MAPS}?limit=10`);
    const listedAt = performance.now();
    const listed = new Map(acknowledged);

    await createMany('large', LARGE_CREATES, 900_000);
    const underLoad = async (prefix: string, count: number, disrupt: () => Promise<void>): Promise<void> => {
      const sizeBefore = acknowledged.size;
      const disruptMidway = until(() => acknowledged.size > sizeBefore + 10).then(disrupt);
      await Promise.all([createMany(prefix, count, 1_000), disruptMidway]);
    };
    const leader = await store.leader();
    await underLoad('failover', CREATES / 3, () => store.stop(leader, 'SIGKILL'));
    await store.restart(leader);
    for (const member of store.urls.keys()) {
      await underLoad(`restart${member}`, Math.ceil(CREATES / 9), () => store.stop(member, 'SIGTERM'));
      await store.restart(member);
    }

    // A write to another resource leaves the cache behind the store, so it needs a progress notification.
    await until('the namespace is created', async () =>
      [201, 409].includes((await kube.call('POST', '/api/v1/namespaces', { metadata: { name: 'other' } })).status),
    );
    const countCachedReads = (): Promise<number> =>
      kube.metric(CACHED_READS, 'resource="configmaps"', 'fallback="false"', 'success="true"');
    const cachedReads = await countCachedReads();
    assert.deepEqual(toVersions((await kube.json<KubeList>('GET', CONFIG_MAPS)).items), acknowledged);
    assert.equal(await countCachedReads(), cachedReads + 1);

    await pause(listedAt + LIST_AGE_MS - performance.now());
    assert.deepEqual(toVersions([...page.items, ...(await kube.remainingItems(CONFIG_MAPS, page, 100))]), listed);
    // The server may have answered from its cache, so check that the store has the same objects.
    const countStored = async (revision: string): Promise<number> => {
      const keys = await store.etcdctl(
        'get',
        '--prefix',
        '/registry/configmaps/default/',
        '--keys-only',
        `--rev=${revision}`,
      );
      return keys.split('\n').filter((line) => line !== '').length;
    };
    assert.equal(await countStored(page.metadata.resourceVersion), listed.size);
    assert.equal(await countStored('0'), acknowledged.size);

    await until(() => watch.events.length > acknowledged.size || !watch.isOpen);
    assert.deepEqual(
      watch.events.toSorted(),
      [...Array.from(acknowledged.keys(), (name) => `ADDED ${name}`), 'END'].sort(),
    );
    assert.ok(watch.isOpen);
    assert.deepEqual(
      kube.log.filter((line) => line.includes('Terminating all watchers')),
      [],
    );
    assert.equal(await kube.metric(CACHE_STARTS), cacheStarts);
  });

  it('lists the same objects with the same resource versions after a move from etcd', async () => {
    const lists = ['configmaps', 'namespaces', 'services', 'events'].map((resource) => `/api/v1/${resource}`);
    const listAll = (kube: KubeApiserver): Promise<(readonly KubeObject[])[]> =>
      Promise.all(lists.map(async (path) => (await kube.json<KubeList>('GET', path)).items));
    await using etcd = await StoreCluster.start('etcd', { members: 1 });
    await using before = await KubeApiserver.start(etcd.urls);
    const outcomes = await useApi(before, 'on-etcd');
    assert.deepEqual(outcomes, [
      [409, 200, 409, 200, 404, 201],
      ['b', 'c'],
      ['ADDED b', 'ADDED c', 'MODIFIED a', 'DELETED c'],
    ]);
    await inParallel(CREATES, 8, (n) => create(before, `moved-${n}`, n < LARGE_CREATES ? 900_000 : 1_000));
    const page = await before.json<KubeList>('GET', `${CONFIG_MAPS}?limit=1`);
    await before.json('DELETE', `${CONFIG_MAPS}/moved-99`);
    const objects = await listAll(before);
    await before[Symbol.asyncDispose]();
    const snapshot = join(etcd.directory, 'etcd.db');
    await etcd.save(snapshot);
    await etcd.stop(0, 'SIGTERM');

    await using store = await StoreCluster.start('funknode', { members: 3, snapshot });
    await using after = await KubeApiserver.start(store.urls);
    assert.deepEqual(await listAll(after), objects);
    // A list that began on etcd continues from the history, which still has the deleted object.
    assert.equal((await after.remainingItems(CONFIG_MAPS, page, 500)).length, CREATES - 1);
    assert.deepEqual(await useApi(after, 'on-funknode'), outcomes);
  });
});
