/** Runs Traefik with its routes in etcd and in funknode. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { it } from 'node:test';
import { freePort } from '../support/ports.ts';
import { until } from '../support/until.ts';
import { sameOnBothStores, type StoreCluster } from './etcd-stores.ts';
import { PeerProcess } from './peer.ts';
import { skipUnlessAvailable } from './third-party.ts';

const ROUTER = 'traefik/http/routers/shop';
const PREFIX = 'traefik/http/middlewares/version/addPrefix/prefix';

/** Changes the routes, and returns the responses that show each change. */
async function followRoutes(store: StoreCluster, backend: string): Promise<string[]> {
  const address = `127.0.0.1:${await freePort()}`;
  // A write that a failover interrupts is repeated.
  const write = (...words: string[]): Promise<void> =>
    until('a write', () => store.etcdctl('--command-timeout=3s', ...words).then(() => true, String));
  await write('put', 'traefik/http/services/shop/loadBalancer/servers/0/url', backend);
  await write('put', PREFIX, '/v1');
  await write('put', `${ROUTER}/service`, 'shop');
  await write('put', `${ROUTER}/middlewares/0`, 'version');
  await write('put', `${ROUTER}/rule`, 'PathPrefix(`/cart`)');
  const traefik = new PeerProcess(
    'traefik',
    [
      ...['--global.checkNewVersion=false', '--global.sendAnonymousUsage=false', '--log.level=WARN'],
      ...[`--entryPoints.web.address=${address}`, '--providers.providersThrottleDuration=100ms'],
      `--providers.etcd.endpoints=${store.endpoints.join()}`,
    ],
    { cwd: store.directory, env: { HOME: store.directory } },
  );
  const responses: string[] = [];
  const awaitChange = (): Promise<void> =>
    until('Traefik changes its response', async () => {
      const response = await fetch(`http://${address}/cart`).catch(() => undefined);
      const text = `${response?.status} ${await response?.text()}`.trim();
      const isStarting = responses.length === 0 && response?.ok !== true;
      if (isStarting || text === responses.at(-1)) return `${text}\n${traefik.lines.join('\n')}`;
      responses.push(text);
      return true;
    });
  try {
    await awaitChange();
    await write('put', PREFIX, '/v2');
    await awaitChange();
    await store.stop(await store.leader(), 'SIGKILL');
    await write('put', PREFIX, '/v3');
    await awaitChange();
    await write('del', '--prefix', ROUTER);
    await awaitChange();
    return responses;
  } finally {
    await traefik.stop();
  }
}

it('Traefik follows its routes through a failover', {
  skip: skipUnlessAvailable({ conda: 'traefik' }),
}, async (test) => {
  const backend = createServer((request, response) => response.end(request.url)).listen(0, '127.0.0.1');
  test.after(() => backend.close());
  await once(backend, 'listening');
  const url = `http://127.0.0.1:${(backend.address() as AddressInfo).port}`;
  const responses = await sameOnBothStores({ members: 3 }, (store) => followRoutes(store, url));
  assert.deepEqual(responses, ['200 /v1/cart', '200 /v2/cart', '200 /v3/cart', '404 404 page not found']);
});
