/**
 * Measures joins. Starts an additional node next to a stable cluster, and measures the time until the other nodes know
 * it and until it owns shards. The new node is also given a join address on which the benchmark listens, to detect its
 * first packet.
 *
 * Usage: `node dist/bench/join.js --nodes 3 --trials 10`
 */
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { formatLastStates, startCluster, whenOperational, whenSettled } from './lib/cluster.ts';
import { Funknode, whenAll } from './lib/funknode.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { killAll } from './lib/program.ts';
import { load, print, printHead, printSpread } from './lib/report.ts';
import { parseOptions } from './lib/options.ts';

const SETTLE_MS = 60_000;
/** The maximum random delay before a start, which makes its timing independent of the other nodes' ticks. */
const JITTER_MS = 1_000;

const flags = parseOptions({
  nodes: { fallback: 3, least: 1, most: 25 },
  trials: { fallback: 10, least: 1, most: 1_000 },
  role: { choices: ['voter', 'non-voter', 'non-member'] },
});

interface Joined {
  /**
   * The time from process start to the first packet. It covers loading the program, opening the data directory and
   * binding the ports.
   */
  readonly firstPacketMs: number;
  /** The time from the node's first packet until the other nodes know it. */
  readonly knownMs: number;
  readonly operationalMs: number;
}

async function join(nodes: readonly Funknode[], cluster: string, trial: number): Promise<Joined | undefined> {
  let firstPacketAt = Number.NaN;
  const server = createServer((socket) => {
    if (Number.isNaN(firstPacketAt)) firstPacketAt = performance.now();
    socket.on('error', () => undefined).destroy();
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const here = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const [first] = nodes;
  const args = ['--join', here, '--join', first?.endpoint('ep.serf') ?? '', '--role', flags.role];
  const id = `newcomer-${trial}`;
  const newcomer = new Funknode({ id, cluster, args });
  const knows = ({ lines }: Funknode): boolean =>
    lines.some(({ event, fields }) => event === 'memberJoined' && fields['member'] === id);
  const owners = nodes.length + (flags.role === 'non-member' ? 0 : 1);
  const [knownAt, operationalAt] = await Promise.all([
    whenAll(nodes, knows, SETTLE_MS),
    whenOperational([newcomer], owners, SETTLE_MS),
  ]);
  server.close();
  if (knownAt === undefined || operationalAt === undefined)
    print(`never joined\n${formatLastStates([...nodes, newcomer])}`);
  newcomer.signal('SIGTERM');
  await newcomer.ended;
  if (knownAt === undefined || operationalAt === undefined) return undefined;
  return {
    firstPacketMs: firstPacketAt - newcomer.startedAt,
    knownMs: knownAt - firstPacketAt,
    operationalMs: operationalAt - firstPacketAt,
  };
}

await inOwnNetwork(async () => {
  printHead(`join of a ${flags.role} to ${flags.nodes} voters, ${flags.trials} trials`);
  const cluster = `join-${process.pid}`;
  const nodes = startCluster(cluster, { voters: flags.nodes });
  const joined: Joined[] = [];
  const voters = Math.min(5, flags.nodes % 2 === 1 ? flags.nodes : flags.nodes - 1);
  for (let trial = 1; trial <= flags.trials; trial++) {
    if ((await whenSettled(nodes, { owners: nodes, voters, ms: SETTLE_MS })) === undefined) {
      print(`trial ${trial}: not settled before the join\n${formatLastStates(nodes)}`);
      break;
    }
    await sleep(Math.random() * JITTER_MS);
    const one = await join(nodes, cluster, trial);
    if (one !== undefined) joined.push(one);
  }
  const times = (of: keyof Joined): number[] => joined.map((one) => one[of]);
  printSpread('process start -> its first packet', times('firstPacketMs'), 'ms');
  printSpread('first packet -> all others know it', times('knownMs'), 'ms');
  printSpread('first packet -> Operational, owns its shards', times('operationalMs'), 'ms');
  print(`failed: ${flags.trials - joined.length} of ${flags.trials}`);
  print(`# load average at the end ${load()}`);
  await killAll();
  if (joined.length < flags.trials) process.exitCode = 1;
});
