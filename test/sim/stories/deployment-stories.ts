/**
 * Deploys clusters while clients write and read. Afterwards, no acknowledged write may be missing, and the cluster must
 * tolerate as many failures as its size allows, without help from an operator.
 */
import { fromUtf8, utf8 } from '../../../src/base/bytes.ts';
import { callStore, getOperation, putOperation, resultOf, store } from '../../core/cluster/kv/kv-calls.ts';
import { missing, missingVoters } from '../checkers/health.ts';
import { NeighborCluster } from '../faults/neighbor-cluster.ts';
import type { SimulationOptions } from '../runs/options.ts';
import { DEPLOYMENT_KINDS, type DeploymentKind, Orchestrator } from '../faults/orchestrator.ts';
import { form, leaderOf, type Scenario } from './scenarios.ts';
import type { Simulation } from '../world/simulation.ts';
import { mustBecome } from '../runs/swarm.ts';
import { Violation } from '../checkers/violation.ts';

const REQUEST_INTERVAL_MS = 200;
const SETTLE_MS = 75_000;
/**
 * If the old member is already suspect, its replacement does not learn that another cluster's node responds to their
 * name. It then waits for the suspicion to expire, and for its next regular push/pull (known-issues.md).
 */
const SUSPECT_NAMESAKE_MS = 60_000;

/** Writes new keys through random nodes, and reads from every node. Returns the growing list of acknowledged keys. */
function runClients(simulation: Simulation): readonly string[] {
  const acknowledged: string[] = [];
  const staleRead = store(getOperation('k'), 'stale');
  const send = (count: number): void => {
    const key = `k${count}`;
    simulation.chance
      .pick(simulation.machines.filter(({ process, isNeighbor }) => process && !isNeighbor))
      ?.process?.callStore(store(putOperation(key, key)), ({ kind }) => {
        if (kind === 'done') acknowledged.push(key);
      });
    // checkers/returned-revisions.ts checks the responses.
    for (const process of simulation.processes()) process.callStore(staleRead, () => undefined);
    simulation.at(simulation.now + REQUEST_INTERVAL_MS, () => send(count + 1));
  };
  send(0);
  simulation.run(2_000);
  return acknowledged;
}

function checkWrites(simulation: Simulation, acknowledged: readonly string[]): void {
  const range = { key: utf8('k'), rangeEnd: utf8('l'), limit: 0, keysOnly: true, countOnly: false };
  const { kvs } = resultOf(callStore(simulation, leaderOf(simulation), store({ kind: 'range', ...range })), 'range');
  const stored = new Set(kvs.map(({ key }) => fromUtf8(key)));
  const lost = acknowledged.filter((key) => !stored.has(key));
  if (acknowledged.length === 0 || lost.length > 0)
    throw new Violation(`${lost.length} of ${acknowledged.length} acknowledged writes are missing`);
}

function deployments(
  name: string,
  options: Partial<SimulationOptions>,
  kindsFor: (simulation: Simulation) => readonly DeploymentKind[],
  namesakeTimeoutMs?: number,
): Scenario {
  const play = (simulation: Simulation): number => {
    form(simulation);
    const acknowledged = runClients(simulation);
    const neighbor = options.hasJoinName ? new NeighborCluster(simulation) : undefined;
    const orchestrator = new Orchestrator(simulation, neighbor, namesakeTimeoutMs);
    for (const kind of kindsFor(simulation)) {
      orchestrator.deploy(kind);
      mustBecome(simulation, `the voters after ${kind}`, () => missingVoters(simulation), SETTLE_MS);
      // Let the last membership change commit.
      simulation.run(1_000);
    }
    neighbor?.check();
    const running = simulation.chance.shuffled(simulation.running());
    for (const machine of running.slice(0, (running.length - 1) >> 1)) simulation.crash(machine, 'killed');
    mustBecome(simulation, 'serving with a bare majority', () => missing(simulation, 'gossip may lag'), 30_000);
    checkWrites(simulation, [...acknowledged]);
    return simulation.now;
  };
  return { name, options, play };
}

export function sharedAddresses(namesakeTimeoutMs?: number): Scenario {
  return deployments(
    'addresses shared with another cluster of the same name',
    { voters: 3, votersMin: 3, votersWanted: 3, hasJoinName: true },
    ({ chance }) => ['rescheduling', ...chance.shuffled(DEPLOYMENT_KINDS).slice(0, 2)],
    namesakeTimeoutMs,
  );
}

/** Options that make a deployment as hard as possible: a long lease outlives the replacement of its holder. */
const OPTIONS: Partial<Record<DeploymentKind, Partial<SimulationOptions>>> = {
  autoscaling: { votersWanted: 5 },
  'host replacement': { leaseMs: 12_000 },
};

export const DEPLOYMENT_STORIES: readonly Scenario[] = [
  ...DEPLOYMENT_KINDS.map((kind) =>
    deployments(`${kind} of 3 declared voters`, { voters: 3, votersWanted: 3, votersMin: 3, ...OPTIONS[kind] }, () => [
      kind,
    ]),
  ),
  ...[
    { voters: 3, votersMin: 0 },
    { voters: 3, votersMin: 3 },
    { voters: 5, votersMin: 5 },
  ].map(({ voters, votersMin }) =>
    deployments(
      `mixed deployments of ${voters} voters, with ${votersMin} declared`,
      { voters, votersMin, votersWanted: 5 },
      ({ chance }) => chance.shuffled(DEPLOYMENT_KINDS).slice(0, 2),
    ),
  ),
  sharedAddresses(SUSPECT_NAMESAKE_MS),
];
