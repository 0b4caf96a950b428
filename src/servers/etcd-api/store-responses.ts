/**
 * Provides promise-based requests to the store, and maps the store's rejections to errors that etcd clients recognize.
 */
import { assert } from '../../base/assert.ts';
import { EMPTY_BYTES } from '../../base/bytes.ts';
import type { StoreAccess } from '../../api/store-access.ts';
import type { Reader } from '../../model/kv/item-list.ts';
import type { Revision } from '../../model/kv/kv.ts';
import type { StoreResponse, StoreRefusal, StoreRequest, StoreResult } from '../../model/kv/store-request.ts';
import { AUTH_ERRORS } from '../../wire/kv/auth-errors.ts';
import { isResultLimitText, STORE_ERRORS } from '../../wire/kv/store-errors.ts';
import type { STATUS } from '../../io/grpc/status.ts';
import { EtcdError } from './etcd-error.ts';

type Code = keyof typeof STATUS;

const NO_LEADER = 'etcdserver: no leader';

/** The status codes for error messages that do not use the default, `invalidArgument`. */
const CODES: ReadonlyMap<string, Code> = new Map<string, Code>([
  [STORE_ERRORS.compacted, 'outOfRange'],
  [STORE_ERRORS.futureRevision, 'outOfRange'],
  [STORE_ERRORS.leaseTooLong, 'outOfRange'],
  [STORE_ERRORS.corrupt, 'dataLoss'],
  [STORE_ERRORS.leaseNotFound, 'notFound'],
  [STORE_ERRORS.leaseExists, 'failedPrecondition'],
  [AUTH_ERRORS.userExists, 'failedPrecondition'],
  [AUTH_ERRORS.userNotFound, 'failedPrecondition'],
  [AUTH_ERRORS.roleExists, 'failedPrecondition'],
  [AUTH_ERRORS.roleNotFound, 'failedPrecondition'],
  [AUTH_ERRORS.roleNotGranted, 'failedPrecondition'],
  [AUTH_ERRORS.permissionNotGranted, 'failedPrecondition'],
  [AUTH_ERRORS.rootNotFound, 'failedPrecondition'],
  [AUTH_ERRORS.rootHasNoRole, 'failedPrecondition'],
  [AUTH_ERRORS.notEnabled, 'failedPrecondition'],
  [AUTH_ERRORS.invalidToken, 'unauthenticated'],
  [NO_LEADER, 'unavailable'],
]);

/** Returns the status code for one of etcd's error messages. */
export function codeOf(text: string): Code {
  if (text.startsWith(AUTH_ERRORS.permissionDenied)) return 'permissionDenied';
  return CODES.get(text) ?? 'invalidArgument';
}

/**
 * A linearizable read of an arbitrary key. When it completes, this node has applied everything that was committed
 * before it started.
 */
export const FRESH_READ: Extract<StoreRequest, { kind: 'store' }> = {
  kind: 'store',
  operation: {
    kind: 'range',
    key: Uint8Array.of(0),
    rangeEnd: EMPTY_BYTES,
    limit: 1,
    keysOnly: true,
    countOnly: true,
  },
  consistency: 'linearizable',
};

/** The status for each rejection code. For `INVALID`, the reason is already a message that clients recognize. */
const REFUSALS: Readonly<Partial<Record<StoreRefusal, readonly [Code, string]>>> = {
  NO_SPACE: ['resourceExhausted', STORE_ERRORS.noSpace],
  NO_LEADER: ['unavailable', NO_LEADER],
  BUSY: ['resourceExhausted', 'etcdserver: too many requests'],
  TOO_LARGE: ['invalidArgument', 'etcdserver: request is too large'],
  STORAGE_FULL: ['resourceExhausted', STORE_ERRORS.noSpace],
  NOT_A_MEMBER: ['unavailable', 'etcdserver: unhealthy cluster'],
  STOPPED: ['unavailable', 'etcdserver: server stopped'],
};

/**
 * Converts a failed store response to an error. Where etcd has a message for the failure, that message is used
 * unchanged, and our reason is sent in a trailer.
 */
export function responseToEtcdError(response: Exclude<StoreResponse, { kind: 'done' }>): EtcdError {
  const { reason } = response;
  // Use `dataLoss`, because clients neither retry on this code nor interpret it as a rejected write.
  if (response.kind === 'unknown' && response.isCommitted === true)
    return new EtcdError(
      'dataLoss',
      `etcdserver: the write was committed, but its response cannot be returned: ${reason}`,
    );
  if (response.kind === 'unknown') return new EtcdError('unavailable', 'etcdserver: request timed out', reason);
  if (isResultLimitText(reason)) return new EtcdError('invalidArgument', `etcdserver: ${reason}`);
  const [code, text] = REFUSALS[response.code] ?? [codeOf(reason), reason];
  return new EtcdError(code, text, text === reason ? undefined : reason);
}

interface Done<Kind extends StoreResult['kind']> {
  readonly revision: Revision;
  readonly result: Extract<StoreResult, { kind: Kind }>;
}

/**
 * Sends a request to the store and waits for its result, for use outside the hot path. `kind` is the expected kind of
 * result. A large read stops once `caller` is over. Rejects with an {@link EtcdError}.
 */
export async function callStore<Kind extends StoreResult['kind']>(
  store: StoreAccess,
  request: StoreRequest,
  kind: Kind,
  caller?: Pick<Reader, 'isOver'>,
): Promise<Done<Kind>> {
  const response = await new Promise<StoreResponse>((resolve) => store.submit(request, resolve, caller));
  if (response.kind !== 'done') throw responseToEtcdError(response);
  const { revision, result } = response;
  assert(result.kind === kind, 'the result type must match the request type');
  return { revision, result: result as Extract<StoreResult, { kind: Kind }> };
}
