/**
 * Runs real `funknode` processes for the end-to-end tests, which observe them through their logs, query them over gRPC
 * and kill them by PID.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { type ClusterCredentials, connectManagement, type ManagementClient } from '../../../src/client.ts';
import { budget } from '../../budget.ts';
import { SpawnedProcess } from '../../support/spawned-process.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { TEST_CLIENTS } from './network-namespaces.ts';

export const MAIN: string = fileURLToPath(new URL('../../../cmd/funknode/main.js', import.meta.url));
/**
 * The bundled entry point that users run. The other two entry points are for running a program many times in one
 * process.
 */
export const START: string = fileURLToPath(new URL('../../../cmd/funknode/start.js', import.meta.url));
export const FUNKCTL: string = fileURLToPath(new URL('../../../cmd/funkctl/main.js', import.meta.url));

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

/** The timeout for each wait. It is long because other processes may keep the machine busy. */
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
  readonly directory: string = tempDir('e2e');
  readonly #nodes: NodeProcess[] = [];

  start(options: StartOptions): NodeProcess {
    const dataDir = options.dataDir === undefined ? join(this.directory, options.id) : options.dataDir;
    const node = new NodeProcess({ ...options, dataDir });
    this.#nodes.push(node);
    return node;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const node of this.#nodes) node.signal('SIGKILL');
    await Promise.all(this.#nodes.map((node) => node.ended));
    rmSync(this.directory, { recursive: true, force: true });
  }
}

export class NodeProcess extends SpawnedProcess {
  readonly id: string;
  readonly lines: LogLine[] = [];
  /** The credentials that {@link client} presents to a secured node. */
  credentials: ClusterCredentials | undefined;
  #client: ManagementClient | undefined;

  constructor(options: StartOptions) {
    const args = [START, '--log-format', 'json', '--node-id', options.id, '--cluster-name', options.cluster];
    if (options.interface !== null) args.push('--interface', options.interface ?? '127.0.0.1');
    if (options.dataDir !== null && options.dataDir !== undefined) args.push('--data-dir', options.dataDir);
    args.push(...(options.args ?? ['--zeroconf']));
    if (options.netns !== undefined) args.push('--trusted-clients', TEST_CLIENTS);
    const inside = options.netns === undefined ? (options.wrap ?? []) : ['ip', 'netns', 'exec', options.netns];
    const [command, ...rest] = [...inside, process.execPath, ...args];
    super(command as string, rest, { name: options.id, env: { ...process.env, ...options.env }, endsOn: 'exit' });
    this.id = options.id;
    this.onLine((line) => {
      if (!line.startsWith('{')) return;
      const fields = JSON.parse(line) as Record<string, unknown>;
      this.lines.push({ at: performance.now(), event: String(fields['event']), fields });
    });
    this.child.once('exit', () => this.#client?.close());
  }

  /**
   * Resolves with the first matching line at or after index `from`. Rejects after `ms`, or if the process exits without
   * logging such a line.
   */
  waitFor(what: string, fits: (line: LogLine) => boolean, ms: number = E2E_TIMEOUT_MS, from = 0): Promise<LogLine> {
    let next = from;
    const find = (): LogLine | undefined => {
      while (next < this.lines.length && !fits(this.lines[next] as LogLine)) next += 1;
      return this.lines[next];
    };
    return this.waitUntil(what, find, ms);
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
