/**
 * `npm run demo`: runs a sharded counter service on three nodes under load, while the leader is killed and restarted.
 * The demo exits within two minutes. It uses only loopback, unless `--interface` specifies another address.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { type ClusterReader, openClusterReader, type ShardMap } from '../../src/client.ts';
import { type DemoTimeline, groupRequests, groupTable, nodeTable } from './figures.ts';
import { Load } from './load.ts';
import { ProgressLine } from './progress-line.ts';
import { Store } from './store.ts';

const { values } = parseArgs({
  options: {
    interface: { type: 'string', default: '127.0.0.1' },
    rate: { type: 'string', default: '300' },
    /** The duration of each of the three phases: before the kill, after the kill, and after the restart. */
    seconds: { type: 'string', default: '8' },
  },
});

const NAMES = ['ada', 'barbara', 'grace'] as const;
const CLUSTER = `demo-${process.pid}`;
const SESSIONS = 300;
const STARTUP_TIMEOUT_MS = 60_000;
const EXIT_TIMEOUT_MS = 20_000;

class Service {
  readonly child: ChildProcess;
  management = '';

  constructor(name: string, store: string) {
    const path = fileURLToPath(new URL('service.js', import.meta.url));
    const args = ['--name', name, '--store', store, '--cluster', CLUSTER, '--interface', values.interface];
    this.child = spawn(process.execPath, [path, ...args], { stdio: ['ignore', 'pipe', 'inherit'] });
  }

  async ready(): Promise<void> {
    const lines = createInterface({ input: this.child.stdout as NodeJS.ReadableStream });
    const timeout = AbortSignal.timeout(STARTUP_TIMEOUT_MS);
    const [line] = (await once(lines, 'line', { signal: timeout })) as [string];
    this.management = (JSON.parse(line) as { management: string }).management;
  }

  async stop(signal: NodeJS.Signals): Promise<void> {
    if (this.child.exitCode !== null || this.child.signalCode !== null) return;
    const exited = once(this.child, 'exit');
    this.child.kill(signal);
    const hasExited = await Promise.race([exited.then(() => true), sleep(EXIT_TIMEOUT_MS, false, { ref: false })]);
    if (!hasExited) this.child.kill('SIGKILL');
  }
}

function countShares({ owners, ownerOf }: ShardMap): number[] {
  const counts = owners.map(() => 0);
  for (const owner of ownerOf) counts[owner] = (counts[owner] ?? 0) + 1;
  return counts;
}

/** Formats the number of shards per owner, as in `ada 3334, barbara 3333, grace 3333`. */
function formatShares(map: ShardMap): string {
  const counts = countShares(map);
  return map.owners.map(({ node }, i) => `${node} ${counts[i]}`).join(', ');
}

/** Resolves with the first shard map that gives exactly these owners equal shares. A move can take several maps. */
async function waitForMap(reader: ClusterReader, owners: readonly string[]): Promise<ShardMap> {
  const wanted = [...owners].sort().join();
  for await (const { shardMap } of reader.clusterStates({ signal: AbortSignal.timeout(STARTUP_TIMEOUT_MS) })) {
    const actual = shardMap?.owners
      .map(({ node }) => node as string)
      .sort()
      .join();
    if (shardMap === undefined || actual !== wanted) continue;
    const shares = countShares(shardMap);
    if (Math.max(...shares) - Math.min(...shares) <= 1) return shardMap;
  }
  throw new Error('the reader was closed');
}

/** Returns the shards whose owner differs between two shard maps. */
function movedShards(before: ShardMap, after: ShardMap): Set<number> {
  const shards = new Set<number>();
  for (let shard = 0; shard < before.shardCount; shard++) {
    const a = before.owners[before.ownerOf[shard] ?? 0];
    const b = after.owners[after.ownerOf[shard] ?? 0];
    if (a?.boot !== b?.boot) shards.add(shard);
  }
  return shards;
}

const store = new Store();
const url = await store.listen(values.interface);
const services = new Map(NAMES.map((name) => [name as string, new Service(name, url)]));
try {
  await runScenario(services);
} finally {
  await Promise.all([...services.values()].map((service) => service.stop('SIGTERM')));
  store.close();
}

async function runScenario(running: Map<string, Service>): Promise<void> {
  const seconds = Number(values.seconds);
  console.log('Starting three nodes, which discover each other through mDNS.');
  await Promise.all([...running.values()].map((service) => service.ready()));
  const reader = openClusterReader([...running.values()].map(({ management }) => management));
  const first = await waitForMap(reader, NAMES);
  console.log(
    `The cluster has formed: ${reader.leader} is the leader, and the ${first.shardCount} shards are assigned: ${formatShares(first)}.`,
  );
  await showForwarding(reader);

  const load = new Load(reader);
  console.log(
    `\nSending ${values.rate} increments per second to ${SESSIONS} sessions over gRPC and HTTP. Each request goes to the session's owner.`,
  );
  const line = new ProgressLine(3 * seconds * 1_000, () => ({ requests: load.samples.length, retries: load.retries }));
  const loadFinished = load.run(SESSIONS, Number(values.rate));
  await sleep(seconds * 1_000);

  const victim = reader.leader ?? NAMES[0];
  const killedAt = performance.now();
  running.get(victim)?.child.kill('SIGKILL');
  line.say(`kill -9 ${victim}, which is the leader and owns a third of the shards`);
  const second = await waitForMap(
    reader,
    NAMES.filter((name) => name !== victim),
  );
  line.say(
    `${Math.round(performance.now() - killedAt)} ms later, ${reader.leader} is the leader and the shards are reassigned: ${formatShares(second)}`,
  );
  await sleep(seconds * 1_000);

  const returnedAt = performance.now();
  const restarted = new Service(victim, url);
  running.set(victim, restarted);
  await restarted.ready();
  const third = await waitForMap(reader, NAMES);
  line.say(`${victim} has rejoined and received its share: ${formatShares(third)}`);
  await sleep(seconds * 1_000);
  load.stop();
  await loadFinished;
  line.end();
  printSummary(load, {
    killedAt,
    returnedAt,
    lost: movedShards(first, second),
    gained: movedShards(second, third),
    victim,
  });
  await reader.close();
}

/** Sends a request for the same session to each node, to show that they all forward it to the same owner. */
async function showForwarding(reader: ClusterReader): Promise<void> {
  console.log('Any node accepts any request and forwards it to the owner of the session:');
  let step = 0;
  for (const [node, { host, port }] of reader.endpoints('counter-http')) {
    step += 1;
    const response = await fetch(`http://${host}:${port}/counters/hello?step=${step}`, { method: 'POST' });
    console.log(`  via ${node}: ${response.status} ${await response.text()}`);
  }
}

function printSummary(load: Load, timeline: DemoTimeline): void {
  const { samples } = load;
  const { groups, failedUnmoved } = groupRequests(samples, timeline);
  console.log(`\n${groupTable(groups)}`);
  console.log(`\n${nodeTable(samples)}\n`);
  const failed = samples.filter(({ error }) => error !== undefined);
  const sum = [...load.acknowledged.values()].reduce((total, value) => total + value, 0);
  const stored = [...store.sessions].reduce(
    (total, [name, { value }]) => (name === 'hello' ? total : total + value),
    0,
  );
  console.log(
    `Requests: ${samples.length} sent, ${load.retries} retried, ${failed.length} failed (${failedUnmoved} on unaffected shards).`,
  );
  console.log(
    `Result: ${sum} increments were acknowledged, the store holds ${stored}, and ${store.refused} writes were rejected for a stale fencing token.`,
  );
  for (const error of new Set(failed.slice(0, 5).map((sample) => sample.error))) console.log(`  ${error}`);
  if (failedUnmoved > 0 || sum !== stored) process.exitCode = 1;
}
