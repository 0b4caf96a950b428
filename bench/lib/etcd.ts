/** A cluster of three `etcd` processes, using the program on `PATH`. */
import { mkdtempSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ConnectionOptions } from 'node:tls';
import { rootTls } from '../../test/io/tls/secured-data.ts';
import type { TestAuthority } from '../../test/io/tls/test-authority.ts';
import { UnaryClient } from './grpc-client.ts';
import { Program, scratch } from './program.ts';
import { ProtobufReader } from './protobuf.ts';

const HOSTS: readonly string[] = ['127.0.0.1', '127.0.0.2', '127.0.0.3'];
const ELECTION_WAIT_MS = 180_000;
const POLL_MS = 200;
const STATUS_MS = 5_000;

export interface EtcdOptions {
  /** With a CA, clients and members use TLS, and present certificates. */
  readonly authority?: TestAuthority | undefined;
  /** A command prefix, such as a profiler. */
  readonly launcher?: readonly string[] | undefined;
  /** The number of members, at most 3. */
  readonly size?: number;
  readonly args?: readonly string[] | undefined;
}

export class Etcd {
  readonly programs: Program[];
  readonly #options: EtcdOptions;
  readonly #directory: string = mkdtempSync(join(scratch, 'etcd-'));

  constructor(options: EtcdOptions = {}) {
    this.#options = options;
    this.programs = HOSTS.slice(0, options.size).map((_, at) => this.#start(at));
  }

  /** Waits for a member to end, and starts it again with its data. */
  async restart(at: number): Promise<void> {
    await this.programs[at]?.ended;
    this.programs[at] = this.#start(at);
  }

  address(at: number): string {
    return `${HOSTS[at]}:2379`;
  }

  leader(): Promise<number> {
    const { authority } = this.#options;
    return findLeader(
      this.programs.map((_, at) => this.address(at)),
      authority && rootTls(authority),
    );
  }

  #start(at: number): Program {
    const { authority, launcher = [], args = [] } = this.#options;
    const scheme = authority ? 'https' : 'http';
    const name = `e${at + 1}`;
    const client = `${scheme}://${this.address(at)}`;
    const peer = `${scheme}://${HOSTS[at]}:2380`;
    const all = HOSTS.slice(0, this.#options.size)
      .map((host, other) => `e${other + 1}=${scheme}://${host}:2380`)
      .join();
    const words = [...launcher, 'etcd', '--name', name, '--data-dir', join(this.#directory, name), ...args];
    words.push('--listen-client-urls', client, '--advertise-client-urls', client);
    words.push('--listen-peer-urls', peer, '--initial-advertise-peer-urls', peer);
    words.push('--initial-cluster', all, '--initial-cluster-state', 'new', '--logger', 'zap', '--log-level', 'warn');
    if (authority) words.push(...this.#writeCertificate(name, authority));
    return new Program(words, () => undefined);
  }

  /** Returns the flags that make a member use the certificate for both clients and peers. */
  #writeCertificate(name: string, authority: TestAuthority): string[] {
    const { certificate, key, authorities } = authority.node(name, 'voter', { hosts: HOSTS }).material;
    const files = { 'cert-file': certificate, 'key-file': key, 'trusted-ca-file': authorities.join('') };
    const flags = Object.entries(files).map(([flag, text]) => {
      const path = join(this.#directory, `${name}-${flag}`);
      writeFileSync(path, text, { mode: 0o600 });
      return `${flag}=${path}`;
    });
    return [...flags, 'client-cert-auth'].flatMap((flag) => [`--${flag}`, `--peer-${flag}`]);
  }
}

/** Waits until all servers of the etcd API respond and one of them is the leader, and returns its index. */
export async function findLeader(addresses: readonly string[], tls?: ConnectionOptions): Promise<number> {
  for (const end = performance.now() + ELECTION_WAIT_MS; performance.now() < end;) {
    await sleep(POLL_MS);
    const answers = await Promise.all(addresses.map((address) => isLeader(address, tls)));
    if (!answers.includes(undefined) && answers.includes(true)) return answers.indexOf(true);
  }
  throw new Error(`${addresses.join(', ')} have not elected a leader`);
}

/** Resolves with undefined if the member does not respond. */
async function isLeader(address: string, tls: ConnectionOptions | undefined): Promise<boolean | undefined> {
  const client = new UnaryClient(address, tls);
  const timer = setTimeout(() => client.close(), STATUS_MS);
  const fieldOf = (message: unknown, wanted: number): unknown =>
    [...new ProtobufReader(message as Buffer)].find(({ field }) => field === wanted)?.value;
  try {
    const status = await client.call('/etcdserverpb.Maintenance/Status', Buffer.alloc(0));
    const memberId = fieldOf(fieldOf(status, 1), 2);
    const leaderId = fieldOf(status, 4);
    return memberId === leaderId;
  } catch {
    return undefined;
  } finally {
    clearTimeout(timer);
    client.close();
  }
}
