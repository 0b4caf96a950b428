/** Clusters of funknode or etcd with default options and one node per host, behind a common interface. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { rootTls, secureData } from '../../test/io/tls/secured-data.ts';
import { TestAuthority } from '../../test/io/tls/test-authority.ts';
import { formatLastStates, whenSettled } from './cluster.ts';
import { dataDirectoryFor, Funknode } from './funknode.ts';
import { UnaryClient } from './grpc-client.ts';
import { Program, scratch } from './program.ts';
import { ProtobufReader, ProtobufWriter } from './protobuf.ts';
import type { Host } from './shaped-network.ts';

const SETTLE_MS = 60_000;
const POLL_MS = 50;

export type Role = 'voter' | 'non-voter';

export interface Joiner {
  readonly program: Program;
  /** Resolves with true if the node's own store has everything that was written before it started. */
  hasData(): Promise<boolean>;
  /** Returns true if the node has nothing left to do to join, once it has the data. */
  isReady(): boolean;
}

export interface WanCluster {
  /** Starts the voters, and resolves once they have a leader. */
  start(hosts: readonly Host[]): Promise<void>;
  /** `lastKey` is the key that was written last. */
  join(host: Host, role: Role, lastKey: string): Promise<Joiner>;
  connect(host: Host): UnaryClient;
}

/** Resolves with the time at which `holds` was true, or with NaN after the timeout. An error counts as false. */
export async function when(holds: () => Promise<boolean>, timeoutMs: number): Promise<number> {
  for (const end = performance.now() + timeoutMs; performance.now() < end; await sleep(POLL_MS))
    if (await holds().catch(() => false)) return performance.now();
  return Number.NaN;
}

export async function put(client: UnaryClient, key: string, value: Uint8Array): Promise<void> {
  await client.call('/etcdserverpb.KV/Put', new ProtobufWriter().bytes(1, Buffer.from(key)).bytes(2, value).finish());
}

async function callOnce(
  cluster: WanCluster,
  host: Host,
  path: string,
  request: Uint8Array,
): Promise<Map<number, unknown>> {
  const client = cluster.connect(host);
  try {
    return new Map([...new ProtobufReader(await client.call(path, request))].map(({ field, value }) => [field, value]));
  } finally {
    client.close();
  }
}

export async function raftTerm(cluster: WanCluster, host: Host): Promise<number> {
  return Number((await callOnce(cluster, host, '/etcdserverpb.Maintenance/Status', Buffer.alloc(0))).get(6));
}

export class FunknodeCluster implements WanCluster {
  readonly nodes: Funknode[] = [];
  readonly #authority: TestAuthority | undefined;
  readonly #main: string | undefined;
  #seeds = '';

  /** `main` selects another build. */
  constructor(isSecured: boolean, main: string | undefined) {
    this.#authority = isSecured ? new TestAuthority() : undefined;
    this.#main = main;
  }

  async start(hosts: readonly Host[]): Promise<void> {
    this.#seeds = hosts.map(({ address }) => `${address}:7946`).join();
    for (const host of hosts) this.add(host, 'voter', ['--bootstrap-expect', String(hosts.length)]);
    await this.settle(hosts.length);
  }

  async settle(voters: number): Promise<void> {
    const leader = await whenSettled(this.nodes, { owners: this.nodes, voters, ms: SETTLE_MS });
    if (leader === undefined) throw new Error(`funknode has not settled\n${formatLastStates(this.nodes)}`);
  }

  add({ address, launcher }: Host, role: Role, more: readonly string[] = []): Funknode {
    const id = `n${address.split('.').at(-1)}`;
    if (this.#authority) secureData(dataDirectoryFor('wan', id), id, this.#authority, role);
    const args = ['--interface', address, '--client-endpoint', `${address}:2379`, '--role', role];
    args.push('--join', this.#seeds, ...more);
    const credentials = this.#authority?.user('root').material;
    const node = new Funknode({ id, cluster: 'wan', args, credentials, main: this.#main, launcher });
    this.nodes.push(node);
    return node;
  }

  async join(host: Host, role: Role): Promise<Joiner> {
    // A node without the data forwards reads, so a read would prove nothing.
    const { commitIndex } = await (this.nodes[0] as Funknode).status();
    const node = this.add(host, role);
    return {
      program: node,
      hasData: async () => node.standing.mapVersion > 0 && (await node.status()).appliedIndex >= commitIndex,
      isReady: () => node.standing.state === 'Operational',
    };
  }

  connect({ address }: Host): UnaryClient {
    return new UnaryClient(`${address}:2379`, this.#authority && rootTls(this.#authority));
  }
}

/** If it is secured, the members use TLS among themselves. */
export class EtcdCluster implements WanCluster {
  readonly #isSecured: boolean;
  readonly #hosts: Host[] = [];

  constructor(isSecured: boolean) {
    this.#isSecured = isSecured;
  }

  async start(hosts: readonly Host[]): Promise<void> {
    this.#hosts.push(...hosts);
    for (const host of hosts) this.#run(host, 'new');
    await this.#control('endpoint', 'health', '--cluster');
  }

  async join(host: Host, role: Role, lastKey: string): Promise<Joiner> {
    await this.#control(
      'member',
      'add',
      host.address,
      `--peer-urls=${this.#url(host)}`,
      `--learner=${role !== 'voter'}`,
    );
    // The new member exits if it asks a member that has not applied the change yet.
    await sleep(1_000);
    this.#hosts.push(host);
    const serializableRead = new ProtobufWriter().bytes(1, Buffer.from(lastKey)).varint(7, 1).finish();
    return {
      program: this.#run(host, 'existing'),
      hasData: async () => (await callOnce(this, host, '/etcdserverpb.KV/Range', serializableRead)).has(2),
      isReady: () => true,
    };
  }

  connect({ address }: Host): UnaryClient {
    return new UnaryClient(`${address}:2379`);
  }

  /** Retries an `etcdctl` command, because etcd rejects new members until all others have been connected for 5 s. */
  async #control(...words: string[]): Promise<void> {
    const attempt = async (): Promise<boolean> => {
      await sleep(500);
      await promisify(execFile)('etcdctl', [`--endpoints=${this.#hosts[0]?.address}:2379`, ...words]);
      return true;
    };
    if (Number.isNaN(await when(attempt, SETTLE_MS))) throw new Error(`etcdctl ${words.join(' ')} failed`);
  }

  #url({ address }: Host): string {
    return `${this.#isSecured ? 'https' : 'http'}://${address}:2380`;
  }

  #run(host: Host, state: 'new' | 'existing'): Program {
    const peer = this.#url(host);
    const client = `http://${host.address}:2379`;
    const words = [...host.launcher, 'etcd', '--name', host.address, '--data-dir', join(scratch, host.address)];
    words.push('--listen-client-urls', client, '--advertise-client-urls', client, `--peer-auto-tls=${this.#isSecured}`);
    words.push('--listen-peer-urls', peer, '--initial-advertise-peer-urls', peer, '--initial-cluster-state', state);
    words.push('--initial-cluster', this.#hosts.map((one) => `${one.address}=${this.#url(one)}`).join());
    return new Program(words, () => undefined);
  }
}
