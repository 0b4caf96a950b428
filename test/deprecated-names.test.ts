/** Each deprecated name behaves like its replacement. `config/familiar-settings.test.ts` covers the node's options. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { Client, credentials, type ServiceError, status } from '@grpc/grpc-js';
import type * as client from '../src/client.ts';
import { ClusterReader, NoOwnerError, shardCalls, shardFetch } from '../src/client.ts';
import { connectManagement } from '../src/client/client.ts';
import { loadProtos } from '../src/api/management/protos.ts';
import * as offline from '../src/offline.ts';
import { FakeSource } from './routing/client/fake-source.ts';
import { FakeNodeHandle, fakeView } from './fake-node-handle.ts';
import { serve } from './servers/management/cluster-of-two.ts';
import { ROOT } from './tools/source-tree.ts';

/** `true` only if both types have the same properties, and each is assignable to the other. */
type Same<A, B> = [A, B, keyof A, keyof B] extends [B, A, keyof B, keyof A] ? true : false;

void (true satisfies Same<client.TokenQuestion, client.CreateTokenOptions>);
void (true satisfies Same<client.EventQuestion, client.EventFilter>);
void (true satisfies Same<client.MemberQuestion, client.MemberFilter>);
void (true satisfies Same<client.QueryQuestion, client.ClusterQuery>);
void (true satisfies Same<client.ShardQuestion, client.PlanShardsOptions>);
void (true satisfies Same<client.ShardStretch, client.ShardRange>);
void (true satisfies Same<client.ClusterPicture, client.ClusterState>);
void (true satisfies Same<offline.BegunCluster, offline.RecoveredCluster>);
void (true satisfies Same<offline.SharedBeginning, offline.JointRecoveryOptions>);

describe('deprecated names', () => {
  it('send the same management requests as their replacements', async (t) => {
    const { security, node } = loadProtos();
    const tokens = t.mock.method(security.CreateToken, 'requestSerialize');
    const rotations = t.mock.method(security.ExchangeAuthority, 'requestSerialize');
    const releases = t.mock.method(node.GiveRestartPermit, 'requestSerialize');
    const served = await serve(new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' })));
    await using _server = served.server;
    using management = await connectManagement(served.address);
    const refused = { code: 'FUNK_CALL_REFUSED' };

    // The node is not secured, so it refuses to create tokens and to rotate its CA.
    for (const validity of [{ ttlMs: 5 }, { lastsMs: 6 }, { ttlMs: 7, lastsMs: 8 }, {}])
      await assert.rejects(management.createToken({ user: 'ann', ...validity }), refused);
    assert.deepEqual(
      tokens.mock.calls.map((call) => call.arguments[0].lastsMs),
      [5, 6, 7, 0],
    );

    const step = { exchange: 'x', dropsFormer: true };
    await assert.rejects(management.rotateCa(step), refused);
    await assert.rejects(management.exchangeAuthority(step), refused);
    assert.deepEqual(
      rotations.mock.calls.map((call) => call.arguments[0]),
      [step, step],
    );

    assert.equal(await management.releaseRestartPermit('me'), 'n1');
    assert.equal(await management.giveRestartPermit('me'), 'n1');
    assert.deepEqual(
      releases.mock.calls.map((call) => call.arguments[0].holder),
      ['me', 'me'],
    );
  });

  it('release the restart permit through a node handle', async (t) => {
    const handle = new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' }));
    const requests = t.mock.method(handle, 'ask');
    await handle.releaseRestartPermit('me');
    await handle.giveRestartPermit('me');
    const expected = ['releasePermit', { holder: 'me' }, undefined];
    assert.deepEqual(
      requests.mock.calls.map((call) => call.arguments),
      [expected, expected],
    );
  });

  // The signal and the deadline are shorter than the default of 10 s, so they end a call that ignores the option.
  for (const timeout of [{ waitTimeoutMs: 20 }, { patienceMs: 20 }, { waitTimeoutMs: 20, patienceMs: 60_000 }]) {
    it(`limit the wait for an owner with ${JSON.stringify(timeout)}`, async () => {
      const options = { source: new FakeSource(), endpoint: 'shop', ...timeout };
      const request = { shardOf: () => 1, signal: AbortSignal.timeout(9_000) };
      await assert.rejects(shardFetch(options).fetch('/', request), NoOwnerError);

      const insecure = credentials.createInsecure();
      using calls = shardCalls({ ...options, credentials: insecure });
      const grpc = new Client('127.0.0.1:1', insecure, calls.clientOptions);
      const error = await new Promise<ServiceError | null>((resolve) => {
        const same = (bytes: Buffer): Buffer => bytes;
        grpc.makeUnaryRequest('/shop.Shop/Get', same, same, Buffer.of(), { deadline: Date.now() + 9_000 }, resolve);
      });
      grpc.close();
      assert.equal(error?.code, status.UNAVAILABLE);
    });
  }

  it('read the same cluster state', async () => {
    const state = { clusterName: 'shop', clusterId: undefined, leader: undefined, members: [], shardMap: undefined };
    const source = { picture: () => state, subscribe: () => () => undefined };
    await using reader = new ClusterReader({ source, close: () => Promise.resolve(), watched: () => undefined });
    assert.equal(reader.clusterState(), state);
    assert.equal(reader.picture(), state);
    for (const states of [reader.clusterStates(), reader.pictures()]) {
      assert.equal((await states.next()).value, state);
      await states.return();
    }
  });

  it('inspect stored data in the same way', () => {
    const entry = { kind: 'command', data: Uint8Array.of(99) } as Parameters<typeof offline.describeEntry>[0];
    for (const describeEntry of [offline.describeEntry, offline.meaningOf])
      assert.match(String(describeEntry(entry)), /99/);
    for (const check of [offline.requireNodeData, offline.refuseWithoutNode])
      assert.throws(() => check(join(ROOT, 'proto')), offline.NothingToRecoverError);
  });
});
