import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { describe, it, type TestContext } from 'node:test';
import { TLSSocket } from 'node:tls';
import { readDirectly, writeDirectly } from '../../../src/io/grpc/socket-shortcuts.ts';

async function connected(t: TestContext): Promise<[Socket, Socket]> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const near = connect((server.address() as AddressInfo).port, '127.0.0.1');
  const [[far]] = await Promise.all([once(server, 'connection') as Promise<[Socket]>, once(near, 'connect')]);
  server.close();
  t.after(() => [near.destroy(), far.destroy()]);
  return [near, far];
}

describe('direct socket reads and writes', () => {
  it('keep all bytes in order while the kernel buffer is full and the reader pauses', async (t) => {
    const [near, far] = await connected(t);
    const sent: Buffer[] = [];
    const received: Buffer[] = [];
    let queued = 0;
    while (queued < 10) {
      const piece = Buffer.alloc(10_007, `${sent.length},`);
      sent.push(piece);
      for (const rest of writeDirectly(near, [piece])) {
        near.write(rest);
        queued += 1;
      }
    }
    // Sockets have no file descriptor on Windows, so all writes use the normal path there.
    assert.equal(sent.length > queued, process.platform !== 'win32', 'some were written directly');
    near.end();
    readDirectly(far, (bytes) => {
      assert.equal(far.isPaused(), false);
      if (received.push(bytes) % 3 !== 0) return;
      far.pause();
      setImmediate(() => far.resume());
    });
    await once(far, 'end');
    assert.ok(Buffer.concat(received).equals(Buffer.concat(sent)));
  });

  it('never bypass TLS or write to a closed socket', async (t) => {
    const [near, far] = await connected(t);
    const pieces = [Buffer.from('secret')];
    const secured = new TLSSocket(near).on('error', () => undefined);
    assert.equal(writeDirectly(secured, pieces), pieces);
    secured.destroy();
    assert.equal(writeDirectly(far.destroy(), pieces), pieces);
  });
});
