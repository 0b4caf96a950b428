/**
 * Measures how long large requests stall a node. It fills a three-node cluster, sends one request of each kind, and
 * reports the longest stall of any node's thread in CPU time, and the elections and lost shard leases that followed.
 *
 *   node dist/bench/stalls.js [--keys 100000] [--cases range,delete] [--beside DIRECTORY-OF-ANOTHER-BUILD]
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseOptions } from './lib/options.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { ProtobufReader, ProtobufWriter } from './lib/protobuf.ts';
import { print, printHead } from './lib/report.ts';
import { type Received, StallCluster } from './lib/stall-cluster.ts';

const flags = parseOptions({
  keys: { fallback: 100_000, least: 1_000, most: 2_000_000 },
  leases: { fallback: 100_000, least: 100, most: 1_000_000 },
  cases: { text: 'a comma-separated list of cases (all)' },
  beside: { text: 'the directory of another build' },
});

const VALUE_BYTES = 100;
const PUTS_PER_TXN = 128;
const FILLERS = 8;
const LEASE = 7;
const ATTEMPTS = 20;
const PREFIX = Buffer.from('key/');
const PREFIX_END = Buffer.from('key0');

interface Store {
  readonly cluster: StallCluster;
  /** The revision of the last key that was written. */
  revision: number;
  holds: 'nothing' | 'keys' | 'leased keys';
}

interface Case {
  readonly needs: Store['holds'];
  readonly deletes?: true;
  /** Returns a note for the report, or the response, whose size is then reported. */
  run(store: Store): Promise<Received | string>;
}

const message = (): ProtobufWriter => new ProtobufWriter();
const everyKey = (): ProtobufWriter => message().bytes(1, PREFIX).bytes(2, PREFIX_END);
const sortedByValue = (): ProtobufWriter => everyKey().varint(3, 10).varint(5, 1).varint(6, 4);
/** Compares the version of every key with 0. */
const allExist = (): Buffer => message().varint(1, 1).bytes(3, PREFIX).varint(4, 0).bytes(64, PREFIX_END).finish();
const operation = (field: number, request: ProtobufWriter): Buffer => message().bytes(field, request.finish()).finish();
const otherPut = (): ProtobufWriter => message().bytes(1, Buffer.from('other'));

function request(method: string, build: (store: Store) => ProtobufWriter, atFollower = false): Case {
  return { needs: 'keys', run: (store) => store.cluster.call(method, build(store).finish(), { atFollower }) };
}

const CASES: Readonly<Record<string, Case>> = {
  range: request('KV/Range', everyKey),
  'range-follower': request('KV/Range', everyKey, true),
  'sort-limit': request('KV/Range', sortedByValue),
  'sort-all': request('KV/Range', () => everyKey().varint(5, 2).varint(6, 4)),
  'old-page': request('KV/Range', ({ revision }) =>
    everyKey()
      .varint(3, 500)
      .varint(4, revision - 1),
  ),
  'txn-read': request('KV/Txn', () => message().bytes(1, allExist()).bytes(2, operation(1, sortedByValue()))),
  'txn-compare': request('KV/Txn', () => message().bytes(1, allExist()).bytes(2, operation(2, otherPut()))),
  'txn-sort': request('KV/Txn', () =>
    message().bytes(2, operation(2, otherPut())).bytes(2, operation(1, sortedByValue())),
  ),
  'txn-range': request('KV/Txn', () => message().bytes(2, operation(2, otherPut())).bytes(2, operation(1, everyKey()))),
  hashkv: request('Maintenance/HashKV', ({ revision }) => message().varint(1, revision - 1)),
  backup: request('Maintenance/Snapshot', message),
  'watch-history': { needs: 'keys', run: watchHistory },
  delete: { ...request('KV/DeleteRange', everyKey), deletes: true },
  compact: { needs: 'nothing', run: compact },
  'delete-prev': { ...request('KV/DeleteRange', () => everyKey().varint(3, 1)), deletes: true },
  'delete-prev-follower': { ...request('KV/DeleteRange', () => everyKey().varint(3, 1), true), deletes: true },
  'watch-delete': { needs: 'keys', deletes: true, run: watchDelete },
  'lease-keys': {
    ...request('Lease/LeaseTimeToLive', () => message().varint(1, LEASE).varint(2, 1)),
    needs: 'leased keys',
  },
  revoke: { ...request('Lease/LeaseRevoke', () => message().varint(1, LEASE)), needs: 'leased keys', deletes: true },
  expire: { needs: 'nothing', run: expireLeases },
};

/** Returns a field of a message. The fields after it may be cut off. */
function fieldOf(bytes: Buffer, wanted: number): number | Buffer | undefined {
  for (const { field, value } of new ProtobufReader(bytes)) if (field === wanted) return value;
  return undefined;
}

function revisionOf({ head }: Received): number {
  return fieldOf(fieldOf(head, 1) as Buffer, 3) as number;
}

async function retry<T>(act: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await act();
    } catch (error) {
      if (attempt === ATTEMPTS) throw error;
      await sleep(250);
    }
  }
}

/** Calls `act` with the numbers below `count`, with `width` calls in flight. */
async function inParallel(count: number, width: number, act: (at: number) => Promise<unknown>): Promise<void> {
  let next = 0;
  const work = async (): Promise<void> => {
    while (next < count) await act(next++);
  };
  await Promise.all(Array.from({ length: width }, work));
}

/** Encodes a transaction that puts `count` keys, starting with key number `first`. */
function putsOf(first: number, count: number, leaseOf: (at: number) => number): Buffer {
  const key = Buffer.from('key/00000000');
  const value = Buffer.alloc(VALUE_BYTES, 0x61);
  const puts: Buffer[] = [];
  let template: { readonly lease: number; readonly bytes: Buffer } = { lease: -1, bytes: key };
  for (let at = first; at < first + count; at++) {
    const lease = leaseOf(at);
    if (lease !== template.lease) {
      const put = operation(2, message().varint(3, lease).bytes(1, key).bytes(2, value));
      template = { lease, bytes: message().bytes(2, put).finish() };
    }
    // The key's digits, the value's tag and length, and the value are the last bytes.
    const bytes = Buffer.from(template.bytes);
    bytes.write(String(at).padStart(8, '0'), bytes.length - VALUE_BYTES - 10, 'latin1');
    bytes.writeUInt32BE(Math.imul(at, 0x9e3779b1) >>> 0, bytes.length - VALUE_BYTES);
    puts.push(bytes);
  }
  return Buffer.concat(puts);
}

async function fill(store: Store, holds: Store['holds']): Promise<void> {
  const { cluster } = store;
  const lease = holds === 'leased keys' ? LEASE : 0;
  if (lease !== 0) await cluster.call('Lease/LeaseGrant', message().varint(1, 3_600).varint(2, lease).finish());
  await inParallel(Math.ceil(flags.keys / PUTS_PER_TXN), FILLERS, async (txn) => {
    const first = txn * PUTS_PER_TXN;
    const puts = putsOf(first, Math.min(PUTS_PER_TXN, flags.keys - first), () => lease);
    const revision = revisionOf(await retry(() => cluster.call('KV/Txn', puts)));
    store.revision = Math.max(store.revision, revision);
  });
  store.holds = holds;
}

/** Watches all keys, with their previous values, until revision `last` has arrived. */
async function watch(cluster: StallCluster, first: number, last: number): Promise<Received> {
  const create = operation(1, everyKey().varint(3, first).varint(6, 1));
  const isDone = (received: Received): boolean => received.messages > 1 && revisionOf(received) >= last;
  const received = await cluster.call('Watch/Watch', create, { isDone });
  if (received.bytes < 1_000) throw new Error('the watch was canceled');
  return received;
}

/** Reads the last 100,000 puts, which is about as many as the history holds. */
function watchHistory({ cluster, revision }: Store): Promise<Received> {
  return watch(cluster, revision + 1 - Math.floor(Math.min(flags.keys, 100_000) / PUTS_PER_TXN), revision);
}

/** One watch receives a prefix delete as it happens, and a second one reads it from the history. */
async function watchDelete({ cluster }: Store): Promise<Received> {
  const revision = revisionOf(await cluster.call('KV/Put', otherPut().finish())) + 1;
  const live = watch(cluster, revision, revision);
  await Promise.all([live, sleep(100).then(() => cluster.call('KV/DeleteRange', everyKey().finish()))]);
  return watch(cluster, revision, revision);
}

/** Compacts what the previous case has left, and then writes once more, which earlier releases need to free memory. */
async function compact({ cluster }: Store): Promise<Received> {
  const revision = revisionOf(await cluster.call('KV/Put', otherPut().finish()));
  await cluster.call('KV/Compact', message().varint(1, revision).finish());
  return cluster.call('KV/Put', otherPut().finish());
}

/**
 * Grants leases with one key each that all expire within the same second, and an unrelated lease that expires just
 * after them. Reports how late the last of the many keys and the unrelated key were deleted.
 */
async function expireLeases({ cluster }: Store): Promise<string> {
  const firstId = 1_000;
  const endsAt = performance.now() + 4_000 + flags.leases / 4;
  let lastEnd = 0;
  const grant = async (id: number, at: number): Promise<number> => {
    const ttl = Math.max(2, Math.ceil((at - performance.now()) / 1_000));
    await cluster.call('Lease/LeaseGrant', message().varint(1, ttl).varint(2, id).finish());
    return performance.now() + ttl * 1_000;
  };
  await inParallel(Math.ceil(flags.leases / PUTS_PER_TXN), 4, async (txn) => {
    const first = txn * PUTS_PER_TXN;
    const keys = Array.from({ length: Math.min(PUTS_PER_TXN, flags.leases - first) }, (_, at) => first + at);
    const ends = await Promise.all(keys.map((at) => grant(firstId + at, endsAt)));
    lastEnd = Math.max(lastEnd, ...ends);
    await cluster.call(
      'KV/Txn',
      putsOf(first, keys.length, (at) => firstId + at),
    );
  });
  // Start on a whole number of seconds before the expiry, because TTLs are in seconds.
  await sleep(Math.max(0, lastEnd - performance.now()) % 1_000);
  const unrelatedEnd = await grant(LEASE + 1, lastEnd - 500);
  await cluster.call(
    'KV/Put',
    otherPut()
      .varint(3, LEASE + 1)
      .finish(),
  );
  const lateness = async (range: ProtobufWriter, end: number): Promise<string> => {
    await sleep(Math.max(0, end - performance.now()));
    const count = range.varint(9, 1).finish();
    while (fieldOf((await retry(() => cluster.call('KV/Range', count))).head, 4) !== undefined) await sleep(20);
    return `${((performance.now() - end) / 1_000).toFixed(2)} s late`;
  };
  const [many, unrelated] = await Promise.all([lateness(everyKey(), lastEnd), lateness(otherPut(), unrelatedEnd)]);
  // On a busy machine, granting the leases can take so long that they no longer expire together.
  const spread = ((lastEnd - endsAt) / 1_000).toFixed(1);
  return `${flags.leases} leases due within ${spread} s: last one ${many}, unrelated lease ${unrelated}`;
}

async function report(name: string, { cluster }: Store, run: () => Promise<Received | string>): Promise<void> {
  let note = '';
  let seconds = 0;
  const { longestMs, longestGapMs, elections, lostLeases } = await cluster.observe(async () => {
    const from = performance.now();
    const result = await run().catch((error: Error) => `failed: ${error.message}`);
    seconds = (performance.now() - from) / 1_000;
    note = typeof result === 'string' ? result : `${(result.bytes / 2 ** 20).toFixed(1)} MiB`;
  });
  const elapsed = `${longestGapMs.toFixed(0).padStart(4)} ms elapsed`;
  const stall = `stall ${longestMs.toFixed(0).padStart(5)} ms (${elapsed})  elections ${elections}  lost leases ${lostLeases}`;
  print(`${name.padEnd(22)} ${stall}  took ${seconds.toFixed(2).padStart(6)} s  ${note}`);
}

async function measure(
  build: string,
  main: string | undefined,
  cases: readonly (readonly [string, Case])[],
): Promise<void> {
  print(`## ${build}`);
  const cluster = new StallCluster(`stalls-${process.pid}${main === undefined ? '' : '-beside'}`, main);
  const store: Store = { cluster, revision: 0, holds: 'nothing' };
  await cluster.settle();
  for (const [name, { needs, deletes, run }] of cases) {
    if (needs === 'nothing' && store.holds !== needs) {
      await retry(() => cluster.call('KV/DeleteRange', everyKey().finish()));
      await cluster.settle();
      store.holds = needs;
    } else if (store.holds !== needs) await report('(fill)', store, () => fill(store, needs).then(() => needs));
    await report(name, store, () => run(store));
    if (deletes) store.holds = 'nothing';
  }
  await cluster.stop();
}

await inOwnNetwork(async () => {
  const names = flags.cases === '' ? Object.keys(CASES) : flags.cases.split(',');
  const cases = names.map((name) => {
    const found = CASES[name];
    if (found === undefined) throw new Error(`unknown case "${name}"; the cases are ${Object.keys(CASES).join(', ')}`);
    return [name, found] as const;
  });
  printHead(`longest stall in CPU time on any of three nodes: ${flags.keys} keys of ${VALUE_BYTES} bytes`);
  await measure('this build', undefined, cases);
  if (flags.beside !== '') await measure(flags.beside, join(flags.beside, 'dist/cmd/funknode/start.js'), cases);
});
