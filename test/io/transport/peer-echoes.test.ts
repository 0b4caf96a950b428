/** Tests which frames request an echo, by reading the messages that a link sends to a plain gRPC server. */
import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { describe, it } from 'node:test';
import type { GrpcMethod } from '../../../src/io/grpc/grpc-call.ts';
import { GrpcServer } from '../../../src/io/grpc/grpc-server.ts';
import { PeerLinks } from '../../../src/io/transport/peer-links.ts';
import type { MemberId } from '../../../src/model/ids.ts';
import { isUnconfirmedBatch, splitPeerBatch } from '../../../src/wire/peer/peer-batch.ts';
import { failTest } from '../../fake-failures.ts';

const N1 = 'n1@0000000000000001' as MemberId;
const FRAME = Uint8Array.of(1, 2, 3);
const EXCHANGES = 20;

/** Runs `test` with a link whose receiver responds to every message with the byte `echo`. */
async function withLink(
  echo: number,
  test: (isUnconfirmed: (...modes: ('now' | 'routine')[]) => Promise<boolean>, clock: { now: number }) => Promise<void>,
): Promise<void> {
  const received = new EventEmitter();
  const exchange: GrpcMethod = {
    kind: 'stream',
    open: (call) => {
      call.onMessage = (bytes) => {
        call.send(Uint8Array.of(echo));
        received.emit('message', Uint8Array.from(bytes));
      };
    },
  };
  const grpc = new GrpcServer({ methods: new Map([['/funk.v1.Peer/Exchange', exchange]]), reportFailure: failTest });
  const server = createServer((socket) => grpc.accept(socket, undefined)).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const at = { host: '127.0.0.1', port: (server.address() as AddressInfo).port };
  const clock = { now: 0 };
  try {
    await using links = new PeerLinks({ frame: () => undefined, unreachable: () => undefined }, () => clock.now);
    await test(async (...modes) => {
      for (const mode of modes) links.gather(N1, at, FRAME, mode);
      links.flush();
      const [bytes] = (await once(received, 'message')) as [Uint8Array];
      assert.deepEqual(
        splitPeerBatch(bytes),
        modes.map(() => FRAME),
      );
      return isUnconfirmedBatch(bytes);
    }, clock);
  } finally {
    await grpc.close(0);
    server.close();
  }
}

describe('routine frames on a peer link', () => {
  it('request no echo once the receiver has shown that it is there, except for a periodic check', async () => {
    await withLink(2, async (isUnconfirmed, clock) => {
      assert.equal(await isUnconfirmed('routine'), false);
      let left = EXCHANGES;
      while (left > 0 && !(await isUnconfirmed('routine', 'routine'))) left -= 1;
      assert.ok(left > 0, 'the echo has no effect');
      assert.equal(await isUnconfirmed('routine', 'now'), false);
      clock.now += 15_000;
      assert.equal(await isUnconfirmed('routine'), false);
    });
  });
});
