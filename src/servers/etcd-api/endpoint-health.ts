/**
 * Lets `etcdctl endpoint health` work in protected mode. It reads the key `health`, and accepts etcd's exact message
 * for a denied permission as a sign that the cluster has served the read.
 */
import type { StoreAccess } from '../../api/store-access.ts';
import { compareBytes, utf8 } from '../../base/bytes.ts';
import type { GrpcCall } from '../../io/grpc/grpc-call.ts';
import { encodeMessage } from '../../wire/etcd/message-codec.ts';
import { AUTH_ERRORS } from '../../wire/kv/auth-errors.ts';
import { endWithError, EtcdError } from './etcd-error.ts';
import { callStore, FRESH_READ } from './store-responses.ts';

const HEALTH_REQUEST: Uint8Array = encodeMessage('etcdserverpb.RangeRequest', { key: utf8('health') });

export function isHealthCheck(path: string, request: Uint8Array): boolean {
  return path === '/etcdserverpb.KV/Range' && compareBytes(request, HEALTH_REQUEST) === 0;
}

/** Denies the read only once a quorum has responded, so that a cluster without one is not reported as healthy. */
export function denyIfHealthy(store: StoreAccess, call: GrpcCall): void {
  callStore(store, FRESH_READ, 'range', call)
    .then(() => call.end(new EtcdError('permissionDenied', AUTH_ERRORS.permissionDenied).status))
    .catch((error: unknown) => endWithError(call, error));
}
