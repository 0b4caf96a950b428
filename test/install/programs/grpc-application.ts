/** Passes grpc-js objects through every public API that takes them. Arguments: found|passed [CA CERTIFICATE KEY]. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import * as grpc from '@grpc/grpc-js';
import { CLUSTER_CHANNEL_OPTIONS, serveClusterScheme, shardCalls } from '../../../src/client.ts';
import { FunkNode } from '../../../src/index.ts';
import { GrpcRouting, ShardRouter, servedOwnership } from '../../../src/routing.ts';

const [ca, cert_chain, private_key] = process.argv.slice(3).map((file) => readFileSync(file));
const given = process.argv[2] === 'passed' ? { grpc } : {};
const encode = (text: string): Buffer => Buffer.from(text);
const codec = {
  requestSerialize: encode,
  responseSerialize: encode,
  requestDeserialize: String,
  responseDeserialize: String,
};
const buy: grpc.MethodDefinition<string, string> = {
  path: '/Shop/Buy',
  requestStream: false,
  responseStream: false,
  ...codec,
};
const SHOP = { buy, browse: { ...buy, path: '/Shop/Browse' } };

function handle({ metadata }: grpc.ServerUnaryCall<string, string>, done: grpc.sendUnaryData<string>): void {
  assert.ok(metadata instanceof grpc.Metadata);
  done(null, String(servedOwnership(metadata)?.shard));
}

function call(client: grpc.Client, path: string): Promise<unknown> {
  const metadata = new grpc.Metadata();
  metadata.set('shard', '3');
  return new Promise((resolve) => {
    client.makeUnaryRequest(path, encode, String, '3', metadata, { deadline: Date.now() + 20_000 }, (error, text) => {
      assert.ok(error === null || error.metadata instanceof grpc.Metadata);
      resolve(error?.details ?? text);
    });
  });
}

async function main(): Promise<void> {
  const node = new FunkNode({ bootstrap: true, interface: '127.0.0.1', shards: 5 });
  await node.start();
  await node.ready();
  const routing = new GrpcRouting(new ShardRouter(node, { service: 'shop' }));
  const server = new grpc.Server({ interceptors: [routing.interceptor] });
  server.addService(
    routing.service(SHOP, { buy: { shardOfMetadata: (metadata) => Number(metadata.get('shard')[0]) } }),
    { buy: handle, browse: handle },
  );
  const identity = cert_chain && private_key && grpc.ServerCredentials.createSsl(null, [{ cert_chain, private_key }]);
  const port = await promisify(server.bindAsync.bind(server))(
    '127.0.0.1:0',
    identity ?? grpc.ServerCredentials.createInsecure(),
  );
  await node.setEndpoint('shop', { port });

  const source = await node.openReader();
  await source.waitForEndpoint('shop');
  const credentials = ca === undefined ? grpc.credentials.createInsecure() : grpc.credentials.createSsl(ca);
  const channelOptions: grpc.ChannelOptions = {
    ...CLUSTER_CHANNEL_OPTIONS,
    'grpc.ssl_target_name_override': 'shop.test',
  };
  const calls = shardCalls({
    source,
    endpoint: 'shop',
    credentials,
    channelOptions,
    shardOf: { [buy.path]: Number, '/Shop/BadKey': () => -1 },
    ...given,
  });
  const pass: grpc.Interceptor = (options, next) => new grpc.InterceptingCall(next(options));
  serveClusterScheme(source, given);
  const direct = new grpc.Client('unused', credentials, calls.clientOptions());
  for (const client of [
    direct,
    new grpc.Client('unused', credentials, { ...calls.clientOptions({ interceptors: [pass] }) }),
    new grpc.Client('cluster:///ep.shop', credentials, channelOptions),
  ]) {
    assert.equal(await call(client, buy.path), '3');
    assert.equal(await call(client, SHOP.browse.path), 'undefined');
  }
  assert.match(String(await call(direct, '/Shop/BadKey')), /-1/);
  const lost = new grpc.Client('cluster:///none', credentials, CLUSTER_CHANNEL_OPTIONS);
  // The calls span several of the channel's back-offs.
  for (let round = 0; round < 4; round++) {
    assert.match(String(await call(lost, buy.path)), /no live node/);
    await sleep(200);
  }
  process.exit(0);
}

void main();
