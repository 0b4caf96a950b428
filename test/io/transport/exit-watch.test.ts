/** Tests what counts as proof that an exiting process has ended. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { describe, it, type TestContext } from 'node:test';
import { connectionName, ExitWatch } from '../../../src/io/transport/exit-watch.ts';
import { until } from '../../support/until.ts';

const HOST = '127.0.0.1';

async function listen(t: TestContext, accept: (socket: Socket) => void): Promise<[Server, port: number]> {
  const server = createServer((socket) => accept(socket.on('error', () => undefined)));
  await once(server.listen(0, HOST), 'listening');
  t.after(() => void server.close());
  return [server, (server.address() as AddressInfo).port];
}

interface Exit {
  readonly socket: Socket;
  readonly reports: boolean[];
  announce(): void;
  /** Resolves when the voter has seen the connection close. */
  readonly closed: Promise<unknown>;
}

async function startExit(t: TestContext, isProxied = false): Promise<Exit> {
  const watch = new ExitWatch(() => performance.now());
  t.after(() => watch[Symbol.dispose]());
  const [voter, voterPort] = await listen(t, (socket) => watch.add(socket.resume()));
  const [, port] = isProxied ? await listen(t, (socket) => socket.pipe(connect(voterPort, HOST))) : [voter, voterPort];
  const socket = connect(port, HOST);
  const [[accepted]] = await Promise.all([once(voter, 'connection'), once(socket, 'connect')]);
  const name = connectionName({ host: HOST, port: socket.localPort as number }, { host: HOST, port: voterPort });
  const reports: boolean[] = [];
  const closed = new Promise((resolve) => (accepted as Socket).once('close', resolve));
  return { socket, reports, closed, announce: () => watch.watch([name], (hasEnded) => reports.push(hasEnded)) };
}

describe('an exiting process', () => {
  it('runs while its connection is open, and has ended once it is closed', async (t) => {
    const { socket, reports, announce, closed } = await startExit(t);
    announce();
    await until('two reports', () => reports.length >= 2);
    socket.destroy();
    await closed;
    assert.equal(reports.indexOf(true), reports.length - 1);
  });

  it('has ended if its connection was closed before the announcement arrived', async (t) => {
    const { socket, reports, announce, closed } = await startExit(t);
    socket.destroy();
    await closed;
    announce();
    assert.deepEqual(reports, [true]);
  });

  for (const [title, isProxied, close] of [
    ['is reset', false, (socket: Socket) => socket.resetAndDestroy()],
    ['is closed by a proxy', true, (socket: Socket) => socket.destroy()],
    ['has carried data', false, (socket: Socket) => socket.end('x')],
  ] as const)
    it(`has not ended if its connection ${title}`, async (t) => {
      const { socket, reports, announce, closed } = await startExit(t, isProxied);
      announce();
      close(socket);
      await closed;
      announce();
      assert.equal(reports.includes(true), false);
    });
});
