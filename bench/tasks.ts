/**
 * Compares `runTasks` with hand-written hooks: the time for a move and a failover in two clusters of three processes
 * that take turns, and then the cost of idle tasks in single nodes that run at the same time.
 *
 * Usage: `node dist/bench/tasks.js --trials 4 --keys 1000 --seconds 21`
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parseOptions } from './lib/options.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { killAll, Program, scratch } from './lib/program.ts';
import { computeSpread, print, printHead, printSpread } from './lib/report.ts';
import type { TaskNodeState } from './lib/task-node.ts';

const flags = parseOptions({
  trials: { fallback: 4, least: 0, most: 50 },
  keys: { fallback: 1_000, least: 100, most: 100_000 },
  seconds: { fallback: 21, least: 0, most: 600 },
});

const PROGRAM = fileURLToPath(new URL('lib/task-node.js', import.meta.url));
const MODES = ['hooks', 'tasks'] as const;
const IDLE_KEYS = [0, 10_000, 100_000];
const WAIT_MS_MAX = 60_000;
/** The time for a cluster to finish a change after its work has moved, and for a process to collect its garbage. */
const SETTLE_MS = 400;
const IDLE_AFTER_MS = 6_000;
/** The idle CPU usage is the median of such windows, because V8 compacts the heap once at some time after the start. */
const WINDOW_MS = 3_000;

const now = (): number => performance.timeOrigin + performance.now();

class Application {
  readonly program: Program;
  state: TaskNodeState = { running: 0, startedAt: 0, stoppedAt: 0, assignedAt: 0, isLeader: false };

  constructor(mode: string, keys: number, options: object) {
    const all = { flapHold: '0ms', ...options };
    this.program = new Program([process.execPath, PROGRAM, mode, String(keys), JSON.stringify(all)], (line) => {
      if (line.startsWith('{')) this.state = JSON.parse(line) as TaskNodeState;
    });
  }
}

async function until(what: string, holds: () => boolean): Promise<void> {
  for (const deadline = now() + WAIT_MS_MAX; !holds(); await sleep(10))
    if (now() > deadline) throw new Error(`timed out: ${what}`);
}

class Cluster {
  readonly results: Map<string, number[]> = new Map();
  readonly mode: string;
  readonly #hosts: string[];
  readonly #applications: Application[];

  constructor(mode: string, network: number) {
    this.mode = mode;
    this.#hosts = [1, 2, 3].map((at) => `127.0.${network}.${at}`);
    this.#applications = this.#hosts.map((_, at) => this.#start(at));
  }

  #start(at: number): Application {
    return new Application(this.mode, flags.keys, {
      clusterName: this.mode,
      nodeId: `n${at}`,
      interface: this.#hosts[at],
      join: this.#hosts,
      bootstrapExpect: 3,
      dataDir: join(scratch, `${this.mode}-${at}`),
    });
  }

  async whenServedBy(applications: readonly Application[] = this.#applications): Promise<void> {
    const shares = (): number[] => applications.map(({ state }) => state.running);
    const isSpread = (): boolean => shares().every((share) => share > flags.keys / 5);
    await until(`${this.mode} serve all keys`, () => isSpread() && shares().reduce((a, b) => a + b) === flags.keys);
    await sleep(SETTLE_MS);
  }

  /** Takes the keys from a follower or the leader, and gives them back. */
  async measure(name: string, signal: NodeJS.Signals, isLeader = false): Promise<void> {
    const at = this.#applications.findIndex(({ state }) => state.isLeader === isLeader);
    const victim = this.#applications[at] as Application;
    const others = this.#applications.filter((one) => one !== victim);
    const signaledAt = now();
    victim.program.signal(signal);
    await this.whenServedBy(others);
    const servedAt = Math.max(...others.map(({ state }) => state.startedAt));
    this.#record(`${name}: until all keys run`, servedAt - signaledAt);
    // A failover is dominated by the lease, which varies by more than the difference between the two.
    if (signal === 'SIGKILL')
      this.#record(
        `${name}: from the new map`,
        Math.max(...others.map(({ state }) => state.startedAt - state.assignedAt)),
      );
    else if (signal !== 'SIGHUP') this.#record(`${name}: the longest gap`, servedAt - victim.state.stoppedAt);
    if (signal === 'SIGUSR2') victim.program.signal(signal);
    else {
      await victim.program.ended;
      this.#applications[at] = this.#start(at);
    }
    await this.whenServedBy();
  }

  #record(name: string, ms: number): void {
    this.results.set(name, [...(this.results.get(name) ?? []), ms]);
  }
}

async function measureMoves(): Promise<void> {
  const clusters = MODES.map((mode, at) => new Cluster(mode, at + 1));
  await Promise.all(clusters.map((cluster) => cluster.whenServedBy()));
  for (let trial = 0; trial < flags.trials; trial++)
    for (const cluster of clusters) {
      await cluster.measure('drain', 'SIGUSR2');
      await cluster.measure('graceful stop', 'SIGTERM');
      await cluster.measure('kill', 'SIGKILL');
      await cluster.measure('crash of a follower', 'SIGHUP');
      await cluster.measure('crash of the leader', 'SIGHUP', true);
    }
  for (const name of clusters[0]?.results.keys() ?? [])
    for (const { mode, results } of clusters) printSpread(`${name}, ${mode}`, results.get(name) ?? [], 'ms');
  await killAll();
}

async function measureIdle(): Promise<void> {
  const nodes = [];
  for (const keys of IDLE_KEYS)
    for (const mode of MODES) {
      const options = { clusterName: `${mode}-${keys}`, interface: '127.0.0.1', bootstrap: true, inMemory: true };
      const application = new Application(mode, keys, options);
      await until(`${keys} ${mode} run`, () => application.state.assignedAt > 0 && application.state.running === keys);
      nodes.push({ name: `${keys} keys, ${mode}`, application, cpuMs: [] as number[] });
    }
  await sleep(IDLE_AFTER_MS);
  for (let ms = 0; ms <= flags.seconds * 1_000; ms += WINDOW_MS) {
    if (ms > 0) await sleep(WINDOW_MS);
    for (const { application, cpuMs } of nodes) cpuMs.push(application.program.use().cpuMs);
  }
  for (const { name, application, cpuMs } of nodes) {
    const { rssMiB } = application.program.use();
    const percent = (100 * computeSpread(cpuMs.slice(1).map((ms, at) => ms - (cpuMs[at] ?? 0))).median) / WINDOW_MS;
    const startMs = Math.max(0, application.state.startedAt - application.state.assignedAt);
    print(
      `${name.padEnd(20)} started in ${startMs.toFixed(0)} ms, idle CPU ${percent.toFixed(2)}%, RSS ${rssMiB.toFixed(0)} MiB`,
    );
  }
  await killAll();
}

await inOwnNetwork(async () => {
  printHead(`tasks and hooks: ${flags.trials} trials with ${flags.keys} keys, and ${flags.seconds} s idle`);
  if (flags.trials > 0) await measureMoves();
  if (flags.seconds > 0) await measureIdle();
});
