/**
 * Measures requests while the cluster changes. Requests are sent at a fixed rate, spread over all shards, directly to
 * each shard's owner.
 *
 * - `--scene leader` kills the leader. Requests for its shards wait for the new shard map, but other requests should
 *   not be delayed. The output compares this with a system that serves nothing until the new map is committed.
 * - `--scene rolling` gracefully stops and restarts each node in turn.
 *
 * Usage: `node dist/bench/requests.js --scene leader --nodes 5 --rate 1000 --seconds 5`
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { type Client, credentials, makeClientConstructor, type ServiceError } from '@grpc/grpc-js';
import { type ClusterReader, openClusterReader, type ShardMap, shardCalls } from '../src/client.ts';
import { ECHO, ECHO_ENDPOINT, SAY } from './lib/echo.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { killAll, Program, scratch } from './lib/program.ts';
import { load, print, printHead, printSpread } from './lib/report.ts';
import { parseOptions } from './lib/options.ts';

const flags = parseOptions({
  scene: { choices: ['leader', 'rolling'] },
  nodes: { fallback: 5, least: 3, most: 9 },
  rate: { fallback: 1_000, least: 1, most: 10_000 },
  /** The duration of the load before and after the change. */
  seconds: { fallback: 5, least: 1, most: 600 },
  /** The duration of unmeasured load at the start, during which V8 compiles the request path. */
  warm: { fallback: 15, least: 0, most: 120 },
});

const SERVICE = fileURLToPath(new URL('lib/echo-service.js', import.meta.url));
const FORMED_WITHIN_MS = 60_000;
const DEADLINE_MS = 20_000;
const TICK_MS = 10;
/** Requests that are in flight or start within this time after the failure count as affected by it. */
const AFTERMATH_MS = 3_000;
const cluster = `requests-${process.pid}`;

interface Sample {
  readonly shard: number;
  readonly at: number;
  readonly tookMs: number;
  readonly error: string | undefined;
}

class Service extends Program {
  readonly name: string;
  readonly ready: Promise<string>;

  constructor(name: string) {
    let onReady: (management: string) => void = () => undefined;
    const dataDir = join(scratch, cluster, name);
    super([process.execPath, SERVICE, '--name', name, '--cluster', cluster, '--data-dir', dataDir], (text) => {
      if (!text.startsWith('{')) return print(`  ${name}: ${text}`);
      const line = JSON.parse(text) as { readonly event: string; readonly management?: string };
      if (line.event === 'ready') onReady(line.management ?? '');
    });
    this.name = name;
    this.ready = new Promise((resolve) => {
      onReady = resolve;
    });
  }
}

/** Sends requests at a steady rate, without waiting for responses. */
class Load {
  readonly samples: Sample[] = [];
  readonly #reader: ClusterReader;
  /** Retries are counted per client, so the victim's shards use a separate client from all other shards. */
  readonly #clients: readonly [Sender, Sender];
  readonly #isOfVictim: (shard: number) => boolean;
  #inFlight = 0;
  #isStopped = false;

  constructor(reader: ClusterReader, isOfVictim: (shard: number) => boolean) {
    this.#reader = reader;
    this.#isOfVictim = isOfVictim;
    this.#clients = [new Sender(reader), new Sender(reader)];
  }

  /** The retry counts of the two clients. */
  get retries(): readonly [object, object] {
    return [this.#clients[0].retries, this.#clients[1].retries];
  }

  async run(perSecond: number): Promise<void> {
    const shardCount = this.#reader.shardMap?.shardCount ?? 1;
    const begunAt = performance.now();
    for (let sent = 0; !this.#isStopped; await sleep(TICK_MS)) {
      const due = ((performance.now() - begunAt) * perSecond) / 1_000;
      // A prime step visits every shard once before repeating any, and never visits adjacent shards consecutively.
      for (; sent < due; sent++) this.#send((sent * 7_919) % shardCount);
    }
    while (this.#inFlight > 0) await sleep(TICK_MS);
    for (const client of this.#clients) client.close();
  }

  stop(): void {
    this.#isStopped = true;
  }

  #send(shard: number): void {
    const at = performance.now();
    this.#inFlight += 1;
    this.#clients[this.#isOfVictim(shard) ? 1 : 0].say(shard, (error) => {
      this.#inFlight -= 1;
      this.samples.push({ shard, at, tookMs: performance.now() - at, error });
    });
  }
}

type EchoClient = Client & {
  Say(shard: string, options: { deadline: number }, done: (error: ServiceError | null) => void): void;
};

class Sender {
  readonly #calls: ReturnType<typeof shardCalls>;
  readonly #client: EchoClient;

  constructor(source: ClusterReader) {
    this.#calls = shardCalls({
      source,
      endpoint: ECHO_ENDPOINT,
      credentials: credentials.createInsecure(),
      shardOf: { [SAY]: (shard) => Number(shard) },
      idempotent: [SAY],
    });
    const Echo = makeClientConstructor(ECHO, 'Echo');
    this.#client = new Echo(
      'unused',
      credentials.createInsecure(),
      this.#calls.clientOptions(),
    ) as unknown as EchoClient;
  }

  get retries(): object {
    return this.#calls.counts().retries;
  }

  say(shard: number, done: (error: string | undefined) => void): void {
    this.#client.Say(String(shard), { deadline: Date.now() + DEADLINE_MS }, (error) =>
      done(error === null ? undefined : `${error.code}: ${error.details}`),
    );
  }

  close(): void {
    this.#client.close();
    this.#calls.close();
  }
}

/** Waits for the first map whose owners are exactly these nodes. */
async function waitForMap(reader: ClusterReader, owners: readonly string[]): Promise<ShardMap> {
  const wanted = [...owners].sort().join();
  const signal = AbortSignal.timeout(FORMED_WITHIN_MS);
  for await (const { shardMap } of reader.clusterStates({ signal })) {
    const named = shardMap?.owners.map(({ node }) => node as string).sort();
    if (shardMap !== undefined && named?.join() === wanted) return shardMap;
  }
  throw new Error('the reader was closed');
}

/** Waits until all the named nodes publish the service and own shards. */
async function settled(reader: ClusterReader, names: readonly string[]): Promise<ShardMap> {
  const map = await waitForMap(reader, names);
  while (reader.endpoints(ECHO_ENDPOINT).size < names.length) await sleep(50);
  return map;
}

async function main(): Promise<void> {
  printHead(`requests: ${flags.rate} per second over ${flags.nodes} nodes, scenario ${flags.scene}`);
  const names = Array.from({ length: flags.nodes }, (_, at) => `n${at + 1}`);
  const services = new Map(names.map((name) => [name, new Service(name)]));
  const managements = await Promise.all([...services.values()].map((service) => service.ready));
  const reader = openClusterReader(managements);
  const map = await settled(reader, names);
  // A node that has just joined is still being promoted to a voter.
  await sleep(3_000);
  if (flags.scene === 'leader') await killLeader(reader, services, map);
  else await restartAll(reader, services);
  print(`# load average at the end ${load()}`);
  await reader.close();
  await killAll();
}

async function killLeader(reader: ClusterReader, services: Map<string, Service>, before: ShardMap): Promise<void> {
  const victim = reader.leader ?? '';
  const index = before.owners.findIndex(({ node }) => node === victim);
  const isOfVictim = (shard: number): boolean => before.ownerOf[shard] === index;
  const requests = new Load(reader, isOfVictim);
  const ended = requests.run(flags.rate);
  await sleep(flags.warm * 1_000);
  requests.samples.length = 0;
  await sleep(flags.seconds * 1_000);
  const killedAt = performance.now();
  services.get(victim)?.signal('SIGKILL');
  const after = await waitForMap(
    reader,
    [...services.keys()].filter((name) => name !== victim),
  );
  const agreedAt = performance.now();
  await sleep(flags.seconds * 1_000);
  requests.stop();
  await ended;
  const { samples } = requests;
  const met = samples.filter(({ at, tookMs }) => at + tookMs >= killedAt && at < killedAt + AFTERMATH_MS);
  const staying = met.filter(({ shard }) => !isOfVictim(shard));
  const moving = met.filter(({ shard }) => isOfVictim(shard));
  print(
    `${victim} is the leader and owns ${moving.length} of the ${met.length} requests around its failure; new map after ${(agreedAt - killedAt).toFixed(0)} ms`,
  );
  print(`moved from one survivor to another: ${countNeedlessMoves(before, after, victim)} shards`);
  printTimes(
    'before: all',
    samples.filter(({ at, tookMs }) => at + tookMs < killedAt),
  );
  printTimes('failure: unaffected shards', staying);
  printTimes("failure: the failed node's shards", moving);
  const standstill = met.filter(({ at }) => at >= killedAt).map(({ at }) => Math.max(0, agreedAt - at));
  printSpread('if all requests had waited for the new map: all', standstill, 'ms', 1);
  const [calm, sent] = requests.retries;
  print(`retried: unaffected shards ${JSON.stringify(calm)}, the failed node's shards ${JSON.stringify(sent)}`);
  printFailures(samples);
}

/** Counts the shards that moved although their previous owner is alive. */
function countNeedlessMoves(before: ShardMap, after: ShardMap, victim: string): number {
  const owner = (map: ShardMap, shard: number): string => map.owners[map.ownerOf[shard] ?? 0]?.node ?? '';
  return Array.from({ length: before.shardCount }, (_, shard) => shard).filter(
    (shard) => owner(before, shard) !== victim && owner(before, shard) !== owner(after, shard),
  ).length;
}

async function restartAll(reader: ClusterReader, services: Map<string, Service>): Promise<void> {
  const requests = new Load(reader, () => false);
  const ended = requests.run(flags.rate);
  await sleep(flags.warm * 1_000);
  requests.samples.length = 0;
  await sleep(flags.seconds * 1_000);
  const stops: number[] = [];
  const returns: number[] = [];
  for (const [name, service] of services) {
    const stoppedAt = performance.now();
    service.signal('SIGTERM');
    await service.ended;
    const startedAt = performance.now();
    stops.push(startedAt - stoppedAt);
    const again = new Service(name);
    services.set(name, again);
    await again.ready;
    await settled(reader, [...services.keys()]);
    returns.push(performance.now() - startedAt);
  }
  await sleep(flags.seconds * 1_000);
  requests.stop();
  await ended;
  printSpread('stopped gracefully', stops, 'ms');
  printSpread('from start to its share of the map', returns, 'ms');
  printTimes('all requests', requests.samples);
  print(`retries: ${JSON.stringify(requests.retries[0])}`);
  printFailures(requests.samples);
}

function printTimes(name: string, samples: readonly Sample[]): void {
  const sorted = samples.map(({ tookMs }) => tookMs).sort((a, b) => a - b);
  const at = (part: number): string => (sorted[Math.floor(part * (sorted.length - 1))] ?? Number.NaN).toFixed(1);
  const failed = samples.filter(({ error }) => error !== undefined).length;
  const times = `median ${at(0.5)}  p90 ${at(0.9)}  p99 ${at(0.99)}  max ${at(1)} ms`;
  print(`${name.padEnd(34)} n ${String(samples.length).padStart(6)}  failed ${failed}  ${times}`);
}

function printFailures(samples: readonly Sample[]): void {
  const failed = samples.filter(({ error }) => error !== undefined);
  print(`failed: ${failed.length} of ${samples.length}`);
  for (const error of new Set(failed.map((sample) => sample.error))) print(`  ${error}`);
  if (failed.length > 0) process.exitCode = 1;
}

await inOwnNetwork(main);
