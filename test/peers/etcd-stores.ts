/** Runs a cluster of etcd or of funknode behind one interface, so that a scenario can be run against both. */
import assert from 'node:assert/strict';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { FUNKCTL, START } from '../e2e/support/node-process.ts';
import { freePort } from '../support/ports.ts';
import { tempDir } from '../support/temp-dir.ts';
import { until } from '../support/until.ts';
import { PeerProcess, runProgram } from './peer.ts';

export type StoreKind = 'etcd' | 'funknode';

export interface StoreOptions {
  readonly members: number;
  /** An etcd snapshot to start from. A restored funknode cluster is given the `steady` timing. */
  readonly snapshot?: string;
  /** The flags for `funknode restore`. By default, it keeps the snapshot's revision and history, as etcd does. */
  readonly restoreFlags?: readonly string[];
  /** The `name:password` that this class uses for its own calls. */
  readonly user?: string;
  /** Extra flags for every member. */
  readonly flags?: readonly string[];
}

interface Member {
  readonly name: string;
  readonly url: string;
  readonly peer: string;
  process?: PeerProcess;
}

interface EndpointStatus {
  readonly Endpoint: string;
  readonly Status: { readonly header: { readonly member_id: number }; readonly leader: number };
}

const START_TIMEOUT_MS = 120_000;
/** On a busy machine, the default timing can cause an election, which would fail a request in a scenario. */
const SLOW_TIMING: Readonly<Record<StoreKind, readonly string[]>> = {
  etcd: ['--pre-vote', '--election-timeout', '2000'],
  funknode: ['--raft-profile', 'steady'],
};

export class StoreCluster implements AsyncDisposable {
  readonly kind: StoreKind;
  /** A directory that is deleted with the cluster. */
  readonly directory: string = tempDir('store');
  /** The `name:password` for {@link etcdctl}. Set it after enabling authentication. */
  user: string | undefined;
  readonly #members: Member[] = [];
  readonly #options: StoreOptions;

  private constructor(kind: StoreKind, options: StoreOptions) {
    this.kind = kind;
    this.user = options.user;
    this.#options = options;
  }

  static async start(kind: StoreKind, options: StoreOptions): Promise<StoreCluster> {
    const cluster = new StoreCluster(kind, options);
    try {
      await cluster.#start();
      return cluster;
    } catch (error) {
      await cluster[Symbol.asyncDispose]();
      throw error;
    }
  }

  get urls(): string[] {
    return this.#members.map(({ url }) => url);
  }

  /** The `host:port` of each member. */
  get endpoints(): string[] {
    return this.urls.map((url) => new URL(url).host);
  }

  get pids(): number[] {
    return this.#members.flatMap(({ process }) => process?.pid ?? []);
  }

  /** The last lines that each member has logged. */
  get log(): string {
    return this.#members.map(({ name, process }) => `${name}:\n${process?.lines.slice(-10).join('\n')}`).join('\n');
  }

  etcdctl(...words: readonly string[]): Promise<string> {
    return this.#etcdctlAt(this.urls.join(), words);
  }

  /** Saves a snapshot of the first member. */
  async save(file: string): Promise<void> {
    await this.#etcdctlAt(this.#member(0).url, ['snapshot', 'save', file]);
  }

  /** Returns the leader's index in {@link urls}. All members must be running. */
  async leader(): Promise<number> {
    let leader = -1;
    await until('a leader', async () => {
      const statuses = JSON.parse(await this.etcdctl('endpoint', 'status', '--write-out=json')) as EndpointStatus[];
      const found = statuses.find(({ Status }) => Status.header.member_id === Status.leader);
      leader = this.urls.indexOf(found?.Endpoint ?? '');
      return leader >= 0;
    });
    return leader;
  }

  async stop(at: number, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    await this.#member(at).process?.stop(signal);
  }

  /** Starts a stopped member, and waits until it serves linearizable reads. */
  async restart(at: number): Promise<void> {
    this.#spawn(this.#member(at));
    await this.#waitUntilReadable(this.#member(at));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#members.map((_, at) => this.stop(at, 'SIGKILL')));
    rmSync(this.directory, { recursive: true, force: true });
  }

  async #start(): Promise<void> {
    const { members, snapshot } = this.#options;
    for (let at = 1; at <= members; at++) {
      const url = `http://127.0.0.1:${await freePort()}`;
      this.#members.push({ name: `m${at}`, url, peer: `127.0.0.1:${await freePort()}` });
    }
    if (snapshot !== undefined) await this.#restore(snapshot);
    for (const member of this.#members) this.#spawn(member);
    for (const member of this.#members) await this.#waitUntilReadable(member);
    const hasAllVoters = async (): Promise<true | string> => {
      const list = await this.etcdctl('member', 'list');
      return list.match(/, false$/gm)?.length === members || list;
    };
    if (members > 1) await until('all members vote', hasAllVoters, START_TIMEOUT_MS);
    if (this.kind === 'funknode' && snapshot !== undefined) await this.#setSteadyTiming();
  }

  /** A restored cluster starts with the default timing, because `--raft-profile` applies only to a new cluster. */
  async #setSteadyTiming(): Promise<void> {
    const login = this.user === undefined ? [] : ['--user', this.user];
    const trySet = async (): Promise<true | string> => {
      const started = this.#member(0).process?.lines.find((line) => line.includes('"event":"started"'));
      if (started === undefined) return this.log;
      const { endpoints } = JSON.parse(started) as { endpoints: Record<string, string> };
      const endpoint = endpoints['ep.clusterfunk.management'] ?? assert.fail(started);
      const command = [FUNKCTL, '--endpoint', endpoint, ...login, 'timing', '--profile', 'steady'];
      return await runProgram(process.execPath, command).then(() => true, String);
    };
    await until('the cluster has the steady timing', trySet, START_TIMEOUT_MS);
  }

  /** etcd is restored on every member, and funknode on the first, which the others then join. */
  async #restore(snapshot: string): Promise<void> {
    if (this.kind === 'funknode')
      await runProgram(process.execPath, [
        START,
        'restore',
        snapshot,
        '--data-dir',
        join(this.directory, 'm1'),
        '--node-id',
        'm1',
        ...(this.#options.restoreFlags ?? ['--no-raise-revisions']),
      ]);
    else
      for (const member of this.#members)
        await this.etcdctl('snapshot', 'restore', snapshot, ...this.#etcdFlags(member));
  }

  #etcdFlags({ name, peer }: Member): string[] {
    const cluster = this.#members.map((member) => `${member.name}=http://${member.peer}`).join();
    return [
      ...['--name', name, '--data-dir', join(this.directory, name)],
      ...['--initial-cluster', cluster, '--initial-advertise-peer-urls', `http://${peer}`],
    ];
  }

  #spawn(member: Member): void {
    const { name, url, peer } = member;
    const { members, snapshot, flags = [] } = this.#options;
    const common = ['--listen-client-urls', url, '--advertise-client-urls', url, ...flags];
    if (this.kind === 'etcd') {
      member.process = new PeerProcess('etcd', [
        ...this.#etcdFlags(member),
        '--listen-peer-urls',
        `http://${peer}`,
        ...common,
      ]);
      return;
    }
    const others = this.#members.filter((other) => other !== member).flatMap((other) => ['--join', other.peer]);
    const creation = members === 1 ? ['--bootstrap'] : ['--bootstrap-expect', String(members)];
    member.process = new PeerProcess(process.execPath, [
      ...[START, '--node-id', name, '--data-dir', join(this.directory, name), '--interface', '127.0.0.1'],
      ...['--serf-endpoint', peer, ...others, ...(snapshot === undefined ? creation : []), ...common],
    ]);
  }

  async #waitUntilReadable({ name, url, process }: Member): Promise<void> {
    const isReadable = (): Promise<true | string> => {
      assert.equal(process?.hasEnded, false, `${name} exited:\n${this.log}`);
      return this.#etcdctlAt(url, ['get', 'health']).then(() => true, String);
    };
    await until(`${this.kind} member ${name} serves reads`, isReadable, START_TIMEOUT_MS);
  }

  #etcdctlAt(endpoints: string, words: readonly string[]): Promise<string> {
    const flags = [
      '--dial-timeout=20s',
      '--command-timeout=30s',
      ...(this.user === undefined ? [] : ['--user', this.user]),
    ];
    return runProgram('env', ['ETCDCTL_API=3', 'etcdctl', '--endpoints', endpoints, ...flags, ...words]);
  }

  #member(at: number): Member {
    return this.#members[at] ?? assert.fail(`there is no member ${at}`);
  }
}

/** Runs a scenario against a new etcd cluster and a new funknode cluster, and returns their equal results. */
export async function sameOnBothStores<T>(
  { members }: Pick<StoreOptions, 'members'>,
  scenario: (store: StoreCluster) => Promise<T>,
): Promise<T> {
  const runOn = async (kind: StoreKind): Promise<T> => {
    await using store = await StoreCluster.start(kind, { members, flags: SLOW_TIMING[kind] });
    try {
      return await scenario(store);
    } catch (cause) {
      throw new Error(`the scenario failed on ${kind}\n${store.log}`, { cause });
    }
  };
  // The scenarios mostly wait, so they run together. Both must finish, so that neither leaves processes behind.
  const runs = [runOn('etcd'), runOn('funknode')] as const;
  await Promise.allSettled(runs);
  const [expected, actual] = await Promise.all(runs);
  assert.deepEqual(actual, expected);
  return actual;
}
