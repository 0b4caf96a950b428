/** Converts log entries to a human-readable form for the offline commands. */
import { bytes, checkCall, fields, text } from '../../base/arguments.ts';
import { DecodeError } from '../../base/errors.ts';
import { FEATURES } from '../../model/cluster/features.ts';
import type { KvOperation, KvTransaction } from '../../model/kv/kv.ts';
import type { Entry } from '../../model/cluster/log.ts';
import { decodeCommand } from '../../wire/command/command.ts';
import { decodeKvBatch, type KvItem } from '../../wire/kv/batch.ts';
import { decodeConfiguration } from '../../wire/raft/entry.ts';
import { decodeShardCommand, type ShardCommand } from '../../wire/sharding/map-entry.ts';

/** The maximum number of bytes to show for each value. */
const VALUE_PREVIEW_BYTES = 48;
/** The largest timestamp that a `Date` can represent. */
const DATE_MS_MAX = 8.64e15;

/**
 * Decodes a log entry into plain values that can be serialized as JSON. Returns undefined for an empty entry, and a
 * message for an entry that cannot be decoded.
 */
export function describeEntry(entry: Entry): object | string | undefined {
  checkCall({ entry: fields({ kind: text, data: bytes }) }, entry);
  const { kind, data } = entry;
  try {
    if (kind === 'noop') return undefined;
    if (kind === 'config') return decodeConfiguration(data);
    const command = decodeCommand(data);
    if (command.kind === 'kv') return describeKvBatch(command.bytes);
    if (command.kind === 'feature') return { kind: 'feature', ...FEATURES[command.number - 1] };
    if (command.kind === 'harmless') return `command type ${command.type} is unknown, but can safely be skipped`;
    return command.kind === 'shard' ? describeShardCommand(decodeShardCommand(command.bytes)) : command;
  } catch (error) {
    if (error instanceof DecodeError) return error.message;
    throw error;
  }
}

function describeShardCommand(command: ShardCommand | DecodeError): object | string {
  if (command instanceof DecodeError) return command.message;
  if (command.kind === 'shardStale')
    return { kind: 'shardPropose', term: command.term, as: 'a change to the previous map' };
  if (command.kind !== 'shardPropose') return command;
  const { ownerOf, standbys, owners, ...rest } = command;
  const shards = owners.map((_, index) => ownerOf.reduce((count, owner) => count + Number(owner === index), 0));
  return { ...rest, owners: owners.map((owner, index) => ({ ...owner, shards: shards[index] })) };
}

function describeKvBatch(bytes: Uint8Array): object {
  const { timeMs, items } = decodeKvBatch(bytes);
  const at = timeMs <= DATE_MS_MAX ? new Date(timeMs).toISOString() : `${timeMs} ms`;
  return { kind: 'kv', at, items: items.map(describeKvItem) };
}

function describeKvItem(item: KvItem): object {
  if (item.kind !== 'mutate') return item;
  const { mutation, session } = item;
  const what = mutation.kind === 'txn' ? describeTransaction(mutation) : describeOperation(mutation);
  return session === undefined ? what : { ...what, session };
}

function describeTransaction({ compares, success, failure }: KvTransaction): object {
  return {
    txn: compares.map((compare) => {
      const operand = compare.target === 'value' ? formatTextOrHex(compare.operand) : compare.operand;
      return `${compare.target} of ${formatTextOrHex(compare.key)} ${compare.relation} ${operand}`;
    }),
    success: success.map(describeOperation),
    failure: failure.map(describeOperation),
  };
}

function describeOperation(operation: KvOperation): object {
  const key = formatTextOrHex(operation.key);
  if (operation.kind === 'put') return { put: key, value: formatTextOrHex(operation.value) };
  const end = operation.rangeEnd.length === 0 ? {} : { to: formatTextOrHex(operation.rangeEnd) };
  return operation.kind === 'delete' ? { delete: key, ...end } : { range: key, ...end };
}

/** Formats bytes as text if they are printable, and as hexadecimal otherwise. */
function formatTextOrHex(bytes: Uint8Array): string {
  const head = bytes.subarray(0, VALUE_PREVIEW_BYTES);
  const isText = head.every((byte) => byte >= 0x20 && byte < 0x7f);
  const shown = Buffer.from(head).toString(isText ? 'latin1' : 'hex');
  const all = isText ? shown : `0x${shown}`;
  return head.length === bytes.length ? all : `${all}… (${bytes.length} bytes)`;
}
