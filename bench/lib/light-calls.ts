/** The calls of `light-load.ts`. Each works unchanged on funknode and on etcd. */
import * as http from 'node:http';
import * as https from 'node:https';
import { coordination } from '../../src/recipes.ts';
import { until } from '../../test/support/until.ts';
import { getMessages, KEYS, type KvServer, putMessages, VALUE_BYTES } from './kv-servers.ts';
import { LeanClient } from './lean-client.ts';
import { LeanWatchClient } from './lean-watch-client.ts';

const PUT = '/etcdserverpb.KV/Put';
const WATCHED_KEY = Buffer.from('key/000000');

/** An open connection to one node. */
export interface Caller {
  /** Makes a call, and resolves with its latency in milliseconds. Rejects if it fails. */
  call(): Promise<number>;
  close(): unknown;
}

export type Connect = (server: KvServer, node: number) => Promise<Caller>;

function addressOf(server: KvServer, node: number): [host: string, port: number] {
  const [host = '', port] = server.address(node).split(':');
  return [host, Number(port)];
}

function unary(server: KvServer, node: number, path: string, messageFor: (call: number) => Buffer): Caller {
  const client = new LeanClient(...addressOf(server, node), path, server.secured);
  let calls = 0;
  return {
    call: () =>
      new Promise((resolve, reject) => {
        const at = performance.now();
        client.call(messageFor(calls++), (isOk) =>
          isOk ? resolve(performance.now() - at) : reject(new Error(`${path} failed on ${server.name}`)),
        );
      }),
    close: () => client.close(),
  };
}

export const connectPut: Connect = async (server, node) =>
  unary(server, node, PUT, (call) => putMessages[call % KEYS] as Buffer);

export const connectRead: Connect = async (server, node) => {
  const writer = await connectPut(server, node);
  await writer.call();
  writer.close();
  return unary(server, node, '/etcdserverpb.KV/Range', () => getMessages[0] as Buffer);
};

/** Measures the time from sending a put to the leader until a watch on `node` receives its event. */
export const connectWatch: Connect = async (server, node) => {
  let onEvent = (): void => undefined;
  const watcher = new LeanWatchClient(...addressOf(server, node), () => onEvent(), server.secured);
  const key = Buffer.concat([WATCHED_KEY.subarray(0, -1), Buffer.from(String(node))]);
  watcher.watch(key);
  await until('the watch exists', () => watcher.answered > 0 || 'no response', 10_000);
  const writer = unary(server, server.leader, PUT, () => putMessages[node] as Buffer);
  return {
    call: async () => {
      const at = performance.now();
      const received = new Promise<number>((resolve) => {
        onEvent = () => resolve(performance.now() - at);
      });
      await writer.call();
      return received;
    },
    close: () => [watcher.close(), writer.close()],
  };
};

/** Measures `lock()` of the recipes, by default with all endpoints. The lock is released before the next call. */
export const connectLock = async (server: KvServer, node?: number): Promise<Caller> => {
  const nodes = node === undefined ? [...server.programs.keys()] : [node];
  const { credentials } = server;
  const shared = coordination(
    { endpoints: nodes.map((at) => server.address(at)), ...(credentials && { credentials }) },
    { namespace: 'bench' },
  );
  return {
    call: async () => {
      const at = performance.now();
      const lock = await shared.lock(`lock-${node ?? 'all'}`);
      const ms = performance.now() - at;
      await lock.release();
      return ms;
    },
    close: () => shared.close(),
  };
};

export const connectJsonPut: Connect = async (server, node) => {
  const [host, port] = addressOf(server, node);
  const { Agent, request } = server.secured ? https : http;
  const agent = new Agent({ ...server.secured, ALPNProtocols: ['http/1.1'], keepAlive: true });
  const value = Buffer.alloc(VALUE_BYTES, 0x61).toString('base64');
  let calls = 0;
  return {
    call: () =>
      new Promise((resolve, reject) => {
        const body = JSON.stringify({ key: btoa(`key/${calls++ % KEYS}`), value });
        const at = performance.now();
        request({ host, port, agent, method: 'POST', path: '/v3/kv/put' }, (response) =>
          response.resume().on('end', () => {
            if (response.statusCode === 200) resolve(performance.now() - at);
            else reject(new Error(`the gateway of ${server.name} responded with ${response.statusCode}`));
          }),
        )
          .on('error', reject)
          .end(body);
      }),
    close: () => agent.destroy(),
  };
};
