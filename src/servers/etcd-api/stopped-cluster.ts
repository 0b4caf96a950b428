/**
 * Sends etcd's Go client on to its other endpoints while this node's cluster is stopped. The client uses its endpoints
 * in turn, and would give up on a write or a watch if it got "no leader", as it does in the other cases.
 */
import type { StoreAccess } from '../../api/store-access.ts';
import type { GrpcCall, GrpcMethod, GrpcMethods } from '../../io/grpc/grpc-call.ts';
import { stoppedReason } from '../../model/cluster/stopped-cluster.ts';
import { readRange, readTransaction } from './codec/kv-requests.ts';
import { EtcdError, toGrpcStatus } from './etcd-error.ts';

/** The Go client sends this metadata with every call. */
const GO_CLIENT_KEY = 'client-api-version';
/** It retries a write only after this message (`isSafeRetryMutableRPC`), which tells it that nothing was executed. */
const NOT_EXECUTED = 'there is no connection available';
/** Version 3.4 of the client reopens a stream without a back-off. */
const STREAM_REFUSAL_MS = 100;
/** A token from this cluster would be invalid at the next endpoint, so logins are refused too. */
const NEEDS_LEADER = /^\/(etcdserverpb\.(KV|Lease)\/|v3lockpb\.|v3electionpb\.|etcdserverpb\.Auth\/Authenticate$)/;

/** Wraps etcd's methods. It comes before authentication, because the successor's tokens are invalid here. */
export function refuseWhenStopped(methods: GrpcMethods, store: Pick<StoreAccess, 'supersededBy'>): GrpcMethods {
  const wrap = (path: string, method: GrpcMethod): GrpcMethod => {
    if (method.kind === 'stream')
      return {
        kind: 'stream',
        open: (call) => {
          const successor = store.supersededBy;
          if (successor === undefined) return method.open(call);
          // A watch must not even be created, because its client would resume it at this cluster's revision.
          const { status } = new EtcdError('unavailable', 'etcdserver: server stopped', stoppedReason(successor));
          call.pause();
          setTimeout(() => call.end(status), STREAM_REFUSAL_MS).unref();
        },
      };
    if (!NEEDS_LEADER.test(path)) return method;
    return {
      kind: 'unary',
      handle: (call, request) => {
        const successor = store.supersededBy;
        if (successor === undefined || !isGoClient(call) || isStaleRead(path, request)) method.handle(call, request);
        else call.end(new EtcdError('unavailable', NOT_EXECUTED, stoppedReason(successor)).status);
      },
    };
  };
  return new Map([...methods].map(([path, method]) => [path, wrap(path, method)]));
}

function isGoClient({ metadata }: GrpcCall): boolean {
  return metadata.get(GO_CLIENT_KEY) !== undefined;
}

function isStaleRead(path: string, bytes: Uint8Array): boolean {
  const read = { '/etcdserverpb.KV/Range': readRange, '/etcdserverpb.KV/Txn': readTransaction }[path];
  try {
    const request = read?.(bytes);
    return request?.kind === 'store' && request.consistency === 'stale';
  } catch (error) {
    // The next endpoint reports what is wrong with the request.
    if (toGrpcStatus(error) !== undefined) return false;
    throw error;
  }
}
