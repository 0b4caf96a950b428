/** Store queries for the console page. */
import type { StoreAccess } from '../../api/store-access.ts';
import type { KeyValue, StoreQuery } from '../../model/kv/kv.ts';
import type { StoreResponse, StoreRequest } from '../../model/kv/store-request.ts';
import { PageProblem } from './page-problem.ts';

type Done = Extract<StoreResponse, { kind: 'done' }>;

const NO_ROLE =
  'None of your roles grants access to all the keys that this view reads. ' +
  'Enter a prefix that you may read. An admin can grant access with funkctl role grant and funkctl user grant.';
/** The advice that the page shows instead of etcd's error messages for denied access. */
const DENIALS: ReadonlyMap<string, string> = new Map([
  ['etcdserver: permission denied', NO_ROLE],
  ['etcdserver: user name is empty', 'This cluster has users. Log in to see its keys.'],
]);

/** Sends a request to the store. Rejects with {@link PageProblem} if it fails. */
export function callStore(store: StoreAccess, request: StoreRequest): Promise<Done> {
  return new Promise((resolve, reject) => {
    store.submit(request, (response) => {
      if (response.kind === 'done') return resolve(response);
      const denial = DENIALS.get(response.reason);
      reject(denial === undefined ? new PageProblem(response.reason) : new PageProblem(denial, 403));
    });
  });
}

export interface ReadKeys {
  readonly kvs: readonly KeyValue[];
  /** The total number of keys in the range. */
  readonly count: number;
}

/** Reads keys from this node's local copy without waiting, so the result may be stale. */
export async function readKeys(store: StoreAccess, query: StoreQuery): Promise<ReadKeys> {
  const operation = { kind: 'range', ...query } as const;
  const { result } = await callStore(store, {
    kind: 'store',
    operation,
    consistency: 'stale',
    mayRegress: true,
  });
  return result.kind === 'range' ? result : { kvs: [], count: 0 };
}
