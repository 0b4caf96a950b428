/** Starts the servers of `bench/features.ts`, and the processes that generate its load. */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import type { Build } from '../../test/compat/build.ts';
import { until } from '../../test/support/until.ts';
import { type KvServer, startEtcd, startFunknodes } from '../lib/kv-servers.ts';
import { Program, scratch } from '../lib/program.ts';
import type { Row } from './rows.ts';
import { type Target, times } from './trial.ts';
import type { Commands, Settings } from './worker.ts';

const REDIS = { redisPort: 16_379, redlockPorts: [16_380, 16_381, 16_382] } as const;
const REPLY_TIMEOUT_MS = 120_000;
/** etcd keeps all history by default, so long cells with large values would exceed its quota of 2 GiB. */
const ETCD_QUOTA_BYTES = 8 * 2 ** 30;

export class Worker {
  readonly #child: ChildProcess;

  static async start(settings: Settings): Promise<Worker> {
    const worker = new Worker(settings);
    await worker.#reply();
    return worker;
  }

  private constructor(settings: Settings) {
    const execArgv = [...process.execArgv, '--expose-gc'];
    this.#child = fork(new URL('worker.js', import.meta.url), [JSON.stringify(settings)], { execArgv });
    this.#child.once('exit', () => process.exit(1));
    // An embedded node must be gone before its data directory is deleted.
    process.prependListener('exit', () => this.#child.kill('SIGKILL'));
  }

  ask<Name extends keyof Commands>(...command: [Name, ...Parameters<Commands[Name]>]): ReturnType<Commands[Name]> {
    this.#child.send(command);
    return this.#reply() as ReturnType<Commands[Name]>;
  }

  async #reply(): Promise<unknown> {
    const [[value]] = await once(this.#child, 'message', { signal: AbortSignal.timeout(REPLY_TIMEOUT_MS) });
    return value;
  }
}

/** The processes of one build. Those that the selected rows do not need are not started. */
interface BuildWorkers {
  /** The application that leads a cluster of three embedded voters. */
  readonly embedded: Worker;
  /** Another of those applications. */
  readonly follower: Worker;
  /** A client of three `funknode` programs, and of the applications' services. */
  readonly remote: Worker;
}

export interface Systems {
  readonly current: BuildWorkers;
  readonly beside: BuildWorkers | undefined;
  /** A client of etcd, Redis and the applications' bare servers. */
  readonly peer: Worker;
}

export async function startSystems(rows: readonly Row[], build: Build, other: Build | undefined): Promise<Systems> {
  process.setMaxListeners(0);
  const [etcd] = await Promise.all([
    startEtcd({ args: [`--quota-backend-bytes=${ETCD_QUOTA_BYTES}`] }),
    ...[REDIS.redisPort, ...REDIS.redlockPorts].map(startRedis),
  ]);
  const [current, target] = await startBuild(rows, build, false);
  const [beside] = other ? await startBuild(rows, other, true) : [];
  return { current, beside, peer: await Worker.start({ ...target, etcd: leaderFirst(etcd, 'address') }) };
}

function leaderFirst(server: KvServer | undefined, kind: 'address' | 'managementAddress'): string[] {
  return server ? times(3, (offset) => server[kind]((server.leader + offset) % 3)) : [];
}

async function startBuild(rows: readonly Row[], build: Build, isBeside: boolean): Promise<[BuildWorkers, Target]> {
  const needsNodes = rows.some(({ through }) => through !== 'embedded' && through !== 'follower');
  const needsApplications = rows.some(
    ({ through, name }) => /embedded|follower/.test(through) || /^(Routing|Query)/.test(name),
  );
  const nodes = needsNodes ? await startFunknodes(isBeside ? { main: build.funknode } : {}) : undefined;
  const hosts = needsApplications ? times(3, (at) => `127.0.${isBeside ? 4 : 3}.${at + 1}`) : [];
  const addresses = { etcd: leaderFirst(nodes, 'address'), management: leaderFirst(nodes, 'managementAddress') };
  const target: Target = { ...REDIS, ...addresses, build, hosts };
  const applications = hosts.map((host, at) => {
    const clientEndpoint = `${host}:2479`;
    const node = { clusterName: 'features', interface: host, clientEndpoint, dataDir: join(scratch, host) };
    // The first application creates the cluster, so it is the leader in every build and run.
    const start = at === 0 ? { bootstrap: true } : { join: `${hosts[0]}:7946` };
    return Worker.start({ ...target, etcd: [clientEndpoint], node: { ...node, ...start } });
  });
  const [remote, embedded, follower] = await Promise.all([needsNodes && Worker.start(target), ...applications]);
  return [{ embedded, follower, remote } as BuildWorkers, target];
}

async function startRedis(port: number): Promise<void> {
  const words = ['redis-server', '--bind', '127.0.0.1', '--port', `${port}`, '--save', ''];
  words.push('--dir', mkdtempSync(join(scratch, 'redis-')), '--appendonly', 'yes', '--appendfsync', 'always');
  // A rewrite in the background would slow down the system that is measured next.
  words.push('--auto-aof-rewrite-percentage', '0');
  const lines: string[] = [];
  new Program(words, (line) => lines.push(line));
  await until('redis-server is ready', () => lines.join().includes('Ready to accept') || lines.join('\n'), 10_000);
}
