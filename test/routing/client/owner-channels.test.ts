/** Tests the channels to the owners against a real server on loopback. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as grpc from '@grpc/grpc-js';
import { OwnerCache } from '../../../src/routing/client/owner-cache.ts';
import { OwnerChannels } from '../../../src/routing/client/owner-channels.ts';
import { until } from '../../support/until.ts';
import { EchoServer } from './echo-server.ts';
import { FakeSource } from './fake-source.ts';

const { READY, SHUTDOWN } = grpc.connectivityState;

describe('a retired channel with a running call', () => {
  it('closes when it loses its connection, instead of reconnecting', async () => {
    await using server = await new EchoServer('a').start();
    const owners = new OwnerCache(new FakeSource(), 'echo', undefined);
    const channels = new OwnerChannels(owners, grpc, grpc.credentials.createInsecure(), {});
    assert.ok(await new Promise((resolve) => channels.connect(server.address, resolve)));
    const { channel, release } = channels.borrow(server.address) ?? assert.fail();
    channels.prune();
    assert.equal(channel.getConnectivityState(false), READY);
    server.kill();
    await until('the state changes', () => channel.getConnectivityState(false) !== READY);
    assert.equal(channel.getConnectivityState(false), SHUTDOWN);
    release();
  });
});
