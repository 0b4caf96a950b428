/**
 * Sends large `funk.v1.Kv` responses in chunks. grpc-js can only send a message that is already in one buffer, which it
 * then copies again. So the interceptor in this file writes such responses to the call's HTTP/2 stream itself.
 */
import { constants, type ServerHttp2Stream } from 'node:http2';
import {
  Metadata,
  type ServerInterceptingCall,
  type ServerInterceptingCallInterface,
  type ServerInterceptor,
} from '@grpc/grpc-js';
import { KV_SERVICE } from '../../api/management/protos.ts';
import { INTERNAL_ERROR } from '../../api/management/status.ts';
import type { KvDone } from '../../api/kv/kv-errors.ts';
import type { Steps } from '../../base/steps.ts';
import { ChunkPump, type ChunkSink } from '../../io/chunk-pump.ts';
import { framedChunks, isLargeReply, type LargeReply } from '../../io/grpc/large-reply.ts';
import type { ReportFailure } from '../../model/node/contained-failures.ts';
import { ListExpiredError, pairsOf } from '../../model/kv/item-list.ts';
import type { KeyValue, KvResult, PinnedLists, Revision } from '../../model/kv/kv.ts';
import {
  delimitedSize,
  type ItemCodec,
  listPart,
  type MessagePart,
  nestedPart,
  numberPart,
  numberSize,
} from '../../wire/etcd/message-parts.ts';

const KV_PATHS = `/${KV_SERVICE}/`;
/** A call is reset if its client reads nothing for this long. */
const UNREAD_MS = 30_000;

/** The field numbers of the results in `KvOperationResult` and in `KvTold`. */
const OPERATION_FIELDS: Readonly<Record<string, number>> = { put: 1, delete: 2, range: 3 };
const RESPONSE_FIELDS: Readonly<Record<string, number>> = { put: 2, range: 3, delete: 4, txn: 5 };

const PAIRS: ItemCodec<KeyValue> = {
  sizeOf: ({ key, value, createRevision, modRevision, version }) =>
    delimitedSize(1, key.length) +
    numberSize(2, createRevision) +
    numberSize(3, modRevision) +
    numberSize(4, version) +
    delimitedSize(5, value.length),
  write: (out, field, { key, value, createRevision, modRevision, version }) => {
    const before = out.size;
    out.bytes(5, value);
    if (version !== 0) out.number(4, version);
    if (modRevision !== 0) out.number(3, modRevision);
    if (createRevision !== 0) out.number(2, createRevision);
    out.bytes(1, key);
    out.message(field, before);
  },
};

/**
 * Returns the response to a unary method, or, if `id` is given, a `KvExchangeResponse` with one result. A handler
 * passes it to grpc-js in place of a message.
 */
export function largeResponse({ revision, result, lists }: KvDone, id?: number): LargeReply {
  function* parts(): Steps<MessagePart[]> {
    const fields = yield* resultParts(revision, result, lists);
    if (id === undefined) return fields;
    return [nestedPart(1, [numberPart(1, id), nestedPart(RESPONSE_FIELDS[result.kind] as number, fields)])];
  }
  return { parts: parts(), heldBytes: 0, release: () => lists?.release() };
}

function* resultParts(revision: Revision, result: KvResult, lists: PinnedLists | undefined): Steps<MessagePart[]> {
  const head = numberPart(1, revision);
  const pairs = pairsOf(result, lists);
  if (result.kind === 'range')
    return [head, yield* listPart(2, pairs, PAIRS), numberPart(3, Number(result.more)), numberPart(4, result.count)];
  if (result.kind === 'delete') return [head, numberPart(2, result.deleted), yield* listPart(3, pairs, PAIRS)];
  if (result.kind !== 'txn') return [head, yield* listPart(2, pairs, PAIRS)];
  const parts = [head, numberPart(2, Number(result.succeeded))];
  for (const part of result.results) {
    const fields = yield* resultParts(revision, part, lists);
    parts.push(nestedPart(3, [nestedPart(OPERATION_FIELDS[part.kind] as number, fields)]));
  }
  return parts;
}

/** Creates the interceptor. It must be the first one, which receives the call that owns the HTTP/2 stream. */
export function createLargeResponseInterceptor(reportFailure: ReportFailure): ServerInterceptor {
  return ({ path }, call) => {
    if (path.startsWith(KV_PATHS)) {
      const sendMessage = call.sendMessage.bind(call);
      call.sendMessage = (message: unknown, onSent: () => void): void => {
        if (!isLargeReply(message)) return sendMessage(message, onSent);
        const report = (error: unknown): void => {
          if (!(error instanceof ListExpiredError)) reportFailure(error, path.slice(1));
        };
        const { stream } = call as { readonly stream?: ServerHttp2Stream };
        if (typeof stream?.write === 'function') return sendChunks({ call, stream }, message, onSent, report);
        collectChunks(
          message,
          (bytes) => sendMessage(bytes, onSent),
          (error) => {
            report(error);
            call.sendStatus(INTERNAL_ERROR);
          },
        );
      };
    }
    // The cast only satisfies the return type.
    return call as ServerInterceptingCall;
  };
}

/** Encodes the whole response. This is the fallback for a version of grpc-js whose calls have no `stream` field. */
function collectChunks(reply: LargeReply, send: (bytes: Buffer) => void, fail: (error: unknown) => void): void {
  const chunks: Uint8Array[] = [];
  const sink: ChunkSink<Uint8Array> = {
    isReady: () => true,
    write: (chunk) => void chunks.push(chunk),
    // The first chunk is the length prefix.
    end: () => send(Buffer.concat(chunks.slice(1))),
    fail,
  };
  void new ChunkPump(framedChunks(reply.parts), sink, () => reply.release());
}

function sendChunks(
  { call, stream }: { readonly call: ServerInterceptingCallInterface; readonly stream: ServerHttp2Stream },
  reply: LargeReply,
  onSent: () => void,
  report: (error: unknown) => void,
): void {
  const isOpen = (): boolean => !stream.destroyed && !stream.writableEnded;
  if (!isOpen()) return reply.release();
  // `close` alone would wait until the client has read the pending data.
  const reset = (): void => {
    stream.close(constants.NGHTTP2_CANCEL);
    stream.destroy();
  };
  const stalled = setTimeout(reset, UNREAD_MS).unref();
  const sink: ChunkSink<Uint8Array> = {
    isReady: () => {
      if (!isOpen()) pump.stop();
      return isOpen() && !stream.writableNeedDrain;
    },
    write: (chunk) => {
      if (!stream.headersSent) call.sendMetadata(new Metadata());
      stream.write(chunk);
      stalled.refresh();
    },
    end: onSent,
    fail: (error) => {
      report(error);
      reset();
    },
  };
  const resume = (): void => pump.resume();
  const stop = (): void => pump.stop();
  const pump: ChunkPump<Uint8Array> = new ChunkPump(framedChunks(reply.parts), sink, () => {
    clearTimeout(stalled);
    stream.off('drain', resume).off('close', stop);
    reply.release();
  });
  stream.on('drain', resume).on('close', stop);
}
