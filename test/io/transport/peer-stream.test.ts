/** Tests links between nodes on real sockets, including peers that use `@grpc/grpc-js` as released nodes do. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { describe, it } from 'node:test';
import { Client, credentials, Server, ServerCredentials, type ServerDuplexStream } from '@grpc/grpc-js';
import { PeerLinks } from '../../../src/io/transport/peer-links.ts';
import type { MemberId } from '../../../src/model/ids.ts';
import { splitPeerBatch } from '../../../src/wire/peer/peer-batch.ts';
import { PEER_FRAME_BYTES_MAX } from '../../../src/wire/peer/peer-message.ts';

const N1 = 'n1@0000000000000001' as MemberId;
const PATH = '/funk.v1.Peer/Exchange';
/** The sizes include small frames that share a message, one that exceeds the stream window, and the maximum. */
const SIZES: readonly number[] = [1, 200, 4_096, 4_097, 70_000, 3, PEER_FRAME_BYTES_MAX - 5, 2];
const asIs = (bytes: Buffer): Buffer => bytes;
const now = (): number => performance.now();
/** A frozen clock, so that a sender never times out its peer, however busy the machine is. */
const stopped = (): number => 0;

function frameOf(size: number, at: number): Uint8Array {
  return new Uint8Array(size).fill(at + 1);
}

function assertAll(frames: readonly Uint8Array[]): void {
  assert.deepEqual(
    frames.map(({ length }) => length),
    SIZES,
  );
  for (const [at, frame] of frames.entries()) assert.ok(Buffer.from(frame).equals(frameOf(frame.length, at)));
}

describe('links between nodes', () => {
  it('deliver frames of all sizes in order, including frames that may be delayed', async () => {
    const frames: Uint8Array[] = [];
    const { promise, resolve } = deferred();
    const frame = (bytes: Uint8Array): void => {
      if (frames.push(bytes) === SIZES.length) resolve();
    };
    await using receiver = new PeerLinks({ frame, unreachable: () => undefined }, now);
    const to = await receiver.listen({ host: '127.0.0.1', port: 0 });
    await using sender = new PeerLinks({ frame: () => undefined, unreachable: () => undefined }, stopped);
    for (const [at, size] of SIZES.entries()) sender.send(N1, to, frameOf(size, at), at % 2 === 1 ? 'soon' : 'now');
    await promise;
    assertAll(frames);
  });

  it('can send to a node from an earlier release', async () => {
    const server = new Server({
      'grpc.max_receive_message_length': PEER_FRAME_BYTES_MAX,
    });
    const frames: Uint8Array[] = [];
    const { promise, resolve } = deferred();
    const codecs = {
      requestSerialize: asIs,
      requestDeserialize: asIs,
      responseSerialize: asIs,
      responseDeserialize: asIs,
    };
    const definition = {
      Exchange: {
        path: PATH,
        requestStream: true,
        responseStream: true,
        ...codecs,
      },
    };
    server.addService(definition, {
      Exchange: (call: ServerDuplexStream<Buffer, Buffer>) => {
        call.on('data', (bytes: Buffer) => {
          frames.push(...splitPeerBatch(bytes));
          if (frames.length === SIZES.length) resolve();
        });
      },
    });
    const port = await new Promise<number>((bound, reject) => {
      server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, at) =>
        error === null ? bound(at) : reject(error),
      );
    });
    const lost = deferred();
    const sender = new PeerLinks({ frame: () => undefined, unreachable: () => lost.resolve() }, stopped);
    for (const [at, size] of SIZES.entries()) sender.send(N1, { host: '127.0.0.1', port }, frameOf(size, at));
    await promise;
    assertAll(frames);
    server.forceShutdown();
    await lost.promise;
    await sender[Symbol.asyncDispose]();
  });

  it('can receive from a node from an earlier release, which gets an echo', async () => {
    const { promise, resolve } = deferred();
    await using receiver = new PeerLinks({ frame: () => resolve(), unreachable: () => undefined }, now);
    const { port } = await receiver.listen({ host: '127.0.0.1', port: 0 });
    const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure());
    const call = client.makeBidiStreamRequest(PATH, asIs, asIs);
    call.on('error', () => undefined).write(Buffer.of(1, 2, 3));
    await Promise.all([promise, once(call, 'data')]);
    call.cancel();
    client.close();
  });
});

function deferred(): {
  readonly promise: Promise<void>;
  readonly resolve: () => void;
} {
  let resolve = (): void => undefined;
  const promise = new Promise<void>((done) => {
    resolve = done;
  });
  return { promise, resolve };
}
