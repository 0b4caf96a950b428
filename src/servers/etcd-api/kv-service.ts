/**
 * Implements etcd's KV service. Its methods handle tens of thousands of calls per second, so they avoid promises and
 * intermediate message objects between the wire and the store.
 */
import type { KvResult, StoreOperation } from '../../model/kv/kv.ts';
import type { StoreResponse, StoreRequest } from '../../model/kv/store-request.ts';
import type { GrpcCall, GrpcMethod } from '../../io/grpc/grpc-call.ts';
import { isLargeResult } from '../../model/kv/item-list.ts';
import { CallReader, largeKvReply } from './codec/large-replies.ts';
import { writeKvReply } from './codec/kv-replies.ts';
import { readDelete, readPut, readRange, readTransaction } from './codec/kv-requests.ts';
import { endWithError } from './etcd-error.ts';
import { type Service, type ServiceContext, unary } from './service.ts';
import { callStore, responseToEtcdError } from './store-responses.ts';

export function kvService({ store, header, writer, txnPartsMax }: ServiceContext): Service {
  const respond = (call: GrpcCall, responded: StoreResponse): void => {
    try {
      if (responded.kind !== 'done') return call.end(responseToEtcdError(responded).status);
      const { revision, lists } = responded;
      const result = responded.result as KvResult;
      if (isLargeResult(result, lists)) call.replyLarge(largeKvReply(header, revision, result, lists));
      else if (!call.isOver) call.reply(writeKvReply(writer, header, revision, result));
    } catch (error) {
      call.fail(error);
    }
  };
  const method = (read: (bytes: Uint8Array) => StoreRequest): GrpcMethod => ({
    kind: 'unary',
    handle: (call, bytes) => {
      let request: StoreRequest;
      try {
        request = read(bytes);
      } catch (error) {
        return endWithError(call, error);
      }
      store.submit(request, (responded) => respond(call, responded), new CallReader(call));
    },
  });
  return {
    '/etcdserverpb.KV/Range': method(readRange),
    '/etcdserverpb.KV/Put': method((bytes) => toWriteRequest(readPut(bytes))),
    '/etcdserverpb.KV/DeleteRange': method((bytes) => toWriteRequest(readDelete(bytes))),
    '/etcdserverpb.KV/Txn': method((bytes) => readTransaction(bytes, txnPartsMax)),
    ...unary('/etcdserverpb.KV/Compact', async ({ revision }) => {
      const done = await callStore(store, { kind: 'compact', revision }, 'done');
      return { header: header.at(done.revision) };
    }),
  };
}

function toWriteRequest(operation: StoreOperation): StoreRequest {
  return { kind: 'store', operation, consistency: 'linearizable' };
}
