/**
 * Measures failover. Kills one node of a stable cluster (or suspends it to simulate a hung host), and measures the time
 * until all survivors are Operational with a committed shard map that excludes it.
 *
 * Usage: `node dist/bench/failover.js --nodes 3 --victim leader --trials 10`. Set `BESIDE` to alternate the trials
 * with those of another build, and `--peers yes` to alternate them with kills of etcd's leader.
 *
 * With `--pauses 100,300,700,1200,2000,4000`, it pauses nodes for these times instead, and sums up what that costs.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { startEtcd, startFunknode, sweepPauses } from './failover/pauses.ts';
import { forEachBuild, listBuilds, printBuild } from './lib/builds.ts';
import { formatLastStates, startCluster, startNode, whenOperational, whenSettled } from './lib/cluster.ts';
import { useDebianEtcd } from './lib/debian-etcd.ts';
import { Etcd } from './lib/etcd.ts';
import { type Funknode, whenAll } from './lib/funknode.ts';
import { UnaryClient } from './lib/grpc-client.ts';
import { inOwnNetwork, isOwnNetwork } from './lib/own-network.ts';
import { killAll, Program } from './lib/program.ts';
import { load, print, printHead, printSpread } from './lib/report.ts';
import { parseOptions } from './lib/options.ts';
import { put } from './lib/wan-clusters.ts';

const SETTLE_MS = 30_000;
const RECOVER_MS = 15_000;
/**
 * The maximum random delay before a fault, which makes its timing independent of heartbeats, lease renewals and
 * housekeeping.
 */
const JITTER_MS = 1_000;
/** How long the survivors are observed after recovery. The cluster should remain stable during this time. */
const WATCH_MS = 1_000;
const PUT_INTERVAL_MS = 20;
/** A busy process ends after ten minutes, even if the benchmark is killed. */
const BUSY_LOOP = 'for (const end = Date.now() + 600_000; Date.now() < end; );';

const flags = parseOptions({
  nodes: { fallback: 3, least: 3, most: 7 },
  victim: { choices: ['leader', 'follower', 'non-voter'] },
  trials: { fallback: 10, least: 1, most: 1_000 },
  /** The seconds to wait before each fault. A leader's shards move later within its first lease (ownership.md O-15). */
  idle: { fallback: 3, least: 0, most: 600 },
  signal: { choices: ['SIGKILL', 'SIGSTOP'] },
  peers: { choices: ['no', 'yes'] },
  /** The number of processes that keep a core busy. */
  busy: { fallback: 0, least: 0, most: 16 },
  program: { text: 'the start.js of an installed package, to measure in place of this build' },
  pauses: { text: 'a comma-separated list of milliseconds' },
  paused: { text: 'with --pauses, a comma-separated list of leader, follower, all and lone (each of them)' },
  security: { choices: ['none', 'tls'] },
  host: { choices: ['program', 'embedded'] },
});

interface Recovery {
  readonly newLeaderMs: number;
  readonly operationalMs: number;
  /**
   * The number of survivors that briefly stopped serving. Shards that do not move should be served without
   * interruption.
   */
  readonly leasesLost: number;
  readonly wavered: boolean;
  readonly returnMs: number;
}

const clusterOf = (main: string | undefined): string => `failover-${process.pid}${main === undefined ? '' : '-beside'}`;
const programOf = (main: string | undefined): string | undefined => main ?? (flags.program || undefined);
// Repeated pauses would make an adaptive cluster slow down, and so change what later trials measure.
if (flags.signal === 'SIGSTOP') process.env['FUNKNODE_RAFT_PROFILE'] = 'fast';

interface Contender {
  /** The program of another build, or undefined for this one. */
  readonly main: string | undefined;
  readonly nodes: Funknode[];
  readonly recoveries: Recovery[];
}

async function measurePauses(): Promise<void> {
  printHead(`pauses: ${flags.host}, security ${flags.security}, totals of ${flags.trials} trials`);
  const paused = (flags.paused || 'leader,follower,all,lone').split(',');
  const sweep = { paused, pausesMs: flags.pauses.split(',').map(Number), trials: flags.trials };
  const kind = { isSecured: flags.security === 'tls', isEmbedded: flags.host === 'embedded' };
  const options = { ...kind, hasProbe: false, shards: 10_000, isForFailover: true };
  await forEachBuild((main) =>
    sweepPauses((size) => startFunknode({ ...options, size, main: programOf(main) }), sweep),
  );
  if (flags.peers === 'no') return;
  print('## etcd');
  await sweepPauses(startEtcd, sweep);
}

async function measureFailover(): Promise<void> {
  printHead(`failover: ${flags.signal} of a ${flags.victim}, ${flags.nodes} voters, ${flags.trials} trials`);
  const roles = { voters: flags.nodes, nonVoters: flags.victim === 'non-voter' ? 1 : 0 };
  for (let i = 0; i < flags.busy; i++) new Program([process.execPath, '-e', BUSY_LOOP], () => undefined);
  const etcd = flags.peers === 'yes' ? new Etcd() : undefined;
  const etcdMs: number[] = [];
  // etcd takes its ports first, because funknode can choose others.
  await etcd?.leader();
  const contenders = listBuilds().map(
    (main): Contender => ({ main, nodes: startCluster(clusterOf(main), roles, programOf(main)), recoveries: [] }),
  );
  try {
    for (let trial = 1; trial <= flags.trials; trial++) {
      for (const contender of contenders) await runTrial(contender);
      if (etcd !== undefined) etcdMs.push(await failOverEtcd(etcd));
    }
  } finally {
    for (const { main, recoveries } of contenders) {
      printBuild(main);
      report(recoveries, flags.trials - recoveries.length);
    }
    if (etcd !== undefined) printSpread('etcd: SIGKILL of the leader -> next write', etcdMs, 'ms');
    await killAll();
  }
}

async function runTrial({ main, nodes, recoveries }: Contender): Promise<void> {
  const leader = await whenSettled(nodes, { owners: nodes, voters: flags.nodes, ms: SETTLE_MS });
  if (leader === undefined) throw new Error(`not settled before the fault\n${formatLastStates(nodes)}`);
  await sleep(flags.idle * 1_000 + Math.random() * JITTER_MS);
  const recovery = await failOver(nodes, leader, main);
  if (recovery !== undefined) recoveries.push(recovery);
}

/** Injects one fault and then restarts the victim, replacing it in `nodes` with the new process. */
async function failOver(nodes: Funknode[], leader: string, main: string | undefined): Promise<Recovery | undefined> {
  const at = nodes.findIndex((node) => isVictim(node, leader));
  const victim = nodes[at] as Funknode;
  const survivors = nodes.filter((node) => node !== victim);
  const faultAt = performance.now();
  victim.signal(flags.signal as NodeJS.Signals);
  const hasNewLeader = whenAll(
    survivors,
    ({ standing }) => standing.leaderAt >= faultAt && standing.leader !== '' && standing.leader !== leader,
    flags.victim === 'leader' ? RECOVER_MS : 0,
  );
  const recoveredAt = await whenOperational(survivors, survivors.length, RECOVER_MS);
  if (recoveredAt === undefined) print(`never recovered\n${formatLastStates(survivors)}`);
  else await sleep(WATCH_MS);
  const since = (from: number, event: string): number =>
    survivors.reduce((sum, node) => sum + node.count(event, from), 0);
  const leasesLost = since(faultAt, 'leaseLost');
  const wavered = since((recoveredAt ?? 0) + 1, 'stateChanged') > 0;
  const returnedAt = performance.now();
  if (flags.signal === 'SIGSTOP') victim.signal('SIGCONT');
  else {
    await victim.ended;
    nodes[at] = startNode(
      clusterOf(main),
      victim.id,
      flags.victim === 'non-voter' ? 'non-voter' : 'voter',
      programOf(main),
    );
  }
  const isBackAt = await whenOperational(nodes, nodes.length, RECOVER_MS);
  if (recoveredAt === undefined) return undefined;
  const newLeaderMs = ((await hasNewLeader) ?? Number.NaN) - faultAt;
  const returnMs = (isBackAt ?? Number.NaN) - returnedAt;
  return { newLeaderMs, operationalMs: recoveredAt - faultAt, leasesLost, wavered, returnMs };
}

/** A write that was forwarded to the dead leader waits for its timeout, so new ones are sent until one succeeds. */
async function failOverEtcd(etcd: Etcd): Promise<number> {
  await sleep(Math.random() * JITTER_MS);
  const leader = await etcd.leader();
  const client = new UnaryClient(etcd.address((leader + 1) % etcd.programs.length));
  const write = (): Promise<void> => put(client, 'key', Buffer.from('value'));
  await write();
  const faultAt = performance.now();
  etcd.programs[leader]?.signal('SIGKILL');
  const writtenAt: number[] = [];
  do {
    await sleep(PUT_INTERVAL_MS);
    write().then(
      () => writtenAt.push(performance.now()),
      () => undefined,
    );
  } while (writtenAt.length === 0 && performance.now() < faultAt + RECOVER_MS);
  client.close();
  if (writtenAt[0] === undefined) throw new Error('etcd has not recovered');
  await etcd.restart(leader);
  await etcd.leader();
  return writtenAt[0] - faultAt;
}

function isVictim(node: Funknode, leader: string): boolean {
  if (flags.victim === 'leader') return node.id === leader;
  if (flags.victim === 'non-voter') return node.id === `n${flags.nodes + 1}`;
  return node.id !== leader;
}

function report(recoveries: readonly Recovery[], never: number): void {
  const times = (of: keyof Recovery): number[] => recoveries.map((one) => Number(one[of])).filter(Number.isFinite);
  const fault = flags.signal;
  if (flags.victim === 'leader') printSpread(`${fault} -> all survivors know a new leader`, times('newLeaderMs'), 'ms');
  printSpread(`${fault} -> survivors Operational, map without the failed node`, times('operationalMs'), 'ms');
  const afterElection = recoveries.map((one) => one.operationalMs - one.newLeaderMs).filter(Number.isFinite);
  if (flags.victim === 'leader') printSpread('of which after the election', afterElection, 'ms');
  const back = fault === 'SIGSTOP' ? 'SIGCONT' : 'started again';
  printSpread(`${back} -> all Operational, map includes it again`, times('returnMs'), 'ms');
  const leases = recoveries.reduce((sum, one) => sum + one.leasesLost, 0);
  const { length: wavered } = recoveries.filter((one) => one.wavered);
  print(
    `never recovered: ${never} of ${flags.trials}; leases that survivors lost: ${leases}; changed state again: ${wavered}`,
  );
  print(`# load average at the end ${load()}`);
  if (never > 0) process.exitCode = 1;
}

if (flags.peers === 'yes') useDebianEtcd();
await inOwnNetwork(async () => {
  if (flags.peers === 'yes' && !isOwnNetwork)
    throw new Error('etcd runs only in a private network, which requires root');
  await (flags.pauses === '' ? measureFailover() : measurePauses());
});
