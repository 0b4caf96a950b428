/** Encodes store results as replies of etcd's KV service. */
import { assert, unreachable } from '../../../base/assert.ts';
import type { KeyValue, KvResult, Revision } from '../../../model/kv/kv.ts';
import { NO_LEASE } from '../../../model/kv/kv.ts';
import type { ReplyHeader } from '../reply-header.ts';
import type { MessageWriter } from '../../../wire/etcd/message-writer.ts';

/** Encodes the reply to Put, Range, DeleteRange or Txn. */
export function writeKvReply(
  out: MessageWriter,
  header: ReplyHeader,
  revision: Revision,
  result: KvResult,
): Uint8Array {
  out.begin();
  if (result.kind === 'txn') writeOutcome(out, result, revisionsInside(result, revision));
  else writeResult(out, result);
  header.write(out, revision);
  return out.finish();
}

/** Writes a KeyValue as field number `field` of the enclosing message. */
export function writeKeyValue(out: MessageWriter, field: number, kv: KeyValue): void {
  const before = out.size;
  const { lease = NO_LEASE, value, version, modRevision, createRevision } = kv;
  if (lease !== NO_LEASE) out.numberText(6, lease);
  if (value.length > 0) out.bytes(5, value);
  if (version !== 0) out.number(4, version);
  if (modRevision !== 0) out.number(3, modRevision);
  if (createRevision !== 0) out.number(2, createRevision);
  out.bytes(1, kv.key);
  out.message(field, before);
}

type Transaction = Extract<KvResult, { kind: 'txn' }>;

/** Writes all fields except the header. */
function writeResult(out: MessageWriter, result: Exclude<KvResult, Transaction>): void {
  switch (result.kind) {
    case 'put':
      if (result.prev !== undefined) writeKeyValue(out, 2, result.prev);
      return;
    case 'range':
      if (result.count !== 0) out.number(4, result.count);
      if (result.more) out.number(3, 1);
      writeList(out, 2, result.kvs);
      return;
    case 'delete':
      writeList(out, 3, result.prevs);
      if (result.deleted !== 0) out.number(2, result.deleted);
      return;
    case 'session':
      return assert(false, 'requests from etcd clients must not use sessions');
    default:
      unreachable(result);
  }
}

/**
 * Writes all of a transaction's fields except its header. `revisions` lists the revisions for the nested headers in
 * order, and is consumed from the end.
 */
function writeOutcome(out: MessageWriter, { results, succeeded }: Transaction, revisions: Revision[]): void {
  for (let i = results.length - 1; i >= 0; i--) {
    const result = results[i] as KvResult;
    const before = out.size;
    if (result.kind === 'txn') writeOutcome(out, result, revisions);
    else writeResult(out, result);
    const header = out.size;
    const revision = revisions.pop() as Revision;
    if (revision !== 0) out.number(3, revision);
    out.message(1, header);
    out.message(fieldOf(result), before);
    out.message(3, before);
  }
  if (succeeded) out.number(2, 1);
}

/** Returns the ResponseOp field number for a result. */
export function fieldOf({ kind }: KvResult): number {
  if (kind === 'range') return 1;
  if (kind === 'put') return 2;
  return kind === 'delete' ? 3 : 4;
}

/**
 * Returns the revision that etcd reports for each result, which is the store's revision at that point in the
 * transaction, or 0 for a nested transaction.
 */
export function revisionsInside(transaction: Transaction, after: Revision): Revision[] {
  const revisions: Revision[] = [];
  const written: boolean[] = [];
  let hasWritten = false;
  const visit = (results: readonly KvResult[]): void => {
    for (const result of results) {
      if (result.kind === 'put' || (result.kind === 'delete' && result.deleted > 0)) hasWritten = true;
      revisions.push(result.kind === 'txn' ? 0 : after);
      written.push(hasWritten);
      if (result.kind === 'txn') visit(result.results);
    }
  };
  visit(transaction.results);
  // All writes in a transaction share one revision, which is one higher than the revision seen by the reads that
  // precede them.
  return hasWritten
    ? revisions.map((revision, at) => (revision > 0 && !written[at] ? revision - 1 : revision))
    : revisions;
}

function writeList(out: MessageWriter, field: number, kvs: readonly KeyValue[]): void {
  for (let i = kvs.length - 1; i >= 0; i--) writeKeyValue(out, field, kvs[i] as KeyValue);
}
