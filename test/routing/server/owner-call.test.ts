/** Tests calls on a single HTTP/2 connection to an owner. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type ClientHttp2Session, connect, createServer, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { after, before, describe, it } from 'node:test';
import { Metadata } from '@grpc/grpc-js';
import { OwnerCall, type OwnerCallEnd } from '../../../src/routing/server/owner-call.ts';

const MESSAGE: Buffer = Buffer.from([1, 2, 3]);
const FRAME: Buffer = Buffer.concat([Buffer.from([0, 0, 0, 0, 3]), MESSAGE]);
const request = {
  path: '/test.Words/Say',
  authority: 'owner',
  scheme: 'http',
  metadata: new Metadata(),
  timeoutMs: undefined,
  messageBytesMax: 1_000,
} as const;

/** A Node.js server closes a connection that exceeds this many resets in a short time. */
const RESETS_MAX = 1_000;

/** Responds to each call with the status in the trailers. */
function answer(stream: ServerHttp2Stream): void {
  stream.on('error', () => undefined);
  stream.resume().on('end', () => {
    stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true });
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
    stream.end(FRAME);
  });
}

describe('OwnerCall', () => {
  const server = createServer();
  let session: ClientHttp2Session;

  before(async () => {
    server.on('stream', answer);
    server.listen(0, '127.0.0.1');
    await once(server, 'listening');
    session = connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
    session.on('error', () => undefined);
  });
  after(() => {
    session.destroy();
    server.close();
  });

  it('does not reset the stream of a completed call', async () => {
    for (let count = 0; count < 1.2 * RESETS_MAX; count++) {
      const end = await new Promise<OwnerCallEnd>((ended) => {
        const call = new OwnerCall(session, request, {
          metadata: () => undefined,
          message: (_, taken) => taken(),
          ended,
        });
        call.send(MESSAGE, () => undefined);
        call.halfClose();
      });
      assert.deepEqual([end.how, end.status.code], ['responded', 0], `call ${count}`);
    }
  });
});
