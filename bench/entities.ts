/**
 * Measures entities on three application processes: saves beside the plain writes of their store, which can be
 * PostgreSQL, and the time until an entity responds after its process is killed.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { NodeOptions } from '../src/index.ts';
import type { Commands, Workload } from './lib/entity-node.ts';
import { parseOptions } from './lib/options.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { printHead, printSpread } from './lib/report.ts';

const options = parseOptions({
  seconds: { fallback: 1, least: 1, most: 30 },
  rounds: { fallback: 3, least: 1, most: 20 },
  /** The number of unmeasured rounds, during which V8 compiles the code. */
  warm: { fallback: 5, least: 0, most: 60 },
  kills: { fallback: 6, least: 0, most: 100 },
  postgres: { text: 'the connection string of an empty database on a Unix socket' },
});
const NAMES = ['n1', 'n2', 'n3'] as const;
const children: Map<string, ChildProcess> = new Map();

async function start(name: string, folder: string): Promise<void> {
  const at = Number(name.slice(1));
  const node: NodeOptions = {
    nodeId: name,
    interface: '127.0.0.1',
    serfEndpoint: `127.0.0.1:${17_940 + at}`,
    join: NAMES.map((_, other) => `127.0.0.1:${17_941 + other}`).join(),
    bootstrapExpect: 3,
    dataDir: join(folder, name),
    flapHold: '0ms',
  };
  const program = new URL('lib/entity-node.js', import.meta.url);
  const child = fork(program, [JSON.stringify([node, options.postgres])]);
  children.set(name, child);
  await reply(child);
}

async function reply(child: ChildProcess): Promise<unknown> {
  const [[value]] = await once(child, 'message', { signal: AbortSignal.timeout(120_000) });
  return value;
}

function ask<Name extends keyof Commands>(
  name: string,
  ...command: [Name, ...Parameters<Commands[Name]>]
): Promise<Awaited<ReturnType<Commands[Name]>>> {
  const child = children.get(name) as ChildProcess;
  child.send(command);
  return reply(child) as never;
}

async function compareSaves(clients: number): Promise<void> {
  const callers = clients === 1 ? NAMES.slice(0, 1) : NAMES;
  const rate = async (workload: Workload): Promise<number> => {
    const each = callers.map((name) => ask(name, 'load', workload, clients / callers.length, options.seconds * 1_000));
    return (await Promise.all(each)).reduce((sum, one) => sum + one);
  };
  const rounds: Record<Workload, number>[] = [];
  for (let round = 0; round < options.warm + options.rounds; round++)
    rounds.push({ save: await rate('save'), write: await rate('write') });
  for (const workload of ['save', 'write'] as const) {
    const rates = rounds.slice(options.warm).map((round) => round[workload]);
    printSpread(`${workload}s, ${clients} clients`, rates, '/s');
  }
}

async function measureKills(folder: string): Promise<void> {
  const times = { leader: [] as number[], follower: [] as number[] };
  for (let trial = 0; trial < options.kills; trial++) {
    const kind = trial % 2 === 0 ? 'follower' : 'leader';
    await ask('n1', 'keys');
    await sleep(1_000);
    const keys = await ask('n1', 'keys');
    const leader = await ask('n1', 'leader');
    const victim = NAMES.find((name) => (name === leader) === (kind === 'leader')) as string;
    const killedAt = performance.now();
    children.get(victim)?.kill('SIGKILL');
    await ask(NAMES.find((name) => name !== victim) as string, 'add', keys[victim] as string);
    times[kind].push(performance.now() - killedAt);
    await start(victim, folder);
  }
  for (const [kind, ms] of Object.entries(times)) printSpread(`${kind} killed, until its entity has saved`, ms, 'ms');
}

await inOwnNetwork(async () => {
  printHead(`entities in ${options.postgres === '' ? "the cluster's store" : 'PostgreSQL'}`);
  const folder = mkdtempSync(join(tmpdir(), 'funk-entities-'));
  try {
    await Promise.all(NAMES.map((name) => start(name, folder)));
    for (const name of NAMES) await ask(name, 'keys');
    await ask('n1', 'createTable');
    for (const clients of [192, 1]) await compareSaves(clients);
    await measureKills(folder);
  } finally {
    for (const child of children.values()) child.kill('SIGKILL');
    await sleep(100);
    rmSync(folder, { recursive: true, force: true });
  }
});
