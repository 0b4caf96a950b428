/**
 * Builds transactions that record their outcome in a *lane*, a key of the session that one transaction uses at a time.
 * A retried or delayed copy finds the lane changed, and has no effect. A pipelined transaction also compares the lanes
 * of those that it follows, so it has no effect if it overtakes them. Both work on any server with the etcd API.
 *
 * | The lane's value | Meaning |
 * |---|---|
 * | empty, or `17:done` | The transaction has succeeded. Only pipelined transactions write their number. |
 * | `17:failed` | It was evaluated in its turn, and its own comparisons failed. |
 * | `canceled` | The session has made sure that it is never evaluated. |
 */
import type { LeaseId, Revision, StoreCompare, StoreOperation, StoreTransaction } from '../../model/kv/kv.ts';
import { decodeText, encodeText, getting, putting, unchanged } from './store.ts';
import type { LaneWrite, Write } from './write-batches.ts';

export interface WriteLane {
  readonly key: string;
  readonly lease: LeaseId;
  revision: Revision;
}

/** If the transaction fails, its first results belong to `otherwise`, and its last result is the lane. */
export function inLane(lane: WriteLane, number: number, write: Write): StoreTransaction {
  const { compares, operations, otherwise = [], pipeline } = write;
  const inTurn = turnCompares(lane, write);
  const failure = [...otherwise];
  // Without this record, a conflict would look like a wrong order, and all later writes would be sent again.
  if (pipeline?.isAlone === false && compares.length > 0)
    failure.push({ kind: 'txn', compares: inTurn, success: [recording(lane, `${number}:failed`)], failure: [] });
  failure.push(getting(lane.key));
  const success = [...operations, recording(lane, pipeline === undefined ? '' : `${number}:done`)];
  return { kind: 'txn', compares: [...inTurn, ...compares], success, failure };
}

/** The same for a group (write-groups.ts). It succeeds if it is the write's turn, and its one result is the write's. */
export function whenInTurn(lane: WriteLane, number: number, write: Write): StoreTransaction {
  const { compares, operations, otherwise = [] } = write;
  const success = [...operations, recording(lane, `${number}:done`)];
  const failure = compares.length === 0 ? [] : [...otherwise, recording(lane, `${number}:failed`)];
  const own: StoreTransaction = { kind: 'txn', compares, success, failure };
  return { kind: 'txn', compares: turnCompares(lane, write), success: [own], failure: [] };
}

/** Cancels the lane's transaction, unless it has been evaluated. The last result is the lane. */
export function canceling({ key, lease, revision }: WriteLane): StoreTransaction {
  const success = [putting(key, encodeText('canceled'), lease), getting(key)];
  return { kind: 'txn', compares: [unchanged(key, revision)], success, failure: [getting(key)] };
}

export function outcomeIn(value: Uint8Array): 'done' | 'failed' | 'canceled' {
  const text = decodeText(value);
  if (text === '' || text.endsWith(':done')) return 'done';
  return text.endsWith(':failed') ? 'failed' : 'canceled';
}

function recording({ key, lease }: WriteLane, value: string): StoreOperation {
  return putting(key, encodeText(value), lease);
}

function turnCompares({ key, revision }: WriteLane, { pipeline }: Write): StoreCompare[] {
  return [unchanged(key, revision), ...(pipeline?.after.flatMap(wasEvaluated) ?? [])];
}

/** Tests the lane's value for the prefix `17:`. The semicolon is the next character after the colon. */
function wasEvaluated({ lane, number, isEvaluated }: LaneWrite): StoreCompare[] {
  if (isEvaluated) return [];
  const key = encodeText(lane);
  return [
    { key, target: 'value', relation: 'greater', operand: encodeText(`${number}:`) },
    { key, target: 'value', relation: 'less', operand: encodeText(`${number};`) },
  ];
}
