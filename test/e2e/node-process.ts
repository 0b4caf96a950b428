/**
 * Runs real `funknode` processes for the end-to-end tests, which observe them through their logs, query them over gRPC
 * and kill them by PID.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { type ClusterCredentials, connectManagement, type ManagementClient } from '../../src/client.ts';
import { budget } from '../budget.ts';
import { tempDir } from '../support/temp-dir.ts';

export const MAIN: string = fileURLToPath(new URL('../../cmd/funknode/main.js', import.meta.url));
/**
 * The bundled entry point that users run. The other two entry points are for running a program many times in one
 * process.
 */
export const START: string = fileURLToPath(new URL('../../cmd/funknode/start.js', import.meta.url));
export const FUNKCTL: string = fileURLToPath(new URL('../../cmd/funkctl/main.js', import.meta.url));

/** One line of a node's log. */
export interface LogLine {
  /** The value of `performance.now()` in this process when the line was read. */
  readonly at: number;
  readonly event: string;
  readonly fields: Readonly<Record<string, unknown>>;
}

export interface StartOptions {
  readonly id: string;
  readonly cluster: string;
  /** The value of `--data-dir`, or null to omit it. The default is in the scratch directory. */
  readonly dataDir?: string | null;
  readonly args?: readonly string[];
  /** The interface to bind to, or null to let the node choose. The default is 127.0.0.1. */
  readonly interface?: string | null;
  /** The network namespace in which to run the program. */
  readonly netns?: string;
  /** A wrapper command and its arguments, such as a command that enters a mount namespace. */
  readonly wrap?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
}

/**
 * The timeout for each wait. It is long because other processes may keep the machine busy, and long tests run at a
 * lower priority than all of them.
 */
export const E2E_TIMEOUT_MS: number = budget({ full: 60_000, long: 300_000 });

/** The polling interval. Each request costs a node more CPU time than it uses while idle. */
const SETTLED_POLL_MS = 250;

let clusters = 0;

/**
 * Returns a cluster name that is unique within this test run, because all tests share multicast on the loopback
 * interface.
 */
export function freshClusterName(): string {
  clusters += 1;
  return `t${process.pid}-${clusters}`;
}

/** The directories and processes of one test, which are cleaned up regardless of how the test ends. */
export class Scratch implements AsyncDisposable {
  readonly folder: string = tempDir('e2e');
  readonly #nodes: NodeProcess[] = [];

  start(options: StartOptions): NodeProcess {
    const dataDir = options.dataDir === undefined ? join(this.folder, options.id) : options.dataDir;
    const node = new NodeProcess({ ...options, dataDir });
    this.#nodes.push(node);
    return node;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const node of this.#nodes) node.signal('SIGKILL');
    await Promise.all(this.#nodes.map((node) => node.ended));
    this.#keepLogs();
    rmSync(this.folder, { recursive: true, force: true });
  }

  /** If FUNKNODE_E2E_LOGS is set, saves the output of every node in that directory for investigating failures. */
  #keepLogs(): void {
    const folder = process.env['FUNKNODE_E2E_LOGS'];
    if (folder === undefined) return;
    mkdirSync(folder, { recursive: true });
    for (const [at, { id, output }] of this.#nodes.entries())
      writeFileSync(join(folder, `${basename(this.folder)}-${at}-${id}.log`), output);
  }
}

export class NodeProcess {
  readonly id: string;
  readonly lines: LogLine[] = [];
  /** Everything that the process has printed, for use in failure messages. */
  output = '';
  /** The credentials that {@link client} presents to a secured node. */
  credentials: ClusterCredentials | undefined;
  readonly ended: Promise<{ readonly code: number | null; readonly signal: NodeJS.Signals | null }>;
  readonly #child: ChildProcess;
  #partial = '';
  #client: ManagementClient | undefined;
  #wake: (() => void)[] = [];
  #hasEnded = false;

  constructor(options: StartOptions) {
    this.id = options.id;
    const args = [START, '--log-format', 'json', '--node-id', options.id, '--cluster-name', options.cluster];
    if (options.interface !== null) args.push('--interface', options.interface ?? '127.0.0.1');
    if (options.dataDir !== null && options.dataDir !== undefined) args.push('--data-dir', options.dataDir);
    args.push(...(options.args ?? ['--zeroconf']));
    const inside = options.netns === undefined ? (options.wrap ?? []) : ['ip', 'netns', 'exec', options.netns];
    const [command, ...rest] = [...inside, process.execPath, ...args];
    this.#child = spawn(command as string, rest, {
      stdio: ['ignore', 'pipe', 'pipe'],
      env: { ...process.env, ...options.env },
    });
    this.#child.stdout?.on('data', (bytes: Buffer) => this.#onOutput(bytes.toString()));
    this.#child.stderr?.on('data', (bytes: Buffer) => this.#onOutput(bytes.toString()));
    this.ended = new Promise((resolve) => {
      this.#child.once('exit', (code, signal) => {
        this.#hasEnded = true;
        this.#client?.close();
        for (const wake of this.#wake.splice(0)) wake();
        resolve({ code, signal });
      });
    });
  }

  get pid(): number {
    return this.#child.pid ?? -1;
  }

  get isRunning(): boolean {
    return !this.#hasEnded;
  }

  signal(name: NodeJS.Signals): void {
    if (!this.#hasEnded) this.#child.kill(name);
  }

  /**
   * Resolves with the first matching line at or after index `from`. Rejects after `ms`, or if the process exits without
   * logging such a line.
   */
  async waitFor(
    what: string,
    fits: (line: LogLine) => boolean,
    ms: number = E2E_TIMEOUT_MS,
    from = 0,
  ): Promise<LogLine> {
    const deadline = performance.now() + ms;
    for (let next = from; ; ) {
      for (; next < this.lines.length; next++) {
        const line = this.lines[next] as LogLine;
        if (fits(line)) return line;
      }
      if (this.#hasEnded) throw new Error(`${this.id} ended before "${what}":\n${this.output}`);
      const left = deadline - performance.now();
      if (left <= 0) throw new Error(`${this.id}: no "${what}" within ${ms} ms:\n${this.output.slice(-6_000)}`);
      await Promise.race([
        new Promise<void>((resolve) => this.#wake.push(resolve)),
        sleep(left, undefined, { ref: false }),
      ]);
    }
  }

  waitForState(state: string, ms: number = E2E_TIMEOUT_MS, from = 0): Promise<LogLine> {
    return this.waitFor(
      `state ${state}`,
      ({ event, fields }) => event === 'stateChanged' && fields['to'] === state,
      ms,
      from,
    );
  }

  /**
   * Resolves with the log line at which the node is Operational with a map of `owners` owners. The map must have
   * arrived at or after line `from`.
   */
  async operationalUnder({
    owners,
    from = 0,
    ms = E2E_TIMEOUT_MS,
  }: {
    readonly owners: number;
    readonly from?: number;
    readonly ms?: number;
  }): Promise<LogLine> {
    const isMap = ({ event, fields }: LogLine): boolean => event === 'shardMapChanged' && fields['owners'] === owners;
    const map = await this.waitFor(`map of ${owners} owners`, isMap, ms, from);
    const at = this.lines.indexOf(map);
    // The proposal and its commit may arrive together, in which case the node never stopped being Operational.
    const before = this.lines.slice(0, at).findLast(({ event }) => event === 'stateChanged');
    return before?.fields['to'] === 'Operational' ? map : await this.waitForState('Operational', ms, at);
  }

  /** Returns the `host:port` endpoint for a tag such as `ep.raft`, as given in the node's `started` log line. */
  async endpoint(
    tag: 'ep.serf' | 'ep.raft' | 'ep.clusterfunk.management' | 'ep.liveness' | 'ep.http' | 'ep.client',
  ): Promise<string> {
    const line = await this.waitFor('started', ({ event }) => event === 'started');
    return (line.fields['endpoints'] as Record<string, string>)[tag] ?? '';
  }

  async client(): Promise<ManagementClient> {
    this.#client ??= await connectManagement(await this.endpoint('ep.clusterfunk.management'), {
      timeoutMs: 5_000,
      connectTimeoutMs: 5_000,
      ...(this.credentials && { credentials: this.credentials }),
    });
    return this.#client;
  }

  #onOutput(text: string): void {
    this.output += text;
    const at = performance.now();
    const lines = (this.#partial + text).split('\n');
    this.#partial = lines.pop() ?? '';
    for (const line of lines) {
      if (!line.startsWith('{')) continue;
      const fields = JSON.parse(line) as Record<string, unknown>;
      this.lines.push({ at, event: String(fields['event']), fields });
    }
    for (const wake of this.#wake.splice(0)) wake();
  }
}

/**
 * Returns whether a log line is about a node of another test. Such nodes share the loopback interface and may have used
 * the same port earlier.
 */
export function isAboutOtherTests({ fields }: LogLine): boolean {
  return /not merged: it (?:is of|belongs to) cluster|pingForAnother|refusedAlive|addressed to another member/.test(
    String(fields['msg']),
  );
}

/** The state of a settled cluster, on which all nodes agree. */
export interface Settled {
  readonly clusterId: string;
  readonly leader: string;
  /** The number of shards per owner. */
  readonly shares: Readonly<Record<string, number>>;
}

/**
 * Polls until all nodes are Operational in one cluster with one leader, the given number of voters, and one map that is
 * spread evenly over exactly `owners`. Rejects after `ms`.
 */
export async function settled(
  nodes: readonly NodeProcess[],
  {
    owners = nodes,
    voters,
    ms = E2E_TIMEOUT_MS,
  }: { owners?: readonly NodeProcess[]; voters?: number; ms?: number } = {},
): Promise<Settled> {
  const deadline = performance.now() + ms;
  let seen = '';
  while (performance.now() < deadline) {
    const pictures = await Promise.all(
      nodes.map((node) => fetchClusterState(node).catch((error: Error) => error.message)),
    );
    seen = JSON.stringify(pictures);
    const [first] = pictures;
    const isOne = pictures.every((picture) => JSON.stringify(picture) === JSON.stringify(first));
    if (isOne && typeof first === 'object' && first.state === 'Operational') {
      const named = Object.keys(first.shares).sort().join();
      const hasVoters = voters === undefined || first.voters === voters;
      const counts = Object.values(first.shares);
      if (
        hasVoters &&
        Math.max(...counts) - Math.min(...counts) <= 1 &&
        first.leader !== '' &&
        named ===
          owners
            .map((node) => node.id)
            .sort()
            .join()
      ) {
        return { clusterId: first.clusterId, leader: first.leader, shares: first.shares };
      }
    }
    await sleep(SETTLED_POLL_MS);
  }
  const logs = nodes.map((node) => `\n${node.id}${node.isRunning ? '' : ' has ended'}:\n${node.output.slice(-3_000)}`);
  throw new Error(`not settled within ${ms} ms: ${seen}${logs.join('')}`);
}

async function fetchClusterState(
  node: NodeProcess,
): Promise<Settled & { readonly state: string; readonly voters: number }> {
  const client = await node.client();
  const { status } = await client.status();
  // A node that is not Operational will be polled again anyway.
  const { map: shardMap } =
    status?.state === 'Operational' ? await client.shardMap({ ownersOnly: true }) : { map: undefined };
  const shares = Object.fromEntries((shardMap?.owners ?? []).map((owner) => [owner.nodeId, owner.shardCount]));
  return {
    clusterId: status?.clusterId ?? '',
    leader: status?.leaderId ?? '',
    state: status?.state ?? '',
    voters: status?.voterCount ?? 0,
    shares,
  };
}

/** Formats the minimum, median, 90th percentile and maximum in whole milliseconds. */
export function distribution(valuesMs: readonly number[]): string {
  const sorted = [...valuesMs].sort((a, b) => a - b);
  const at = (part: number): string =>
    String(Math.round(sorted[Math.min(sorted.length - 1, Math.floor(part * sorted.length))] ?? Number.NaN));
  return `n=${sorted.length} min ${at(0)} median ${at(0.5)} p90 ${at(0.9)} max ${at(1)} ms`;
}
