/**
 * Measures placement by load. Applications with embedded nodes serve routed HTTP calls for tenants whose popularity
 * follows a Zipf distribution. Calls arrive at random times and at random nodes. The benchmark switches the feature on,
 * waits two minutes, and watches the steady load. It then picks other hot tenants, and does the same again.
 *
 *   node dist/bench/balance.js [--exponent 0.8] [--nodes 10] [--rate 500] [--steady 600] [--steady-again 600]
 */
import { Agent, get } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { connectManagement, type Endpoint, type ManagementClient, shardOfString } from '../src/client.ts';
import type { NodeOptions } from '../src/index.ts';
import { parseOptions } from './lib/options.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { killAll, Program } from './lib/program.ts';
import { print, printHead } from './lib/report.ts';

const flags = parseOptions({
  exponent: { choices: ['0.8', '0.99'] },
  nodes: { fallback: 10, least: 2, most: 30 },
  shards: { fallback: 10_000, least: 16, most: 65_535 },
  tenants: { fallback: 1_000, least: 10, most: 100_000 },
  rate: { fallback: 500, least: 10, most: 5_000 },
  steady: { fallback: 600, least: 10, most: 3_600 },
  'steady-again': { fallback: 600, least: 10, most: 3_600 },
});

const APPLICATION = fileURLToPath(new URL('lib/routed-application.js', import.meta.url));
const FORM_MS = 300_000;
const CONVERGE_MS = 120_000;
const CALL_MS = 30_000;
const BACKLOG_MS = 200;
/** While this many calls are in flight, no more are sent, so that a busy machine lowers the rate. */
const IN_FLIGHT_MAX = 100;

interface Application {
  readonly port: number;
  readonly management: Endpoint;
  readonly gossip: Endpoint;
}

/** For each shard, the ID of its owner. */
type Owners = readonly string[];

/** Sends calls as a Poisson process, and counts who served them. */
class Callers {
  succeeded = 0;
  readonly failures: Map<string, number> = new Map();
  readonly byNode: Map<string, number> = new Map();
  readonly byShard: Map<number, number> = new Map();
  readonly #applications: readonly Application[];
  readonly #agent: Agent = new Agent({ keepAlive: true });
  readonly #weights: readonly number[] = Array.from(
    { length: flags.tenants },
    (_, rank) => (rank + 1) ** -Number(flags.exponent),
  );
  #keys: readonly string[] = [];
  #inFlight = 0;

  constructor(applications: readonly Application[]) {
    this.#applications = applications;
    this.pickTenants();
  }

  pickTenants(): void {
    const prefix = Math.random().toString(36).slice(2);
    this.#keys = this.#weights.map((_, rank) => `/tenant-${rank}-${prefix}`);
  }

  /** Describes the load that the distribution puts on these owners, without the noise of a sample. */
  expected(owners: Owners): string {
    const byNode = new Map<string, number>();
    const byShard = new Map<number, number>();
    for (const [rank, key] of this.#keys.entries()) {
      const shard = shardOfString(key, flags.shards);
      add(byShard, shard, this.#weights[rank] ?? 0);
      add(byNode, owners[shard] ?? '', this.#weights[rank] ?? 0);
    }
    return describeBalance(byNode, byShard);
  }

  async run(signal: AbortSignal): Promise<void> {
    let total = 0;
    const bounds = this.#weights.map((weight) => (total += weight));
    for (let dueAt = performance.now(); !signal.aborted; await sleep(10)) {
      const now = performance.now();
      // After a stall, the missed calls are skipped, instead of being sent in one burst.
      for (
        dueAt = Math.max(dueAt, now - BACKLOG_MS);
        dueAt < now;
        dueAt += (-1_000 * Math.log(1 - Math.random())) / flags.rate
      ) {
        const point = Math.random() * total;
        this.#call(this.#keys[bounds.findIndex((bound) => point <= bound)] ?? '');
      }
    }
    for (const end = performance.now() + CALL_MS; this.#inFlight > 0 && performance.now() < end; ) await sleep(10);
    this.#agent.destroy();
  }

  #call(path: string): void {
    if (this.#inFlight >= IN_FLIGHT_MAX) return;
    const { port } = this.#applications[Math.floor(Math.random() * this.#applications.length)] as Application;
    const options = { host: '127.0.0.1', port, path, agent: this.#agent, timeout: CALL_MS };
    this.#inFlight += 1;
    new Promise<string>((resolve, reject) => {
      const request = get(options, (response) => {
        let body = '';
        response.on('data', (bytes: Buffer) => (body += bytes.toString())).on('error', reject);
        response.on('end', () => (response.statusCode === 200 ? resolve(body) : reject(new Error(body))));
      });
      request.on('error', reject).on('timeout', () => request.destroy(new Error('the call timed out')));
    })
      .then(
        (node) => {
          this.succeeded += 1;
          add(this.byNode, node, 1);
          add(this.byShard, shardOfString(path, flags.shards), 1);
        },
        (error: Error) => add(this.failures, error.message, 1),
      )
      .finally(() => (this.#inFlight -= 1));
  }
}

function add<Key>(sums: Map<Key, number>, key: Key, amount: number): void {
  sums.set(key, (sums.get(key) ?? 0) + amount);
}

/** No placement can do better than the mean or the hottest shard, so the larger of the two stands for the optimum. */
function describeBalance(byNode: ReadonlyMap<string, number>, byShard: ReadonlyMap<number, number>): string {
  const mean = [...byNode.values()].reduce((sum, load) => sum + load, 0) / flags.nodes;
  const busiest = Math.max(...byNode.values());
  const optimum = Math.max(mean, ...byShard.values());
  const above = (100 * (busiest / optimum - 1)).toFixed(1);
  return `${(busiest / mean).toFixed(2)} times the mean, ${above}% above the optimum of ${(optimum / mean).toFixed(2)}`;
}

/** Starts an application, which joins the cluster at `gossip`, or creates it if that is undefined. */
async function startApplication(nodeId: string, gossip: string | undefined): Promise<Application> {
  const options: NodeOptions = {
    nodeId,
    clusterName: `balance-${process.pid}`,
    inMemory: true,
    interface: '127.0.0.1',
    shards: flags.shards,
    voters: 3,
    ackTimeout: '15s',
    ...(gossip === undefined ? { bootstrap: true } : { join: [gossip] }),
  };
  const lines: string[] = [];
  const program = new Program([process.execPath, APPLICATION, JSON.stringify(options)], (line) => {
    if (line.startsWith('{')) lines.push(line);
    else print(`  ${nodeId}: ${line}`);
  });
  for (const deadline = performance.now() + FORM_MS; lines[0] === undefined; await sleep(100))
    if (performance.now() > deadline || program.hasEnded) throw new Error(`${nodeId} did not become ready`);
  return JSON.parse(lines[0]) as Application;
}

async function readOwners(client: ManagementClient): Promise<Owners> {
  const { map } = await client.shardMap();
  return map?.ownerOf.map((owner) => map.owners[owner]?.nodeId ?? '') ?? [];
}

/** Prints each new map for `ms`, and returns the number of moves. */
async function watchMoves(client: ManagementClient, callers: Callers, ms: number): Promise<number> {
  const start = performance.now();
  let owners = await readOwners(client);
  let version = 0;
  let moves = 0;
  for (; performance.now() < start + ms; await sleep(1_000)) {
    // A stall can break the connection. The next poll then finds any map that this one has missed.
    const latest = (await client.shardMap({ ownersOnly: true }).catch(() => undefined))?.map?.version;
    if (latest === undefined || latest === version) continue;
    const next = await readOwners(client);
    const moved = next.filter((node, shard) => node !== owners[shard]).length;
    const seconds = ((performance.now() - start) / 1_000).toFixed(0);
    if (moved > 0) print(`  at ${seconds} s, ${moved} shards moved: ${callers.expected(next)}`);
    owners = next;
    version = latest;
    moves = moves + moved;
  }
  return moves;
}

async function measure(name: string, client: ManagementClient, callers: Callers, steadySeconds: number): Promise<void> {
  print(`${name}: the busiest node has ${callers.expected(await readOwners(client))}`);
  await watchMoves(client, callers, CONVERGE_MS);
  print(`  after two minutes: ${callers.expected(await readOwners(client))}`);
  print(`  the leader says: ${(await client.load()).state}`);
  callers.byNode.clear();
  callers.byShard.clear();
  const moves = await watchMoves(client, callers, steadySeconds * 1_000);
  print(`  in the next ${steadySeconds} s, ${moves} shards moved`);
  const calls = [...callers.byNode.values()].reduce((sum, count) => sum + count, 0);
  print(
    `  of the ${calls} calls in that time, the busiest node served ${describeBalance(callers.byNode, callers.byShard)}`,
  );
}

async function main(): Promise<void> {
  const { nodes, shards, tenants, exponent, rate } = flags;
  printHead(`balance: ${nodes} nodes, ${shards} shards, ${tenants} tenants, s = ${exponent}, ${rate} calls per second`);
  const first = await startApplication('n1', undefined);
  using client = await connectManagement(first.management, { timeoutMs: CALL_MS });
  // With the default timing, a stall of the shared machine could move shards too.
  await client.operations.setTiming({ leaseMs: 30_000, heartbeatMs: 500, electionMs: 8_000 });
  const gossip = `${first.gossip.host}:${first.gossip.port}`;
  const others = Array.from({ length: nodes - 1 }, (_, i) => startApplication(`n${i + 2}`, gossip));
  const applications = [first, ...(await Promise.all(others))];
  // The last node's endpoint and shards need a moment to reach the others.
  await sleep(10_000);
  const callers = new Callers(applications);
  const stop = new AbortController();
  const running = callers.run(stop.signal);
  try {
    await client.configureShards({ balance: 'load' });
    await measure('switched on', client, callers, flags.steady);
    callers.pickTenants();
    await measure('other hot tenants', client, callers, flags['steady-again']);
  } finally {
    stop.abort();
    await running;
    await killAll();
  }
  print(`${callers.succeeded} calls succeeded, ${[...callers.failures.values()].reduce((a, b) => a + b, 0)} failed`);
  for (const [message, count] of callers.failures) print(`  ${count} times: ${message}`);
}

await inOwnNetwork(main);
