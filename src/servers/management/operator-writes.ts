/**
 * Records the `funk.v1.Kv` writes that are operator actions. Applications write all the time, so writes are not audited
 * in general. But the recipes never use this service, so a call that deletes one of their keys overrides them.
 */
import type { NodeHandle } from '../../api/node-handle.ts';
import type { KvDone } from '../../api/kv/kv-errors.ts';
import { binaryText, EMPTY_BYTES } from '../../base/bytes.ts';
import { type KeyRange, type KvMutation, type KvResult, NO_LEASE } from '../../model/kv/kv.ts';
import type { Caller } from '../../model/security/access.ts';
import { parseResourceKey, resourceKindIn } from '../../model/workloads/lock-keys.ts';
import { parseJobKey } from '../../model/workloads/recipe-keys.ts';
import { callerName, type HandlerContext } from './rpc.ts';

/** An etcd client's lock ends with its lease ID, but so do many other keys. */
const LEASE_SUFFIX = /\/[\da-f]{8,16}$/;
const LEASE_SUFFIX_BYTES = 17;
const DOT = 0x2e;
const DEAD_LETTER = 'retry or remove a dead letter';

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
  const operations = mutation.kind === 'txn' ? [...mutation.success, ...mutation.failure] : [mutation];
  const found = operations.flatMap((one) => (one.kind === 'delete' && describeDeletion(handle, one)) || []);
  const sent = send();
  if (found.length === 0 && !isFromConsole) return sent;
  const record = async (): Promise<KvDone> => {
    const action = (await Promise.all(found)).find((text) => text !== undefined);
    if (action === undefined && !isFromConsole) return await sent;
    if (access.isEnforced) access.record(caller, action === undefined ? method : `${method} (${action})`, undefined);
    const done = await sent;
    // Thousands of dead letters can be retried at once, which would displace the rest of the history.
    if (action !== undefined && action !== DEAD_LETTER && hasDeleted(done.result))
      history?.note({ kind: 'command', what: 'done', text: action, by: callerName(access, caller) });
    return done;
  };
  // The write can fail before `record` waits for it.
  sent.catch(() => undefined);
  return record();
}

/** Returns undefined if the deletion is certainly not an operator action. */
function describeDeletion(handle: NodeHandle, { key, rangeEnd }: KeyRange): Promise<string | undefined> | undefined {
  const text = key.includes(DOT) ? binaryText(key) : '';
  const kind = resourceKindIn(text);
  if (kind !== undefined) return Promise.resolve(`force-release: ${kind}`);
  const job = parseJobKey(text);
  if (job?.kind === 'queue' && text.startsWith(`${job.prefix}failed/`)) return Promise.resolve(DEAD_LETTER);
  if (rangeEnd.length > 0 || !LEASE_SUFFIX.test(binaryText(key.subarray(-LEASE_SUFFIX_BYTES)))) return undefined;
  // This node serves the read from its own copy, before it has applied the deletion.
  const query = { key, rangeEnd: EMPTY_BYTES, limit: 1, keysOnly: true, countOnly: false };
  return handle.sendKv({ kind: 'read', query, consistency: 'stale' }).then(
    ({ result }) => {
      const lease = (result.kind === 'range' && result.kvs[0]?.lease) || NO_LEASE;
      return parseResourceKey(binaryText(key), lease) && 'force-release: etcd lock';
    },
    () => undefined,
  );
}

function hasDeleted(result: KvResult): boolean {
  return result.kind === 'txn' ? result.results.some(hasDeleted) : result.kind === 'delete' && result.deleted > 0;
}
