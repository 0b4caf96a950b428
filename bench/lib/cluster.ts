/**
 * Starts a cluster of real processes that discover each other through zeroconf on the loopback interface, and waits for
 * it to reach a given state.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Funknode, whenAll } from './funknode.ts';
import { print } from './report.ts';

export interface RoleCounts {
  readonly voters: number;
  readonly nonVoters?: number;
  readonly nonMembers?: number;
}

const ROLES = [
  ['voters', 'voter'],
  ['nonVoters', 'non-voter'],
  ['nonMembers', 'non-member'],
] as const;
const POLL_INTERVAL_MS = 50;

/** Starts all nodes without waiting for them, in ID order. `main` selects another build. */
export function startCluster(cluster: string, kinds: RoleCounts, main?: string): Funknode[] {
  const roles = ROLES.flatMap(([kind, role]) => new Array<string>(kinds[kind] ?? 0).fill(role));
  return roles.map((role, index) => startNode(cluster, `n${index + 1}`, role, main));
}

export function startNode(cluster: string, id: string, role: string, main?: string): Funknode {
  return new Funknode({ id, cluster, args: ['--zeroconf', '--flap-hold=0ms', '--role', role], main });
}

/**
 * Resolves with the time at which the last of `nodes` became Operational with the same committed shard map, which must
 * have `owners` owners. Resolves with undefined if this does not happen within `ms`.
 */
export function whenOperational(nodes: readonly Funknode[], owners: number, ms: number): Promise<number | undefined> {
  const version = (): number => Math.max(...nodes.map((node) => node.standing.mapVersion));
  return whenAll(
    nodes,
    ({ standing }) =>
      standing.state === 'Operational' && standing.mapOwners === owners && standing.mapVersion === version(),
    ms,
  );
}

/**
 * Polls the nodes until all are Operational and agree on the cluster, the leader, a shard map with the given `owners`,
 * and the number of voters, if one is given.
 */
export async function whenSettled(
  nodes: readonly Funknode[],
  {
    owners,
    voters,
    ms,
  }: { readonly owners: readonly Funknode[]; readonly voters: number | undefined; readonly ms: number },
): Promise<string | undefined> {
  const named = owners.map((node) => node.id).sort();
  const deadline = performance.now() + ms;
  while (performance.now() < deadline) {
    const answers = await Promise.all(nodes.map((node) => node.ask().catch(() => undefined)));
    const [first] = answers;
    const isSame = answers.every(
      (answer) =>
        answer?.status.state === 'Operational' &&
        answer.status.clusterId === first?.status.clusterId &&
        answer.status.leaderId === first.status.leaderId &&
        JSON.stringify(Object.keys(answer.shares).sort()) === JSON.stringify(named),
    );
    const hasVoters = voters === undefined || first?.status.voterCount === voters;
    if (isSame && hasVoters && first?.status.leaderId) return first.status.leaderId;
    await sleep(POLL_INTERVAL_MS);
  }
  return undefined;
}

/** Formats the last known state and the errors of every node for a failure message. */
export function formatLastStates(nodes: readonly Funknode[]): string {
  return nodes
    .map((node) => {
      const { state, leader, mapOwners, mapVersion } = node.standing;
      const told = `${state}, leader ${leader || 'none'}, map ${mapVersion} of ${mapOwners}`;
      return `  ${node.id}: ${node.hasEnded ? 'has ended, ' : ''}${told} ${node.errors.slice(-3).join(' | ')}`;
    })
    .join('\n');
}

/** Prints the logs of all nodes in chronological order. */
export function printLogs(nodes: readonly Funknode[]): void {
  const lines = nodes.flatMap(({ id, lines }) => lines.map((line) => ({ id, ...line })));
  for (const { id, at, event, fields } of lines.sort((a, b) => a.at - b.at))
    print(`${(at / 1_000).toFixed(2)} ${id} ${event}: ${String(fields['msg'])}`);
  print(formatLastStates(nodes));
}
