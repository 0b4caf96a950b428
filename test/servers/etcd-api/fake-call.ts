/** A call that has no connection and records the method's responses. */
import type { Peer } from '../../../src/model/security/access.ts';
import { Metadata } from '../../../src/io/grpc/metadata.ts';
import type { GrpcCall } from '../../../src/io/grpc/grpc-call.ts';
import { type GrpcStatus, INTERNAL_ERROR } from '../../../src/io/grpc/status.ts';
import { inOneTurn } from '../../../src/base/steps.ts';
import type { LargeReply } from '../../../src/io/grpc/large-reply.ts';
import { chunksOf, type MessagePart } from '../../../src/wire/etcd/message-parts.ts';
import { failTest } from '../../fake-failures.ts';

export class FakeCall implements GrpcCall {
  readonly path = '/test';
  readonly metadata: Metadata;
  readonly peer: Peer = { address: '127.0.0.1:1', identity: undefined };
  readonly deadline: number = Number.POSITIVE_INFINITY;
  isOver = false;
  onMessage: ((message: Uint8Array) => void) | undefined = undefined;
  onEnd: (() => void) | undefined = undefined;
  onCancel: (() => void) | undefined = undefined;
  onWritable: (() => void) | undefined = undefined;
  readonly sent: Uint8Array[] = [];
  /** The final status of the call. */
  readonly status: Promise<GrpcStatus>;
  #end: (status: GrpcStatus) => void = () => undefined;

  constructor(metadata: Readonly<Record<string, string>> = {}) {
    this.metadata = new Metadata(Object.entries(metadata).map(([name, value]) => ({ name, value, isValid: true })));
    this.status = new Promise((resolve) => {
      this.#end = resolve;
    });
  }

  pause(): void {}
  resume(): void {}

  send(message: Uint8Array, front?: Uint8Array): boolean {
    if (!this.isOver) this.sent.push(front === undefined ? message : Buffer.concat([front, message]));
    return true;
  }

  sendParts(parts: readonly MessagePart[]): boolean {
    return this.send(Buffer.concat([...chunksOf(parts)]));
  }

  reply(message: Uint8Array): void {
    this.send(message);
    this.end();
  }

  replyLarge(reply: LargeReply): void {
    this.reply(Buffer.concat([...chunksOf(inOneTurn(reply.parts))]));
    reply.release();
  }

  fail(error: unknown): void {
    failTest(error, this.path);
    this.end(INTERNAL_ERROR);
  }

  end(status: GrpcStatus = { code: 0, message: '' }): void {
    this.isOver = true;
    this.#end(status);
  }
}
