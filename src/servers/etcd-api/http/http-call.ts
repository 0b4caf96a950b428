/** Adapts a JSON gateway request to the gRPC call interface, so that the same methods serve both kinds of client. */
import type { Peer } from '../../../model/security/access.ts';
import { peerOf } from '../../../io/tls/secure-names.ts';
import type { TlsIdentity } from '../../../io/tls/tls-identity.ts';
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { type AccessControl, OPEN_ACCESS } from '../../../api/access/access-control.ts';
import { behindProxy } from '../../../api/access/proxied-peer.ts';
import { METHODS, type Methods } from '../../../gen/etcd-messages.ts';
import type { CallTally } from '../../../io/grpc/call-tally.ts';
import type { GrpcCall } from '../../../io/grpc/grpc-call.ts';
import type { LargeReply } from '../../../io/grpc/large-reply.ts';
import type { MessagePart } from '../../../wire/etcd/message-parts.ts';
import { ChunkPump, type Chunks, type ChunkSink } from '../../../io/chunk-pump.ts';
import { ListExpiredError } from '../../../model/kv/item-list.ts';
import { Metadata } from '../../../io/grpc/metadata.ts';
import { type GrpcStatus, INTERNAL_ERROR, OK, STATUS } from '../../../io/grpc/status.ts';
import { decodeMessage, type Field, fieldsOf, type MessageName } from '../../../wire/etcd/message-codec.ts';
import { jsonText, messageToJson } from './json-codec.ts';
import { sendError, streamErrorText } from './http-errors.ts';
import type { ReportFailure } from '../../../model/node/contained-failures.ts';
import { DEFAULT_LIMITS } from '../../../io/grpc/limits.ts';
import { present } from '../../../base/assert.ts';

/** Headers with this prefix are passed on as gRPC metadata. So is `authorization`, which holds the token. */
const METADATA_PREFIX = 'grpc-metadata-';

const UNREAD: GrpcStatus = { code: STATUS.resourceExhausted, message: 'the client is not reading its responses' };

export interface HttpCallOptions {
  /** The TLS identity, if the node is secured. */
  readonly identity?: TlsIdentity | undefined;
  /** Identifies the remote end of a connection. Default: by its certificate. */
  readonly identify?: (socket: Socket) => Peer;
  /** Controls access to the pages, which are public by default. The methods perform their own checks. */
  readonly access?: AccessControl;
  readonly reportFailure: ReportFailure;
}

export class HttpCall implements GrpcCall {
  readonly path: keyof Methods;
  readonly metadata: Metadata;
  readonly peer: Peer;
  readonly deadline: number = Number.POSITIVE_INFINITY;
  isOver = false;
  onMessage: ((message: Uint8Array) => void) | undefined = undefined;
  onEnd: (() => void) | undefined = undefined;
  onCancel: (() => void) | undefined = undefined;
  onWritable: (() => void) | undefined = undefined;
  readonly #response: ServerResponse;
  readonly #reportFailure: ReportFailure;
  readonly #isStream: boolean;
  readonly #tally: CallTally | undefined;
  readonly #startedAt: number = performance.now();
  /** The client's messages that have not been delivered yet. `onEnd` is called after the last one. */
  #waiting: Uint8Array[] = [];
  #isPaused = false;
  #isEndReported = false;
  /** Sends the large reply that is in progress, if any. */
  #pump: ChunkPump<string> | undefined;
  /** The messages of a stream that wait for a large one, starting with that one. */
  readonly #unsent: (readonly MessagePart[])[] = [];
  #endsWhenSent = false;

  constructor(
    path: keyof Methods,
    request: IncomingMessage,
    response: ServerResponse,
    { identity, identify, access = OPEN_ACCESS, reportFailure }: HttpCallOptions,
    tally?: CallTally,
  ) {
    this.#tally = tally;
    if (tally !== undefined) tally.started += 1;
    this.#reportFailure = reportFailure;
    this.path = path;
    this.metadata = toMetadata(request);
    this.peer = behindProxy(identify?.(request.socket) ?? peerOf(request.socket, identity), request.headers, access);
    this.#response = response;
    this.#isStream = METHODS[path].streams !== '';
    response.on('close', () => {
      if (this.isOver) return;
      this.#finish(STATUS.cancelled);
      this.#pump?.stop();
      this.#run(() => this.onCancel?.());
    });
    response.on('drain', () => {
      this.#pump?.resume();
      if (!this.isOver && this.#unsent.length === 0) this.#run(() => this.onWritable?.());
    });
  }

  /** Delivers the client's complete list of messages. */
  deliver(messages: readonly Uint8Array[]): void {
    this.#waiting = [...messages];
    this.#deliverWaiting();
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    this.#deliverWaiting();
  }

  send(message: Uint8Array, front?: Uint8Array): boolean {
    if (this.isOver) return false;
    if (this.#response.writableLength > DEFAULT_LIMITS.unreadBytes) {
      this.#cancel(UNREAD);
      return false;
    }
    if (this.#unsent.length > 0) return this.sendParts([Buffer.concat(front ? [front, message] : [message])]);
    const { response: name } = METHODS[this.path];
    const json = messageToJson(
      name,
      decodeMessage(name, front === undefined ? message : Buffer.concat([front, message])),
    );
    if (!this.#response.headersSent) this.#response.writeHead(200, { 'Content-Type': 'application/json' });
    return this.#response.write(this.#isStream ? `${jsonText({ result: json })}\n` : jsonText(json));
  }

  sendParts(parts: readonly MessagePart[]): boolean {
    if (this.isOver) return false;
    this.#unsent.push(parts);
    if (this.#unsent.length > 1) return false;
    const onSent = (): void => {
      this.#response.setTimeout(0);
      for (const waiting of this.#unsent.splice(0).slice(1)) this.sendParts(waiting);
      if (this.#unsent.length > 0) return;
      if (this.#endsWhenSent) this.end();
      else if (!this.#response.writableNeedDrain) this.#run(() => this.onWritable?.());
    };
    this.#pumpText(streamedJson(METHODS[this.path].response, parts), onSent, () => undefined);
    return false;
  }

  reply(message: Uint8Array): void {
    this.send(message);
    this.end();
  }

  replyLarge(reply: LargeReply): void {
    if (this.isOver) return reply.release();
    const { response: name } = METHODS[this.path];
    function* chunks(): Generator<string | void, void, undefined> {
      yield* jsonChunks(name, yield* reply.parts);
    }
    this.#pumpText(
      chunks(),
      () => this.end(),
      () => reply.release(),
    );
  }

  #pumpText(chunks: Chunks<string>, onSent: () => void, release: () => void): void {
    const response = this.#response;
    const sink: ChunkSink<string> = {
      isReady: () => !response.writableNeedDrain,
      write: (text) => {
        if (!response.headersSent) response.writeHead(200, { 'Content-Type': 'application/json' });
        response.write(text);
      },
      end: () => {
        this.#pump = undefined;
        onSent();
      },
      fail: (error) => {
        if (error instanceof ListExpiredError) this.#cancel({ code: STATUS.aborted, message: error.message });
        else this.fail(error);
      },
    };
    response.setTimeout(DEFAULT_LIMITS.unreadMs);
    this.#pump = new ChunkPump(chunks, sink, release);
  }

  end(status: GrpcStatus = OK): void {
    if (this.isOver) return;
    if (status.code === OK.code && this.#unsent.length > 0) {
      this.#endsWhenSent = true;
      return;
    }
    this.#finish(status.code);
    const response = this.#response;
    this.#pump?.stop();
    // An error cannot follow a partial message.
    if (this.#pump !== undefined && response.headersSent) return void response.destroy();
    // Time out a client that stops reading, because the rest of the response would otherwise stay in memory.
    if (response.writableLength > 0) response.setTimeout(DEFAULT_LIMITS.unreadMs);
    if (status.code === OK.code) {
      if (!response.headersSent) response.writeHead(200, { 'Content-Type': 'application/json' });
      response.end();
    } else if (response.headersSent) {
      response.end(`${streamErrorText(status)}\n`);
    } else sendError(response, status);
  }

  fail(error: unknown): void {
    this.#reportFailure(error, this.path);
    this.#run(() => this.#cancel(INTERNAL_ERROR));
  }

  #finish(code: number): void {
    this.isOver = true;
    this.#tally?.finish(code, this.#startedAt);
  }

  #cancel(status: GrpcStatus): void {
    if (this.isOver) return;
    this.end(status);
    this.onCancel?.();
  }

  /** Runs one of the method's handlers. If it throws, only this call fails. */
  #run(handler: () => void): void {
    try {
      handler();
    } catch (error) {
      this.fail(error);
    }
  }

  #deliverWaiting(): void {
    while (!this.#isPaused && !this.isOver) {
      const message = this.#waiting.shift();
      if (message !== undefined) this.#run(() => this.onMessage?.(message));
      else if (this.#isEndReported) return;
      else {
        this.#isEndReported = true;
        this.#run(() => this.onEnd?.());
      }
    }
  }
}

/** Converts one message of a stream to a line of JSON. */
function* streamedJson(name: MessageName, parts: readonly MessagePart[]): Generator<string, void, undefined> {
  yield '{"result":';
  yield* jsonChunks(name, parts);
  yield '}\n';
}

function toMetadata({ headers }: IncomingMessage): Metadata {
  const fields = Object.entries(headers).flatMap(([name, value]) => {
    const text = String(value);
    if (name === 'authorization') return [{ name, value: text, isValid: true }];
    if (!name.startsWith(METADATA_PREFIX)) return [];
    return [{ name: name.slice(METADATA_PREFIX.length), value: text, isValid: true }];
  });
  return new Metadata(fields);
}

/** Converts a large protobuf message to JSON one chunk at a time. The text is the same as for a small message. */
export function* jsonChunks(name: MessageName, parts: readonly MessagePart[]): Generator<string> {
  const toJson = (bytes: Uint8Array): Readonly<Record<string, unknown>> =>
    messageToJson(name, decodeMessage(name, bytes));
  let isFirst = true;
  /** The repeated field whose array has not been closed yet. */
  let openList: Field | undefined;
  /** Returns the text that precedes the next value of `field`, or the next complete fields if it is undefined. */
  const lead = (field: Field | undefined): string => {
    if (field !== undefined && field === openList) return ',';
    const separator = `${openList === undefined ? '' : ']'}${isFirst ? '' : ','}`;
    isFirst = false;
    openList = field?.isList === true ? field : undefined;
    return field === undefined ? separator : `${separator}"${field.protoName}":${field.isList ? '[' : ''}`;
  };
  yield '{';
  for (const part of parts) {
    if (part instanceof Uint8Array) {
      const members = jsonText(toJson(part)).slice(1, -1);
      if (members !== '') yield lead(undefined) + members;
      continue;
    }
    const field = present(
      fieldsOf(name).find(({ number }) => number === part.field),
      'a part must be a field of its message',
    );
    if ('parts' in part) {
      yield lead(field);
      yield* jsonChunks(field.type as MessageName, part.parts);
      continue;
    }
    for (const chunk of part.chunks()) {
      // Lists contain only base64 text and numbers, so nothing needs to be escaped.
      const text = JSON.stringify(toJson(chunk)[field.protoName]);
      yield lead(field) + (field.isList ? text.slice(1, -1) : text);
    }
  }
  yield openList === undefined ? '}' : ']}';
}
