/**
 * Runs three voters and a non-voter whose applications write to the shards that they own, while the nodes are killed,
 * paused and partitioned and their wall clocks are stepped. It runs in the bridge's namespace (network-namespaces.ts).
 *
 * Its arguments are the namespace prefix, the duration of the faults and the longest pause, both in milliseconds. It
 * prints statistics as JSON, and fails if two nodes ever owned a shard at the same time.
 */
import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { tempDir } from '../../support/temp-dir.ts';
import { until } from '../../support/until.ts';
import { addressOf, cutOff, MIDDLE, reconnect, namespaceOf } from '../support/network-namespaces.ts';
import { freshClusterName } from '../support/node-process.ts';
import { testRandom } from '../support/test-random.ts';
import { type OwnedSpan, WriterRegister, WRITTEN_SHARDS } from '../support/writer-register.ts';

const [prefix = '', lastsMs = '12000', pauseMsMax = '4000'] = process.argv.slice(2);
const random = testRandom('writers-under-faults');
const PROGRAM = fileURLToPath(new URL('shard-writer.js', import.meta.url));
const ALL: readonly number[] = [1, 2, 3, 4];
const NON_VOTER = 4;
const SETTLED_MS = 60_000;

const folder = tempDir('writers');
const cluster = freshClusterName();
const register = new WriterRegister();
/** The last writer of each shard, and the time of its write. */
const lastWrites: Map<number, { readonly node: string; readonly at: number }> = new Map();
const socket = createSocket('udp4', (bytes) => {
  for (const span of JSON.parse(bytes.toString()) as OwnedSpan[]) {
    register.write(span);
    lastWrites.set(span.shard, { node: span.node, at: performance.now() });
  }
});
socket.bind(0, MIDDLE);
await once(socket, 'listening');
const writers: Map<number, ChildProcess> = new Map();
const startedAt: Map<number, number> = new Map();
const harms: Record<string, number> = {};

try {
  for (const at of ALL) start(at);
  await allWritten('at the beginning');
  const end = performance.now() + Number(lastsMs);
  while (performance.now() < end) await injectFault();
  const healedAt = performance.now();
  await allWritten('after the harm');
  const healedMs = Math.round(performance.now() - healedAt);
  assert.deepEqual(register.conflicts(), []);
  process.stdout.write(`${JSON.stringify({ harms, healedMs, ...register.figures() })}\n`);
} finally {
  for (const writer of writers.values()) writer.kill('SIGKILL');
  socket.close();
  rmSync(folder, { recursive: true, force: true });
}

function start(at: number): void {
  const name = `n${at}`;
  const joined = ALL.map((other) => `${addressOf(other)}:7946`).join();
  const dataDir = at === NON_VOTER ? '-' : join(folder, name);
  const args = [name, cluster, addressOf(at), dataDir, joined, `${MIDDLE}:${socket.address().port}`];
  const words = ['netns', 'exec', namespaceOf(prefix, at), process.execPath, PROGRAM, ...args];
  startedAt.set(at, performance.now());
  writers.set(at, spawn('ip', words, { stdio: ['ignore', 'ignore', 'inherit'] }));
}

/** Waits until every running node has written to its shards, which shows that the cluster has recovered. */
async function allWritten(when: string): Promise<void> {
  const since = performance.now();
  const look = (): true | string => {
    const fresh = [...lastWrites.values()].filter(({ at }) => at > since);
    const nodes = new Set(fresh.map(({ node }) => node));
    return (
      (fresh.length === WRITTEN_SHARDS && nodes.size === ALL.length) || `${fresh.length} shards by ${[...nodes].join()}`
    );
  };
  await until(`every shard is written for by its owner ${when}`, look, SETTLED_MS);
}

async function injectFault(): Promise<void> {
  const kinds = { kill, pause, oneWay, flap, alone, clockStep };
  const [kind, harm] = pick(Object.entries(kinds));
  harms[kind] = (harms[kind] ?? 0) + 1;
  await harm(pick(ALL));
  await sleep(500 + random.next() * 2_000);
}

async function kill(at: number): Promise<void> {
  const writer = writers.get(at);
  writer?.kill('SIGKILL');
  if (writer !== undefined) await once(writer, 'exit');
  await sleep(300 + random.next() * 1_500);
  start(at);
}

/** Pauses a node for a random time. Short pauses end before the lease expires or before another node takes over. */
async function pause(at: number): Promise<void> {
  const writer = writers.get(at);
  writer?.kill('SIGSTOP');
  await sleep(100 + random.next() ** 2 * Number(pauseMsMax));
  writer?.kill('SIGCONT');
}

async function oneWay(at: number): Promise<void> {
  cutOff({ prefix, at, hook: random.next() < 0.5 ? 'input' : 'output', others: others(at) });
  await sleep(500 + random.next() * 2_000);
  reconnect(prefix, at);
}

async function flap(at: number): Promise<void> {
  for (let time = 0; time < 4; time++) {
    cutOff({ prefix, at, hook: 'output', others: others(at) });
    await sleep(200 + random.next() * 700);
    reconnect(prefix, at);
    await sleep(200 + random.next() * 400);
  }
}

/** Isolates the node from all others in both directions. */
async function alone(at: number): Promise<void> {
  for (const other of others(at)) cutOff({ prefix, at: other, hook: 'output', others: [at] });
  cutOff({ prefix, at, hook: 'output', others: others(at) });
  await sleep(500 + random.next() * 2_500);
  for (const each of ALL) reconnect(prefix, each);
}

/**
 * Steps the node's clock twice, because a forward step invalidates the lease and the next step may occur before there
 * is a new one. A node that has just started is skipped, because it does not handle the signal yet.
 */
async function clockStep(at: number): Promise<void> {
  const isReady = [...lastWrites.values()].some(
    (write) => write.node === `n${at}` && write.at > (startedAt.get(at) ?? Number.POSITIVE_INFINITY),
  );
  if (!isReady) return;
  writers.get(at)?.kill('SIGUSR2');
  await sleep(random.next() * 200);
  writers.get(at)?.kill('SIGUSR2');
}

function others(at: number): number[] {
  return ALL.filter((other) => other !== at);
}

function pick<T>(from: readonly T[]): T {
  return from[Math.floor(random.next() * from.length)] as T;
}
