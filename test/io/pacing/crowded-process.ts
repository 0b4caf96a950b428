/**
 * A program that accepts the given number of connections, and then collects a large heap. It prints each thread's
 * priority relative to the main thread's, and how much CPU time the thread used for the collections.
 */
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { connect } from 'node:net';
import { getPriority } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { TcpListener } from '../../../src/io/transport/tcp-listener.ts';

export interface ThreadReport {
  readonly nice: number;
  readonly cpuMs: number;
}

function cpuMsOf(thread: string): number {
  return Number.parseInt(readFileSync(`/proc/self/task/${thread}/schedstat`, 'latin1'), 10) / 1e6;
}

// This starts libuv's threads, which must keep their priority.
await stat('.');
// This overwrites the command line in /proc, as process managers do.
process.title = 'crowded';
const niceBefore = getPriority();
const count = Number(process.argv[2]);
const listener = new TcpListener({ accept: () => undefined });
await listener.listen({ host: '127.0.0.1', port: 0 });
for (let at = 0; at < count; at++) await once(connect(listener.local), 'connect');
while (listener.connections < count) await sleep(5);

const heap = Array.from({ length: 1_000 }, () => Array.from({ length: 500 }, (_, at) => ({ at })));
const before = readdirSync('/proc/self/task').map((id) => ({ id, cpuMs: cpuMsOf(id) }));
for (let round = 0; round < 5; round++) globalThis.gc?.();
const threads: ThreadReport[] = before
  .toSorted((a, b) => Number(b.id === String(process.pid)) - Number(a.id === String(process.pid)))
  .map(({ id, cpuMs }) => ({ nice: getPriority(Number(id)) - niceBefore, cpuMs: cpuMsOf(id) - cpuMs }));
process.stdout.write(JSON.stringify({ threads, rows: heap.length }), () => process.exit());
