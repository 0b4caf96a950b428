/**
 * Reads a whole store through each API, and reports the longest stall in CPU time and how much the resident memory of
 * the serving node has grown. A second client measures the latency of small reads at the same time.
 *
 *   node dist/bench/large-reads.js [--mib 480] [--value 100] [--cases grpc,gateway] [--main START-JS-OF-ANOTHER-BUILD]
 */
import { readFileSync } from 'node:fs';
import { request as httpRequest } from 'node:http';
import { type ClientHttp2Session, connect } from 'node:http2';
import { setTimeout as sleep } from 'node:timers/promises';
import { FunkNode } from '../src/index.ts';
import { whenSettled } from './lib/cluster.ts';
import { Funknode } from './lib/funknode.ts';
import { parseOptions } from './lib/options.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { ProtobufReader, ProtobufWriter } from './lib/protobuf.ts';
import { print, printHead } from './lib/report.ts';

const flags = parseOptions({
  mib: { fallback: 480, least: 1, most: 500 },
  value: { fallback: 100, least: 4, most: 1_000_000 },
  cases: { text: 'a comma-separated list of cases (all)' },
  main: { text: 'the start.js of another build' },
});

const PROBE = new URL('./lib/stall-probe.js', import.meta.url).href;
const CLUSTER = `reads-${process.pid}`;
/** The quota charges each key for its name, its value and 64 bytes. */
const KEYS = Math.floor((flags.mib * 2 ** 20) / (12 + flags.value + 64));
const PUTS_PER_TXN = Math.max(1, Math.min(128, Math.floor(1_000_000 / flags.value)));
const PAGE_KEYS = 500;
const WINDOW_BYTES = 16 * 2 ** 20;
const [PREFIX, PREFIX_END] = [Buffer.from('key/'), Buffer.from('key0')];
const [ETCD, MANAGEMENT] = ['ep.client', 'ep.clusterfunk.management'];

const message = (): ProtobufWriter => new ProtobufWriter();
const keyOf = (at: number): Buffer => Buffer.from(`key/${String(at).padStart(8, '0')}`);
const everyKey = (): ProtobufWriter => message().bytes(1, PREFIX).bytes(2, PREFIX_END);
const inMiB = (bytes: number): string => `${(bytes / 2 ** 20).toFixed(0)} MiB`;

class Client {
  readonly #session: ClientHttp2Session;

  constructor(node: Funknode, endpoint: string = ETCD) {
    const settings = { initialWindowSize: WINDOW_BYTES };
    const session = connect(`http://${node.endpoint(endpoint)}`, { settings, maxSessionMemory: 1_000 });
    this.#session = session.on('error', () => undefined).on('connect', () => session.setLocalWindowSize(WINDOW_BYTES));
  }

  /** Calls a method, and keeps only the size and the first piece of its response. */
  call(path: string, request: ProtobufWriter): Promise<{ readonly bytes: number; readonly head: Buffer }> {
    const stream = this.#session.request({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc' });
    const body = request.finish();
    const prefix = Buffer.alloc(5);
    prefix.writeUInt32BE(body.length, 1);
    stream.end(Buffer.concat([prefix, body]));
    let [bytes, head] = [0, Buffer.alloc(0)];
    return new Promise((resolve, reject) => {
      const onStatus = ({ 'grpc-status': status, 'grpc-message': text }: Record<string, unknown>): void => {
        if (status === '0') stream.on('end', () => resolve({ bytes, head: head.subarray(5) }));
        else if (status !== undefined) reject(new Error(decodeURIComponent(String(text))));
      };
      stream.on('response', onStatus).on('trailers', onStatus).on('error', reject);
      stream.on('close', () => reject(new Error('the stream was closed')));
      stream.on('data', (piece: Buffer) => {
        if (bytes === 0) head = Buffer.from(piece.subarray(0, 256));
        bytes += piece.length;
      });
    });
  }

  async range(request: ProtobufWriter): Promise<number> {
    return (await this.call('/etcdserverpb.KV/Range', request)).bytes;
  }

  /** Writes keys, and returns the revision. */
  async put(keys: readonly Buffer[], value: Buffer): Promise<number> {
    const put = (key: Buffer): Buffer => message().bytes(2, message().bytes(1, key).bytes(2, value).finish()).finish();
    const { head } = await this.call(
      '/etcdserverpb.KV/Txn',
      keys.reduce((txn, key) => txn.bytes(2, put(key)), message()),
    );
    const [header] = new ProtobufReader(head);
    return Number([...new ProtobufReader(header?.value as Buffer)].find(({ field }) => field === 3)?.value);
  }

  [Symbol.dispose](): void {
    this.#session.destroy();
  }
}

interface Case {
  /** The role of the node that serves the read. */
  readonly at: 'voter' | 'non-voter';
  run(node: Funknode): Promise<string>;
}

async function readAll(node: Funknode, clients: number): Promise<string> {
  using client = new Client(node);
  const sizes = await Promise.all(Array.from({ length: clients }, () => client.range(everyKey())));
  return inMiB(sizes.reduce((sum, size) => sum + size, 0));
}

function readJson(node: Funknode): Promise<string> {
  return new Promise((resolve, reject) => {
    const request = httpRequest(`http://${node.endpoint(ETCD)}/v3/kv/range`, { method: 'POST' }, (response) => {
      let bytes = 0;
      response.on('data', (piece: Buffer) => (bytes += piece.length)).on('error', reject);
      response.on('end', () => resolve(`${inMiB(bytes)}, status ${response.statusCode}`));
    });
    request.on('error', reject);
    request.end(JSON.stringify({ key: PREFIX.toString('base64'), range_end: PREFIX_END.toString('base64') }));
  });
}

/** Reads pages at one revision, as kube-apiserver does, after keys have been created all over the range. */
async function readPages(node: Funknode): Promise<string> {
  using client = new Client(node);
  const revision = await client.put([Buffer.from('other')], Buffer.alloc(0));
  const added = Array.from({ length: Math.ceil(KEYS / 256) }, (_, at) => Buffer.from(`${keyOf(at * 256)}+`));
  while (added.length > 0) await client.put(added.splice(0, 128), Buffer.alloc(0));
  const pages = Math.min(200, Math.ceil(KEYS / PAGE_KEYS));
  const { cpuMs } = node.use();
  for (let page = 0; page < pages; page++)
    await client.range(
      message()
        .bytes(1, keyOf(page * PAGE_KEYS))
        .bytes(2, PREFIX_END)
        .varint(3, PAGE_KEYS)
        .varint(4, revision),
    );
  return `${((node.use().cpuMs - cpuMs) / pages).toFixed(1)} ms of CPU per page of ${PAGE_KEYS}`;
}

const CASES: Readonly<Record<string, Case>> = {
  grpc: { at: 'voter', run: (node) => readAll(node, 1) },
  gateway: { at: 'voter', run: readJson },
  'funk.v1': {
    at: 'voter',
    run: async (node) => {
      using client = new Client(node, MANAGEMENT);
      return inMiB((await client.call('/funk.v1.Kv/Range', everyKey())).bytes);
    },
  },
  'non-voter': { at: 'non-voter', run: (node) => readAll(node, 1) },
  concurrent: { at: 'voter', run: (node) => readAll(node, 4) },
  embedded: { at: 'voter', run: readEmbedded },
  pages: { at: 'voter', run: readPages },
};

/** Reads up to a million keys with `node.kv` on an embedded non-member, which forwards the read. */
async function readEmbedded(voter: Funknode): Promise<string> {
  const options = {
    clusterName: CLUSTER,
    role: 'non-member',
    interface: '127.0.0.3',
    join: [voter.endpoint('ep.serf')],
  } as const;
  const node = new FunkNode(options);
  await node.start();
  try {
    await node.kv.get('other');
    const { kvs } = await node.kv.range({ prefix: 'key/' }, { limit: 1_000_000, timeoutMs: 100_000 });
    return `${kvs.length} keys; the embedded node stalled for ${node.handle.stats().loop.stallMaxMs.toFixed(0)} ms of wall time`;
  } finally {
    await node.stop();
  }
}

function residentBytes({ pid }: Funknode): number {
  return Number(/VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))?.[1]) * 1_024;
}

async function report(name: string, node: Funknode, run: Case['run']): Promise<void> {
  using small = new Client(node);
  const [from, before] = [performance.now(), residentBytes(node)];
  const latencies: number[] = [];
  let peak = before;
  const state = { isDone: false };
  const sample = async (): Promise<void> => {
    for (; !state.isDone; await sleep(10)) {
      const askedAt = performance.now();
      await small.range(message().bytes(1, Buffer.from('other'))).catch(() => 0);
      latencies.push(performance.now() - askedAt);
      peak = Math.max(peak, residentBytes(node));
    }
  };
  const sampling = sample();
  const note = await run(node).catch((error: Error) => `failed: ${error.message}`);
  const seconds = (performance.now() - from) / 1_000;
  state.isDone = true;
  await Promise.all([sampling, sleep(300)]);
  const reports = node.lines.filter(({ event, at }) => event === 'stallProbe' && at >= from);
  const stallMs = Math.max(...reports.map(({ fields }) => Number(fields['longestMs'])));
  const median = latencies.sort((a, b) => a - b)[latencies.length >> 1] ?? 0;
  const figures = [
    `stall ${stallMs.toFixed(0).padStart(5)} ms`,
    `RSS +${inMiB(peak - before).padStart(8)}`,
    `small read ${median.toFixed(1).padStart(5)} ms`,
    `took ${seconds.toFixed(1).padStart(5)} s`,
  ];
  print(`${name.padEnd(11)} ${figures.join('  ')}  ${note}`);
}

function start(number: number, args: readonly string[]): Funknode {
  const addresses = ['--interface', `127.0.0.${number}`, '--client-endpoint', `127.0.0.${number}:2479`];
  const main = flags.main === '' ? undefined : flags.main;
  return new Funknode({
    id: `n${number}`,
    cluster: CLUSTER,
    args: [...addresses, ...args],
    main,
    nodeArgs: ['--import', PROBE],
  });
}

async function fill(voter: Funknode): Promise<void> {
  using client = new Client(voter);
  const value = Buffer.alloc(flags.value, 'v');
  let next = 0;
  const work = async (): Promise<void> => {
    while (next < KEYS) {
      const first = next;
      next = Math.min(KEYS, next + PUTS_PER_TXN);
      await client.put(
        Array.from({ length: next - first }, (_, at) => keyOf(first + at)),
        value,
      );
    }
  };
  await Promise.all(Array.from({ length: 8 }, work));
}

/** Waits until snapshots and other background work have finished. */
async function whenQuiet(nodes: readonly Funknode[]): Promise<void> {
  const cpuMs = (): number => nodes.reduce((sum, node) => sum + node.use().cpuMs, 0);
  for (let before = Number.NEGATIVE_INFINITY; cpuMs() - before > 150; await sleep(1_000)) before = cpuMs();
}

await inOwnNetwork(async () => {
  const names = flags.cases === '' ? Object.keys(CASES) : flags.cases.split(',');
  const unknown = names.find((name) => !(name in CASES));
  if (unknown !== undefined)
    throw new Error(`unknown case "${unknown}"; the cases are ${Object.keys(CASES).join(', ')}`);
  printHead(`reading a store of ${flags.mib} MiB: ${KEYS} keys with values of ${flags.value} bytes`);
  const voter = start(1, ['--bootstrap']);
  const nodes = [voter];
  if (names.includes('non-voter')) nodes.push(start(2, ['--role', 'non-voter', '--join', '127.0.0.1:7946']));
  if ((await whenSettled(nodes, { owners: nodes, voters: 1, ms: 30_000 })) === undefined)
    throw new Error('the cluster has not settled');
  await fill(voter);
  await whenQuiet(nodes);
  for (const name of names) {
    const { at, run } = CASES[name] as Case;
    await report(name, (at === 'voter' ? voter : nodes[1]) as Funknode, run);
  }
  await Promise.all(nodes.map((node) => node.kill()));
});
