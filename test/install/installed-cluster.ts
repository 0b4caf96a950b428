/** Runs a cluster from the programs that a project has installed. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { IS_SOAK } from '../budget.ts';
import {
  E2E_TIMEOUT_MS,
  freshClusterName,
  type LogLine,
  type NodeProcess,
  Scratch,
} from '../e2e/support/node-process.ts';
import { until } from '../support/until.ts';
import { assertNoLatePackages, latePackageProbe } from './late-packages.ts';

const FREE_PORTS: readonly string[] = ['serf', 'raft', 'management', 'liveness', 'http', 'client'].map(
  (name) => `--${name}-endpoint=127.0.0.1:0`,
);
/**
 * With the default timing, a busy machine can cause an unrelated election, so only the soak uses it. The check for late
 * packages does not depend on the timing.
 */
const TIMING: readonly string[] = IS_SOAK ? [] : ['--raft-profile', 'steady'];

interface Status {
  readonly state: string;
  readonly leaderId: string;
  readonly term: number;
  readonly voterCount: number;
}

export class InstalledPrograms {
  readonly #bin: string;
  readonly #scratch: Scratch;
  readonly #cluster: string = freshClusterName();
  readonly #env: Readonly<Record<string, string>>;

  constructor(project: string, scratch: Scratch, nodeOptions = '') {
    this.#bin = join(project, 'node_modules', '.bin');
    this.#scratch = scratch;
    this.#env = {
      PATH: `${dirname(process.execPath)}:${process.env['PATH']}`,
      XDG_CONFIG_HOME: join(scratch.directory, 'config'),
      NODE_OPTIONS: nodeOptions,
    };
  }

  funknode(id: string, args: readonly string[]): NodeProcess {
    // The wrapper replaces the first two words of the command, which are Node.js and this checkout's program.
    const wrap = ['sh', '-c', 'shift 2; exec "$0" "$@"', join(this.#bin, 'funknode')];
    const options = { id, cluster: this.#cluster, wrap, env: this.#env };
    return this.#scratch.start({ ...options, args: ['--zeroconf', ...FREE_PORTS, ...TIMING, ...args] });
  }

  async funkctl(node: NodeProcess, ...words: readonly string[]): Promise<string> {
    const args = ['--endpoint', await node.endpoint('ep.clusterfunk.management'), '--timeout', '1m', ...words];
    const env = { ...this.#env, NODE_OPTIONS: '' };
    return (await promisify(execFile)(join(this.#bin, 'funkctl'), args, { env })).stdout.trim();
  }

  async status(node: NodeProcess): Promise<Status> {
    return JSON.parse(await this.funkctl(node, 'status', '--json')) as Status;
  }
}

function hasThreeVoters({ event, fields }: LogLine): boolean {
  return event === 'configurationChanged' && (fields['voters'] as readonly string[]).length === 3;
}

async function startNodes(programs: InstalledPrograms, isSecured: boolean): Promise<NodeProcess[]> {
  if (!isSecured) return ['n1', 'n2', 'n3'].map((id) => programs.funknode(id, []));
  const first = programs.funknode('n1', ['--secure']);
  await first.waitFor('secured', ({ event, fields }) => event === 'secured' && 'credential' in fields);
  const token = await programs.funkctl(first, 'token', 'create');
  return [first, ...['n2', 'n3'].map((id) => programs.funknode(id, ['--token', token]))];
}

/** Asserts that three `funknode --zeroconf` form a cluster, respond to `funkctl`, and survive a killed leader. */
export async function assertClusterWorks(
  project: string,
  { isSecured }: { readonly isSecured: boolean },
): Promise<void> {
  await using scratch = new Scratch();
  const programs = new InstalledPrograms(project, scratch, latePackageProbe(project));
  const nodes = await startNodes(programs, isSecured);
  // Only the logs are read here, so that the first management call reaches the leader of a complete cluster.
  await Promise.all(nodes.map((node) => node.operationalUnder({ owners: 3 })));
  await Promise.all(nodes.map((node) => node.waitFor('three voters', hasThreeVoters)));
  const elected = nodes[0]?.lines.findLast(({ event }) => event === 'leaderChanged')?.fields ?? {};
  const leader = nodes.find(({ id }) => id === elected['leader']) ?? assert.fail('no leader was logged');
  const followers = nodes.filter((node) => node !== leader);

  const calledAt = new Date().toISOString();
  await programs.funkctl(leader, 'kv', 'put', 'color', 'green');
  for (const node of [...followers, leader]) {
    const { leaderId, term, voterCount } = await programs.status(node);
    const actual = { leaderId, term, voterCount };
    const expected = { leaderId: leader.id, term: elected['term'], voterCount: 3 };
    const message = `${node.id} reports ${JSON.stringify(actual)} after the first call at ${calledAt}:\n${leader.output}`;
    assert.deepEqual(actual, expected, message);
  }

  const failovers = followers.map((node) => node.operationalUnder({ owners: 2, from: node.lines.length }));
  leader.signal('SIGKILL');
  await Promise.all(failovers);
  for (const node of followers) {
    const hasNewLeader = async (): Promise<true | string> => {
      const { state, leaderId } = await programs.status(node);
      return (state === 'Operational' && followers.some(({ id }) => id === leaderId)) || `${state} under ${leaderId}`;
    };
    await until(`${node.id} has a new leader`, hasNewLeader, E2E_TIMEOUT_MS);
    assert.equal(await programs.funkctl(node, 'kv', 'get', 'color'), 'green');
    await programs.funkctl(node, 'kv', 'put', node.id, 'alive');
  }
  for (const node of nodes) assertNoLatePackages(node.output);
}
