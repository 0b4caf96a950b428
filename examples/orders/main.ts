/**
 * An order service that combines routing, entities, a queue, a schedule and a singleton. After `npm run build`, run
 * `PORT=8080 node dist/examples/orders/main.js` in three terminals with different ports, and call any of them:
 *
 *     curl --json '{"cents": 250}' 127.0.0.1:8080/carts/ann/items
 *     curl -X POST 127.0.0.1:8081/carts/ann/checkout
 */
import { once } from 'node:events';
import { FunkNode, type NodeFailedError, type NodeOptions } from 'funknode';
import { createApp } from './app.ts';
import { openShop } from './shop.ts';

const {
  PORT = '8080',
  // How long the server keeps serving after a signal. In development, 0 stops it at once.
  DRAIN_MS = '10000',
  REPORT_SCHEDULE = '0 3 * * *',
  // The node's options as JSON, such as `join`, `dataDir` and `token`. On several machines, set `minVoters` to 3.
  NODE_SETTINGS = '{ "zeroconf": true, "interface": "127.0.0.1" }',
  // Without a URL, the calls to the back office are printed.
  BACK_OFFICE_URL,
} = process.env;

async function backOffice(operation: string, body: object, signal?: AbortSignal): Promise<void> {
  if (BACK_OFFICE_URL === undefined) return console.log(operation, body);
  const request = { method: 'POST', body: JSON.stringify(body), signal: signal ?? null };
  const response = await fetch(`${BACK_OFFICE_URL}/${operation}`, request);
  const text = await response.text();
  if (!response.ok) throw new Error(`the back office responded to ${operation} with ${response.status}: ${text}`);
}

const failed = new AbortController();
const stopRequested = Promise.race([once(process, 'SIGTERM'), once(process, 'SIGINT'), once(failed.signal, 'abort')]);

/** If the node stops itself, the service shuts down as for a signal, and its exit code makes the supervisor restart it. */
function onFailure(error: NodeFailedError): void {
  process.exitCode = error.exitCode;
  failed.abort();
}

const settings: NodeOptions = JSON.parse(NODE_SETTINGS);
const node = new FunkNode({ clusterName: 'orders', waitForApp: true, ...settings }, { logger: console, onFailure });
const shop = openShop(node, backOffice);
await node.start();
const { app, routing } = createApp(node, shop);

try {
  // The other processes keep the shards until the endpoint is published, so the warm-up may be slow, or fail.
  await backOffice('connect', { node: node.id });
  shop.startJobs(REPORT_SCHEDULE);
  await app.listen({ host: node.config.interface.address, port: Number(PORT) });
  await node.setEndpoint('orders', { port: Number(PORT) });
  console.log(`listening on port ${PORT}`);
  await stopRequested;
} finally {
  await routing.shutDown(app.server, { drainMs: Number(DRAIN_MS) });
  await app.close();
}
