/** The servers that the programs call: nodes of one build, with default options, or a real etcd. */
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { connectManagement, type NodeStatus } from '../../src/client.ts';
import type { Build } from '../../test/compat/build.ts';
import { secureData } from '../../test/io/tls/secured-data.ts';
import { until } from '../../test/support/until.ts';
import { formatLastStates } from '../lib/cluster.ts';
import { Etcd } from '../lib/etcd.ts';
import { dataDirectoryFor, Funknode, whenAll } from '../lib/funknode.ts';
import type { Stage } from './cases.ts';
import { CA, ROOT_USER } from './certificates.ts';
import type { Port, Target } from './program.ts';
import { Worker } from './worker.ts';

const CHANGE_MS = 90_000;
const ENDPOINTS = {
  management: 'ep.clusterfunk.management',
  etcd: 'ep.client',
  http: 'ep.web',
  grpc: 'ep.rpc',
  gossip: 'ep.serf',
} as const;
/** With default ports, a new node could take over the address of a node that has left another build's cluster. */
const LISTENERS = ['serf', 'raft', 'liveness', 'management', 'http', 'client'];
const ANY_PORT = '127.0.0.1:0';
/** A node reports `Joining` after `ownShards` has detached from it. */
const SETTLED_STATES = ['Operational', 'Joining'];

export interface Server {
  readonly pid: number;
  /** The process of an application. */
  readonly worker?: Worker;
  address(port: Port): string;
}

export interface Cluster {
  /** Starts nodes or gracefully stops the leader until there are `size` nodes. Returns them with the leader first. */
  resize(size: number): Promise<readonly Server[]>;
  /** Kills all processes. The next `resize` creates a new cluster. */
  reset(): Promise<void>;
}

interface Member extends Server {
  readonly id: string;
  address(port: keyof typeof ENDPOINTS): string;
  stop(): Promise<void>;
}

export function accessFor({ security }: Stage): Target['access'] {
  return security === 'secured' ? { credentials: ROOT_USER } : {};
}

/** It always has three members, and all builds share it. */
export class EtcdCluster implements Cluster {
  readonly #stage: Stage;
  #etcd: Etcd | undefined;

  constructor(stage: Stage) {
    this.#stage = stage;
  }

  async resize(): Promise<readonly Server[]> {
    this.#etcd ??= new Etcd({ authority: this.#stage.security === 'secured' ? CA : undefined });
    const etcd = this.#etcd;
    const leader = await etcd.leader();
    const servers = etcd.programs.map(({ pid }, at) => ({ pid, address: () => etcd.address(at) }));
    return [...servers.slice(leader), ...servers.slice(0, leader)];
  }

  async reset(): Promise<void> {
    for (const program of this.#etcd?.programs ?? []) await program.kill();
    this.#etcd = undefined;
  }
}

export class NodeCluster implements Cluster {
  readonly #build: Build;
  readonly #stage: Stage;
  readonly #members: Member[] = [];
  readonly #processes: (Funknode | Worker)[] = [];
  #name: string = randomUUID();

  constructor(build: Build, stage: Stage) {
    this.#build = build;
    this.#stage = stage;
  }

  async resize(size: number): Promise<readonly Server[]> {
    while (this.#members.length < size) this.#members.push(await this.#start());
    while (this.#members.length > size) await this.#members.shift()?.stop();
    let leader = '';
    const isSettled = async (): Promise<boolean | string> => {
      const statuses = await Promise.all(this.#members.map((member) => this.#status(member)));
      leader = statuses[0]?.leaderId ?? '';
      const hasLeader = this.#members.some(({ id }) => id === leader);
      const agree = statuses.every(
        ({ state, leaderId, voterCount }) =>
          SETTLED_STATES.includes(state) && leaderId === leader && (size < 3 || voterCount >= 3),
      );
      return (hasLeader && agree) || statuses.map(({ state }) => state).join();
    };
    await until('the cluster settles', () => isSettled().catch(String), CHANGE_MS);
    this.#members.sort((a, b) => Number(b.id === leader) - Number(a.id === leader));
    return [...this.#members];
  }

  async reset(): Promise<void> {
    const processes = this.#processes.splice(0);
    for (const each of processes) each.signal('SIGKILL');
    await Promise.all(processes.map(({ ended }) => ended));
    this.#members.length = 0;
    this.#name = randomUUID();
  }

  async #status(member: Member): Promise<NodeStatus> {
    using client = await connectManagement(member.address('management'), accessFor(this.#stage));
    return (await client.status()).status;
  }

  #start(): Promise<Member> {
    const id = `n${this.#processes.length + 1}`;
    if (this.#stage.security === 'secured') secureData(dataDirectoryFor(this.#name, id), id, CA);
    const seed = this.#members[0]?.address('gossip');
    return this.#stage.servers === 'apps' ? this.#startApplication(id, seed) : this.#startNode(id, seed);
  }

  async #startNode(id: string, seed: string | undefined): Promise<Member> {
    const args = LISTENERS.map((name) => `--${name}-endpoint=${ANY_PORT}`);
    args.push(seed === undefined ? '--bootstrap' : `--join=${seed}`);
    const node = new Funknode({ id, cluster: this.#name, args, main: this.#build.funknode });
    this.#processes.push(node);
    const readyAt = await whenAll([node], ({ standing }) => standing.state === 'Operational', CHANGE_MS);
    assert.ok(readyAt, `a node did not start: ${formatLastStates([node])}`);
    return {
      id,
      pid: node.pid,
      address: (port) => node.endpoint(ENDPOINTS[port]),
      async stop() {
        node.signal('SIGTERM');
        await until('a node stops', () => node.hasEnded, CHANGE_MS);
      },
    };
  }

  async #startApplication(id: string, seed: string | undefined): Promise<Member> {
    const worker = new Worker(this.#build);
    this.#processes.push(worker);
    const addresses = await worker.call('startApplication', {
      nodeId: id,
      clusterName: this.#name,
      dataDir: dataDirectoryFor(this.#name, id),
      interface: '127.0.0.1',
      ...Object.fromEntries(LISTENERS.map((name) => [`${name}Endpoint`, ANY_PORT])),
      ...(seed === undefined ? { bootstrap: true } : { join: [seed] }),
    });
    return {
      id,
      pid: worker.pid,
      worker,
      address: (port) => addresses[ENDPOINTS[port]] ?? '',
      stop: () => worker.call('stopApplication'),
    };
  }
}
