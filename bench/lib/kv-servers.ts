/** Three funknodes and three members of etcd with the same requests for both. */
import type { ConnectionOptions } from 'node:tls';
import { rootTls, secureData } from '../../test/io/tls/secured-data.ts';
import type { TestAuthority } from '../../test/io/tls/test-authority.ts';
import { lastWords, whenSettled } from './cluster.ts';
import { Etcd } from './etcd.ts';
import { dataOf, Funknode } from './funknode.ts';
import type { Program } from './program.ts';
import { ProtobufWriter } from './protobuf.ts';

export const VALUE_BYTES = 256;
export const KEYS = 10_000;
const SETTLE_MS = 60_000;

export interface KvServer {
  readonly name: 'funknode' | 'secured' | 'etcd';
  readonly programs: readonly Program[];
  readonly leader: number;
  /** For clients of etcd. */
  address(at: number): string;
  /** For clients of funknode; that of etcd is the same. */
  managementAddress(at: number): string;
  /** Of a secured cluster: for connections as its user `root`. */
  readonly secured?: ConnectionOptions;
}

const value = Buffer.alloc(VALUE_BYTES, 0x61);

/** As etcd and funknode both have them. */
export const putMessages: readonly Buffer[] = Array.from({ length: KEYS }, (_, i) =>
  new ProtobufWriter().bytes(1, keyOf(i)).bytes(2, value).finish(),
);
export const getMessages: readonly Buffer[] = Array.from({ length: KEYS }, (_, i) =>
  new ProtobufWriter().bytes(1, keyOf(i)).finish(),
);

function keyOf(i: number): Buffer {
  return Buffer.from(`key/${String(i).padStart(6, '0')}`);
}

/** With `ours`, a secured cluster beside another. */
export async function startFunknodes(ours?: TestAuthority): Promise<KvServer> {
  const cluster = `kv-${process.pid}${ours ? '-secured' : ''}`;
  const root = ours?.user('root').material;
  const network = ours ? '127.0.1' : '127.0.0';
  const join = [1, 2, 3].map((at) => `${network}.${at}:7946`).join();
  const nodes = [1, 2, 3].map((at) => {
    const interfaceWords = ['--interface', `${network}.${at}`, '--client-endpoint', `${network}.${at}:2479`];
    if (ours) secureData(dataOf(cluster, `n${at}`), `n${at}`, ours);
    const args = [...interfaceWords, '--bootstrap-expect', '3', '--join', join, '--log-format', 'json'];
    return new Funknode({ id: `n${at}`, cluster, args, credentials: root });
  });
  const leader = await whenSettled(nodes, { owners: nodes, voters: 3, ms: SETTLE_MS });
  if (leader === undefined) throw new Error(`funknode has not settled\n${lastWords(nodes)}`);
  return {
    name: ours ? 'secured' : 'funknode',
    ...(ours && { secured: { ...rootTls(ours), ALPNProtocols: ['h2'] } }),
    programs: nodes,
    leader: nodes.findIndex(({ id }) => id === leader),
    address: (at) => nodes[at]?.endpoint('ep.client') ?? '',
    managementAddress: (at) => nodes[at]?.endpoint('ep.clusterfunk.management') ?? '',
  };
}

export async function startEtcd(): Promise<KvServer> {
  const etcd = new Etcd();
  const address = (at: number): string => etcd.address(at);
  return {
    name: 'etcd',
    programs: etcd.programs,
    leader: await etcd.leader(),
    address,
    managementAddress: address,
  };
}
