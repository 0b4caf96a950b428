/**
 * Runs the members of a real etcd cluster on the loopback interface, each as a process that can be stopped, suspended
 * and restarted.
 */
import { join } from 'node:path';
import { until } from '../support/until.ts';
import { PeerProcess, runProgram } from './peer.ts';
import { freePort } from '../support/ports.ts';

const START_TIMEOUT_MS = 30_000;

interface Member {
  readonly url: string;
  readonly args: readonly string[];
  process: PeerProcess;
}

/** The PEM files. Members also use them to authenticate each other, and clients must present the certificate. */
export interface TlsFiles {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

/** Creates a CA, and one certificate that serves both the user and the server. */
export async function issueCertificate({ ca, cert, key }: TlsFiles, user: string): Promise<void> {
  const fresh = ['req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes', '-days', '2'];
  await runProgram('openssl', [...fresh, '-subj', '/CN=authority', '-keyout', `${ca}.key`, '-out', ca]);
  const named = ['-subj', `/O=nodes/CN=${user}`, '-addext', 'subjectAltName=IP:127.0.0.1'];
  const leaf = ['-addext', 'basicConstraints=critical,CA:FALSE'];
  const signed = ['-CA', ca, '-CAkey', `${ca}.key`, '-keyout', key, '-out', cert];
  await runProgram('openssl', [...fresh, ...named, ...leaf, ...signed]);
}

interface StatusResponse {
  readonly Endpoint: string;
  readonly Status: { readonly header: { readonly member_id: number }; readonly leader: number };
}

export class EtcdMembers implements AsyncDisposable {
  readonly #members: readonly Member[];
  /** The flags that are passed to every `etcdctl` call. */
  readonly #flags: readonly string[];

  private constructor(members: readonly Member[], flags: readonly string[]) {
    this.#members = members;
    this.#flags = flags;
  }

  static async start(
    folder: string,
    count: number,
    tls?: TlsFiles,
    more: readonly string[] = [],
  ): Promise<EtcdMembers> {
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
        ...more,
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

  /** Returns the index of the etcd leader in {@link urls}. */
  async leader(): Promise<number> {
    const text = await this.ask('endpoint', 'status', '--write-out=json');
    const statuses = JSON.parse(text) as StatusResponse[];
    const leader = statuses.find(({ Status }) => Status.header.member_id === Status.leader);
    return this.urls.indexOf(leader?.Endpoint ?? '');
  }

  signal(member: number, signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.#members[member]?.process.signal(signal);
  }

  async stop(member: number): Promise<void> {
    await this.#members[member]?.process.stop('SIGTERM');
  }

  /** Restarts a stopped member, and waits until it responds. */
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
      START_TIMEOUT_MS,
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { process } of this.#members) process.signal('SIGCONT');
    await Promise.all(this.#members.map(({ process }) => process.stop()));
  }
}
