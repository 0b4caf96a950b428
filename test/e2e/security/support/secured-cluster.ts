/** A secured cluster of real nodes with entities in this process, with the built-in CA or with the operator's. */
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import {
  type ClusterCredentials,
  connectManagement,
  logIn,
  type ManagementClient,
  readCredential,
} from '../../../../src/client.ts';
import { Entity, entities } from '../../../../src/entities.ts';
import { type Endpoint, FunkNode, formatEndpoint, type Logger, type NodeOptions } from '../../../../src/index.ts';
import {
  type CertificateAuthority,
  issueCertificate,
  newKeyPair,
} from '../../../../src/io/tls/certificate-authority.ts';
import { parseCa, parseCertificateIdentity } from '../../../../src/io/tls/identity-directory.ts';
import type { Identity } from '../../../../src/model/security/identity.ts';
import type { NodeId } from '../../../../src/model/ids.ts';
import { CA, type Issued, issue, leafFor } from '../../../io/tls/openssl-authority.ts';
import { freePort } from '../../../support/ports.ts';
import { tempDir } from '../../../support/temp-dir.ts';
import { until } from '../../../support/until.ts';
import { type ClientCertificate, LISTENERS } from './listener-probes.ts';
import { E2E_TIMEOUT_MS, freshClusterName } from '../../support/node-process.ts';

export type CaKind = 'the built-in CA' | 'an own CA' | 'an own CA with listed hosts and --client-cert-auth';
export const CA_KINDS: readonly CaKind[] = [
  'the built-in CA',
  'an own CA',
  'an own CA with listed hosts and --client-cert-auth',
];

class Note extends Entity {}

const CALL = { timeoutMs: E2E_TIMEOUT_MS };
const configHome = tempDir('credentials');
process.env['XDG_CONFIG_HOME'] = configHome;

export function addressOf(node: FunkNode, name: string): string {
  return formatEndpoint(node.endpoints(name).get(node.id) as Endpoint);
}

export function certificateOf({ tls }: FunkNode): ClientCertificate {
  return { cert: tls?.cert, key: tls?.key };
}

/** Resolves with the names of the node's listeners that serve a new connection with this certificate. */
export async function servingListeners(node: FunkNode, certificate: ClientCertificate): Promise<string[]> {
  const served = await Promise.all(
    LISTENERS.filter(({ endpoint }) => node.endpoints(endpoint).has(node.id)).map(async ({ name, open }) => {
      const connection = open(node, certificate);
      return (await connection.isServed().finally(() => connection.close())) ? [name] : [];
    }),
  );
  return served.flat();
}

export class SecuredCluster implements AsyncDisposable {
  /** The texts that all nodes have logged. */
  readonly logged: string[] = [];
  readonly #kind: CaKind;
  readonly #name: string = freshClusterName();
  readonly #ca: Issued | undefined;
  readonly #gossipKey: string = randomBytes(32).toString('base64');
  readonly #options: Map<FunkNode, NodeOptions> = new Map();
  readonly #clients: ManagementClient[] = [];
  #root: ClusterCredentials | undefined;
  #token = '';

  constructor(kind: CaKind) {
    this.#kind = kind;
    // `shortLived` signs with funknode's own code, which computes key identifiers differently from OpenSSL.
    const extensions = [...CA, 'subjectKeyIdentifier=none', 'authorityKeyIdentifier=none'];
    this.#ca = kind === 'the built-in CA' ? undefined : issue(tempDir('ca'), 'ca', { extensions });
  }

  /** Starts the first node, `n1`. */
  async create(options: NodeOptions = {}): Promise<FunkNode> {
    const security = this.#ca === undefined ? { secure: true } : this.#ownCaOptions('n1');
    const node = await this.#startNew('n1', { bootstrap: true, ...security, ...options });
    await node.ready(CALL);
    await until(
      () => node.config.clientCertAuth || this.logged.some((text) => text.startsWith('the cluster is secured')),
    );
    this.#root =
      this.#ca === undefined ? readCredential(join(configHome, 'funkctl', `${this.#name}.json`)) : this.#issue('root');
    if (this.#ca === undefined) this.#token = (await (await this.admin(node)).createToken({ nodeRole: 'voter' })).token;
    return node;
  }

  /** Starts a node with an empty data directory and, unless `options` has one, a new certificate. */
  async start(id: string, through: FunkNode, options: NodeOptions = {}): Promise<FunkNode> {
    const security = this.#ca === undefined ? { token: this.#token } : this.#ownCaOptions(id);
    // A thread for each node would load all modules again.
    const defaults = { join: addressOf(through, 'serf'), role: 'non-voter', thread: 'caller' } as const;
    return await this.#startNew(id, { ...defaults, ...security, ...options });
  }

  async join(id: string, through: FunkNode, options: NodeOptions = {}): Promise<FunkNode> {
    const node = await this.start(id, through, options);
    await node.ready(CALL);
    return node;
  }

  /** Starts a stopped node again, with the same options and files. */
  restart(node: FunkNode, changes: NodeOptions = {}): Promise<FunkNode> {
    const { token: _, bootstrap: __, ...options } = this.#options.get(node) ?? {};
    return this.#start({ ...options, ...changes });
  }

  /** Returns the options that give a node the same certificate from the operator's CA as `node`. */
  filesOf(node: FunkNode): Issued {
    const { certFile = '', keyFile = '' } = this.#options.get(node) ?? {};
    return { certFile, keyFile };
  }

  /** Issues a node certificate from the operator's CA. */
  newFiles(commonName: string): Issued {
    return issue(tempDir('node'), commonName, { by: this.#ca as Issued });
  }

  get root(): ClientCertificate {
    return { cert: this.#root?.certificate, key: this.#root?.key };
  }

  async admin(node: FunkNode): Promise<ManagementClient> {
    const credentials = this.#root as ClusterCredentials;
    const client = await connectManagement(addressOf(node, 'clusterfunk.management'), {
      ...CALL,
      connectTimeoutMs: E2E_TIMEOUT_MS,
      credentials,
    });
    this.#clients.push(client);
    return client;
  }

  /** Adds a user with all permissions. With the operator's CA, the certificate is also valid for servers. */
  async addUser(user: string, node: FunkNode): Promise<ClientCertificate> {
    const admin = await this.admin(node);
    await admin.changeUser(user, { change: 'add', roles: ['root'] });
    const { certificate: cert, key } =
      this.#ca === undefined
        ? await logIn(addressOf(node, 'clusterfunk.management'), (await admin.createToken({ user })).token)
        : this.#issue(user);
    return { cert, key };
  }

  /** Issues a certificate with the same identity as the node's, which expires after `lifetimeMs`. */
  shortLived(node: FunkNode, lifetimeMs: number): ClientCertificate {
    const read = (...path: string[]): string => readFileSync(join(...path), 'utf8');
    const authority =
      this.#ca === undefined
        ? (parseCa(read(node.dataDir ?? '', 'tls', 'authority.pem')) as CertificateAuthority)
        : { certificate: read(this.#ca.certFile), key: read(this.#ca.keyFile) };
    const named: Identity = { kind: 'node', domain: '0'.repeat(16), role: 'voter', nodeId: node.id as NodeId };
    const identity = parseCertificateIdentity(node.tls?.cert ?? '') ?? named;
    const { privateKey: key, publicKey } = newKeyPair();
    return { key, cert: issueCertificate(authority, { identity, publicKey, now: Date.now(), lifetimeMs }) };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const client of this.#clients) client.close();
    await Promise.all([...this.#options.keys()].map((node) => node.stop()));
  }

  #issue(user: string): ClusterCredentials {
    const by = this.#ca as Issued;
    const extensions = leafFor('serverAuth,clientAuth').filter((one) => !one.startsWith('subjectAltName'));
    const { certFile, keyFile } = issue(tempDir('user'), user, { by, extensions });
    const [ca = '', certificate = '', key = ''] = [by.certFile, certFile, keyFile].map((at) =>
      readFileSync(at, 'utf8'),
    );
    return { authorities: [ca], certificate, key };
  }

  #ownCaOptions(id: string): NodeOptions {
    const rules = this.#kind === 'an own CA' ? {} : { peerCertAllowedHostname: ['localhost'], clientCertAuth: true };
    return { caFile: this.#ca?.certFile ?? '', ...this.newFiles(id), encrypt: this.#gossipKey, ...rules };
  }

  /** The gossip port is fixed, so that other nodes find the node again after a restart. */
  async #startNew(nodeId: string, options: NodeOptions): Promise<FunkNode> {
    const own = { nodeId, dataDir: tempDir(nodeId), serfEndpoint: `127.0.0.1:${await freePort()}` };
    return await this.#start({ clusterName: this.#name, interface: '127.0.0.1', ...own, ...options });
  }

  async #start(options: NodeOptions): Promise<FunkNode> {
    const logger: Logger = {
      log: (_level, _event, fields) => void this.logged.push(String(fields?.['text'])),
      child: () => logger,
    };
    const node = new FunkNode({ replacementTimeout: 5_000, ...options }, { logger });
    this.#options.set(node, options);
    entities(node, { Note }, { onError: () => undefined });
    await node.start();
    return node;
  }
}
