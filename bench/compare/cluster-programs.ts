/** Programs that read the cluster's state, own shards, and call routed services and entities. */
import assert from 'node:assert/strict';
import type { ChannelCredentials, Client } from '@grpc/grpc-js';
import { murmur3Shard } from '../../src/model/shards/shard-functions.ts';
import type { ClusterReader } from '../../src/client.ts';
import { until } from '../../test/support/until.ts';
import { type ResponseName, responseBytes, STREAMING, UNARY } from './application.ts';
import { loadEntry, loadGrpc } from './library.ts';
import type { LoadShape } from './load.ts';
import type { ComparedProgram, Context, KeyOf, SendRequest } from './program.ts';

export const management: ComparedProgram = {
  port: 'management',
  perSecond: 100,
  burst: 4,
  async open({ build, address, access, defer }) {
    const { connectManagement } = await loadEntry(build, './client');
    const client = await connectManagement(address, access);
    defer(() => client.close());
    return (index) => (index % 2 === 0 ? client.status() : client.members());
  },
};

async function openReader({ build, addresses, access, defer }: Context): Promise<ClusterReader> {
  const { openClusterReader } = await loadEntry(build, './client');
  const opened = openClusterReader(addresses, access);
  defer(() => opened.close());
  await opened.ready();
  return opened;
}

export const reader: ComparedProgram = {
  port: 'management',
  perSecond: 100,
  async open(context) {
    const cluster = await openReader(context);
    return async (index) => assert.ok(cluster.ownerOf(Math.abs(index) % 1_000), 'a shard has no owner');
  },
};

/** Turns a program into a script that connects, sends one request and closes its clients. */
export function shortLived({ port, open }: ComparedProgram): ComparedProgram {
  return {
    port,
    perSecond: 15,
    open: async (context) => async (index) => {
      const closers: (() => unknown)[] = [];
      try {
        const namespace = `${context.namespace}-${index}`;
        const request = await open({ ...context, namespace, defer: (close) => closers.unshift(close) });
        await request(0);
      } finally {
        for (const close of closers) await close();
      }
    },
  };
}

/** A request waits until the program can serve one of the shards that its hooks have been given. */
export const ownShards: ComparedProgram = {
  port: 'management',
  perSecond: 100,
  async open({ build, address, access, defer }) {
    const client = await loadEntry(build, './client');
    const held = new Set<number>();
    const owned = await client.ownShards(
      address,
      {
        onAcquire: async ({ shards }) => {
          for (const { shard } of shards) held.add(shard);
        },
        onRelease: async (shards) => {
          for (const shard of shards) held.delete(shard);
        },
      },
      access,
    );
    defer(() => owned.close());
    function canServe(): boolean {
      const [shard] = held;
      return shard !== undefined && owned.owns(shard) !== undefined;
    }
    return () => until(canServe);
  },
};

async function checkResponse(response: Response, name: ResponseName): Promise<void> {
  const { byteLength } = await response.arrayBuffer();
  if (!response.ok) {
    const reason = response.headers.get('funknode-reason') ?? response.statusText;
    throw Object.assign(new Error(reason), { code: `HTTP_${response.status}` });
  }
  assert.ok(byteLength === responseBytes(name), 'the response is incomplete');
}

export function http(name: ResponseName, keyOf: KeyOf, shape: LoadShape): ComparedProgram {
  return {
    ...shape,
    port: 'http',
    async open({ address, access }) {
      const origin = `${access.credentials ? 'https' : 'http'}://${address}`;
      return async (index) => await checkResponse(await fetch(`${origin}/${name}/${keyOf(index)}`), name);
    },
  };
}

/** Makes a program call the leader, even if that node is going to stop. */
export function atLeader(program: ComparedProgram): ComparedProgram {
  return { ...program, open: (context) => program.open({ ...context, address: context.addresses[0] ?? '' }) };
}

export const shardFetch: ComparedProgram = {
  port: 'management',
  perSecond: 100,
  async open(context) {
    const client = await loadEntry(context.build, './client');
    const protocol = context.access.credentials ? 'https' : 'http';
    const web = client.shardFetch({ source: await openReader(context), endpoint: 'web', protocol });
    return async (index) => {
      const path = `/short/${index}`;
      await checkResponse(await web.fetch(path, { shardOf: (count) => murmur3Shard(path, count) }), 'short');
    };
  },
};

function grpcCredentials({ build, access }: Context): ChannelCredentials {
  const { credentials } = loadGrpc(build);
  if (access.credentials === undefined) return credentials.createInsecure();
  return credentials.createSsl(Buffer.from(access.credentials.authorities.join('')));
}

function grpcClient(context: Context, target: string, options: object = {}): Client {
  const grpc = loadGrpc(context.build);
  const serverName = { 'grpc.ssl_target_name_override': 'localhost' };
  const client = new grpc.Client(target, grpcCredentials(context), { ...serverName, ...options });
  context.defer(() => client.close());
  return client;
}

function unaryCalls(client: Client): SendRequest {
  const { path, requestSerialize, responseDeserialize } = UNARY;
  return (index) =>
    new Promise((resolve, reject) => {
      client.makeUnaryRequest(path, requestSerialize, responseDeserialize, `/short/${index}`, (error, response) =>
        error ? reject(error) : resolve(response),
      );
    });
}

export const grpcUnary: ComparedProgram = {
  port: 'grpc',
  perSecond: 100,
  open: async (context) => unaryCalls(grpcClient(context, context.address)),
};

export function grpcStream(name: ResponseName, shape: LoadShape): ComparedProgram {
  const { path, requestSerialize, responseDeserialize } = STREAMING;
  return {
    ...shape,
    port: 'grpc',
    async open(context) {
      const client = grpcClient(context, context.address);
      return async (index) => {
        const call = client.makeServerStreamRequest(path, requestSerialize, responseDeserialize, `/${name}/${index}`);
        let bytes = 0;
        for await (const chunk of call) bytes += (chunk as string).length;
        assert.ok(bytes === responseBytes(name), 'the response is incomplete');
      };
    },
  };
}

export const shardCalls: ComparedProgram = {
  port: 'management',
  perSecond: 100,
  async open(context) {
    const client = await loadEntry(context.build, './client');
    const calls = client.shardCalls({
      source: await openReader(context),
      endpoint: 'rpc',
      credentials: grpcCredentials(context),
      shardOf: { [UNARY.path]: (path, count) => murmur3Shard(path as string, count) },
    });
    context.defer(() => calls.close());
    return unaryCalls(grpcClient(context, 'localhost', calls.clientOptions()));
  },
};

export const clusterScheme: ComparedProgram = {
  port: 'management',
  perSecond: 100,
  async open(context) {
    const { serveClusterScheme, CLUSTER_CHANNEL_OPTIONS } = await loadEntry(context.build, './client');
    serveClusterScheme(await openReader(context), { authority: context.namespace });
    return unaryCalls(grpcClient(context, `cluster://${context.namespace}/ep.rpc`, CLUSTER_CHANNEL_OPTIONS));
  },
};

export function entities(keyOf: KeyOf): ComparedProgram {
  return {
    port: 'management',
    perSecond: 100,
    async open({ application, namespace }) {
      assert.ok(application, 'entities need an embedded node');
      const { node } = application;
      // Builds may place a key differently, so every call goes to another node.
      function remoteKey(key: string): string {
        return node.ownerOf(key) === node.id ? remoteKey(`${key}+`) : key;
      }
      return (index) => application.addToCart(remoteKey(`${namespace}/${keyOf(index)}`));
    },
  };
}
