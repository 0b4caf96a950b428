/** Starts three-node funknode and etcd clusters, and defines requests that both accept. */
import { randomUUID } from 'node:crypto';
import type { ConnectionOptions } from 'node:tls';
import type { ClusterCredentials } from '../../src/client.ts';
import { rootTls, secureData } from '../../test/io/tls/secured-data.ts';
import type { TestAuthority } from '../../test/io/tls/test-authority.ts';
import { formatLastStates, whenSettled } from './cluster.ts';
import { Etcd, type EtcdOptions } from './etcd.ts';
import { dataDirectoryFor, Funknode } from './funknode.ts';
import type { Program } from './program.ts';
import { ProtobufWriter } from './protobuf.ts';

export const VALUE_BYTES = 256;
export const KEYS = 10_000;
const SETTLE_MS = 180_000;

export interface KvServer {
  readonly name: 'funknode' | 'secured' | 'beside' | 'etcd';
  readonly programs: readonly Program[];
  readonly leader: number;
  /** Returns a node's address for etcd clients. */
  address(at: number): string;
  /** Returns a node's address for funknode clients. For etcd, this is the same as `address`. */
  managementAddress(at: number): string;
  /** The TLS options for connecting as the user `root`, if the cluster is secured. */
  readonly secured?: ConnectionOptions;
  /** The same for the recipes. */
  readonly credentials?: ClusterCredentials;
}

const value = Buffer.alloc(VALUE_BYTES, 0x61);

/** etcd and funknode use the same encoding for these messages. */
export const putMessages: readonly Buffer[] = Array.from({ length: KEYS }, (_, i) =>
  new ProtobufWriter().bytes(1, keyOf(i)).bytes(2, value).finish(),
);
export const getMessages: readonly Buffer[] = Array.from({ length: KEYS }, (_, i) =>
  new ProtobufWriter().bytes(1, keyOf(i)).finish(),
);

function keyOf(i: number): Buffer {
  return Buffer.from(`key/${String(i).padStart(6, '0')}`);
}

export interface ServerOptions extends EtcdOptions {
  /** The `start.js` of another build of funknode. */
  readonly main?: string | undefined;
}

/** A plain cluster, a secured one and one of another build can run together. */
export async function startFunknodes({
  authority,
  main,
  launcher = [],
  args = [],
}: ServerOptions = {}): Promise<KvServer> {
  const name = main !== undefined ? 'beside' : authority ? 'secured' : 'funknode';
  const cluster = `kv-${randomUUID().slice(0, 8)}`;
  const access = accessWith(authority);
  const network = `127.0.${['funknode', 'secured', 'beside'].indexOf(name)}`;
  const join = [1, 2, 3].map((at) => `${network}.${at}:7946`).join();
  const nodes = [1, 2, 3].map((at) => {
    const words = ['--interface', `${network}.${at}`, '--client-endpoint', `${network}.${at}:2479`];
    words.push('--bootstrap-expect', '3', '--join', join, '--log-format', 'json', ...args);
    if (authority) secureData(dataDirectoryFor(cluster, `n${at}`), `n${at}`, authority);
    return new Funknode({ id: `n${at}`, cluster, args: words, credentials: access.credentials, main, launcher });
  });
  const leader = await whenSettled(nodes, { owners: nodes, voters: 3, ms: SETTLE_MS });
  if (leader === undefined) throw new Error(`funknode has not settled\n${formatLastStates(nodes)}`);
  return {
    name,
    ...access,
    programs: nodes,
    leader: nodes.findIndex(({ id }) => id === leader),
    address: (at) => nodes[at]?.endpoint('ep.client') ?? '',
    managementAddress: (at) => nodes[at]?.endpoint('ep.clusterfunk.management') ?? '',
  };
}

export async function startEtcd(options: EtcdOptions = {}): Promise<KvServer> {
  const etcd = new Etcd(options);
  const address = (at: number): string => etcd.address(at);
  return {
    name: 'etcd',
    ...accessWith(options.authority),
    programs: etcd.programs,
    leader: await etcd.leader(),
    address,
    managementAddress: address,
  };
}

function accessWith(authority: TestAuthority | undefined): Pick<KvServer, 'secured' | 'credentials'> {
  if (authority === undefined) return {};
  return { secured: { ...rootTls(authority), ALPNProtocols: ['h2'] }, credentials: authority.user('root').material };
}
