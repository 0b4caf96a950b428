/** Members of a real etcd on loopback, each a process that can be stopped, hung and started again. */
import { join } from 'node:path';
import { until } from '../support/until.ts';
import { PeerProcess, runProgram } from './peer.ts';
import { freePort } from '../support/ports.ts';

const PATIENCE_MS = 30_000;

interface Member {
  readonly url: string;
  readonly args: readonly string[];
  process: PeerProcess;
}

/** Files in PEM. Members know each other by them, too, and whoever asks must have the certificate. */
export interface TlsFiles {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

interface StatusAnswer {
  readonly Endpoint: string;
  readonly Status: { readonly header: { readonly member_id: number }; readonly leader: number };
}

export class EtcdMembers implements AsyncDisposable {
  readonly #members: readonly Member[];
  /** What `etcdctl` is told each time. */
  readonly #flags: readonly string[];

  private constructor(members: readonly Member[], flags: readonly string[]) {
    this.#members = members;
    this.#flags = flags;
  }

  static async start(folder: string, count: number, tls?: TlsFiles): Promise<EtcdMembers> {
    const places = [];
    for (let at = 1; at <= count; at++)
      places.push({
        name: `e${at}`,
        url: `${tls === undefined ? 'http' : 'https'}://127.0.0.1:${await freePort()}`,
        peer: `http://127.0.0.1:${await freePort()}`,
      });
    const cluster = places.map(({ name, peer }) => `${name}=${peer}`).join();
    const members = places.map(({ name, url, peer }) => {
      const args = [
        ...['--name', name, '--data-dir', join(folder, name), '--initial-cluster', cluster],
        ...['--listen-client-urls', url, '--advertise-client-urls', url],
        ...['--listen-peer-urls', peer, '--initial-advertise-peer-urls', peer],
        ...(tls === undefined
          ? []
          : ['--client-cert-auth', '--trusted-ca-file', tls.ca, '--cert-file', tls.cert, '--key-file', tls.key]),
      ];
      return { url, args, process: new PeerProcess('etcd', args) };
    });
    const flags = tls === undefined ? [] : ['--cacert', tls.ca, '--cert', tls.cert, '--key', tls.key];
    const etcd = new EtcdMembers(members, flags);
    for (const { url } of members) await etcd.#answers(url);
    return etcd;
  }

  get urls(): string[] {
    return this.#members.map(({ url }) => url);
  }

  /** The place among {@link urls} of the member that leads etcd. */
  async leader(): Promise<number> {
    const text = await this.ask('endpoint', 'status', '--write-out=json');
    const statuses = JSON.parse(text) as StatusAnswer[];
    const leader = statuses.find(({ Status }) => Status.header.member_id === Status.leader);
    return this.urls.indexOf(leader?.Endpoint ?? '');
  }

  signal(member: number, signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.#members[member]?.process.signal(signal);
  }

  async stop(member: number): Promise<void> {
    await this.#members[member]?.process.stop('SIGTERM');
  }

  /** Starts a member that was stopped, and waits until it answers. */
  async restart(number: number, flags: readonly string[] = []): Promise<void> {
    const member = this.#members[number] as Member;
    member.process = new PeerProcess('etcd', member.args);
    await this.#answers(member.url, flags);
  }

  ask(...words: readonly string[]): Promise<string> {
    return this.#askAt(this.urls.join(), words);
  }

  #askAt(endpoints: string, words: readonly string[]): Promise<string> {
    return runProgram('env', ['ETCDCTL_API=3', 'etcdctl', ...this.#flags, '--endpoints', endpoints, ...words], 10_000);
  }

  async #answers(url: string, flags: readonly string[] = []): Promise<void> {
    await until(
      'etcd answers',
      () => this.#askAt(url, [...flags, 'endpoint', 'health']).then(() => true, String),
      PATIENCE_MS,
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { process } of this.#members) process.signal('SIGCONT');
    await Promise.all(this.#members.map(({ process }) => process.stop()));
  }
}
