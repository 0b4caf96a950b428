/**
 * An application with an embedded node, for bench/overload.ts. On SIGUSR2, it keeps its main thread and a number of
 * worker threads busy for a limited time, and writes keys. It prints the node's events as lines of JSON.
 *
 * Arguments: the entry point of the build to use, the node's options as JSON, the number of busy threads, and the
 * duration of the load in milliseconds.
 */
import { pathToFileURL } from 'node:url';
import { Worker } from 'node:worker_threads';
import type * as Library from '../../src/index.ts';

/** The CPU time of one request on the main thread, and of loading or saving one shard. */
const REQUEST_MS = 20;
const SHARD_MS = 0.2;
/** The application also keeps its node busy, with this many writes in flight. */
const WRITES_MAX = 200;
const VALUE = 'x'.repeat(1_000);
/** The worker threads allocate like a real application, so their garbage collection competes with the node's. */
const BUSY_THREAD = `
const end = Date.now() + require('node:worker_threads').workerData;
const cache = new Array(20_000);
for (let i = 0; Date.now() < end; i++) cache[i % cache.length] = JSON.parse(JSON.stringify({ id: i, tags: [i, 'a' + i] }));`;

const [entryPoint = '', options = '{}', threads = '1', loadMs = '0'] = process.argv.slice(2);
const { FunkNode } = (await import(pathToFileURL(entryPoint).href)) as typeof Library;

function spin(rounds: number): number {
  let sum = 0;
  for (let i = 0; i < rounds; i++) sum += Math.sqrt(i);
  return sum;
}

/** Work is counted in rounds instead of elapsed time, so that it takes longer when the thread gets less CPU time. */
function measureRoundsPerMs(): number {
  const rounds = 20_000_000;
  spin(rounds);
  const before = process.cpuUsage();
  spin(rounds);
  return rounds / (process.cpuUsage(before).user / 1_000);
}

const roundsPerMs: number = measureRoundsPerMs();

function work(cpuMs: number): void {
  spin(cpuMs * roundsPerMs);
}

const node = new FunkNode(JSON.parse(options) as Library.NodeOptions, {
  onAcquire: async ({ shards }) => work(SHARD_MS * shards.length),
  onRelease: async (shards) => work(SHARD_MS * shards.length),
});
await node.start();
node.events.subscribe((event) => {
  const owners = event.kind === 'shardMapChanged' ? event.map.owners.length : undefined;
  const timing = event.kind === 'timingChanged' ? event.timing : undefined;
  const isHold = event.kind === 'warning' && /times in five minutes/.test(event.text);
  process.stdout.write(`${JSON.stringify({ kind: isHold ? 'held' : event.kind, owners, timing })}\n`);
});

process.once('SIGUSR2', () => {
  const end = performance.now() + Number(loadMs);
  for (let i = 1; i < Number(threads); i++) new Worker(BUSY_THREAD, { eval: true, workerData: Number(loadMs) }).unref();
  let writing = 0;
  const onWritten = (): void => {
    writing -= 1;
  };
  const serve = (): void => {
    work(REQUEST_MS);
    for (; writing < WRITES_MAX; writing++) node.kv.put(`key/${writing}`, VALUE).then(onWritten, onWritten);
    if (performance.now() < end) setImmediate(serve);
  };
  serve();
});
