/** Tests the connection attempts of a channel whose server closes every connection. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { describe, it, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Channel, connectivityState, credentials } from '@grpc/grpc-js';
import { openAddressChannel } from '../../../src/io/channels/address-channel.ts';
import { until } from '../../support/until.ts';

async function startRetrying(t: TestContext, backoffMs: number): Promise<{ channel: Channel; attempts(): number }> {
  let attempts = 0;
  const server = createServer((socket) => {
    attempts += 1;
    socket.destroy();
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const backoff = { 'grpc.initial_reconnect_backoff_ms': backoffMs, 'grpc.max_reconnect_backoff_ms': backoffMs };
  const channel = openAddressChannel({ host: '127.0.0.1', port }, credentials.createInsecure(), backoff);
  t.after(() => {
    channel.close();
    server.close();
  });
  channel.getConnectivityState(true);
  return { channel, attempts: () => attempts };
}

describe('a channel to one address', () => {
  it('does not connect after it was closed during a backoff', async (t) => {
    const { channel, attempts } = await startRetrying(t, 200);
    while (channel.getConnectivityState(false) !== connectivityState.TRANSIENT_FAILURE)
      await new Promise((resolve) => {
        channel.watchConnectivityState(channel.getConnectivityState(false), Date.now() + 10_000, resolve);
      });
    channel.close();
    await sleep(500);
    assert.equal(attempts(), 1);
  });

  it('does not accumulate listeners while it retries', async (t) => {
    const warn = t.mock.method(process, 'emitWarning');
    const { attempts } = await startRetrying(t, 2);
    await until('the channel has retried often', () => attempts() > 15);
    assert.equal(warn.mock.callCount(), 0);
  });
});
