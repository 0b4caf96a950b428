/**
 * Runs a build's programs as child processes, either to completion or as long-running nodes that keep their loopback
 * ports across restarts.
 */
import { existsSync } from 'node:fs';
import { get as httpGet } from 'node:http';
import { get as httpsGet } from 'node:https';
import { freePort } from '../support/ports.ts';
import { SpawnedProcess } from '../support/spawned-process.ts';
import { tempDir } from '../support/temp-dir.ts';
import { until } from '../support/until.ts';
import { HostedProgram } from '../tools/hosted-program.ts';
import type { Build } from './build.ts';

// Exiting kills the child processes, which the default action of these signals does not.
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(1));

/** Creates a directory that is deleted when this process exits. */
export function scratchFolder(): string {
  return tempDir('compat');
}

/** The environment without the current user's funknode settings, which the nodes would otherwise read. */
const environment: NodeJS.ProcessEnv = Object.fromEntries(
  Object.entries(process.env).filter(
    ([name]) => !/^(?:FUNK(?:NODE|CTL)_|NODE_TEST_CONTEXT$|NODE_V8_COVERAGE$)/u.test(name),
  ),
);

export interface RunOptions {
  readonly env?: Readonly<Record<string, string>>;
  readonly timeoutMs?: number;
}

export interface RunResult {
  readonly code: number | NodeJS.Signals | null;
  readonly out: string;
  readonly err: string;
}

const hosts: Map<string, HostedProgram> = new Map();

/**
 * Runs a build's program in a reused process, which is ten times cheaper. Use `run` to test process termination and
 * signals.
 */
export function runHosted(
  program: string,
  args: readonly string[],
  env: Readonly<Record<string, string>> = {},
): Promise<RunResult> {
  // The launcher loads the program only once per process, so bypass it.
  const file = program.replace(/start\.js$/, 'main.js');
  // An installed package has only the launcher.
  if (!existsSync(file)) return run(program, args, { env });
  const host = hosts.get(file) ?? new HostedProgram(file, environment);
  hosts.set(file, host);
  return host.run(args, env);
}

/** The default timeout, which allows for a machine that is also running other tests. */
const DEFAULT_TIMEOUT_MS = 180_000;

/** Runs a Node.js script to completion in a child process. */
export async function run(
  file: string,
  args: readonly string[],
  { env = {}, timeoutMs = DEFAULT_TIMEOUT_MS }: RunOptions = {},
): Promise<RunResult> {
  const child = new SpawnedProcess(process.execPath, [file, ...args], { env: { ...environment, ...env } });
  const { code, signal } = await child.endedOrKilled(timeoutMs);
  return { code: code ?? signal, out: child.out, err: child.err };
}

export interface NodePorts {
  readonly serf: number;
  readonly raft: number;
  readonly management: number;
  readonly liveness: number;
  readonly http: number;
}

export class NodeRun {
  readonly name: string;
  /** The build can be replaced while the node is stopped, to simulate an upgrade. */
  build: Build;
  readonly args: readonly string[];
  readonly ports: NodePorts;
  /** Whether the node's HTTP port uses TLS. */
  isSecured = false;
  /** Environment variables for the node and for `ctl`. */
  env: Readonly<Record<string, string>> = {};
  #process: SpawnedProcess | undefined;
  #earlierLog = '';

  constructor(build: Build, name: string, args: readonly string[], ports: NodePorts) {
    this.build = build;
    this.name = name;
    this.args = args;
    this.ports = ports;
  }

  static async create(build: Build, name: string, args: readonly string[]): Promise<NodeRun> {
    const ports: NodePorts = {
      serf: await freePort(),
      raft: await freePort(),
      management: await freePort(),
      liveness: await freePort(),
      http: await freePort(),
    };
    return new NodeRun(build, name, args, ports);
  }

  /** The most recent output, including that of earlier runs. */
  get log(): string {
    return (this.#earlierLog + (this.#process?.output ?? '')).slice(-50_000);
  }

  /** The exit code or the terminating signal, or undefined if the node has not exited. */
  get exitCode(): number | NodeJS.Signals | null | undefined {
    return this.#process?.exit?.code ?? this.#process?.exit?.signal;
  }

  get management(): string {
    return `127.0.0.1:${this.ports.management}`;
  }

  get gossip(): string {
    return `127.0.0.1:${this.ports.serf}`;
  }

  get http(): string {
    return `http://127.0.0.1:${this.ports.http}`;
  }

  /** Returns the script and its arguments. */
  protected command(extra: readonly string[]): readonly string[] {
    const endpoints = Object.entries(this.ports).flatMap(([name, port]) => [`--${name}-endpoint`, `127.0.0.1:${port}`]);
    const common = ['--interface', '127.0.0.1', '--log-format', 'text', '--node-id', this.name, ...endpoints];
    return [this.build.funknode, ...common, ...this.args, ...extra];
  }

  start(extra: readonly string[] = []): void {
    this.#earlierLog = this.log;
    this.#process = new SpawnedProcess(process.execPath, this.command(extra), {
      name: `${this.name}-${this.build.manifest.version}`,
      env: { ...environment, ...this.env },
    });
  }

  /** Waits until /readyz returns 200. */
  async ready(timeoutMs: number = DEFAULT_TIMEOUT_MS): Promise<void> {
    const isReady = async (): Promise<boolean> => {
      if (this.exitCode !== undefined) {
        throw new Error(`${this.name} exited with ${this.exitCode}:\n${this.log.slice(-4_000)}`);
      }
      const get = this.isSecured ? httpsGet : httpGet;
      const options = { host: '127.0.0.1', port: this.ports.http, path: '/readyz', rejectUnauthorized: false };
      return await new Promise((resolve) => {
        const request = get({ ...options, agent: false }, (response) => resolve(response.resume().statusCode === 200));
        request.on('error', () => resolve(false)); // The port is not open yet.
      });
    };
    await until(`${this.name} is ready`, isReady, timeoutMs);
  }

  signal(signal: NodeJS.Signals): void {
    this.#process?.signal(signal);
  }

  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<number | NodeJS.Signals | null> {
    this.#process?.signal(signal);
    return this.ended();
  }

  /**
   * Resolves with the exit code or the terminating signal. A process that does not exit in time is killed with SIGKILL.
   */
  async ended(): Promise<number | NodeJS.Signals | null> {
    await this.#process?.endedOrKilled(DEFAULT_TIMEOUT_MS);
    return this.exitCode ?? null;
  }

  ctl(args: readonly string[]): Promise<RunResult> {
    return runHosted(this.build.funkctl, ['--endpoint', this.management, ...args], this.env);
  }

  async json<T>(args: readonly string[]): Promise<T> {
    const { code, out, err } = await this.ctl(['--json', ...args]);
    if (code !== 0) throw new Error(`funkctl --json ${args.join(' ')} ended with ${code}: ${err.trim() || out.trim()}`);
    return JSON.parse(out) as T;
  }
}
