/** Workloads for keys, transactions and watches. Each caller has its own key. */
import { until } from '../../test/support/until.ts';
import { UnaryClient } from '../lib/grpc-client.ts';
import { LeanWatchClient } from '../lib/lean-watch-client.ts';
import { ProtobufWriter } from '../lib/protobuf.ts';
import { lean, openKv, openRecipes, type Transport } from './clients.ts';
import { Arrivals, type Context, fill, pick, repeat, SMALL, type Target, times, type Workload } from './trial.ts';

/** The number of keys that a `list` returns. */
export const LISTED_KEYS = 1_000;
const WATCH_CONNECTIONS = 10;
const ETCD_KV = '/etcdserverpb.KV';

/** A `txn` has one comparison and two puts. */
export type Operation = 'put' | 'get' | 'list' | 'txn';

/** Encodes a message whose fields, numbered from 1, are all bytes. */
export function encode(...fields: readonly (string | Buffer)[]): Buffer {
  const writer = new ProtobufWriter();
  for (const [at, field] of fields.entries()) writer.bytes(at + 1, Buffer.from(field));
  return writer.finish();
}

function encodePrefix(prefix: string): Buffer {
  return encode(prefix, prefix.replace(/\/$/, '0'));
}

export async function deleteKeys({ etcd }: Target, prefix: string): Promise<void> {
  const client = new UnaryClient(pick(etcd, 0));
  await client.call(`${ETCD_KV}/DeleteRange`, encodePrefix(prefix));
  client.close();
}

/** Writes the keys that an operation needs, and returns them. */
export async function writeKeys(context: Context, operation: Operation, value: string): Promise<string[]> {
  const keys = times(operation === 'list' ? LISTED_KEYS : context.callers, (at) => `${context.namespace}/${at}`);
  const client = new UnaryClient(pick(context.etcd, 0));
  await fill(keys.length, (at) => client.call(`${ETCD_KV}/Put`, encode(pick(keys, at), value)));
  client.close();
  return keys;
}

/** Uses `node.kv` or `connectKv`. */
export function kv(operation: Operation, value: string = SMALL): Workload {
  return repeat(async (context) => {
    const keys = await writeKeys(context, operation, value);
    const client = await openKv(context);
    const put = (key: string) => ({ kind: 'put', key, value }) as const;
    const call = {
      put: (key: string) => client.put(key, value),
      get: (key: string) => client.get(key),
      list: () => client.range({ prefix: `${context.namespace}/` }),
      txn: (key: string) =>
        client.txn([{ key, target: 'version', relation: 'greater', operand: 0 }], [put(key), put(`${key}+`)]),
    }[operation];
    return (caller) => call(pick(keys, caller));
  });
}

/** Calls the etcd API, or `funk.v1.Kv`, whose puts and reads have the same encoding. */
export function rpc(api: 'etcd' | 'funk', transport: Transport, operation: Operation, value: string = SMALL): Workload {
  return repeat(async (context) => {
    const [method, encodeRequest] = (
      {
        put: ['Put', (key: string) => encode(key, value)],
        get: ['Range', (key: string) => encode(key)],
        list: ['Range', () => encodePrefix(`${context.namespace}/`)],
        txn: ['Txn', (key: string) => encodeTxn(key, value)],
      } as const
    )[operation];
    const requests = (await writeKeys(context, operation, value)).map((key) => encodeRequest(key));
    const [addresses, service] = api === 'etcd' ? [context.etcd, ETCD_KV] : [context.management, '/funk.v1.Kv'];
    const call = transport(context, pick(addresses, 0), `${service}/${method}`);
    return (caller) => call(pick(requests, caller));
  });
}

/** Encodes an etcd transaction that requires the key's version to be greater than 0. */
function encodeTxn(key: string, value: string): Buffer {
  const compare = new ProtobufWriter().varint(1, 1).bytes(3, Buffer.from(key)).varint(4, 0).finish();
  const put = (name: string): Buffer => new ProtobufWriter().bytes(2, encode(name, value)).finish();
  return new ProtobufWriter()
    .bytes(1, compare)
    .bytes(2, put(key))
    .bytes(2, put(`${key}+`))
    .finish();
}

export function transaction(operation: 'put' | 'get' | 'update'): Workload {
  return repeat(async (context) => {
    await writeKeys(context, 'get', SMALL);
    const clients = await openRecipes(context);
    return (caller) =>
      pick(clients, caller).transaction(async (tx) => {
        if (operation !== 'put' && (await tx.get(`${caller}`)) === undefined) throw new Error('a key is missing');
        if (operation !== 'get') tx.put(`${caller}`, SMALL);
      });
  });
}

/** Spreads watches over keys. A call writes a key, and waits until all of its watches have the event. */
export function watch(watches: number, keyCount: number): Workload {
  return repeat(async (context) => {
    const address = pick(context.etcd, 0);
    const [host = '', port] = address.split(':');
    const events = new Arrivals();
    const keys = times(keyCount, (at) => `${context.namespace}/${at}`);
    const clients = times(WATCH_CONNECTIONS, () => new LeanWatchClient(host, Number(port), (n) => events.add(n)));
    for (const client of clients) context.defer(() => client.close());
    times(watches, (at) => pick(clients, at).watch(Buffer.from(pick(keys, at))));
    const countOpen = (): number => clients.reduce((sum, { answered }) => sum + answered, 0);
    await until('all watches are open', () => countOpen() >= watches || `${countOpen()} are`, 10_000);
    const put = lean(context, address, `${ETCD_KV}/Put`);
    const requests = keys.map((key) => encode(key, SMALL));
    let next = 0;
    return () => Promise.all([events.expect(watches / keyCount), put(pick(requests, next++))]);
  });
}

/** A call writes a key in a transaction, and waits until an observer has the change. */
export const observe: Workload = repeat(async (context) => {
  const clients = await openRecipes(context);
  const changes = new Arrivals();
  const listed = changes.expect();
  // Closing the client ends the iteration.
  void (async () => {
    for await (const _ of pick(clients, 1).observe('')) changes.add();
  })();
  await listed;
  return (caller) =>
    Promise.all([changes.expect(), pick(clients, caller).transaction((tx) => tx.put(`${caller}`, SMALL))]);
});
