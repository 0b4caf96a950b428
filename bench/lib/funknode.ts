/**
 * Runs `funknode` processes and observes them through their timestamped log lines. Unlike polling, this puts no load on
 * the nodes.
 */
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { type ClusterCredentials, connectManagement, type ConnectOptions, type NodeStatus } from '../../src/client.ts';
import { Program, scratch } from './program.ts';

const MAIN = fileURLToPath(new URL('../../cmd/funknode/start.js', import.meta.url));
const CALL_MS = 2_000;

export interface Line {
  readonly at: number;
  readonly event: string;
  readonly fields: Readonly<Record<string, unknown>>;
}

export interface FunknodeOptions {
  readonly id: string;
  readonly cluster: string;
  readonly args: readonly string[];
  /** The credentials to use if the cluster is secured. */
  readonly credentials?: ClusterCredentials | undefined;
  /** The `start.js` of another build. */
  readonly main?: string | undefined;
  /** Options for Node.js itself. */
  readonly nodeArgs?: readonly string[];
  /** A command prefix, such as one that enters a network namespace. */
  readonly launcher?: readonly string[];
}

/** The state of a node according to its log lines. */
export interface LoggedState {
  readonly state: string;
  readonly stateAt: number;
  readonly leader: string;
  readonly leaderAt: number;
  readonly mapVersion: number;
  readonly mapOwners: number;
  readonly mapAt: number;
}

const INITIAL_STATE: LoggedState = {
  state: 'Starting',
  stateAt: 0,
  leader: '',
  leaderAt: 0,
  mapVersion: 0,
  mapOwners: 0,
  mapAt: 0,
};

export function dataDirectoryFor(cluster: string, id: string): string {
  return join(scratch, cluster, id);
}

export class Funknode extends Program {
  readonly id: string;
  readonly lines: Line[];
  readonly #connect: ConnectOptions;
  readonly #watch: Watch;

  /**
   * The data is stored in the scratch directory under the node ID, so a process that is restarted with the same ID is
   * the same node.
   */
  constructor({ id, cluster, args, credentials, main = MAIN, nodeArgs = [], launcher = [] }: FunknodeOptions) {
    const watch: Watch = { lines: [], standing: INITIAL_STATE, errors: [], onLine: new Set() };
    const identity = ['--node-id', id, '--cluster-name', cluster, '--data-dir', dataDirectoryFor(cluster, id)];
    const words = [
      ...launcher,
      process.execPath,
      ...nodeArgs,
      main,
      '--log-format',
      'json',
      '--interface',
      '127.0.0.1',
      ...identity,
      ...args,
    ];
    super(words, (text, at) => handleLine(watch, text, at));
    this.id = id;
    this.#connect = { timeoutMs: CALL_MS, ...(credentials && { credentials }) };
    this.lines = watch.lines;
    this.#watch = watch;
  }

  get standing(): LoggedState {
    return this.#watch.standing;
  }

  /** Output that is not part of the log, such as a crash report. */
  get errors(): readonly string[] {
    return this.#watch.errors;
  }

  /** Calls `listener` after every line, and returns a function that removes the listener. */
  watch(listener: () => void): () => void {
    this.#watch.onLine.add(listener);
    void this.ended.then(listener);
    return () => this.#watch.onLine.delete(listener);
  }

  count(event: string, from: number): number {
    return this.lines.filter((line) => line.event === event && line.at >= from).length;
  }

  endpoint(name: string): string {
    const started = this.lines.find((line) => line.event === 'started');
    return (started?.fields['endpoints'] as Record<string, string> | undefined)?.[name] ?? '';
  }

  async status(): Promise<NodeStatus> {
    using client = await connectManagement(this.endpoint('ep.clusterfunk.management'), this.#connect);
    return (await client.status()).status;
  }

  /** Requests the node's status and each owner's shard count. Rejects if the node does not respond. */
  async ask(): Promise<{ readonly status: NodeStatus; readonly shares: Readonly<Record<string, number>> }> {
    using client = await connectManagement(this.endpoint('ep.clusterfunk.management'), this.#connect);
    const { status } = await client.status();
    const { map } = await client.shardMap({ ownersOnly: true });
    const shares = (map?.owners ?? []).map((owner): [string, number] => [owner.nodeId, owner.shardCount]);
    return { status, shares: Object.fromEntries(shares) };
  }

  /** Returns the values from `/metrics` by metric name. Series that differ only in their labels are summed. */
  async metrics(): Promise<ReadonlyMap<string, number>> {
    const answer = await fetch(`http://${this.endpoint('ep.http')}/metrics`, { signal: AbortSignal.timeout(CALL_MS) });
    const sums = new Map<string, number>();
    for (const line of (await answer.text()).split('\n')) {
      const match = /^([a-z_]+)(?:\{.*\})? (\S+)$/.exec(line);
      if (match !== null) sums.set(match[1] as string, (sums.get(match[1] as string) ?? 0) + Number(match[2]));
    }
    return sums;
  }
}

interface Watch {
  readonly lines: Line[];
  readonly errors: string[];
  readonly onLine: Set<() => void>;
  standing: LoggedState;
}

const LINES_MAX = 100_000;

function handleLine(watch: Watch, text: string, at: number): void {
  if (!text.startsWith('{')) {
    if (text !== '' && watch.errors.length < LINES_MAX) watch.errors.push(text);
    return;
  }
  const fields = JSON.parse(text) as Readonly<Record<string, unknown>>;
  const line: Line = { at, event: String(fields['event']), fields };
  if (watch.lines.length < LINES_MAX) watch.lines.push(line);
  watch.standing = after(watch.standing, line);
  for (const listener of watch.onLine) listener();
}

function after(standing: LoggedState, { at, event, fields }: Line): LoggedState {
  switch (event) {
    case 'stateChanged':
      return { ...standing, state: String(fields['to']), stateAt: at };
    case 'leaderChanged':
      return { ...standing, leader: String(fields['leader']), leaderAt: at };
    case 'leaderLost':
      return { ...standing, leader: '', leaderAt: at };
    case 'shardMapChanged':
      return { ...standing, mapVersion: Number(fields['version']), mapOwners: Number(fields['owners']), mapAt: at };
    default:
      return standing;
  }
}

/**
 * Resolves with the time of the log line after which `holds` first became true, or with undefined if this does not
 * happen within `ms`.
 */
export function whenAll(
  nodes: readonly Funknode[],
  holds: (node: Funknode) => boolean,
  ms: number,
): Promise<number | undefined> {
  return new Promise((resolve) => {
    const ends: (() => void)[] = [];
    const end = (at: number | undefined): void => {
      clearTimeout(timer);
      for (const stop of ends) stop();
      resolve(at);
    };
    const timer = setTimeout(() => end(undefined), ms);
    const look = (): void => {
      if (nodes.some((node) => node.hasEnded)) end(undefined);
      else if (nodes.every(holds)) end(Math.max(...nodes.map((node) => node.lines.at(-1)?.at ?? 0)));
    };
    for (const node of nodes) ends.push(node.watch(look));
    look();
  });
}
