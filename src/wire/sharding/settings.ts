/**
 * Encodes the replicated shard settings (model/shards/shard-settings.ts) for log entries and snapshots. Every list is
 * sorted, so each value has exactly one encoding.
 */
import type { ByteReader, ByteWriter } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import { isNodeId } from '../../model/ids.ts';
import type { LogIndex, NodeId } from '../../model/ids.ts';
import { isRuleTarget, SELECTOR_ID_BYTES_MAX } from '../../model/shards/node-selector.ts';
import { SHARD_COUNT_MAX } from '../../model/shards/shard-functions.ts';
import {
  MOVE_CAP_MAX,
  NODE_WEIGHT_MAX,
  NODE_WEIGHT_MIN,
  REPLICAS_MAX,
  SHARD_COST_MAX,
  SHARD_RULES_MAX,
  type ShardRange,
  type ShardRule,
  type ShardSettings,
  WORKER_QUARANTINE_MS_MAX,
} from '../../model/shards/shard-settings.ts';
import { readId } from '../decoded.ts';

/**
 * Writes all settings except the version, which is implied by the entry's log index, and `balance`, which is implied by
 * the type of the entry or image.
 */
export function writeSettings(writer: ByteWriter, settings: ShardSettings): void {
  writer.u8(settings.replicas).varint(settings.moveCap).varint(settings.workerQuarantineMs);
  writer.varint(settings.shardCount).varint(settings.nextShardCount);
  const weights = [...settings.nodeWeights].sort(([a], [b]) => (a < b ? -1 : 1));
  writer.varint(weights.length);
  for (const [node, weight] of weights) writer.text(node).f64(weight);
  writer.varint(settings.shardCosts.length);
  for (const { from, to, cost } of settings.shardCosts) writer.varint(from).varint(to).varint(cost);
  for (const rules of [settings.pins, settings.avoided]) {
    writer.varint(rules.length);
    for (const { from, to, node } of rules) writer.varint(from).varint(to).text(node);
  }
  writer.varint(settings.excluded.length);
  for (const node of settings.excluded) writer.text(node);
}

/** Reads and validates the settings. Throws {@link DecodeError} if they are invalid. */
export function readSettings(reader: ByteReader, version: LogIndex, isByLoad: boolean): ShardSettings {
  const replicas = atMost(reader.u8(), REPLICAS_MAX, 'the number of standbys');
  const moveCap = atMost(reader.varint(), MOVE_CAP_MAX, 'the move cap');
  const workerQuarantineMs = atMost(reader.varint(), WORKER_QUARANTINE_MS_MAX, 'the worker id quarantine');
  const shardCount = atMost(reader.varint(), SHARD_COUNT_MAX, 'the number of shards');
  const nextShardCount = atMost(reader.varint(), SHARD_COUNT_MAX, 'the target shard count');
  const nodeWeights = readWeights(reader);
  const shardCosts = readList(reader, () => {
    const range = readRange(reader);
    const cost = atMost(reader.varint(), SHARD_COST_MAX, 'the cost of a shard');
    if (cost === 0) throw new DecodeError("a shard's cost must not be 0");
    return { ...range, cost };
  });
  const pins = readList(reader, () => readRule(reader));
  const avoided = readList(reader, () => readAvoidRule(reader));
  const excluded = readList(reader, () => readId(reader, isNodeId));
  checkSorted(shardCosts, (a, b) => a.to < b.from);
  checkSorted(pins, (a, b) => a.to < b.from);
  checkSorted(avoided, (a, b) => a.node < b.node || (a.node === b.node && a.to < b.from));
  checkSorted(excluded, (a, b) => a < b);
  return {
    version,
    replicas,
    moveCap,
    workerQuarantineMs,
    nodeWeights,
    shardCosts,
    pins,
    avoided,
    excluded,
    shardCount,
    nextShardCount,
    ...(isByLoad && { balance: 'load' }),
  };
}

function readWeights(reader: ByteReader): Map<NodeId, number> {
  const rows = readList(reader, () => {
    const node = readId(reader, isNodeId);
    const weight = reader.f64();
    if (!(weight >= NODE_WEIGHT_MIN && weight <= NODE_WEIGHT_MAX))
      throw new DecodeError("a node's weight is out of bounds");
    return [node, weight] as const;
  });
  checkSorted(rows, (a, b) => a[0] < b[0]);
  return new Map(rows);
}

function readRule(reader: ByteReader): ShardRule {
  const range = readRange(reader);
  return { ...range, node: readId(reader, isNodeId) };
}

function readAvoidRule(reader: ByteReader): ShardRule {
  const range = readRange(reader);
  const node = reader.text(SELECTOR_ID_BYTES_MAX);
  if (!isRuleTarget(node)) throw new DecodeError('a node id or selector is malformed');
  return { ...range, node };
}

function readRange(reader: ByteReader): ShardRange {
  const from = reader.varint();
  const to = atMost(reader.varint(), SHARD_COUNT_MAX - 1, 'a shard');
  if (from > to) throw new DecodeError('a shard range must not end before it starts');
  return { from, to };
}

function readList<T>(reader: ByteReader, readOne: () => T): T[] {
  const count = reader.varint();
  if (count > SHARD_RULES_MAX) throw new DecodeError(`a list of ${count} shard settings is too long`);
  return Array.from({ length: count }, readOne);
}

function checkSorted<T>(items: readonly T[], isBefore: (a: T, b: T) => boolean): void {
  for (let i = 1; i < items.length; i++) {
    if (!isBefore(items[i - 1] as T, items[i] as T)) throw new DecodeError('shard settings must be sorted');
  }
}

function atMost(value: number, most: number, what: string): number {
  if (value > most) throw new DecodeError(`${what} is out of bounds`);
  return value;
}
