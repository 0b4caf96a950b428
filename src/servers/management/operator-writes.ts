/**
 * Records the `funk.v1.Kv` writes that are operator actions. Applications write all the time, so writes are not audited
 * in general. But the recipes never use this service, so a call that deletes one of their keys overrides them. A
 * range deletion can do the same without naming such a key.
 */
import type { KvDone } from '../../api/kv/kv-errors.ts';
import { binaryText } from '../../base/bytes.ts';
import { type KeyRange, type KvMutation, type KvOperation, type KvResult, NO_LEASE } from '../../model/kv/kv.ts';
import type { Caller } from '../../model/security/access.ts';
import { parseResourceKey, resourceKindIn } from '../../model/workloads/lock-keys.ts';
import { parseJobKey } from '../../model/workloads/recipe-keys.ts';
import { callerName, type HandlerContext } from './rpc.ts';

const DOT = 0x2e;
const DEAD_LETTER = 'retry or remove a dead letter';
const RANGE = 'delete a range';

export interface OperatorWrite {
  readonly caller: Caller;
  readonly method: string;
  readonly mutation: KvMutation;
  /** Whether the call comes from the console, all of whose writes are an operator's. */
  readonly isFromConsole: boolean;
}

/** Sends a write with `send`, and records it if it is an operator action. The records have no keys or values. */
export function sendRecorded(
  { handle, access, history }: Pick<HandlerContext, 'handle' | 'access'> & Partial<Pick<HandlerContext, 'history'>>,
  { caller, method, mutation, isFromConsole }: OperatorWrite,
  send: () => Promise<KvDone>,
): Promise<KvDone> {
  // Without authentication there is no audit log, and only the console's releases go to the event history.
  if (!access.isEnforced && !isFromConsole) return send();
  const operations = mutation.kind === 'txn' ? [...mutation.success, ...mutation.failure] : [mutation];
  const deletions = operations.filter((one) => one.kind === 'delete');
  const requested = deletions.map(describeRequest).find((text) => text !== undefined);
  const attempted = deletions.some(({ rangeEnd }) => rangeEnd.length > 0) ? RANGE : undefined;
  const dependsOnResult = attempted !== undefined || deletions.some(({ prevKv }) => prevKv);
  if (requested === undefined && !dependsOnResult && !isFromConsole) return send();
  const logIndex = handle.view().appliedIndex;
  const record = (result: KvResult | undefined): void => {
    const action = requested ?? (result === undefined ? attempted : describeResult(mutation, result));
    if (action === undefined && !isFromConsole) return;
    // Applications also delete ranges, and thousands of dead letters can be retried at once.
    const isBulk = action === DEAD_LETTER || action === RANGE;
    if (access.isEnforced)
      access.record(caller, action === undefined ? method : `${method} (${action})`, undefined, { isBulk, logIndex });
    if (action !== undefined && !isBulk && result !== undefined && hasDeleted(result))
      history?.note({ kind: 'command', what: 'done', text: action, by: callerName(access, caller) });
  };
  return send().then(
    (done) => {
      record(done.result);
      return done;
    },
    (error: unknown) => {
      // The write may have taken effect anyway.
      record(undefined);
      throw error;
    },
  );
}

function describeRequest({ key }: KeyRange): string | undefined {
  if (!key.includes(DOT)) return undefined;
  const text = binaryText(key);
  const kind = resourceKindIn(text);
  if (kind !== undefined) return `force-release: ${kind}`;
  const job = parseJobKey(text);
  return job?.kind === 'queue' && text.startsWith(`${job.prefix}failed/`) ? DEAD_LETTER : undefined;
}

function describeResult(operation: KvMutation | KvOperation | undefined, result: KvResult): string | undefined {
  if (operation?.kind === 'txn' && result.kind === 'txn') {
    const executed = result.succeeded ? operation.success : operation.failure;
    return result.results.map((one, at) => describeResult(executed[at], one)).find((text) => text !== undefined);
  }
  if (operation?.kind !== 'delete' || result.kind !== 'delete' || result.deleted === 0) return undefined;
  if (operation.rangeEnd.length > 0) return RANGE;
  // Only the lease distinguishes an etcd client's lock from a key such as `orders/12345678`.
  const lease = result.prevs[0]?.lease ?? NO_LEASE;
  return parseResourceKey(binaryText(operation.key), lease) && 'force-release: etcd lock';
}

function hasDeleted(result: KvResult): boolean {
  return result.kind === 'txn' ? result.results.some(hasDeleted) : result.kind === 'delete' && result.deleted > 0;
}
