/**
 * Waits until a test cluster has finished reacting to a change, so that a test can make its assertions without polling.
 */
import { nodeIdOf } from '../model/ids.ts';
import type { MemberView, NodeView } from '../model/node/node-view.ts';
import type { FunkNode } from '../node/library/funk-node.ts';
import { NotReadyError } from '../node/library/node-ready.ts';
import type { ClusterClock } from './cluster-clock.ts';
import type { Network } from './network.ts';
import type { TestNode } from './test-node.ts';

const POLL_MS_MIN = 60;
const POLL_MS_MAX = 500;
const LEASE_POLL_MS = 250;
/**
 * A cluster that has not changed for this long is assumed to be stable. This is longer than any protocol timeout with
 * the default options.
 */
const QUIET_MS = 35_000;
const TIMEOUT_MS = 600_000;
/** The longest lease TTL to wait for. Simulating a longer one would take too much real time. */
const TTL_MS_MAX = 60_000;

export interface SettlingCluster {
  readonly clock: ClusterClock;
  readonly network: Network;
  /** The current instance of each node. */
  readonly nodes: readonly TestNode[];
  /** Earlier instances that were replaced by a restart. */
  readonly replaced: readonly TestNode[];
  readonly stopped: AbortSignal;
}

/** A node and its view, which is expensive to build in a large cluster. */
export interface Reading {
  readonly source: TestNode;
  readonly node: FunkNode;
  readonly view: NodeView;
}

interface Survey {
  /** The active nodes that can reach a majority of the voters. */
  readonly majority: readonly TestNode[];
  /** The reason why the cluster is not working yet. */
  readonly problem: string | undefined;
  /**
   * Whether the cluster is working and no further changes are expected. An application can keep this false
   * indefinitely, for example by excluding a node from owning shards.
   */
  readonly isComplete: boolean;
  /** A value that changes whenever the cluster makes progress. */
  readonly fingerprint: string;
}

/** Waits until the cluster has settled. Resolves early if the cluster is stopped. */
export async function settle(cluster: SettlingCluster): Promise<void> {
  const { clock, stopped } = cluster;
  const startedAt = clock.now;
  let changedAt = clock.now;
  let last = '';
  while (!stopped.aborted) {
    const { majority, problem, isComplete, fingerprint } = survey(cluster);
    if (fingerprint !== last) {
      changedAt = clock.now;
      last = fingerprint;
    }
    const isOver = clock.now - changedAt >= QUIET_MS || clock.now - startedAt >= TIMEOUT_MS;
    if (isOver && problem !== undefined) throw new NotReadyError(`the test cluster did not settle: ${problem}`);
    if (isComplete || isOver) return await expireLeases(cluster, majority);
    await clock.sleep(Math.min(POLL_MS_MAX, Math.max(POLL_MS_MIN, (clock.now - startedAt) / 2)));
  }
}

/**
 * Returns the active nodes on the side of the network that has a majority of the voters, or an empty array if there is
 * no such side.
 */
export function findMajority({ nodes, replaced, network }: SettlingCluster): Reading[] {
  // Include replaced instances, because a node that has just restarted does not know the voters yet.
  const all = [...nodes, ...replaced].filter(({ hasStarted }) => hasStarted).map(read);
  const active = all.filter(({ source, view }) => source.isActive && view.isRemoved !== true);
  const [newest] = all.map(({ view }) => view).sort((a, b) => b.commitIndex - a.commitIndex);
  const voters = newest?.configuration.voters.map(nodeIdOf) ?? [];
  const sideOf = ({ source }: Reading): number => network.sideOf(source.environment.host);
  const sides = [...new Set(active.map(sideOf))].map((side) => active.filter((one) => sideOf(one) === side));
  return sides.find((side) => 2 * side.filter(({ view }) => voters.includes(view.id)).length > voters.length) ?? [];
}

function read(source: TestNode): Reading {
  return { source, node: source.node, view: source.node.view() };
}

function survey(cluster: SettlingCluster): Survey {
  const readings = findMajority(cluster);
  const majority = readings.map(({ source }) => source);
  const views = readings.map(({ view }) => view);
  const others = cluster.nodes.filter((one) => one.isRunning && !majority.includes(one)).map(read);
  const isCreated =
    readings.length > 0 ||
    [...cluster.nodes, ...cluster.replaced].some(({ hasStarted, node }) => hasStarted && node.view().commitIndex > 0);
  let problem = isCreated ? findStraggler(others) : 'no node has bootstrapped the cluster';
  for (const reading of readings) problem ??= findProblem(reading, views);
  const isWhole = majority.length === cluster.nodes.length;
  const isComplete =
    problem === undefined &&
    allSeeEachOther(views) &&
    allKnowCurrentTags(views) &&
    hasPreferredLeader(readings) &&
    allOwnShards(readings) &&
    (!isWhole || hasAllVoters(readings));
  const fingerprint = views
    .map((view) => [view.state, view.term, view.shardMap?.version, view.configuration.voters, listAlive(view)].join())
    .join();
  return { majority, problem, isComplete, fingerprint };
}

function findProblem({ node, view }: Reading, views: readonly NodeView[]): string | undefined {
  if (view.state !== 'Operational' && view.state !== 'Draining')
    return `${view.id} is ${view.state}${view.waiting ? `; ${view.waiting.advice}` : ''}`;
  if (view.kind === 'non-member') return undefined;
  const leader = views.find(({ id, leader }) => id === view.leader && id === leader);
  if (leader === undefined) return `${view.id} has no leader`;
  if (view.pendingVersion !== undefined || view.shardMap?.version !== leader.shardMap?.version)
    return `${view.id} does not have the latest shard map`;
  const isOwner = view.shardMap?.owners.some(({ boot }) => boot === view.boot) === true;
  if (isOwner && !view.holdsLease) return `${view.id} has no lease for its shards`;
  const loading = node.handle.stats().sharding.shardsLoading;
  return loading > 0 ? `onAcquire has not completed for ${loading} shards on ${view.id}` : undefined;
}

/** Describes a node that is outside the majority but has not noticed yet, if there is one. */
function findStraggler(others: readonly Reading[]): string | undefined {
  const found = others.find(
    ({ source, view: { kind, holdsLease, state, leader } }) =>
      holdsLease || (source.isActive && kind !== 'non-member' && (state === 'Operational' || leader !== undefined)),
  );
  return found && `${found.view.id} has not noticed that it is cut off`;
}

function listAlive({ members }: NodeView): string[] {
  return members.filter(({ status }) => status !== 'failed' && status !== 'left').map(({ name }) => name);
}

function allSeeEachOther(views: readonly NodeView[]): boolean {
  const expected = views
    .map(({ id }) => id)
    .sort()
    .join();
  return views.every((view) => listAlive(view).sort().join() === expected);
}

/**
 * Returns whether every node has the others' current tags. Nodes use the tags to learn who belongs to the cluster, so a
 * node that stopped before receiving them would not hand over its shards.
 */
function allKnowCurrentTags(views: readonly NodeView[]): boolean {
  const format = ({ tags }: MemberView): string => [...tags].sort().join();
  const own = new Map(
    views.flatMap(({ id, members }) =>
      members.filter(({ name }) => name === id).map((self) => [self.name, format(self)] as const),
    ),
  );
  return views.every(({ members }) =>
    members.every((member) => !own.has(member.name) || own.get(member.name) === format(member)),
  );
}

function hasPreferredLeader(majority: readonly Reading[]): boolean {
  const priority = majority.find(({ view }) => view.leader === view.id)?.node.config.leaderPriority ?? 0;
  return majority.every(
    ({ node, view }) =>
      node.config.leaderPriority <= priority || !view.configuration.voters.map(nodeIdOf).includes(view.id),
  );
}

/** Returns whether all nodes that want shards own some (if there are enough to go around), and no other nodes do. */
function allOwnShards(majority: readonly Reading[]): boolean {
  const map = majority.map(({ view }) => view.shardMap).find((one) => one !== undefined);
  const boots = majority
    .filter(({ node, view }) => node.config.wantsShards && view.state !== 'Draining')
    .map(({ view }) => view.boot);
  if (map === undefined || boots.length === 0) return boots.length === 0;
  return (
    map.owners.every(({ boot }) => boots.includes(boot)) && map.owners.length >= Math.min(boots.length, map.shardCount)
  );
}

/**
 * Returns whether all expected voters have been promoted. Until then, killing the first node would stop the cluster.
 */
function hasAllVoters(nodes: readonly Reading[]): boolean {
  const candidates = nodes.filter(({ view }) => view.kind === 'voter');
  const count = Math.min(candidates.length, ...candidates.map(({ node }) => node.config.voters));
  const expected = count % 2 === 0 ? count - 1 : count;
  const configurations = candidates.map(({ view }) => view.configuration).filter(({ voters }) => voters.length > 0);
  return (
    configurations.length >= expected &&
    configurations.every(({ voters, votersOutgoing }) => voters.length >= expected && votersOutgoing.length === 0)
  );
}

/** Waits until the locks, leaderships and ephemeral keys of nodes outside the majority have expired. */
async function expireLeases(cluster: SettlingCluster, majority: readonly TestNode[]): Promise<void> {
  const { clock, nodes, replaced, stopped } = cluster;
  const contexts = [...nodes, ...replaced]
    .filter((one) => !majority.includes(one))
    .flatMap((one) => [...one.contexts])
    .filter(({ lease, ttlMs }) => lease !== undefined && ttlMs <= TTL_MS_MAX);
  if (contexts.length === 0) return;
  const reader = majority.find(({ node }) => node.config.kind === 'voter');
  // Without a majority, the store cannot expire leases, so just wait until the holders consider them lost.
  if (reader === undefined) return await clock.sleep(Math.max(...contexts.map(({ ttlMs }) => ttlMs)));
  const store = reader.createStore();
  for (const until = clock.now + 2 * TTL_MS_MAX; clock.now < until && !stopped.aborted;) {
    // The read fails only if the test has injected another fault in the meantime. In that case, the call that injected
    // it waits for the leases.
    const leases = await store.leases().catch(() => []);
    if (!leases.some((id) => contexts.some(({ lease }) => lease === id))) break;
    await clock.sleep(LEASE_POLL_MS);
  }
  // Give the waiters time to take over.
  await clock.sleep(LEASE_POLL_MS);
}
