/**
 * Encodes the small files that identify a data directory. See raft.md 11.1.
 *
 * - `IDENTITY` identifies the node, and is written once at its first start.
 * - `CLUSTER` identifies the cluster, and is written once when the node joins or creates one.
 * - `DISSOLVED` lists the clusters that this node has abandoned.
 *
 * The files are human-readable text, and the last line is the CRC-32C of the preceding lines.
 */
import { fromUtf8, utf8 } from '../../base/bytes.ts';
import { crc32c } from '../../base/crc32c.ts';
import { type AbandonedCluster, ABANDONED_MAX } from '../../model/cluster/abandoned-cluster.ts';
import { isClusterId, isMemberId, isNodeId, isDataId } from '../../model/ids.ts';
import type { ClusterId, NodeId, DataId } from '../../model/ids.ts';
import { FormatFault, catchFormatFault } from './format-fault.ts';

const IDENTITY_FORMAT_VERSION = 1;

export interface DataIdentity {
  readonly nodeId: NodeId;
  readonly dataId: DataId;
  /** The creation time in Unix milliseconds. */
  readonly createdAt: number;
}

const FILE_BYTES_MAX = 4096;

export function encodeIdentity(identity: DataIdentity): Uint8Array {
  return encodeLines([
    ['funknode-identity', String(IDENTITY_FORMAT_VERSION)],
    ['node', identity.nodeId],
    ['stamp', identity.dataId],
    ['created', String(identity.createdAt)],
  ]);
}

/**
 * Decodes the `IDENTITY` file. Returns `newer` if the file is intact, but a later version wrote it in a format that
 * this version cannot read.
 */
export function decodeIdentity(bytes: Uint8Array): DataIdentity | FormatFault | 'newer' {
  const lines = decodeLines(bytes);
  if (lines instanceof FormatFault) return lines;
  const version = Number(lines.get('funknode-identity'));
  if (!Number.isSafeInteger(version)) return new FormatFault(0, 'not an identity file');
  if (version > IDENTITY_FORMAT_VERSION) return 'newer';
  const nodeId = lines.get('node') ?? '';
  const dataId = lines.get('stamp') ?? '';
  const createdAt = Number(lines.get('created'));
  if (!isNodeId(nodeId) || !isDataId(dataId) || !Number.isSafeInteger(createdAt))
    return new FormatFault(0, 'the identity file is missing a field');
  return { nodeId, dataId, createdAt };
}

export function encodeClusterFile(clusterId: ClusterId): Uint8Array {
  return encodeLines([
    ['funknode-cluster', String(IDENTITY_FORMAT_VERSION)],
    ['cluster', clusterId],
  ]);
}

export function decodeClusterFile(bytes: Uint8Array): ClusterId | FormatFault | 'newer' {
  const lines = decodeLines(bytes);
  if (lines instanceof FormatFault) return lines;
  const version = Number(lines.get('funknode-cluster'));
  if (!Number.isSafeInteger(version)) return new FormatFault(0, 'not a cluster id file');
  if (version > IDENTITY_FORMAT_VERSION) return 'newer';
  const clusterId = lines.get('cluster') ?? '';
  return isClusterId(clusterId) ? clusterId : new FormatFault(0, 'invalid cluster id');
}

/** Encodes the `DISSOLVED` file. Only the most recently abandoned clusters are included. */
export function encodeAbandonedClusters(abandonedClusters: readonly AbandonedCluster[]): Uint8Array {
  return encodeLines([
    ['funknode-dissolved', String(IDENTITY_FORMAT_VERSION)],
    ...abandonedClusters
      .slice(-ABANDONED_MAX)
      .map(({ clusterId, member }, i) => [`cluster-${i}`, `${clusterId} ${member}`] as const),
  ]);
}

export function decodeAbandonedClusters(bytes: Uint8Array): readonly AbandonedCluster[] | FormatFault | 'newer' {
  const lines = decodeLines(bytes);
  if (lines instanceof FormatFault) return lines;
  const version = Number(lines.get('funknode-dissolved'));
  if (!Number.isSafeInteger(version)) return new FormatFault(0, 'invalid list of abandoned clusters');
  if (version > IDENTITY_FORMAT_VERSION) return 'newer';
  const abandonedClusters: AbandonedCluster[] = [];
  for (let i = 0; i < ABANDONED_MAX; i++) {
    const line = lines.get(`cluster-${i}`);
    if (line === undefined) break;
    const [clusterId = '', member = '', ...rest] = line.split(' ');
    if (!isClusterId(clusterId) || !isMemberId(member) || rest.length > 0)
      return new FormatFault(0, 'invalid abandoned cluster id');
    abandonedClusters.push({ clusterId, member });
  }
  return abandonedClusters;
}

function encodeLines(lines: readonly (readonly [string, string])[]): Uint8Array {
  const text = lines.map(([key, value]) => `${key} ${value}\n`).join('');
  return utf8(`${text}crc32c ${hex8(crc32c(utf8(text)))}\n`);
}

function decodeLines(bytes: Uint8Array): ReadonlyMap<string, string> | FormatFault {
  if (bytes.length > FILE_BYTES_MAX) return new FormatFault(FILE_BYTES_MAX, 'the file is too long');
  const text = catchFormatFault(0, () => fromUtf8(bytes));
  if (text instanceof FormatFault) return text;
  const end = text.lastIndexOf('crc32c ');
  if (end < 0) return new FormatFault(text.length, 'the checksum is missing');
  if (text.slice(end) !== `crc32c ${hex8(crc32c(utf8(text.slice(0, end))))}\n`)
    return new FormatFault(end, 'checksum mismatch');
  const lines = text.slice(0, end).split('\n').slice(0, -1);
  return new Map(lines.map((line) => [line.slice(0, line.indexOf(' ')), line.slice(line.indexOf(' ') + 1)]));
}

function hex8(value: number): string {
  return value.toString(16).padStart(8, '0');
}
