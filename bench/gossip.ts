/**
 * Measures how long it takes until every member knows of a change, in funknode and in Serf. Each host is a network
 * namespace that runs a default node of each. Only the ratio between them is meaningful. It needs root, and `serf`.
 *
 * Usage: `node dist/bench/gossip.js --hosts 10 --security secured --via grpc`
 */
import { randomInt } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { Hosts } from './gossip/hosts.ts';
import { GOSSIP_PORTS, type Interface, Members } from './gossip/members.ts';
import { parseOptions } from './lib/options.ts';
import { inOwnNetwork, isOwnNetwork } from './lib/own-network.ts';
import { computeSpread, load, print, printHead, record } from './lib/report.ts';

const flags = parseOptions({
  hosts: { fallback: 10, least: 3, most: 50 },
  security: { choices: ['plain', 'secured'] },
  via: { choices: ['rpc', 'grpc', 'library'] },
  changes: { fallback: 20, least: 0, most: 1_000 },
  failures: { fallback: 5, least: 0, most: 100 },
});

/**
 * Both sides take turns, so this outlasts a change's retransmissions and the batching of member events. A random part
 * makes the trials independent of the gossip timers.
 */
const BETWEEN_CHANGES_MS = 800;
const SETTLE_MS = 4_000;
const IDLE_MS = 10_000;
const QUERY_TIMEOUT_NS = 3e9;

/** Each row's values, for funknode and for Serf. */
const rows: Map<string, Record<Members['side'], number[]>> = new Map();

function note(row: string, { side }: Members, value: number): void {
  const values = rows.get(row) ?? { funknode: [], serf: [] };
  rows.set(row, values);
  values[side].push(value);
  record(`${row}, ${side}`, value);
}

/** Calls `cause`, and returns the time until all members but `at` have reported `sighting`. */
async function spread(members: Members, at: number, sighting: string, cause: () => unknown): Promise<number> {
  members.forget();
  const startedAt = performance.now();
  const [seenAt] = await Promise.all([members.seenByAll(sighting, at), cause()]);
  return seenAt - startedAt;
}

/** Returns the time until the last acknowledgement, or the timeout if one is missing. */
function query(members: Members, at: number, name: string): Promise<number> {
  const startedAt = performance.now();
  const acks = new Set<unknown>();
  const body = { Name: name, Payload: 'x', RequestAck: true, Timeout: QUERY_TIMEOUT_NS };
  return new Promise((resolve) => {
    void members.rpcOf(at).call('query', body, ({ Type, From }, time) => {
      if (Type === 'ack') acks.add(From);
      if (acks.size === flags.hosts || Type === 'done') resolve(time - startedAt);
    });
  });
}

async function measureChanges(hosts: Hosts, sides: readonly Members[]): Promise<void> {
  const changes: Readonly<Record<string, (members: Members, at: number, name: string) => Promise<number>>> = {
    'a tag': (members, at, name) => spread(members, at, `alive n${at} ${name}`, () => members.setTag(at, name)),
    // The gRPC watch does not report user events.
    ...(flags.via !== 'grpc' && {
      'a user event': (members: Members, at: number, Name: string) =>
        spread(members, at, `event ${Name}`, () => members.rpcOf(at).call('event', { Name, Payload: 'x' })),
    }),
    "a query's acknowledgements": query,
  };
  const packets = (): number[] => sides.map(({ side }) => hosts.packetsFrom(GOSSIP_PORTS[side]));
  const beforeIdle = packets();
  await sleep(IDLE_MS);
  const idlePerMs = packets().map((count, index) => (count - (beforeIdle[index] ?? 0)) / IDLE_MS);
  for (const [index, members] of sides.entries())
    note('idle packets per member and minute', members, ((idlePerMs[index] ?? 0) * 60_000) / flags.hosts);
  for (const [row, change] of Object.entries(changes)) {
    const before = packets();
    const startedAt = performance.now();
    for (let trial = 0; trial < flags.changes; trial++)
      for (const members of sides) {
        note(`${row} (ms)`, members, await change(members, 1 + (trial % flags.hosts), `t${trial}`));
        await sleep(BETWEEN_CHANGES_MS * (0.75 + Math.random() / 4));
      }
    await sleep(BETWEEN_CHANGES_MS);
    const tookMs = performance.now() - startedAt;
    const sent = packets().map((count, index) => count - (before[index] ?? 0) - (idlePerMs[index] ?? 0) * tookMs);
    for (const [index, members] of sides.entries())
      note(`${row} (packets)`, members, (sent[index] ?? 0) / flags.changes);
  }
}

async function measureFailures(hosts: Hosts, sides: readonly Members[], at: number): Promise<void> {
  const recover = async (restart: (members: Members) => unknown): Promise<void> => {
    for (const members of sides) await restart(members);
    for (const members of sides) await members.formed();
    await sleep(SETTLE_MS * (1 + Math.random() / 4));
    for (const members of sides) members.countFalseFailures(`failed n${at}`);
  };
  const restart = async (members: Members): Promise<void> =>
    note('a start (ms)', members, await spread(members, at, `alive n${at}`, () => members.start(at)));
  for (const members of sides)
    note('a graceful stop (ms)', members, await spread(members, at, `left n${at}`, () => members.stop(at, 'SIGINT')));
  await recover(restart);
  const fail = (row: string, cause: (members: Members) => unknown): Promise<unknown> =>
    Promise.all(sides.map(async (one) => note(row, one, await spread(one, at, `failed n${at}`, () => cause(one)))));
  await fail('a killed process (ms)', (members) => members.stop(at, 'SIGKILL'));
  await recover(restart);
  const unplugged = Promise.resolve().then(() => hosts.setPlugged(at, false));
  // The processes end too, so that the host does not report the others as failed when it returns.
  await fail('a host that is off (ms)', (members) => unplugged.then(() => members.stop(at, 'SIGKILL')));
  hosts.setPlugged(at, true);
  await recover(restart);
}

function printRows(sides: readonly Members[]): void {
  const cell = (values: readonly number[]): string => {
    const { least, median, most, count } = computeSpread(values);
    const [low, middle, high] = [least, median, most].map((value) => value.toFixed(median < 20 ? 1 : 0));
    return count === 1 ? `${middle}` : `${middle} (${low} to ${high})`;
  };
  print('| Until every member knows of | funknode | Serf | Serf / funknode |\n|---|---|---|---|');
  for (const [row, { funknode, serf }] of rows) {
    const ratio = computeSpread(serf).median / computeSpread(funknode).median;
    print(`| ${row} | ${cell(funknode)} | ${cell(serf)} | ${ratio.toFixed(1)} |`);
  }
  for (const { side, falseFailures } of sides) record(`false failures, ${side}`, falseFailures);
  print(`false failures: ${sides.map(({ side, falseFailures }) => `${side} ${falseFailures}`).join(', ')}`);
  print(`# load average at the end ${load()}`);
}

await inOwnNetwork(async () => {
  if (!isOwnNetwork) throw new Error('this benchmark needs root, to create network namespaces');
  printHead(`gossip between ${flags.hosts} hosts, ${flags.security}, observed through ${flags.via}`);
  await using hosts = new Hosts(flags.hosts, Object.values(GOSSIP_PORTS));
  const sides = (['funknode', 'serf'] as const).map(
    (side) => new Members(hosts, side, flags.via as Interface, flags.security === 'secured'),
  );
  for (const members of sides) for (const at of hosts.numbers) await members.start(at);
  for (const members of sides) await members.formed();
  await sleep(2 * SETTLE_MS);
  if (flags.changes > 0) await measureChanges(hosts, sides);
  for (const members of sides) members.countFalseFailures();
  // The first victim is usually the leader. Taking the others in order would follow the leadership from host to host.
  for (let trial = 0; trial < flags.failures; trial++)
    await measureFailures(hosts, sides, trial === 0 ? 1 : 1 + randomInt(flags.hosts));
  printRows(sides);
  await Promise.all(sides.flatMap((members) => hosts.numbers.map((at) => members.stop(at, 'SIGKILL'))));
});
