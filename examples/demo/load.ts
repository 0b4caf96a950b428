/**
 * Generates the demo's load. Many sessions repeatedly increment their counters, half over gRPC and half over HTTP, and
 * send each request directly to the owner of its shard. Requests are retried after a broken connection, which is safe
 * because each one carries a step number.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { type Client, type ClientOptions, credentials, loadPackageDefinition, type ServiceError } from '@grpc/grpc-js';
import { loadSync } from '@grpc/proto-loader';
import { type ClusterReader, shardCalls, shardFetch } from '../../src/client.ts';

/** A request and its result. Times are from `performance.now()`. */
export interface Sample {
  readonly shard: number;
  readonly at: number;
  readonly tookMs: number;
  /** The node that served the request, or undefined if the request failed. */
  readonly node: string | undefined;
  readonly error: string | undefined;
}

interface Reply {
  readonly value: number;
  readonly node: string;
}

type CounterClient = Client & {
  Add(request: object, options: { deadline: number }, done: (error: ServiceError | null, reply?: Reply) => void): void;
};

const DEADLINE_MS = 15_000;
const METHOD = '/demo.Counter/Add';

export class Load {
  readonly samples: Sample[] = [];
  /** The number of acknowledged increments for each session. */
  readonly acknowledged: Map<string, number> = new Map();
  readonly #reader: ClusterReader;
  readonly #calls: ReturnType<typeof shardCalls>;
  readonly #fetch: ReturnType<typeof shardFetch>;
  readonly #client: CounterClient;
  readonly #stop: AbortController = new AbortController();
  #httpRequests = 0;
  #fetches = 0;

  constructor(reader: ClusterReader) {
    this.#reader = reader;
    this.#calls = shardCalls({
      source: reader,
      endpoint: 'counter-grpc',
      credentials: credentials.createInsecure(),
      shardOf: { [METHOD]: (request) => reader.shardOf((request as { session: string }).session) },
      idempotent: [METHOD],
    });
    this.#fetch = shardFetch({
      source: reader,
      endpoint: 'counter-http',
      fetch: (...request) => {
        this.#fetches += 1;
        return fetch(...request);
      },
    });
    this.#client = counterClient(this.#calls.clientOptions());
  }

  /** The total number of retries. */
  get retries(): number {
    const overGrpc = Object.values(this.#calls.counts().retries).reduce((sum, count) => sum + count, 0);
    return overGrpc + Math.max(0, this.#fetches - this.#httpRequests);
  }

  /**
   * Runs `sessions` sessions at a total of `perSecond` requests per second until {@link stop} is called. Resolves after
   * the last response.
   */
  async run(sessions: number, perSecond: number): Promise<void> {
    const everyMs = (1_000 * sessions) / perSecond;
    await Promise.all(Array.from({ length: sessions }, (_, i) => this.#session(`session-${i}`, i % 2 === 0, everyMs)));
    this.#client.close();
    this.#calls.close();
  }

  stop(): void {
    this.#stop.abort();
  }

  async #session(session: string, isGrpc: boolean, everyMs: number): Promise<void> {
    const { signal } = this.#stop;
    await sleep(Math.random() * everyMs);
    for (let step = 1; !signal.aborted; step++) {
      const at = performance.now();
      const shard = this.#reader.shardMap === undefined ? 0 : this.#reader.shardOf(session);
      const outcome = await (isGrpc ? this.#addOverGrpc(session, step) : this.#addOverHttp(session, step));
      const tookMs = performance.now() - at;
      if (typeof outcome === 'string') {
        this.samples.push({ shard, at, tookMs, node: undefined, error: outcome });
        // Retry with the same step number, because the request may have succeeded.
        step -= 1;
      } else {
        this.samples.push({ shard, at, tookMs, node: outcome.node, error: undefined });
        this.acknowledged.set(session, outcome.value);
      }
      await sleep(Math.max(0, everyMs - tookMs));
    }
  }

  #addOverGrpc(session: string, step: number): Promise<Reply | string> {
    return new Promise((resolve) => {
      this.#client.Add({ session, step }, { deadline: Date.now() + DEADLINE_MS }, (error, reply) => {
        resolve(error === null && reply !== undefined ? reply : `gRPC ${error?.code}: ${error?.details}`);
      });
    });
  }

  async #addOverHttp(session: string, step: number): Promise<Reply | string> {
    this.#httpRequests += 1;
    try {
      const response = await this.#fetch.fetch(`/counters/${encodeURIComponent(session)}?step=${step}`, {
        method: 'POST',
        shardOf: () => this.#reader.shardOf(session),
        isIdempotent: true,
        signal: AbortSignal.timeout(DEADLINE_MS),
      });
      return response.ok ? ((await response.json()) as Reply) : `HTTP ${response.status}: ${await response.text()}`;
    } catch (error) {
      return `HTTP: ${String(error)}`;
    }
  }
}

function counterClient(options: ClientOptions): CounterClient {
  const proto = fileURLToPath(new URL('../../../examples/demo/counter.proto', import.meta.url));
  const { demo } = loadPackageDefinition(loadSync(proto, { longs: Number, keepCase: true })) as unknown as {
    demo: { Counter: new (address: string, credentials: unknown, options: ClientOptions) => CounterClient };
  };
  return new demo.Counter('unused', credentials.createInsecure(), options);
}
