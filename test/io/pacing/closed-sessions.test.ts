/** Tests how many closed HTTP/2 sessions each garbage collection destroys. */
// Runs in its own process, because it forces garbage collections.
import assert from 'node:assert/strict';
import { createHook } from 'node:async_hooks';
import { once } from 'node:events';
import { createServer } from 'node:http2';
import { type AddressInfo, connect } from 'node:net';
import { it, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { ClosedSessions } from '../../../src/io/pacing/closed-sessions.ts';
import { until } from '../../support/until.ts';

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as () => void;
const COLLECTIBLE_MAX = 10;

interface Sessions {
  /** Opens sessions, and then closes all of them. */
  openAndClose(count: number): Promise<void>;
  /** Runs one collection, and returns the number of native handles that survive it. */
  collect(): Promise<number>;
}

async function startServer(test: TestContext): Promise<Sessions> {
  const handles: WeakRef<object>[] = [];
  const hook = createHook({
    init(_id, type, _trigger, resource) {
      if (type === 'HTTP2SESSION') handles.push(new WeakRef(resource));
    },
  }).enable();
  const closed = new ClosedSessions(COLLECTIBLE_MAX);
  let open = 0;
  const server = createServer().on('session', (session) => {
    closed.track(session);
    open += 1;
    session.once('close', () => open--);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  test.after(() => {
    hook.disable();
    server.close();
  });
  return {
    async openAndClose(count) {
      const { port } = server.address() as AddressInfo;
      const sockets = Array.from({ length: count }, () => connect(port, '127.0.0.1').resume());
      await until('the sessions are open', () => open === count);
      for (const socket of sockets) socket.destroy();
      await until('the sessions are closed', () => open === 0);
    },
    async collect() {
      // Finalization callbacks run in tasks of their own.
      await sleep(20);
      collectGarbage();
      return handles.filter((handle) => handle.deref() !== undefined).length;
    },
  };
}

it('lets each collection destroy only some of the closed sessions, until none is left', async (test) => {
  const sessions = await startServer(test);
  let left = 45;
  await sessions.openAndClose(left);
  await until('all sessions are destroyed', async () => {
    const before = left;
    left = await sessions.collect();
    assert.ok(before - left <= COLLECTIBLE_MAX, `one collection destroyed ${before - left} sessions`);
    return left === 0;
  });
});

it('retains no more sessions than were open at the same time', async (test) => {
  const sessions = await startServer(test);
  for (let round = 0; round < 5; round++) await sessions.openAndClose(30);
  assert.ok((await sessions.collect()) <= 30);
});
