/** Implements etcd's Lease service. */
import type { GrpcCall } from '../../io/grpc/grpc-call.ts';
import { decodeMessage, encodeMessage } from '../../wire/etcd/message-codec.ts';
import { isLargeResult } from '../../model/kv/item-list.ts';
import { largeLeaseReply } from './codec/large-replies.ts';
import { endWithError } from './etcd-error.ts';
import { type Service, type ServiceContext, unary } from './service.ts';
import { callStore } from './store-responses.ts';

/** The maximum number of in-flight renewals per stream. At this limit, the stream is paused. */
const RENEWALS_MAX = 1_000;

export function leaseService(context: ServiceContext): Service {
  const { store, header } = context;
  return {
    ...unary('/etcdserverpb.Lease/LeaseGrant', async ({ ID, TTL }) => {
      const { revision, result } = await callStore(store, { kind: 'grantLease', id: ID, ttlSeconds: TTL }, 'lease');
      return { header: header.at(revision), ID: result.id, TTL: result.ttlSeconds };
    }),

    ...unary('/etcdserverpb.Lease/LeaseRevoke', async ({ ID }) => {
      const { revision } = await callStore(store, { kind: 'revokeLease', id: ID }, 'done');
      return { header: header.at(revision) };
    }),

    ...unary('/etcdserverpb.Lease/LeaseTimeToLive', async ({ ID, keys }, call) => {
      const request = { kind: 'readLease', id: ID, withKeys: keys } as const;
      const { revision, result } = await callStore(store, request, 'lease', call);
      const { remainingSeconds, ttlSeconds } = result;
      if (remainingSeconds < 0) return { header: header.at(revision), ID, TTL: -1 };
      const response = { header: header.at(revision), ID, TTL: remainingSeconds, grantedTTL: ttlSeconds };
      if (!isLargeResult(result, undefined)) return { ...response, keys: result.keys };
      return largeLeaseReply(encodeMessage('etcdserverpb.LeaseTimeToLiveResponse', response), result);
    }),

    ...unary('/etcdserverpb.Lease/LeaseLeases', async () => {
      const { revision, result } = await callStore(store, { kind: 'listLeases' }, 'leases');
      const response = { header: header.at(revision) };
      if (!isLargeResult(result, undefined)) return { ...response, leases: result.ids.map((ID) => ({ ID })) };
      return largeLeaseReply(encodeMessage('etcdserverpb.LeaseLeasesResponse', response), result);
    }),

    '/etcdserverpb.Lease/LeaseKeepAlive': { kind: 'stream', open: (call) => keepAlive(call, context) },
  };
}

/** Renews a lease for each request on the stream. Replies are sent in request order, because clients rely on it. */
function keepAlive(call: GrpcCall, context: ServiceContext): void {
  let inFlight = 0;
  let isInputClosed = false;
  /** Whether the client has fallen behind in reading replies, in which case its requests are not read either. */
  let isFull = false;
  let last: Promise<void> = Promise.resolve();
  const settle = (): void => {
    inFlight -= 1;
    if (inFlight === 0 && isInputClosed) call.end();
    else if (isFull) call.pause();
    else call.resume();
  };
  call.onWritable = () => {
    isFull = false;
    if (inFlight < RENEWALS_MAX) call.resume();
  };
  call.onMessage = (message) => {
    inFlight += 1;
    if (inFlight >= RENEWALS_MAX) call.pause();
    const reply = renewAndEncode(message, context);
    const before = last;
    last = Promise.all([reply, before])
      .then(([bytes]) => {
        isFull = !call.send(bytes);
        settle();
      })
      .catch((error: unknown) => endWithError(call, error));
  };
  call.onEnd = () => {
    isInputClosed = true;
    if (inFlight === 0) call.end();
  };
}

/** Renews a lease and encodes the reply. For an unknown lease, the reply has a TTL of 0 instead of being an error. */
async function renewAndEncode(message: Uint8Array, { store, header }: ServiceContext): Promise<Uint8Array> {
  const { ID } = decodeMessage('etcdserverpb.LeaseKeepAliveRequest', message);
  const { revision } = store;
  const { result } = await callStore(store, { kind: 'renewLease', id: ID }, 'lease');
  const TTL = result.remainingSeconds < 0 ? 0 : result.ttlSeconds;
  return encodeMessage('etcdserverpb.LeaseKeepAliveResponse', { header: header.at(revision), ID, TTL });
}
