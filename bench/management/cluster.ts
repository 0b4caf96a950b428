/** A three-node cluster with default timing, which reports how a load has disrupted it. */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { get as getSecured } from 'node:https';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { type ConnectionOptions, createSecureContext } from 'node:tls';
import { fileURLToPath } from 'node:url';
import type { ClusterCredentials } from '../../src/client.ts';
import { rootTls, secureData } from '../../test/io/tls/secured-data.ts';
import { TestAuthority } from '../../test/io/tls/test-authority.ts';
import { formatLastStates, whenSettled } from '../lib/cluster.ts';
import { dataDirectoryFor, Funknode } from '../lib/funknode.ts';
import { print } from '../lib/report.ts';
import { PROBE, reportsOf } from '../lib/stall-cluster.ts';

export const PORTS = { gossip: 7946, peer: 7947, management: 7948, http: 7950, etcd: 2479, serfRpc: 7373 } as const;
export const HOSTS: readonly string[] = ['127.0.0.1', '127.0.0.2', '127.0.0.3'];
const EMBEDDED = fileURLToPath(new URL('./embedded-node.js', import.meta.url));
/** Real clients run on other machines, so the nodes get the CPU before the load client does. That requires root. */
export const PRIORITY: readonly string[] = ['nice', '-n', '-10'];
const SETTLE_MS = 90_000;
/** The time after a load in which a lease that it has endangered would expire. */
const AFTERMATH_MS = 1_000;

export interface ClusterOptions {
  /** The `start.js` of another build. */
  readonly main: string | undefined;
  readonly isSecured: boolean;
  readonly isEmbedded: boolean;
  readonly hasProbe: boolean;
  readonly shards: number;
  /** The number of nodes, at most 3. */
  readonly size?: number;
  /** If true, the nodes have no priority over other processes, and embedded ones route requests and hold a lock. */
  readonly isForFailover?: boolean;
}

interface Counters {
  readonly term: number;
  readonly leaseMs: number;
  readonly lostLeases: number;
}

export class Cluster {
  readonly nodes: Funknode[];
  readonly authority: TestAuthority | undefined;
  readonly credentials: ClusterCredentials | undefined;
  readonly tls: ConnectionOptions | undefined;
  /** The leader's index in `nodes`. */
  leader = 0;
  wasDisrupted = false;
  readonly #options: ClusterOptions;
  readonly #name: string = `clients-${randomUUID().slice(0, 8)}`;

  constructor(options: ClusterOptions) {
    this.#options = options;
    if (options.isSecured) {
      this.authority = new TestAuthority();
      this.credentials = this.authority.user('root').material;
      // One process stands in for thousands of clients, so it offers only one curve and does not verify the server.
      const secureContext = createSecureContext({ ...rootTls(this.authority), ca: [], ecdhCurve: 'X25519' });
      this.tls = { secureContext, rejectUnauthorized: false };
      for (const at of HOSTS.keys()) secureData(dataDirectoryFor(this.#name, `n${at}`), `n${at}`, this.authority);
    }
    this.nodes = HOSTS.slice(0, options.size).map((_, at) => this.#start(at));
  }

  get leaderHost(): string {
    return HOSTS[this.leader] as string;
  }

  get follower(): number {
    return (this.leader + 1) % HOSTS.length;
  }

  node(at: number): Funknode {
    return this.nodes[at] as Funknode;
  }

  restart(at: number): void {
    this.nodes[at] = this.#start(at);
  }

  async settle(): Promise<void> {
    const nodes = this.#running();
    // A node that has stopped gracefully may have given up its vote.
    const voters = nodes.length === this.nodes.length ? nodes.length : undefined;
    const leader = await whenSettled(nodes, { owners: nodes, voters, ms: SETTLE_MS });
    if (leader === undefined) throw new Error(`the cluster has not settled\n${formatLastStates(nodes)}`);
    this.leader = this.nodes.findIndex(({ id }) => id === leader);
  }

  /** Runs `act`, and prints its note with what happened on the nodes that kept running. */
  async report(name: string, act: () => Promise<string>, expectedElections = 0): Promise<void> {
    const before = new Map<Funknode, Counters>();
    for (const node of this.#running()) before.set(node, await this.counters(node));
    const from = performance.now();
    const note = await act();
    await sleep(AFTERMATH_MS);
    await this.settle();
    const seen = { elections: 0, lostLeases: 0, longerMs: 0, stallMs: 0, gapMs: 0 };
    for (const [node, earlier] of before) {
      if (node.hasEnded) continue;
      const later = await this.counters(node);
      seen.elections = Math.max(seen.elections, later.term - earlier.term);
      seen.lostLeases += later.lostLeases - earlier.lostLeases;
      seen.longerMs = Math.max(seen.longerMs, later.leaseMs - earlier.leaseMs);
      seen.stallMs = Math.max(seen.stallMs, ...reportsOf(node, from, 'longestMs'));
      seen.gapMs = Math.max(seen.gapMs, ...reportsOf(node, from, 'longestGapMs'));
    }
    const isCalm = seen.elections <= expectedElections && seen.lostLeases === 0 && seen.longerMs === 0;
    if (!isCalm) this.wasDisrupted = true;
    const columns = [name.padEnd(44), `elections ${seen.elections}`, `lost leases ${seen.lostLeases}`];
    if (this.#options.hasProbe)
      columns.push(`stall ${seen.stallMs.toFixed(0).padStart(4)} ms (${seen.gapMs.toFixed(0)} elapsed)`);
    if (seen.longerMs > 0) columns.push(`lease ${seen.longerMs} ms longer`);
    print([...columns, note].join('  '));
  }

  /** Returns a page of a node's HTTP port, over a new connection. */
  async page(at: number, path: string, port: number = PORTS.http): Promise<string> {
    const options = { host: HOSTS[at], port, path, agent: false, signal: AbortSignal.timeout(SETTLE_MS) };
    const request = this.tls === undefined ? get(options) : getSecured({ ...this.tls, ...options });
    const [response] = await once(request, 'response');
    return await text(response as IncomingMessage);
  }

  #running(): Funknode[] {
    return this.nodes.filter(({ hasEnded }) => !hasEnded);
  }

  async counters(node: Funknode): Promise<Counters> {
    const metrics = await this.page(this.nodes.indexOf(node), '/metrics');
    const lostLeases = Number(/^funknode_sharding_lease_losses_total (\d+)/m.exec(metrics)?.[1]);
    const { term, timing } = await node.status();
    return { term, lostLeases, leaseMs: timing?.leaseMs ?? 0 };
  }

  #start(at: number): Funknode {
    const { main, isEmbedded, hasProbe, shards, size = HOSTS.length, isForFailover } = this.#options;
    const host = HOSTS[at] as string;
    const args = ['--interface', host, '--shards', String(shards), '--bootstrap-expect', String(size)];
    args.push('--join', HOSTS.map((other) => `${other}:${PORTS.gossip}`).join());
    args.push('--client-endpoint', `${host}:${PORTS.etcd}`, '--http-endpoint', `${host}:${PORTS.http}`);
    if (this.tls === undefined) args.push('--serf-rpc-addr', `${host}:${PORTS.serfRpc}`);
    const launcher = isForFailover ? [] : PRIORITY;
    const node = { id: `n${at}`, cluster: this.#name, credentials: this.credentials, launcher };
    if (!isEmbedded) return new Funknode({ ...node, args, main, nodeArgs: hasProbe ? ['--import', PROBE] : [] });
    if (isForFailover) args.push('--serves', host);
    return new Funknode({ ...node, args: [...args, '--program', main ?? ''], main: EMBEDDED });
  }
}
