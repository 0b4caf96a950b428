/**
 * Checks that ordinary keys spread over the nodes. Hashed keys are a random sample, so even with a perfect hash, one
 * of eight nodes gets over 1.3 times the mean of 1,000 keys in about one case in 500.
 */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { describe, it } from 'node:test';
import { crc64Shard, murmur3Shard } from '../../../../src/model/shards/shard-functions.ts';
import { budget } from '../../../budget.ts';
import { Cluster } from '../outcome/cluster.ts';
import { node } from '../rig.ts';

type Key = number | bigint | string;
type Keys = Readonly<Record<string, (i: number) => Key>>;

const NODES_MAX = budget({ quick: 4, full: 8 });
const KEY_COUNT = 1_000;
const START_MS = 1_790_000_000_000;
const digest = (i: number): Buffer => createHash('sha256').update(String(i)).digest();

const KEYS: Keys = {
  'row IDs': (i) => i,
  'row IDs in steps of 10': (i) => 5_000_000 + 10 * i,
  'numeric strings': (i) => String(i),
  'prefixed strings': (i) => `user-${i}`,
  'padded strings': (i) => `order:${String(i).padStart(8, '0')}`,
  UUIDs: (i) =>
    digest(i)
      .toString('hex', 0, 15)
      .replace(/(.{8})(.{4})(.{3})(.{3})/, '$1-$2-4$3-a$4-'),
  'IP addresses': (i) => `10.0.${i >> 8}.${i & 255}`,
  'email addresses': (i) => `user${i}@example.com`,
  'snowflake IDs': (i) => (BigInt(500_000_000_000 + 256 * i + digest(i).readUInt8()) << 22n) | (7n << 12n),
};
const TIMESTAMPS: Keys = {
  'Unix times': (i) => START_MS + 1_000 * i,
  'ISO times': (i) => new Date(START_MS + 60_000 * i).toISOString(),
};

const HASHES = { crc64: crc64Shard, murmur3: murmur3Shard };

/** Returns a function that computes, for each kind of key, the busiest node's keys relative to the mean. */
function keyRatios(hash: keyof typeof HASHES, shardCount: number): (cluster: Cluster) => [string, number][] {
  const kinds = Object.entries(hash === 'crc64' ? KEYS : { ...KEYS, ...TIMESTAMPS }).map(([kind, keyOf]) => ({
    kind,
    shards: Array.from({ length: KEY_COUNT }, (_, i) => HASHES[hash](keyOf(i + 1), shardCount)),
  }));
  return (cluster) => {
    const owners = cluster.owners();
    return kinds.map(({ kind, shards }) => {
      const keys = cluster.names.map((name) => shards.filter((shard) => owners[shard] === name).length);
      return [`${kind}: ${keys.join('/')}`, (Math.max(...keys) * keys.length) / KEY_COUNT];
    });
  };
}

const defaultRatios = keyRatios('crc64', 10_000);

function check(cluster: Cluster): Cluster {
  for (const [name, ratio] of defaultRatios(cluster)) assert(ratio <= 1.3, name);
  return cluster;
}

/** Yields clusters of each size: new ones, ones that have grown, and both during and after each node's restart. */
function* clustersOf(shardCount: number): Generator<Cluster> {
  const growing = new Cluster(1, shardCount);
  for (const joining of 'abcdefgh'.slice(1, NODES_MAX)) {
    for (const cluster of [growing.start(joining), new Cluster(growing.names.length, shardCount)]) {
      yield cluster;
      for (const name of cluster.names.slice(1)) {
        yield cluster.stop(name);
        yield cluster.start(name);
      }
    }
  }
}

describe(`PL-14: ordinary keys spread over 2 to ${NODES_MAX} nodes`, () => {
  for (const [hash, shardCount] of [
    ['crc64', 10_000],
    ['murmur3', 64],
    ['murmur3', 256],
    ['murmur3', 1_024],
  ] as const)
    it(`with ${hash} and ${shardCount} shards, also after joins and restarts`, (t) => {
      const cases = Array.from(clustersOf(shardCount), keyRatios(hash, shardCount)).flat();
      const over = cases.filter(([, ratio]) => ratio > 1.3);
      const highest = Math.max(...cases.map(([, ratio]) => ratio));
      t.diagnostic(`${over.length} of ${cases.length} cases exceed 1.3, and the highest is ${highest}`);
      assert(over.length <= (hash === 'crc64' ? 0 : cases.length / 200) && highest < 1.4, over.join('\n'));
    });

  it('with standbys, or with a rule and a move cap', () => {
    for (const settings of [{ replicas: 1 }, { avoid: [{ from: 9_000, to: 9_999, node: node('a') }], moveCap: 500 }]) {
      const cluster = new Cluster(2, 10_000).configure(settings);
      for (const name of 'cde') check(cluster.start(name));
      for (const name of 'bcde') check(check(cluster.kill(name)).start(name));
    }
  });

  it('in a map of contiguous ranges, which stays as it is until each node has been emptied once', () => {
    for (let nodes = 2; nodes <= NODES_MAX; nodes++) {
      const cluster = new Cluster(nodes, 10_000, { inherited: (shard) => Math.floor((shard * nodes) / 10_000) });
      assert.deepEqual(cluster.settle().moves, []);
      for (const name of cluster.names.map(node)) cluster.configure({ exclude: [name] }).configure({ include: [name] });
      check(cluster);
    }
  });
});

it('PL-14: a restarted node gets its former shards back', () => {
  const cluster = new Cluster(5, 1_000);
  const before = cluster.owners();
  for (const name of 'cebd') assert.equal(cluster.stop(name).start(name).owners(), before);
});
