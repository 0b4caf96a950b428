/** Encodes large results in slices. The messages are the same as for small results. */
import type { Steps } from '../../../base/steps.ts';
import type { GrpcCall } from '../../../io/grpc/grpc-call.ts';
import type { LargeReply } from '../../../io/grpc/large-reply.ts';
import { idsOf, keysOf, pairsOf, type Reader, sizeOfResult } from '../../../model/kv/item-list.ts';
import {
  type KeyValue,
  type KvResult,
  type LeaseId,
  NO_LEASE,
  type PinnedLists,
  type Revision,
} from '../../../model/kv/kv.ts';
import type { StoreResult } from '../../../model/kv/store-request.ts';
import {
  delimitedSize,
  fieldsPart,
  type ItemCodec,
  listPart,
  type MessagePart,
  nestedPart,
  numberPart,
  numberSize,
  numberTextSize,
} from '../../../wire/etcd/message-parts.ts';
import type { ReplyHeader } from '../reply-header.ts';
import { fieldOf, revisionsInside, writeKeyValue } from './kv-replies.ts';

/** Lets the store stream a large result to a call, and stop reading when the call is over. */
export class CallReader implements Reader {
  readonly delivery = 'streamed';
  readonly #call: GrpcCall;

  constructor(call: GrpcCall) {
    this.#call = call;
  }

  get isOver(): boolean {
    return this.#call.isOver;
  }
}

const PAIRS: ItemCodec<KeyValue> = {
  sizeOf: ({ key, value, createRevision, modRevision, version, lease = NO_LEASE }) =>
    delimitedSize(1, key.length) +
    numberSize(2, createRevision) +
    numberSize(3, modRevision) +
    numberSize(4, version) +
    (value.length === 0 ? 0 : delimitedSize(5, value.length)) +
    (lease === NO_LEASE ? 0 : numberTextSize(6, lease)),
  write: writeKeyValue,
};

const KEYS: ItemCodec<Uint8Array> = { sizeOf: (key) => key.length, write: (out, field, key) => out.bytes(field, key) };

const LEASES: ItemCodec<LeaseId> = {
  sizeOf: (id) => numberTextSize(1, id),
  write: (out, field, id) => {
    const before = out.size;
    out.numberText(1, id);
    out.message(field, before);
  },
};

/** Returns the reply to Put, Range, DeleteRange or Txn. */
export function largeKvReply(
  header: ReplyHeader,
  revision: Revision,
  result: KvResult,
  lists: PinnedLists | undefined,
): LargeReply {
  const head = fieldsPart((out) => header.write(out, revision));
  const revisions = result.kind === 'txn' ? revisionsInside(result, revision).reverse() : [];
  function* parts(): Steps<MessagePart[]> {
    return [head, ...(yield* resultParts(result, lists, revisions))];
  }
  return { parts: parts(), heldBytes: sizeOfResult(result), release: () => lists?.release() };
}

/** Returns the reply to LeaseTimeToLive or LeaseLeases. `head` holds all fields except the list. */
export function largeLeaseReply(
  head: Uint8Array,
  result: Extract<StoreResult, { kind: 'lease' | 'leases' }>,
): LargeReply {
  function* parts(): Steps<MessagePart[]> {
    if (result.kind === 'lease') return [head, yield* listPart(5, keysOf(result), KEYS)];
    return [head, yield* listPart(2, idsOf(result), LEASES)];
  }
  return { parts: parts(), heldBytes: sizeOfResult(result), release: () => undefined };
}

/** Returns all fields except the header. `revisions` holds the revisions for the nested headers, last first. */
function* resultParts(result: KvResult, lists: PinnedLists | undefined, revisions: Revision[]): Steps<MessagePart[]> {
  const pairs = pairsOf(result, lists);
  if (result.kind === 'range')
    return [yield* listPart(2, pairs, PAIRS), numberPart(3, Number(result.more)), numberPart(4, result.count)];
  if (result.kind === 'delete') return [numberPart(2, result.deleted), yield* listPart(3, pairs, PAIRS)];
  if (result.kind !== 'txn') return [yield* listPart(2, pairs, PAIRS)];
  const parts = [numberPart(2, Number(result.succeeded))];
  for (const part of result.results) {
    const head = nestedPart(1, [numberPart(3, revisions.pop() as Revision)]);
    parts.push(nestedPart(3, [nestedPart(fieldOf(part), [head, ...(yield* resultParts(part, lists, revisions))])]));
    yield;
  }
  return parts;
}
