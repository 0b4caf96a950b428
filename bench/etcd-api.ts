/**
 * Compares the etcd API of funknode with etcd. Two three-node clusters with fsync enabled are measured alternately
 * with the same lightweight client, which costs a few microseconds per call. In the output, `1` means one connection to
 * the leader, and `many` means one connection per client, spread over all three nodes. `--only secured` compares a
 * funknode cluster without TLS with a secured one. Set `BESIDE` to add a cluster of another build.
 *
 * V8 optimizes only code that has run for a while, so each cluster first serves every kind of call for `--warm` seconds
 * from one client, and for the same time from many clients.
 *
 * Usage: `node dist/bench/etcd-api.js --seconds 2 --rounds 3`. Set `TMPDIR=/dev/shm` if the disk is shared.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { TestAuthority } from '../test/io/tls/test-authority.ts';
import { useDebianEtcd } from './lib/debian-etcd.ts';
import {
  getMessages,
  KEYS,
  type KvServer,
  putMessages,
  startEtcd,
  startFunknodes,
  VALUE_BYTES,
} from './lib/kv-servers.ts';
import { LeanClient } from './lib/lean-client.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { killAll } from './lib/program.ts';
import { medianOf, print, printHead, record } from './lib/report.ts';
import { parseOptions } from './lib/options.ts';

const WARM_MS = 500;
/** The retry delay after an error, such as a leader change. */
const RETRY_DELAY_MS = 10;
const SHAPES: readonly (readonly [clients: number, connections: number])[] = [
  [1, 1],
  [64, 1],
  [64, 64],
  [256, 1],
  [256, 256],
];
const OPS = [
  { name: 'put', path: '/etcdserverpb.KV/Put', messages: putMessages },
  { name: 'get', path: '/etcdserverpb.KV/Range', messages: getMessages },
] as const;

const flags = parseOptions({
  seconds: { fallback: 2, least: 1, most: 60 },
  rounds: { fallback: 3, least: 1, most: 20 },
  warm: { fallback: 20, least: 0, most: 300 },
  only: { choices: ['both', 'funknode', 'etcd', 'secured'] },
  ops: { choices: ['both', 'put', 'get'] },
  least: { fallback: 1, least: 1, most: 256 },
  most: { fallback: 256, least: 1, most: 256 },
});

interface Cell {
  readonly op: (typeof OPS)[number];
  readonly clients: number;
  readonly connections: number;
}

interface Figures {
  readonly perSecond: number;
  readonly p50: number;
  readonly p99: number;
  /** The combined CPU time of the three nodes per call, in microseconds. */
  readonly nodesUs: number;
  readonly errors: number;
}

async function measure(
  server: KvServer,
  { op, clients, connections }: Cell,
  forSeconds: number = flags.seconds,
): Promise<Figures> {
  const opened = Array.from({ length: connections }, (_, at) => {
    const address = server.address(connections === 1 ? server.leader : at % server.programs.length);
    const [host = '', port] = address.split(':');
    return new LeanClient(host, Number(port), op.path, server.secured);
  });
  const latencies: number[] = [];
  let errors = 0;
  let next = 0;
  let isMeasured = false;
  let isOver = false;
  const ask = (client: LeanClient): void => {
    const at = performance.now();
    client.call(op.messages[next++ % KEYS] as Buffer, (isOk) => {
      if (isOver) return;
      if (!isOk) errors += 1;
      else if (isMeasured) latencies.push(performance.now() - at);
      if (isOk) ask(client);
      else setTimeout(() => ask(client), RETRY_DELAY_MS);
    });
  };
  for (let i = 0; i < clients; i++) ask(opened[i % connections] as LeanClient);
  await sleep(WARM_MS);
  const cpuMs = (): number => server.programs.reduce((sum, program) => sum + program.use().cpuMs, 0);
  const from = performance.now();
  const before = cpuMs();
  isMeasured = true;
  await sleep(forSeconds * 1_000);
  isOver = true;
  const seconds = (performance.now() - from) / 1_000;
  const used = cpuMs() - before;
  for (const client of opened) client.close();
  latencies.sort((a, b) => a - b);
  const quantile = (part: number): number => latencies[Math.floor(latencies.length * part)] ?? Number.NaN;
  const nodesUs = (used * 1_000) / Math.max(1, latencies.length);
  return { perSecond: latencies.length / seconds, p50: quantile(0.5), p99: quantile(0.99), nodesUs, errors };
}

function median(all: readonly Figures[], pick: (one: Figures) => number): number {
  return medianOf(all.map(pick).sort((a, b) => a - b));
}

if (flags.only === 'both' || flags.only === 'etcd') useDebianEtcd();
await inOwnNetwork(async () => {
  printHead(
    `etcd API: values of ${VALUE_BYTES} bytes, ${KEYS} keys, ${flags.seconds} s per cell, median of ${flags.rounds} rounds, cpu is the total of three nodes per call`,
  );
  const servers: KvServer[] = [];
  if (flags.only === 'both' || flags.only === 'etcd') servers.push(await startEtcd());
  if (flags.only !== 'etcd') servers.push(await startFunknodes());
  if (flags.only === 'secured') servers.push(await startFunknodes({ authority: new TestAuthority() }));
  if (process.env['BESIDE'] !== undefined) servers.push(await startFunknodes({ main: process.env['BESIDE'] }));
  const ops = OPS.filter(({ name }) => flags.ops === 'both' || flags.ops === name);
  for (const op of flags.warm > 0 ? ops : [])
    for (const clients of [64, 1])
      for (const server of servers) await measure(server, { op, clients, connections: clients }, flags.warm);
  for (const op of ops)
    for (const [clients, connections] of SHAPES.filter(([count]) => count >= flags.least && count <= flags.most)) {
      const figures = servers.map((): Figures[] => []);
      for (let round = 0; round < flags.rounds; round++) {
        // The order alternates, because a cluster's background work slows down the one that is measured next.
        const inOrder = round % 2 === 0 ? [...servers.entries()] : [...servers.entries()].reverse();
        for (const [at, server] of inOrder) figures[at]?.push(await measure(server, { op, clients, connections }));
      }
      const than = median(figures[0] ?? [], (one) => one.perSecond);
      for (const [at, { name }] of servers.entries()) {
        const all = figures[at] as Figures[];
        const perSecond = median(all, (one) => one.perSecond);
        const cell = `${op.name} ${clients}/${connections === 1 ? '1' : 'many'}`;
        record(`${cell}, ${name}`, perSecond);
        record(`${cell}, ${name}, p99`, ...all.map(({ p99 }) => p99));
        const shape = cell.padEnd(14) + name.padEnd(10);
        const delays = `p50 ${median(all, (one) => one.p50).toFixed(2)} p99 ${median(all, (one) => one.p99).toFixed(2)} ms`;
        const cpu = `cpu ${median(all, (one) => one.nodesUs).toFixed(0)} us`;
        const errors = all.reduce((sum, one) => sum + one.errors, 0);
        const ratio = at === 0 ? '' : `  x ${(perSecond / than).toFixed(2)}`;
        print(`${shape}${perSecond.toFixed(0).padStart(8)}/s  ${delays}  ${cpu}  errors ${errors}${ratio}`);
      }
    }
  await killAll();
});
