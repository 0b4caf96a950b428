/**
 * Checks for leftovers from faults (testing.md 4). Once the cluster has healed and is idle, no process may have an open
 * request, an open stream, a non-empty queue or a lagging follower, and no log may be longer than its snapshot policy
 * allows.
 */
import { DEFAULT_SNAPSHOT_POLICY } from '../../../src/core/cluster/replica/snapshot-schedule.ts';
import type { NodeStats } from '../../../src/model/node/node-stats.ts';
import type { SimulatedProcess } from '../world/process.ts';
import type { Machine, Simulation } from '../world/simulation.ts';

/**
 * The number of extra log entries allowed. More entries can arrive while a snapshot is taken, and entries are retained
 * for a lagging follower.
 */
const LOG_SLACK = 40;

/** Describes the first leftover, or returns undefined if there is none. */
export function findLeftover(simulation: Simulation): string | undefined {
  for (const machine of simulation.running()) {
    const { process } = machine;
    if (process === undefined) continue;
    const found = findLeftoverIn(simulation, machine, process);
    if (found !== undefined) return `${machine.nodeId} has ${found}`;
  }
  return undefined;
}

function findLeftoverIn(simulation: Simulation, machine: Machine, process: SimulatedProcess): string | undefined {
  const stats = process.cluster.stats();
  const { exchanges, held } = simulation.streams.openOf(process);
  const counts: readonly (readonly [string, number])[] = [
    ['unanswered requests', process.openRequests],
    ['open gossip streams', exchanges],
    ['gossip streams other than those to its two neighbors', Math.max(0, held - 2)],
    ['pending key-value requests', stats.kv.waiting],
    // A lone node has no peers to gossip with.
    ['member updates to gossip', simulation.running().length > 1 ? stats.swim.broadcastsQueued : 0],
    ['intents to gossip', stats.serf.intentsQueued],
    ['events to gossip', stats.serf.eventsQueued],
    ['queries to gossip', stats.serf.queriesQueued],
    ['unapplied entries', lagOf(stats)],
    ['entries that snapshots should have compacted', excessLogEntries(process, machine)],
  ];
  const [what, count] = counts.find(([, left]) => left > 0) ?? [];
  return what === undefined ? undefined : `${count} ${what}`;
}

function lagOf({ raft }: Pick<NodeStats, 'raft'>): number {
  if (raft === undefined) return 0;
  return raft.lastIndex - raft.appliedIndex + Object.values(raft.lag).reduce((sum, lag) => sum + lag, 0);
}

function excessLogEntries({ config }: SimulatedProcess, { directory }: Machine): number {
  const { entries, trailing, partBytes } = config.snapshots ?? DEFAULT_SNAPSHOT_POLICY;
  const { durable } = directory;
  // The receiver of a snapshot in parts gets time to catch up. A snapshot that is taken meanwhile retains all entries
  // that the receiver needs, and they stay until the next snapshot (raft.md 10.1).
  const first = partBytes === undefined ? 0 : (durable.snapshot?.meta.lastLog.index ?? 0) - trailing;
  const count = durable.entries.filter(({ index }) => index >= first).length;
  return Math.max(0, count - Math.ceil(1.1 * entries) - trailing - LOG_SLACK);
}
