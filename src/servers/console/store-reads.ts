/** Store queries for the console page. */
import { utf8 } from '../../base/bytes.ts';
import { prefixRange } from '../../model/kv/prefix-range.ts';
import type { KeysMessage } from './view/keys.ts';
import type { StoreAccess } from '../../api/store-access.ts';
import { type KeyValue, NO_LEASE, type Revision, type StoreQuery } from '../../model/kv/kv.ts';
import type { StoreResponse, StoreRequest } from '../../model/kv/store-request.ts';
import { PageProblem } from './page-problem.ts';

type Done = Extract<StoreResponse, { kind: 'done' }>;

/** etcd's error message for denied access, and the advice that the page shows instead. */
const DENIED = 'etcdserver: permission denied';
const NO_ROLE =
  'None of your roles grants access to all the keys that this view reads. ' +
  'An admin can grant access with funkctl role grant and funkctl user grant.';

/** Sends a request to the store. Rejects with {@link PageProblem} if it fails. */
export function callStore(store: StoreAccess, request: StoreRequest): Promise<Done> {
  return new Promise((resolve, reject) => {
    store.submit(request, (response) => {
      if (response.kind === 'done') resolve(response);
      else reject(new PageProblem(response.reason === DENIED ? NO_ROLE : response.reason));
    });
  });
}

export interface ReadKeys {
  readonly kvs: readonly KeyValue[];
  /** The total number of keys in the range. */
  readonly count: number;
  readonly revision: Revision;
}

/** Reads keys from this node's local copy without waiting, so the result may be stale. */
export async function readKeys(store: StoreAccess, query: StoreQuery): Promise<ReadKeys> {
  const operation = { kind: 'range', ...query } as const;
  const { result, revision } = await callStore(store, {
    kind: 'store',
    operation,
    consistency: 'stale',
    mayRegress: true,
  });
  return result.kind === 'range' ? { ...result, revision } : { kvs: [], count: 0, revision };
}

export async function listKeysForPage(store: StoreAccess, prefix: string, limit: number): Promise<KeysMessage> {
  const range = { ...prefixRange(utf8(prefix)), limit, keysOnly: true, countOnly: false };
  const { kvs, count, revision } = await readKeys(store, range);
  return {
    count,
    revision,
    pairs: kvs.map(({ key, lease = NO_LEASE, ...kv }) => ({
      key: nameOf(key),
      createRevision: kv.createRevision,
      modRevision: kv.modRevision,
      version: kv.version,
      lease,
    })),
  };
}

/** Formats a key for display. Keys that are not text are shown as base64 and cannot be opened. */
function nameOf(key: Uint8Array): string {
  const bytes = Buffer.from(key.buffer, key.byteOffset, key.length);
  const text = bytes.toString();
  return Buffer.from(text).equals(bytes) && !/[\u0000-\u0008\u000e-\u001f]/.test(text)
    ? text
    : `\u{fffd} ${bytes.toString('base64')}`;
}
