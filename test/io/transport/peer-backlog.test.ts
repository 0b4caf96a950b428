/** Tests bulk data on a peer link, through a proxy that holds back the data on the main connection. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { describe, it, type TestContext } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { PeerLinks } from '../../../src/io/transport/peer-links.ts';
import type { MemberId } from '../../../src/model/ids.ts';
import { TestAuthority } from '../tls/test-authority.ts';

const N1 = 'n1@0000000000000001' as MemberId;
const HOST = '127.0.0.1';
const LARGE = 1_000_000;

/** Polls without timers, which the tests mock. */
async function eventually(holds: () => boolean): Promise<void> {
  for (const end = performance.now() + 30_000; !holds(); await setImmediate())
    assert.ok(performance.now() < end, `timed out: ${holds}`);
}

/** Opens a link on which one byte has arrived. After that, data on its first connection waits for `release`. */
async function openLink(t: TestContext, { isSecured = false, refusesExpress = false } = {}) {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const authority = isSecured ? new TestAuthority() : undefined;
  const sizes = [] as number[];
  const events = [] as string[];
  const held = [] as Buffer[];
  const sockets = [] as Socket[];
  let now = 0;
  const receiver = new PeerLinks(
    { frame: ({ length }) => void sizes.push(length), unreachable: () => undefined },
    () => now,
    authority?.node('n1'),
  );
  const target = await receiver.listen({ host: HOST, port: 0 });
  const proxy = createServer({ noDelay: true }, (near) => {
    const isMain = sockets.length === 0;
    if (!isMain && refusesExpress) return void near.destroy();
    const far = connect({ ...target, noDelay: true });
    for (const socket of [far, near]) sockets.push(socket.on('error', () => undefined));
    near.on('data', (bytes: Buffer) => (isMain && sizes.length > 0 ? held.push(bytes) : far.write(bytes)));
    far.pipe(near);
  }).listen(0, HOST);
  await once(proxy, 'listening');
  const sender = new PeerLinks(
    {
      frame: () => undefined,
      unreachable: () => void events.push('unreachable'),
      backlog: (_peer, change) => void events.push(change),
    },
    () => now,
    authority?.node('n2'),
  );
  t.after(async () => {
    await Promise.all([sender[Symbol.asyncDispose](), receiver[Symbol.asyncDispose]()]);
    for (const socket of sockets) socket.destroy();
    proxy.close();
  });
  const send = (size: number, isUrgent = false): void => {
    sender.gather(
      N1,
      { host: HOST, port: (proxy.address() as AddressInfo).port },
      new Uint8Array(size),
      'now',
      isUrgent,
    );
    sender.flush();
  };
  send(1);
  await eventually(() => sizes.length === 1);
  return {
    sizes,
    events,
    send,
    heldBytes: (): number => held.reduce((sum, { length }) => sum + length, 0),
    releaseUntil: (holds: () => boolean): Promise<void> =>
      eventually(() => {
        if (!holds()) for (const bytes of held.splice(0)) sockets[0]?.write(bytes);
        return holds();
      }),
    advance: (ms: number): void => {
      for (const end = now + ms; now < end; t.mock.timers.tick(50)) now += 50;
    },
  };
}

describe('a peer link with a backlog', () => {
  for (const isSecured of [false, true])
    it(`lets only urgent frames overtake it (${isSecured ? 'secured' : 'plain'})`, async (t) => {
      const link = await openLink(t, { isSecured });
      link.send(LARGE);
      await eventually(() => link.heldBytes() > 10_000);
      link.send(2);
      link.send(3, true);
      await eventually(() => link.sizes.length === 2);
      assert.ok(link.heldBytes() < 40_000, 'the rest waits in the sender');
      await link.releaseUntil(() => link.sizes.length === 4 && link.events.includes('ended'));
      assert.deepEqual(link.sizes, [1, 3, LARGE, 2]);
      assert.deepEqual(link.events, ['started', 'advanced', 'ended']);
    });

  it('delivers it even if the peer refuses a second connection', async (t) => {
    const link = await openLink(t, { isSecured: true, refusesExpress: true });
    link.send(LARGE);
    await link.releaseUntil(() => link.sizes.includes(LARGE));
    assert.ok(!link.events.includes('unreachable'));
  });

  it('times out only when it stops advancing', async (t) => {
    const link = await openLink(t);
    link.send(10 * LARGE);
    for (let round = 1; round <= 3; round++) {
      link.advance(2_500);
      await link.releaseUntil(() => link.events.length > round);
    }
    assert.deepEqual(link.events, ['started', 'advanced', 'advanced', 'advanced']);
    link.advance(3_500);
    assert.deepEqual(link.events.slice(4), ['ended', 'unreachable']);
  });
});
