/**
 * Defines how to start and compare the data sets, which are data directories written by a released version:
 *
 * - `single`: one node with services, keys and settings, stopped gracefully.
 * - `killed`: one node that was killed during a write.
 * - `voters`: three voters with encrypted gossip.
 * - `application`: one killed node with entities and recipes, and a dump of its PostgreSQL table. Since 0.3.0.
 * - `resized-log`: one killed node of a `murmur3` cluster, with a finished resize and a long selector. Since 0.6.0.
 * - `resized-snapshot`: the same, but these changes are in a snapshot.
 */
import { createHash } from 'node:crypto';
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { connectManagement, type KvClient, type KvReadOptions } from '../../src/client.ts';
import { ROOT } from '../tools/source-tree.ts';
import type { StorageLocation, WrittenFacts } from './application.ts';
import type { Build } from './build.ts';
import type { Findings } from './findings.ts';
import { NodeRun } from './program-runs.ts';

export const DATA: string = join(ROOT, 'test', 'compat', 'data');
export const VOTERS: readonly string[] = ['n1', 'n2', 'n3'];
export type SetName = 'single' | 'killed' | 'voters' | 'application' | 'resized-log' | 'resized-snapshot';

/** The properties of a cluster that never change, as reported by `funkctl`. */
export interface ClusterFacts {
  readonly clusterName: string;
  readonly clusterId: string;
  readonly createdMs: number;
  readonly shardCount: number;
  readonly settings: Readonly<Record<string, unknown>>;
}

export interface StoreSummary {
  readonly revision: number;
  readonly keys: Readonly<Record<string, string>>;
  readonly series: Readonly<Record<string, { readonly count: number; readonly sha256: string }>>;
}

export interface ShardFacts {
  readonly hash: string;
  /** The shards of some keys, by the arguments of `funkctl owner`. */
  readonly shardOf: Readonly<Record<string, number>>;
  /** The lowest and the highest fencing token of all shards. */
  readonly epochMin: number;
  readonly epochMax: number;
}

export interface ExpectedSet extends StoreSummary {
  readonly facts: ClusterFacts;
  /** The data ID of each node. */
  readonly stamps: Readonly<Record<string, string>>;
  readonly mapVersion: number;
  /** Keys with this prefix may or may not exist. */
  readonly unsure?: string;
  readonly keyring?: readonly string[];
  /** The gossip ports at the time the data set was recorded. */
  readonly ports?: Readonly<Record<string, number>>;
  /** The output of `funkctl timing`, since 0.3.0. */
  readonly timing?: Readonly<Record<string, unknown>>;
  readonly written?: Readonly<Record<StorageLocation, WrittenFacts>>;
  /** The application's clock when it was killed. Since 0.4.0, whose data also has transfers and delayed items. */
  readonly killedAt?: number;
  /** Recorded for clusters that were resized, since 0.6.0. */
  readonly shards?: ShardFacts;
}

export interface ExpectedSets extends Partial<Record<SetName, ExpectedSet>> {
  version: string;
}

/** An unpacked data set from one release. */
export interface OpenedDataSet {
  readonly build: Build;
  readonly findings: Findings;
  readonly what: string;
  readonly folder: string;
  readonly expected: ExpectedSet;
}

export interface NodeStatusJson {
  readonly clusterName: string;
  readonly clusterId: string;
  readonly createdMs: number;
  readonly shardCount: number;
  readonly stamp: string;
  readonly nodeId: string;
  readonly leaderId: string;
  readonly mapVersion: number;
  readonly pendingVersion: number;
  readonly voterCount: number;
  readonly shardsOwned: number;
  readonly timing: Readonly<Record<string, unknown>>;
}

/** Creates a node for a data set, with its data in `folder`. */
export function nodeOfSet(
  build: Build,
  { set, name, folder, args = [] }: { set: SetName; name: string; folder: string; args?: readonly string[] },
): Promise<NodeRun> {
  const own: Readonly<Record<SetName, readonly string[]>> = {
    single: ['--config', join(folder, 'node.yaml')],
    killed: [],
    application: [],
    'resized-log': [],
    'resized-snapshot': [],
    voters: ['--voters', '3', '--auto-join=false', '--keyring-file', join(folder, `${name}.keyring`)],
  };
  const files = ['--data-dir', join(folder, name), '--snapshot', join(folder, `${name}.snap`)];
  return NodeRun.create(build, name, ['--cluster-name', `compat-${set}`, ...own[set], ...files, ...args]);
}

export interface Store {
  /** Every key with its value, version and revisions, formatted as one line for comparison. */
  readonly lines: ReadonlyMap<string, string>;
  readonly revision: number;
  readonly isWhole: boolean;
}

export async function readStore(kv: KvClient, options: KvReadOptions = {}): Promise<Store> {
  const { kvs, revision, count, more } = await kv.range({ key: Uint8Array.of(0), end: Uint8Array.of(0) }, options);
  const lines = new Map<string, string>();
  for (const { key, value, version, createRevision, modRevision } of kvs) {
    const revisions = `version ${version}, made ${createRevision}, changed ${modRevision}`;
    lines.set(nameOfKey(key), `${value.length} bytes ${sha256(value).slice(0, 16)}, ${revisions}`);
  }
  return { lines, revision: Number(revision), isWhole: !more && count === lines.size };
}

function nameOfKey(key: Uint8Array): string {
  if (key.length > 200) return `${key.length} bytes ${sha256(key).slice(0, 16)}`;
  const text = Buffer.from(key).toString();
  return Buffer.from(text).equals(key) ? text : `hex ${Buffer.from(key).toString('hex')}`;
}

function sha256(bytes: Uint8Array | string): string {
  return createHash('sha256').update(bytes).digest('hex');
}

/**
 * Summarizes a store. Individual keys are listed separately, and each series of numbered keys is reduced to one digest.
 * Keys with the prefix `unsure` are omitted.
 */
export function summarizeStore({ lines, revision }: Pick<Store, 'lines' | 'revision'>, unsure?: string): StoreSummary {
  const keys: Record<string, string> = {};
  const numbered = new Map<string, string[]>();
  for (const [key, line] of lines) {
    if (unsure !== undefined && key.startsWith(unsure)) continue;
    const name = /^(.*\/)\d+$/su.exec(key)?.[1];
    if (name === undefined) keys[key] = line;
    else numbered.set(name, [...(numbered.get(name) ?? []), `${key} ${line}`]);
  }
  const series = [...numbered].map(([name, all]) => [name, { count: all.length, sha256: sha256(all.join('\n')) }]);
  return { revision, keys, series: Object.fromEntries(series) as StoreSummary['series'] };
}

export async function readClusterFacts(node: NodeRun): Promise<ClusterFacts> {
  const { clusterName, clusterId, createdMs, shardCount } = await node.json<NodeStatusJson>(['status']);
  const settings = await node.json<Record<string, unknown>>(['shards', 'settings']);
  return { clusterName, clusterId, createdMs, shardCount, settings };
}

const SAMPLE_KEYS = ['user-7', '17', 'Schlüssel/鍵/🔑', '--integer 17', '--integer 18446744073709551615'];

export async function readShardFacts(node: NodeRun): Promise<ShardFacts> {
  using client = await connectManagement(node.management, { timeoutMs: 60_000, connectTimeoutMs: 60_000 });
  const { map } = await client.shardMap();
  if (map === null) throw new Error(`${node.name} has no shard map`);
  const shardOf: Record<string, number> = {};
  for (const key of SAMPLE_KEYS)
    shardOf[key] = (await node.json<{ shard: number }>(['owner', ...key.split(' ')])).shard;
  return {
    hash: map.shardHash,
    shardOf,
    epochMin: Math.min(...map.epochs),
    epochMax: Math.max(...map.epochs),
  };
}

export function pack(folder: string, file: string): void {
  tar('--owner=0', '--group=0', '--exclude=LOCK', '-C', folder, '-czf', file, '.');
}

export function unpack(file: string, folder: string): void {
  tar('-C', folder, '-xzf', file);
}

function tar(...args: readonly string[]): void {
  const { status, stderr } = spawnSync('tar', args, { encoding: 'utf8', env: { ...process.env, GZIP: '-9' } });
  if (status !== 0) throw new Error(`tar: ${stderr}`);
}
