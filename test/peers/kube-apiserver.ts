/** Runs a real kube-apiserver on a store, and calls its API. */
import assert from 'node:assert/strict';
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { Agent, request } from 'node:https';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { buffer } from 'node:stream/consumers';
import { freePort } from '../support/ports.ts';
import { tempDir } from '../support/temp-dir.ts';
import { until } from '../support/until.ts';
import { PeerProcess } from './peer.ts';

export const CONFIG_MAPS = '/api/v1/namespaces/default/configmaps';

export interface KubeObject {
  readonly metadata: {
    readonly name: string;
    readonly resourceVersion: string;
    readonly continue?: string;
    readonly annotations?: Readonly<Record<string, string>>;
  };
  readonly data?: Readonly<Record<string, string>>;
}

export interface KubeList extends KubeObject {
  readonly items: readonly KubeObject[];
}

export interface KubeWatch {
  /** The events so far, as `TYPE name`. The end of the initial events is `END`, and other bookmarks are omitted. */
  readonly events: readonly string[];
  readonly isOpen: boolean;
}

export class KubeApiserver implements AsyncDisposable {
  readonly #folder: string = tempDir('kube');
  readonly #token: string = randomUUID();
  readonly #port: number;
  readonly #process: PeerProcess;
  #agent: Agent | undefined;

  static async start(storeUrls: readonly string[], flags: readonly string[] = []): Promise<KubeApiserver> {
    const server = new KubeApiserver(await freePort(), [`--etcd-servers=${storeUrls.join()}`, ...flags]);
    try {
      await until('kube-apiserver is ready', () => server.#isReady());
      return server;
    } catch (error) {
      await server[Symbol.asyncDispose]();
      throw error;
    }
  }

  private constructor(port: number, flags: readonly string[]) {
    const key = join(this.#folder, 'accounts.key');
    const tokens = join(this.#folder, 'tokens.csv');
    writeFileSync(
      key,
      generateKeyPairSync('ec', { namedCurve: 'prime256v1' }).privateKey.export({ type: 'sec1', format: 'pem' }),
    );
    writeFileSync(tokens, `${this.#token},admin,1,system:masters\n`);
    this.#port = port;
    this.#process = new PeerProcess('kube-apiserver', [
      ...['--bind-address=127.0.0.1', `--secure-port=${port}`, `--cert-dir=${this.#folder}`],
      // The advertised address cannot be loopback. It is only stored, in a key that has a lease.
      ...['--advertise-address=192.0.2.1', '--service-cluster-ip-range=10.96.0.0/24', `--token-auth-file=${tokens}`],
      ...[`--service-account-key-file=${key}`, `--service-account-signing-key-file=${key}`],
      ...['--service-account-issuer=https://127.0.0.1', ...flags],
    ]);
  }

  get log(): readonly string[] {
    return this.#process.lines;
  }

  get pid(): number | undefined {
    return this.#process.pid;
  }

  async call(
    method: string,
    path: string,
    body?: unknown,
  ): Promise<{ readonly status: number; readonly body: Buffer }> {
    const response = await this.#send(method, path, body);
    return { status: response.statusCode ?? 0, body: await buffer(response) };
  }

  /** Like `call`, but requires a successful response and parses it. */
  async json<T = KubeObject>(method: string, path: string, sent?: unknown): Promise<T> {
    const { status, body } = await this.call(method, path, sent);
    if (status >= 300) assert.fail(`${method} ${path}: ${status} ${body.toString()}`);
    return JSON.parse(body.toString()) as T;
  }

  /** Follows a list's `continue` tokens, and returns the items after `page`. */
  async remainingItems(path: string, page: KubeList, limit: number): Promise<KubeObject[]> {
    const token = page.metadata.continue;
    if (token === undefined) return [];
    const next = await this.json<KubeList>('GET', `${path}?limit=${limit}&continue=${token}`);
    return [...next.items, ...(await this.remainingItems(path, next, limit))];
  }

  /** Opens a watch that stays open until the server ends it. */
  async watch(path: string, query: string): Promise<KubeWatch> {
    const response = await this.#send('GET', `${path}?watch=true&timeoutSeconds=3600&${query}`);
    assert.equal(response.statusCode, 200);
    const watch = { events: [] as string[], isOpen: true };
    const end = (): void => {
      watch.isOpen = false;
    };
    response.on('close', end);
    createInterface(response)
      .on('error', end)
      .on('line', (line) => {
        const { type, object } = JSON.parse(line) as { type: string; object: KubeObject };
        if (type === 'ERROR') watch.events.push(line);
        else if (type !== 'BOOKMARK') watch.events.push(`${type} ${object.metadata.name}`);
        else if (object.metadata.annotations?.['k8s.io/initial-events-end'] === 'true') watch.events.push('END');
      });
    return watch;
  }

  /** Returns the sum of the series of a metric that have all the given labels, such as `resource="pods"`. */
  async metric(name: string, ...labels: readonly string[]): Promise<number> {
    const lines = (await this.call('GET', '/metrics')).body.toString().split('\n');
    const series = lines.filter((line) => line.startsWith(`${name}{`) && labels.every((label) => line.includes(label)));
    return series.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#agent?.destroy();
    await this.#process.stop();
  }

  async #isReady(): Promise<true | string> {
    assert.equal(this.#process.hasEnded, false, this.log.slice(-30).join('\n'));
    if (!this.log.some((line) => line.includes('Serving securely'))) return this.log.slice(-5).join('\n');
    this.#agent ??= new Agent({ keepAlive: true, ca: readFileSync(join(this.#folder, 'apiserver.crt')) });
    for (const path of ['/readyz', '/api/v1/namespaces/default']) {
      const { status, body } = await this.call('GET', path);
      if (status !== 200) return body.toString();
    }
    return true;
  }

  #send(method: string, path: string, body?: unknown): Promise<IncomingMessage> {
    const headers = { authorization: `Bearer ${this.#token}`, 'content-type': 'application/json' };
    return new Promise((resolve, reject) => {
      request({ host: '127.0.0.1', port: this.#port, method, path, headers, agent: this.#agent }, resolve)
        .on('error', (cause) =>
          reject(new Error(`${method} ${path} failed:\n${this.log.slice(-20).join('\n')}`, { cause })),
        )
        .end(body === undefined ? undefined : JSON.stringify(body));
    });
  }
}

export function configMap(name: string, bytes: number): object {
  return { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name }, data: { text: 'x'.repeat(bytes) } };
}

/** Calls `work` with the numbers from 0 to `count` - 1, with `concurrency` calls in progress at a time. */
export async function inParallel(
  count: number,
  concurrency: number,
  work: (n: number) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  const runWorker = async (): Promise<void> => {
    while (next < count) await work(next++);
  };
  await Promise.all(Array.from({ length: concurrency }, runWorker));
}
