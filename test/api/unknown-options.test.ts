/** Tests that the node, its store, the entities and the clients reject options that do not exist. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { connectManagement, shardFetch } from '../../src/client.ts';
import { Entity, entities } from '../../src/entities.ts';
import { FunkNode, LivenessChecker } from '../../src/index.ts';
import { forceNewClusterInEtcd } from '../../src/offline.ts';
import { startCluster } from '../../src/testing.ts';

const SETTINGS = { interface: '127.0.0.1', inMemory: true } as const;
const nothing = (): void => undefined;
/** Passes a value as a JavaScript program would. */
const untyped = (value: object): never => value as never;

class Cart extends Entity {}

it('names an unknown option, also a nested one, and the one that was probably meant', async () => {
  await using cluster = await startCluster({ size: 1 });
  const node = cluster.leader;
  await using reader = await node.openReader();
  const web = shardFetch({ source: reader, endpoint: 'web' });
  const connect = (options: object): unknown => connectManagement('127.0.0.1:1', options);
  const put = { kind: 'put', key: 'a', value: '1' };
  const isNew = { key: 'a', target: 'version', relation: 'equal', operand: 0 };
  const cases: readonly (readonly [() => unknown, RegExp])[] = [
    [() => new FunkNode(SETTINGS, untyped({ onAquire: nothing })), /^hooks.onAquire is unknown; .* onAcquire\?/],
    [() => node.setEndpoint('web', untyped({ hostname: 'web1', port: 80 })), /^endpoint.hostname is unknown/],
    [() => node.owns(1, untyped({ shardcount: 7 })), /^of.shardcount is unknown; .* shardCount\?/],
    [() => node.handle.configureShards(untyped({ replica: 2 })), /^change.replica is unknown; .* replicas\?/],
    [() => node.handle.undrain(untyped({ timeoutMs: 1 })), /^options.timeoutMs is unknown; the options are signal$/],
    [() => node.handle.join([], untyped({ repaly: true })), /^options.repaly is unknown; .* replay\?/],
    [() => node.handle.backup(untyped({ isStale: true })), /^options.isStale is unknown; .* stale\?/],
    [() => node.kv.range(untyped({ prefix: 'a', limit: 1 })), /^keys.limit is unknown/],
    [() => node.kv.txn([], [untyped({ ...put, lease: 7 })]), /^success\[0].lease is unknown/],
    [() => node.kv.txn([untyped({ ...isNew, rangeEnd: 'b' })], [untyped(put)]), /^compares\[0].rangeEnd is unknown/],
    [() => node.kv.mutate(untyped({ kind: 'delete', key: 'a', rangeEnd: 'b' })), /rangeEnd is .* end\?/],
    [() => node.kv.txn([], [untyped({ kind: 'delete', key: 'a', prefix: 'b' })]), /cannot also have a key/],
    [() => node.kv.txn([], [untyped({ kind: 'delete', key: 'a', end: undefined })]), /end must be text/],
    [() => entities(node, { Cart }, untyped({ postgress: 'a' })), /^options.postgress is unknown; .* postgres\?/],
    [() => new LivenessChecker(untyped({ interval: 50 })), /^options.interval is unknown; .* intervalMs\?/],
    [() => connect({ credential: {} }), /^options.credential is unknown; .* credentials\?/],
    [() => connect({ credentials: { authorities: [], login: { username: 'a' } } }), /login.username is .* user\?/],
    [() => web.fetch('/', untyped({ shardof: () => 1 })), /^request.shardof is unknown; .* shardOf\?/],
    [() => web.fetch('/', untyped({ idempotent: true })), /^request.idempotent is unknown; .* isIdempotent\?/],
  ];
  for (const [call, message] of cases)
    await assert.rejects(async () => await call(), { code: 'FUNK_INVALID_ARGUMENT', message });
  assert.equal(await node.kv.get('a'), undefined);
  assert.throws(() => new FunkNode(untyped({ endpoints: ['web1:2379'] })), /endpoints: there is no such option/);
});

it('accepts the objects that have other fields for a reason', async () => {
  class Hooks {
    readonly cache = new Map();
    readonly onLost = nothing;
  }
  await using node = new FunkNode(SETTINGS, new Hooks());
  await node.setEndpoint('web', untyped({ address: '::', family: 'IPv6', port: 80 }));
  assert.equal(node.owns(1, untyped({ shard: 1, shardCount: 7, epoch: 3 })), undefined);
  const etcd = { endpoints: [], prefix: '/a', ttlSeconds: 5, onReloadFailed: nothing };
  await assert.rejects(forceNewClusterInEtcd(etcd), /no etcd endpoint was given/);
});
