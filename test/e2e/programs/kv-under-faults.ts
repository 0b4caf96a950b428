/**
 * Runs three voters and clients that constantly use the coordination state, and injects each kind of fault repeatedly
 * before moving on to the next. It runs in the bridge's namespace (network-namespaces.ts).
 *
 * Its arguments are the namespace prefix and one `kind=milliseconds` pair per fault, where the kind is `kill`, `pause`,
 * `oneWay` or `threeWay`. It prints statistics for each kind as JSON, and fails if any response was wrong.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { KvLoad } from '../support/kv-load.ts';
import { addressOf, cutOff, reconnect, namespaceOf } from '../support/network-namespaces.ts';
import { freshClusterName, type NodeProcess, Scratch, settled } from '../support/node-process.ts';
import { testRandom } from '../support/test-random.ts';

const [prefix = '', ...kinds] = process.argv.slice(2);
const random = testRandom('kv-under-faults');
const ALL: readonly number[] = [1, 2, 3];
const CLIENTS = 6;
const HEALED_MS = 60_000;

await using scratch = new Scratch();
const cluster = freshClusterName();
const addresses = ALL.map((at) => `${addressOf(at)}:7946`).join();
const nodes = new Map<number, NodeProcess>(ALL.map((at) => [at, start(at)]));
await settled([...nodes.values()], { voters: 3 });
const figures: object[] = [];
for (const kind of kinds) {
  const [harm = '', lastsMs = ''] = kind.split('=');
  figures.push(await runUnderFault(harm, Number(lastsMs)));
}
process.stdout.write(`${JSON.stringify(figures)}\n`);

async function runUnderFault(harm: string, lastsMs: number): Promise<object> {
  const load = new KvLoad(
    ALL.map((at) => `${addressOf(at)}:7948`),
    harm,
  );
  load.begin(CLIENTS);
  await sleep(500);
  let harms = 0;
  const end = performance.now() + lastsMs;
  while (performance.now() < end) {
    await injectFault(harm, harms);
    harms += 1;
  }
  const healedAt = performance.now();
  await settled([...nodes.values()], { voters: 3, ms: HEALED_MS });
  const healedMs = Math.round(performance.now() - healedAt);
  await sleep(500);
  return { harm, harms, healedMs, ...(await load.end()) };
}

function start(at: number): NodeProcess {
  // With an adaptive timing, the faults would soon stop causing elections.
  const args = ['--raft-profile', 'fast', '--bootstrap-expect', '3', '--join', addresses];
  return scratch.start({ id: `n${at}`, cluster, interface: addressOf(at), netns: namespaceOf(prefix, at), args });
}

async function injectFault(harm: string, time: number): Promise<void> {
  switch (harm) {
    case 'kill':
      return await kill();
    case 'pause':
      return await pause();
    case 'oneWay':
      return await isolateLeader(time);
    default:
      return await splitAll();
  }
}

/** Kills one voter, or occasionally two, which leaves the cluster without a quorum for a while. */
async function kill(): Promise<void> {
  const first = pick(ALL);
  const second = pick(ALL.filter((at) => at !== first));
  const victims = random.next() < 0.15 ? [first, second] : [first];
  for (const at of victims) nodes.get(at)?.signal('SIGKILL');
  await Promise.all(victims.map(async (at) => await nodes.get(at)?.ended));
  await sleep(300 + random.next() * 1_200);
  for (const at of victims) nodes.set(at, start(at));
  await sleep(1_500 + random.next() * 2_000);
}

async function pause(): Promise<void> {
  const at = random.next() < 0.5 ? await leaderAt() : pick(ALL);
  const node = nodes.get(at);
  node?.signal('SIGSTOP');
  await sleep(200 + random.next() * 2_000);
  node?.signal('SIGCONT');
  await sleep(300 + random.next() * 1_000);
}

/** Blocks one direction of the leader's traffic, so that it can receive but not send, or the reverse. */
async function isolateLeader(time: number): Promise<void> {
  const at = await leaderAt();
  cutOff({ prefix, at, hook: time % 2 === 0 ? 'output' : 'input', others: others(at) });
  await sleep(2_000);
  reconnect(prefix, at);
  await sleep(1_500);
}

/** Isolates every node from all others. */
async function splitAll(): Promise<void> {
  for (const at of ALL) cutOff({ prefix, at, hook: 'output', others: others(at) });
  await sleep(1_500);
  for (const at of ALL) reconnect(prefix, at);
  await sleep(2_500);
}

function others(at: number): number[] {
  return ALL.filter((other) => other !== at);
}

async function leaderAt(): Promise<number> {
  for (const [at, node] of nodes) {
    const status = await (await node.client()).status({ timeoutMs: 500 }).catch(() => undefined);
    if (status?.status.role === 'Leader') return at;
  }
  return pick(ALL);
}

function pick(from: readonly number[]): number {
  return from[Math.floor(random.next() * from.length)] as number;
}
