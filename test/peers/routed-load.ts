/** Runs three nodes that serve a sharded counter, and a client that sends requests continuously. */
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { NodeOptions } from '../../src/index.ts';
import { SpawnedProcess } from '../support/spawned-process.ts';
import { until } from '../support/until.ts';

const PROGRAM = fileURLToPath(new URL('./programs/routed-counter.js', import.meta.url));
const ASK_EVERY_MS = 20;
/** The request timeout. A request waits for its shard's owner, so one that takes this long has found no owner. */
const ANSWER_MS = 15_000;
const KEYS = 1_000;

/** An event that a node's program printed. */
export interface PrintedEvent {
  readonly at: number;
  readonly event: string;
  readonly node: string;
  readonly leader?: string;
  readonly to?: string;
  readonly port?: number;
}

export interface Span {
  readonly requests: number;
  readonly failed: readonly string[];
  readonly slowestMs: number;
  readonly lostLeases: readonly string[];
  /** The nodes that were without a leader or without etcd for long enough to report it. */
  readonly leaderless: readonly string[];
}

export class RoutedLoad implements AsyncDisposable {
  readonly told: PrintedEvent[] = [];
  readonly #children: readonly SpawnedProcess[];
  readonly #under: Set<Promise<void>> = new Set();
  readonly #took: { readonly at: number; readonly ms: number; readonly failure?: string }[] = [];
  #isOver = false;
  #asking: Promise<void> | undefined;

  constructor(ids: readonly string[], options: NodeOptions) {
    this.#children = ids.map((nodeId) => {
      const child = new SpawnedProcess(process.execPath, [PROGRAM, JSON.stringify({ ...options, nodeId })], {
        name: nodeId,
        stdin: 'pipe',
        showsErrors: true,
      });
      child.onLine((line, stream) => {
        if (stream === 'err') return;
        this.told.push({ ...(JSON.parse(line) as Omit<PrintedEvent, 'at'>), at: performance.now() });
      });
      return child;
    });
  }

  get leader(): string | undefined {
    return this.told.findLast(({ event, leader }) => event === 'leaderChanged' && leader !== undefined)?.leader;
  }

  /** Waits until all nodes are serving, and then starts sending requests to all of them. */
  async begin(): Promise<void> {
    const ports = (): number[] => this.told.flatMap(({ event, port }) => (event === 'serving' ? [port ?? 0] : []));
    await until('all serve', () => ports().length === this.#children.length || 'not all have started', 60_000);
    const answers = async (): Promise<string | true> => {
      const owners = new Set<string>();
      for (let key = 0; key < 30; key++)
        owners.add((await this.#askOnce(ports()[0] as number, key)).split(' ')[0] as string);
      return owners.size === this.#children.length || `owners: ${[...owners].join()}`;
    };
    await until('all own shards', () => answers().catch(String), 60_000);
    this.#asking = this.#ask(ports());
  }

  /** Waits for the requests sent since `since` to finish, and returns their results. */
  async until(since: number): Promise<Span> {
    const until = performance.now();
    await Promise.all(this.#under);
    const took = this.#took.filter(({ at }) => at >= since && at <= until);
    const events = this.told.filter(({ at }) => at >= since);
    return {
      requests: took.length,
      failed: took.flatMap(({ failure }) => failure ?? []),
      slowestMs: Math.round(Math.max(...took.map(({ ms }) => ms))),
      lostLeases: events.filter(({ event }) => event === 'leaseLost').map(({ node }) => node),
      leaderless: events.filter(({ to }) => to === 'Voting' || to === 'Joining').map(({ node }) => node),
    };
  }

  async #ask(ports: readonly number[]): Promise<void> {
    for (let count = 0; !this.#isOver; count++) {
      const at = performance.now();
      const one = this.#askOnce(ports[count % ports.length] as number, (count * 7) % KEYS)
        .then(
          () => void this.#took.push({ at, ms: performance.now() - at }),
          (error: unknown) => void this.#took.push({ at, ms: performance.now() - at, failure: String(error) }),
        )
        .finally(() => this.#under.delete(one));
      this.#under.add(one);
      await sleep(ASK_EVERY_MS);
    }
  }

  async #askOnce(port: number, key: number): Promise<string> {
    const response = await fetch(`http://127.0.0.1:${port}/key-${key}`, { signal: AbortSignal.timeout(ANSWER_MS) });
    const text = await response.text();
    if (!response.ok) throw new Error(`${response.status} ${text}`);
    return text;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isOver = true;
    await this.#asking;
    for (const child of this.#children) child.kill();
    await Promise.all(this.#children.map(({ ended }) => ended));
  }
}
