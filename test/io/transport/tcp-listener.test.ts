import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { describe, it, type TestContext } from 'node:test';
import { PREFACE } from '../../../src/io/grpc/http2/protocol.ts';
import type { TlsIdentity } from '../../../src/io/tls/tls-identity.ts';
import { bindAny } from '../../../src/io/transport/bind.ts';
import { TcpListener, type TcpListenerOptions } from '../../../src/io/transport/tcp-listener.ts';
import { until } from '../../support/until.ts';
import { TestAuthority } from '../tls/test-authority.ts';

const ANY_PORT = { host: '127.0.0.1', port: 0 };
const TIMEOUT_MS = 10_000;

function echo(socket: Socket): void {
  socket.on('error', () => socket.destroy()).pipe(socket);
}

async function listen(t: TestContext, options: Partial<TcpListenerOptions> = {}): Promise<TcpListener> {
  const listener = new TcpListener({ accept: echo, ...options });
  await listener.listen(ANY_PORT);
  t.after(() => {
    listener.destroyAll();
    return listener.close();
  });
  return listener;
}

async function dial({ local }: TcpListener): Promise<Socket> {
  const socket = connect(local);
  await once(socket, 'connect');
  return socket;
}

async function assertEchoes(socket: Socket, bytes: Buffer = Buffer.from('x')): Promise<void> {
  socket.write(bytes);
  assert.deepEqual(await once(socket, 'data'), [bytes]);
}

describe('TcpListener', () => {
  it('counts open, accepted and refused connections', async (t) => {
    let reported = 0;
    const listener: TcpListener = await listen(t, {
      admit: (socket) => {
        if (listener.connections > 0) socket.destroy();
        return !socket.destroyed;
      },
      onRefused: () => {
        reported += 1;
      },
    });
    await assertEchoes(await dial(listener));
    await once(await dial(listener), 'close');
    assert.deepEqual([listener.connections, listener.accepted, listener.refused, reported], [1, 1, 1, 1]);
  });

  it('keeps connections when it moves, and can move again after a failed move', async (t) => {
    const acceptErrors: Error[] = [];
    const listener = await listen(t, { onAcceptError: (error) => acceptErrors.push(error) });
    const other = await listen(t);
    const socket = await dial(listener);
    await assertEchoes(socket);
    await assert.rejects(listener.moveTo(other.local), { code: 'EADDRINUSE' });
    await listener.moveTo(ANY_PORT);
    await assertEchoes(socket);
    await assertEchoes(await dial(listener));
    assert.deepEqual(acceptErrors, []);
  });

  it('passes on HTTP/2 connections with all their bytes, and closes and reports others', async (t) => {
    const reasons: string[] = [];
    const listener = await listen(t, { requiresHttp2: true, onMalformed: (_from, reason) => reasons.push(reason) });
    await assertEchoes(await dial(listener), PREFACE.subarray(0, 5));
    await assertEchoes(await dial(listener), Buffer.concat([PREFACE, Buffer.from('more')]));
    await once((await dial(listener)).end('PRI * HTTP/1.1\r\n'), 'close');
    assert.equal(reasons.length, 1);
  });

  it('closes connections that have sent nothing when it is closed, and waits for the others', async (t) => {
    const listener = await listen(t, { requiresHttp2: true });
    const silent = await dial(listener);
    const active = await dial(listener);
    await assertEchoes(active, PREFACE);
    await until('both are accepted', () => listener.connections === 2 || 'not yet', TIMEOUT_MS);
    const closed = listener.close();
    await once(silent, 'close');
    await assertEchoes(active);
    active.end();
    await closed;
    assert.equal(listener.connections, 0);
  });

  it("reports a failed bind with the server's error code, and unsubscribes from the identity", async (t) => {
    const taken = (await listen(t)).local;
    const subscribers = new Set<() => void>();
    const identity: TlsIdentity = {
      material: new TestAuthority().node('n1').material,
      plain: 'refused',
      version: 0,
      identify: () => ({ identity: undefined }),
      onChange: (subscriber) => {
        subscribers.add(subscriber);
        return () => subscribers.delete(subscriber);
      },
    };
    const bindError = { name: 'http-endpoint', code: 'FUNK_HTTP_BIND' } as const;
    const open = (): Promise<void> =>
      new TcpListener({ accept: echo, tls: { identity, protocols: ['h2'] }, bindError }).listen(taken);
    await assert.rejects(open(), { code: 'FUNK_HTTP_BIND', reason: 'EADDRINUSE', endpoint: taken, exitCode: 78 });
    const wrapped = { code: 'FUNK_ENDPOINT_UNUSABLE', reason: 'EADDRINUSE' };
    await assert.rejects(bindAny('http-endpoint', { bind: taken, isPortSet: true }, open), wrapped);
    assert.equal(subscribers.size, 0);
  });
});
