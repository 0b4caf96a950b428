/** A cluster with a process of each kind of node. `TESTED_BUILD` selects a release or an installed package to run. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { request } from 'node:https';
import { join } from 'node:path';
import { type ClusterCredentials, logIn, readCredential } from '../../../../src/client.ts';
import { IS_SOAK } from '../../../budget.ts';
import { NodeRun, type RunResult } from '../../../compat/program-runs.ts';
import { CA, type Issued, issue, leafFor } from '../../../io/tls/openssl-authority.ts';
import { freePort } from '../../../support/ports.ts';
import { tempDir } from '../../../support/temp-dir.ts';
import { until } from '../../../support/until.ts';
import { BUILD } from '../../support/built-cluster.ts';
import { freshClusterName } from '../../support/node-process.ts';

export type Security = 'no CA' | 'the built-in CA' | 'an own CA' | 'an own CA and --client-cert-auth';

export const WAIT_MS = 60_000;
/** The options for each node ID. Any other ID is a voter's. */
const ROLES: Readonly<Record<string, readonly string[]>> = {
  'non-voter': ['--role', 'non-voter'],
  'non-member': ['--role', 'non-member'],
  service: ['--service-name', 'shop'],
  seed: [],
  removed: ['--role', 'non-voter'],
};

export class KindOfNode extends NodeRun {
  /** The port of the etcd API, if the node serves it. */
  clientPort: number | undefined;

  protected override command(extra: readonly string[]): readonly string[] {
    if (this.name !== 'seed') return super.command(extra);
    const ports = ['--serf-endpoint', this.gossip, '--http', `127.0.0.1:${this.ports.http}`];
    return [
      this.build.funknode,
      'seed',
      '--interface',
      '127.0.0.1',
      '--log-format',
      'json',
      '--node-id',
      'seed',
      ...ports,
      ...this.args,
      ...extra,
    ];
  }
}

export class EveryKind implements AsyncDisposable {
  readonly directory: string = tempDir('kinds');
  readonly caFile: string = join(this.directory, 'ca.crt');
  readonly nodes: Map<string, KindOfNode> = new Map();
  /** The operator's CA. */
  readonly ca: Issued = issue(this.directory, 'issuer', { extensions: CA });
  readonly gossipKey: string = randomBytes(32).toString('base64');
  /** It applies to the nodes that are started from now on. */
  security: Security;
  readonly #name: string = freshClusterName();
  readonly #root: Issued = issue(this.directory, 'root', { by: this.ca, extensions: leafFor('clientAuth') });

  constructor(security: Security) {
    this.security = security;
    copyFileSync(this.ca.certFile, this.caFile);
  }

  get hasOwnCa(): boolean {
    return this.security.startsWith('an own CA');
  }

  get root(): ClusterCredentials {
    return this.hasOwnCa
      ? this.credentialsOf('root')
      : readCredential(join(this.directory, 'funkctl', `${this.#name}.json`));
  }

  node(id: string): KindOfNode {
    return this.nodes.get(id) as KindOfNode;
  }

  /** Only the soak has followers and a spare, which check permissions in the same way as the leader. */
  async startAll(): Promise<void> {
    await this.add('n1');
    const ids = [...(IS_SOAK ? ['n2', 'n3', 'n4'] : []), 'non-voter', 'non-member', 'service', 'seed'];
    await Promise.all(ids.map((id) => this.add(id)));
  }

  /** Creates a node and its files, without starting it. */
  async prepare(id: string): Promise<KindOfNode> {
    const args = ['--cluster-name', this.#name, ...(ROLES[id] ?? ['--voters', '3', '--shards', '16'])];
    const clientPort = ['non-member', 'service', 'seed'].includes(id) ? undefined : await freePort();
    if (clientPort !== undefined) args.push('--client-endpoint', `127.0.0.1:${clientPort}`);
    if (id !== 'seed') args.push('--data-dir', join(this.directory, id));
    if (id !== 'n1') args.push('--join', this.node('n1').gossip);
    const node = new KindOfNode(BUILD, id, args, (await NodeRun.create(BUILD, id, [])).ports);
    Object.assign(node, { clientPort, env: { XDG_CONFIG_HOME: this.directory } });
    issue(this.directory, id, { by: this.ca });
    writeFileSync(join(this.directory, `${id}.keyring`), JSON.stringify([this.gossipKey]), { mode: 0o600 });
    this.nodes.set(id, node);
    return node;
  }

  async add(id: string): Promise<KindOfNode> {
    const node = await this.prepare(id);
    await this.start(node, id === 'n1' ? ['--bootstrap'] : []);
    await node.ready(WAIT_MS);
    if (id === 'n1' && ['the built-in CA', 'an own CA'].includes(this.security))
      await until(() => node.log.includes('the cluster is secured'));
    return node;
  }

  async start(node: KindOfNode, extra: readonly string[] = []): Promise<void> {
    node.isSecured = this.security !== 'no CA';
    node.start([...(await this.#securityOptions(node.name)), ...extra]);
  }

  /** Runs funkctl as `root`. */
  tryFunkctl(id: string, ...args: string[]): Promise<RunResult> {
    const files = ['--ca-file', this.caFile, '--cert-file', this.#root.certFile, '--key-file', this.#root.keyFile];
    return this.node(id).ctl([...(this.hasOwnCa ? files : []), ...args]);
  }

  async funkctl(id: string, ...args: string[]): Promise<string> {
    const { code, out, err } = await this.tryFunkctl(id, ...args);
    assert.equal(code, 0, `funkctl ${args.join(' ')} through ${id}: ${out}${err}`);
    return out;
  }

  async token(...args: string[]): Promise<string> {
    return /fnk1-\S+/.exec(await this.funkctl('n1', 'token', 'create', ...args))?.[0] ?? '';
  }

  /** Adds a user, and returns the user's certificate. */
  async addUser(name: string, permission: string): Promise<ClusterCredentials> {
    if (!this.hasOwnCa)
      return await logIn(this.node('n1').management, await this.token(name, '--permission', permission));
    await this.funkctl('n1', 'user', 'add', name, '--permission', permission);
    issue(this.directory, name, { by: this.ca, extensions: leafFor('clientAuth') });
    return this.credentialsOf(name);
  }

  /** Reads the certificate of a node or, with the operator's CA, of a user. */
  credentialsOf(name: string): ClusterCredentials {
    const read = (...path: string[]): string => readFileSync(join(this.directory, ...path), 'utf8');
    if (this.hasOwnCa)
      return { authorities: [read('ca.crt')], certificate: read(`${name}.crt`), key: read(`${name}.key`) };
    const pem = read(name, 'tls', 'node.pem');
    return { ...this.anonymous, certificate: pem, key: pem };
  }

  get anonymous(): ClusterCredentials {
    const { authorities, domain } = this.root;
    return { authorities, domain };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.nodes.values()].map((node) => node.stop('SIGKILL')));
  }

  async #securityOptions(id: string): Promise<string[]> {
    if (this.security === 'no CA') return [];
    if (!this.hasOwnCa) return id === 'n1' ? ['--secure'] : ['--token', await this.token()];
    const at = join(this.directory, id);
    const files = ['--ca-file', this.caFile, '--cert-file', `${at}.crt`, '--key-file', `${at}.key`];
    return [
      ...files,
      '--keyring-file',
      `${at}.keyring`,
      ...(this.security === 'an own CA' ? [] : ['--client-cert-auth']),
    ];
  }
}

/** Resolves with the status code and the body in one string, or with the error. A request with a body is a POST. */
export function fetchPage(port: number, path: string, caller: ClusterCredentials, body?: string): Promise<string> {
  const { certificate: cert, key, token } = caller;
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
  const method = body === undefined ? 'GET' : 'POST';
  const options = {
    host: '127.0.0.1',
    port,
    path,
    method,
    headers,
    cert,
    key,
    agent: false,
    rejectUnauthorized: false,
  };
  return new Promise((resolve) => {
    const fail = (error: unknown): void => resolve(String(error));
    request({ ...options, signal: AbortSignal.timeout(WAIT_MS) }, (response) => {
      response.toArray().then((chunks) => resolve(`${response.statusCode} ${chunks.join('')}`), fail);
    })
      .on('error', fail)
      .end(body);
  });
}
