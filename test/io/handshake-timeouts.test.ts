/** Tests that the timeouts for connections to owners adapt to slow links. */
import assert from 'node:assert/strict';
import { Socket } from 'node:net';
import { it } from 'node:test';
import { HandshakeTimeouts } from '../../src/io/handshake-timeouts.ts';

it('allows more time at an address where a handshake has expired, until one is fast again', (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  let now = 0;
  t.mock.method(performance, 'now', () => now);
  const timeouts = new HandshakeTimeouts();
  const connects = (address: string, roundTripMs: number): boolean => {
    const socket = new Socket();
    timeouts.watch(socket, address, true, () => socket.destroy());
    for (const event of ['connect', 'secureConnect']) {
      now += roundTripMs;
      t.mock.timers.tick(roundTripMs);
      if (!socket.destroyed) socket.emit(event);
    }
    return !socket.destroyed;
  };
  const attempts = [4_000, 4_000, 4_000, 4_000].map((ms) => connects('far', ms));
  assert.deepEqual(attempts, [false, false, true, true]);
  assert.equal(connects('other', 4_000), false);
  assert.equal(connects('far', 1), true);
  assert.equal(connects('far', 4_000), false);
});
