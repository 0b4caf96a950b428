/**
 * Measures three real voters with many lightweight shard owners (lib/light-owner.ts): the voters' CPU usage while the
 * cluster is idle, the time to replace a dead owner, and the leases lost when the leader is killed. `--lease` sets a
 * fixed lease in milliseconds, and half of it as `--ack-timeout`. By default, the cluster chooses its timing.
 *
 * Usage: `node dist/bench/owners.js --owners 1000 --seconds 20`. Set `BESIDE=/path/to/cmd/funknode/main.js` to repeat
 * the run with the voters of another build.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { connectManagement } from '../src/client.ts';
import { type Endpoint, parseEndpoint } from '../src/model/endpoint.ts';
import { type ClusterId, type DataId, memberId, type NodeId } from '../src/model/ids.ts';
import { TAG_DATA_ID } from '../src/model/gossip/tags.ts';
import { forEachBuild } from './lib/builds.ts';
import { formatLastStates, whenSettled } from './lib/cluster.ts';
import { Funknode } from './lib/funknode.ts';
import { LightGossip } from './lib/light-gossip.ts';
import { LightOwner, type OwnersCluster, SharedLog } from './lib/light-owner.ts';
import { parseOptions } from './lib/options.ts';
import { inOwnNetwork, loopbackTraffic } from './lib/own-network.ts';
import { print, printHead, printSpread, record } from './lib/report.ts';

const FORM_MS = 70_000;
const FAILOVER_MS = 15_000;
/** The owners start in groups of this size. */
const STARTS_PER_STEP = 20;

const flags = parseOptions({
  owners: { fallback: 1_000, least: 10, most: 3_000 },
  'starts-per-second': { fallback: 50, least: 15, most: 1_000 },
  seconds: { fallback: 20, least: 2, most: 3_600 },
  after: { fallback: 5, least: 0, most: 3_600 },
  kills: { fallback: 3, least: 0, most: 9 },
  lease: { fallback: 0, least: 0, most: 60_000 },
});

async function run(main: string | undefined): Promise<void> {
  const name = `owners-${process.pid}-${main === undefined ? 'own' : 'beside'}`;
  const args = [
    '--zeroconf',
    ...(flags.lease === 0 ? [] : ['--lease', `${flags.lease}ms`, '--ack-timeout', `${flags.lease >> 1}ms`]),
  ];
  const voters = ['v1', 'v2', 'v3'].map((id) => new Funknode({ id, cluster: name, args, main }));
  if ((await whenSettled(voters, { owners: voters, voters: 3, ms: FORM_MS })) === undefined)
    throw new Error(`the voters did not settle\n${formatLastStates(voters)}`);
  const cluster = await describeCluster(name, voters);
  const owners = Array.from({ length: flags.owners }, (_, number) => new LightOwner(cluster, number));
  try {
    if (!(await form(cluster, voters, owners))) return;
    await sleep(flags.after * 1_000);
    await measureIdle(voters, owners);
    await measureFailures(cluster, voters, owners);
  } finally {
    await Promise.all(owners.map((owner) => owner.kill()));
  }
}

async function describeCluster(name: string, voters: readonly Funknode[]): Promise<OwnersCluster> {
  using client = await connectManagement((voters[0] as Funknode).endpoint('ep.clusterfunk.management'));
  const { status } = await client.status();
  const { members } = await client.members();
  const endpoints = voters.map((voter) => {
    const dataId = members.find((member) => member.name === voter.id)?.tags[TAG_DATA_ID] as DataId;
    return [memberId(voter.id as NodeId, dataId), endpointOf(voter, 'ep.raft')] as const;
  });
  return { name, id: status.clusterId as ClusterId, voters: new Map(endpoints), log: new SharedLog() };
}

async function form(
  { log }: OwnersCluster,
  voters: readonly Funknode[],
  owners: readonly LightOwner[],
): Promise<boolean> {
  for (const owner of owners) await owner.listen();
  const startedAt = performance.now();
  for (let first = 0; first < owners.length; first += STARTS_PER_STEP) {
    const group = owners.slice(first, first + STARTS_PER_STEP);
    const members = group.map((owner) => owner.gossip);
    await Promise.all([
      sleep((1_000 * STARTS_PER_STEP) / flags['starts-per-second']),
      ...voters.map((voter) => LightGossip.introduce(members, endpointOf(voter, 'ep.serf'))),
    ]);
    for (const owner of group) owner.start();
    if (performance.now() - startedAt > FORM_MS) break;
  }
  const count = (): number => log.maps.active?.owners.length ?? 0;
  const isFormed = (): boolean =>
    count() === owners.length + 3 && log.maps.pending === undefined && owners.every((owner) => owner.holdsLease);
  const hasFormed = await until(isFormed, startedAt + FORM_MS - performance.now());
  if (hasFormed) record('start', performance.now() - startedAt);
  const seconds = ((performance.now() - startedAt) / 1_000).toFixed(1);
  print(`${count()} of ${owners.length + 3} nodes own shards after ${seconds} s and ${log.proposals.size} proposals`);
  print(`the lease is ${(log.state.timing?.timing ?? log.state.creation?.timing)?.leaseMs} ms`);
  return hasFormed;
}

async function measureIdle(voters: readonly Funknode[], owners: readonly LightOwner[]): Promise<void> {
  const before = { cpuMs: voters.map((voter) => voter.use().cpuMs), losses: leaseLosses(owners), ...loopbackTraffic() };
  const startedAt = performance.now();
  await sleep(flags.seconds * 1_000);
  const elapsedMs = performance.now() - startedAt;
  for (const [index, voter] of voters.entries()) {
    const { cpuMs, rssMiB } = voter.use();
    const percent = ((cpuMs - (before.cpuMs[index] as number)) / elapsedMs) * 100;
    const role = voter.standing.leader === voter.id ? 'leader' : 'voter';
    record(`${role}, CPU`, percent);
    record('RSS', rssMiB);
    print(`${role}: CPU ${percent.toFixed(1)} % of one core, RSS ${rssMiB.toFixed(0)} MiB`);
  }
  const packets = ((loopbackTraffic().packets - before.packets) / elapsedMs / owners.length) * 1_000;
  record('lost leases', leaseLosses(owners) - before.losses);
  print(`${packets.toFixed(1)} packets/s per owner, ${leaseLosses(owners) - before.losses} leases lost while idle`);
}

async function measureFailures(
  { log }: OwnersCluster,
  voters: readonly Funknode[],
  owners: readonly LightOwner[],
): Promise<void> {
  const timeReplacement = async (node: string, kill: () => Promise<void>): Promise<number> => {
    const killedAt = performance.now();
    await kill();
    const isReplaced = (): boolean => log.maps.active?.owners.some((owner) => owner.node === node) === false;
    return (await until(isReplaced, FAILOVER_MS)) ? performance.now() - killedAt : Number.POSITIVE_INFINITY;
  };
  const survivors = owners.slice(flags.kills);
  const lossesBefore = leaseLosses(survivors);
  const times: number[] = [];
  for (const owner of owners.slice(0, flags.kills)) times.push(await timeReplacement(owner.node, () => owner.kill()));
  printSpread("an owner is killed, until its shards' new owners are committed", times, 'ms');
  const leader = voters.find((voter) => voter.standing.leader === voter.id) as Funknode;
  printSpread('the same for the leader', [await timeReplacement(leader.id, () => leader.kill())], 'ms');
  await sleep(4_000);
  record('leases lost in failovers', leaseLosses(survivors) - lossesBefore);
  print(`${leaseLosses(survivors) - lossesBefore} leases lost by the surviving owners`);
}

function leaseLosses(owners: readonly LightOwner[]): number {
  return owners.reduce((sum, owner) => sum + owner.sharding.stats.leaseLosses, 0);
}

function endpointOf(node: Funknode, name: string): Endpoint {
  return parseEndpoint(node.endpoint(name)) as Endpoint;
}

async function until(holds: () => boolean, ms: number): Promise<boolean> {
  const deadline = performance.now() + ms;
  while (!holds() && performance.now() < deadline) await sleep(10);
  return holds();
}

await inOwnNetwork(async () => {
  printHead(`3 voters and ${flags.owners} lightweight owners, idle for ${flags.seconds} s`);
  await forEachBuild(run);
});
