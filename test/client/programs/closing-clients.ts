/** Closes clients that are still connecting to the port in its argument, and must then exit. */
import { setTimeout as sleep } from 'node:timers/promises';
import { credentials } from '@grpc/grpc-js';
import { connectManagement, openClusterReader } from '../../../src/client.ts';
import { openChannel } from '../../../src/io/channels/channel.ts';
import { coordination } from '../../../src/recipes.ts';

const address = `127.0.0.1:${process.argv[2]}`;

// The first connections fill the server's backlog and wait for a handshake. The packets of the others are dropped.
for (const scheme of ['https', 'http', 'https', 'http']) {
  await using shared = coordination(`${scheme}://${address}`, { namespace: 'closing' });
  await shared.sync('a', { signal: AbortSignal.timeout(100) }).catch(() => undefined);
}
const reader = openClusterReader(address);
await connectManagement(address, { timeoutMs: 100 }).catch(() => undefined);
await reader.close();

// `shardCalls` uses such channels. They are closed at each stage of starting to connect.
for (let ticks = 0; ticks <= 5; ticks++) {
  const channel = openChannel(`dns:///${address}`, credentials.createInsecure(), { 'grpc.enable_http_proxy': 0 });
  channel.getConnectivityState(true);
  for (let tick = 0; tick < ticks; tick++)
    await new Promise((resolve) => {
      process.nextTick(resolve);
    });
  if (ticks === 5) await sleep(50);
  channel.close();
}
console.log('closed');
