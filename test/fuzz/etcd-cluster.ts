/** Runs three voters and a non-voter as processes for the etcd port fuzzer. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import { readCredentials } from '../../src/io/tls/credential-file.ts';
import { type ClientMaterial, clusterTls } from '../../src/io/tls/secure-options.ts';
import {
  FUNKCTL,
  freshClusterName,
  type NodeProcess,
  E2E_TIMEOUT_MS,
  type Scratch,
  type StartOptions,
} from '../e2e/support/node-process.ts';
import { runProgram } from '../peers/peer.ts';
import { until } from '../support/until.ts';

/** Uses longer timeouts, so that large results do not trigger elections on a busy machine. */
const STEADY: readonly string[] = ['--raft-profile', 'steady'];

export class EtcdCluster {
  readonly nodes: NodeProcess[] = [];
  readonly #scratch: Scratch;
  readonly #started: Map<NodeProcess, StartOptions> = new Map();
  /** The root user's credential, or undefined in a plain cluster. */
  #credential: ClientMaterial | undefined;

  private constructor(scratch: Scratch) {
    this.#scratch = scratch;
  }

  static async start(scratch: Scratch, kind: 'plain' | 'secured'): Promise<EtcdCluster> {
    const started = new EtcdCluster(scratch);
    const cluster = freshClusterName();
    const home = join(scratch.directory, 'admin');
    const env = { XDG_CONFIG_HOME: home };
    const first = started.#add({
      id: 'n1',
      cluster,
      env,
      args: [...STEADY, kind === 'plain' ? '--bootstrap' : '--secure'],
    });
    await first.waitForState('Operational');
    const args = [...STEADY, '--join', await first.endpoint('ep.serf')];
    if (kind === 'secured') {
      await first.waitFor('secured', ({ event, fields }) => event === 'secured' && 'credential' in fields);
      started.#credential = readCredentials(join(home, 'funkctl')).credentials[0];
      const endpoint = await first.endpoint('ep.clusterfunk.management');
      const command = [`XDG_CONFIG_HOME=${home}`, process.execPath, FUNKCTL, '--endpoint', endpoint, 'token', 'create'];
      writeFileSync(join(home, 'token'), await runProgram('env', command, E2E_TIMEOUT_MS), { mode: 0o600 });
      args.push('--token', join(home, 'token'));
    }
    for (const id of ['n2', 'n3']) started.#add({ id, cluster, args });
    started.#add({ id: 'non-voter', cluster, args: [...args, '--role', 'non-voter'] });
    for (const node of started.nodes) await node.waitForState('Operational');
    const hasVoters = async (): Promise<true | string> => {
      const voters = await started.metric(first, 'funknode_raft_voters');
      return voters === 3 || `${voters} voters`;
    };
    await until('three nodes vote', hasVoters, E2E_TIMEOUT_MS);
    return started;
  }

  /** Connects to a node's etcd port. An `anonymous` connection presents no client certificate. */
  async connect(node: NodeProcess, protocol: 'h2' | 'http/1.1', as: 'root' | 'anonymous'): Promise<Socket> {
    const port = Number((await node.endpoint('ep.client')).split(':')[1]);
    if (this.#credential === undefined) return connect({ host: '127.0.0.1', port, noDelay: true });
    const material = as === 'root' ? this.#credential : { authorities: this.#credential.authorities };
    const tls = { ...clusterTls(material), ...(as === 'anonymous' && { checkServerIdentity: () => undefined }) };
    return connectTls({ host: '127.0.0.1', port, ALPNProtocols: [protocol], ...tls }).setNoDelay();
  }

  /** Returns the sum of all samples of a metric. */
  async metric(node: NodeProcess, name: string): Promise<number> {
    const socket = await this.connect(node, 'http/1.1', 'root');
    socket.write('GET /metrics HTTP/1.0\r\n\r\n');
    const page = Buffer.concat(await socket.toArray()).toString();
    const samples = [...page.matchAll(new RegExp(`^${name}(?:\\{.*\\})? (\\S+)$`, 'gm'))];
    return samples.length === 0 ? Number.NaN : samples.reduce((sum, [, value]) => sum + Number(value), 0);
  }

  /** Returns the leader, a follower and the non-voter. */
  async byRole(): Promise<readonly [NodeProcess, NodeProcess, NodeProcess]> {
    const voters = this.nodes.filter(({ id }) => id !== 'non-voter');
    let leader = -1;
    const find = async (): Promise<true | string> => {
      leader = (await Promise.all(voters.map((node) => this.metric(node, 'funknode_raft_is_leader')))).indexOf(1);
      return leader >= 0 || 'none';
    };
    await until('there is a leader', find, E2E_TIMEOUT_MS);
    return [voters[leader], voters[(leader + 1) % 3], this.nodes[3]] as [NodeProcess, NodeProcess, NodeProcess];
  }

  /** Fails if a node has exited or has logged an internal error. */
  assertHealthy(after: string): void {
    for (const node of this.nodes) {
      assert.ok(node.isRunning, `${node.id} exited after ${after}:\n${node.output.slice(-3_000)}`);
      assert.equal(node.lines.find(({ event }) => event === 'internalError')?.fields, undefined, after);
    }
  }

  /** Kills a node, and waits until it has replayed its log and is operational again. */
  async restart(node: NodeProcess): Promise<void> {
    node.signal('SIGKILL');
    await node.ended;
    const again = this.#scratch.start(this.#started.get(node) as StartOptions);
    this.nodes[this.nodes.indexOf(node)] = again;
    await again.waitForState('Operational');
  }

  #add(options: StartOptions): NodeProcess {
    const node = this.#scratch.start(options);
    this.nodes.push(node);
    this.#started.set(node, options);
    return node;
  }
}
