/** Tests the checker and the endpoint as an application would use them, with real sockets on loopback. */
import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { describe, it } from 'node:test';
import { LivenessSettingsError } from '../../../src/core/liveness/errors.ts';
import { LivenessChecker } from '../../../src/node/library/liveness-checker.ts';
import { LivenessEndpoint } from '../../../src/node/library/liveness-endpoint.ts';
import { until } from '../../support/until.ts';

/** Imitates clusterfunk's endpoint, which echoes the first two bytes of any packet. */
async function clusterfunkEndpoint(): Promise<{ readonly port: number; readonly stop: () => Promise<void> }> {
  const socket = createSocket('udp4');
  socket.on('message', (bytes, from) => socket.send(bytes.subarray(0, 2), from.port, from.address));
  socket.bind(0, '127.0.0.1');
  await once(socket, 'listening');
  return { port: socket.address().port, stop: () => new Promise((resolve) => void socket.close(() => resolve())) };
}

function nextOf(listen: (listener: (id: string) => void) => () => void): Promise<string> {
  return new Promise((resolve) => {
    const end = listen((id) => {
      end();
      resolve(id);
    });
  });
}

describe('standalone LivenessChecker and LivenessEndpoint', () => {
  it('report a stopped endpoint as dead, and as alive once it restarts on the same port', {
    timeout: 60_000,
  }, async () => {
    const checker = new LivenessChecker({ intervalMs: 20, retries: 3 });
    const first = await LivenessEndpoint.start('127.0.0.1:0');
    const other = await LivenessEndpoint.start({ host: '127.0.0.1', port: 0 });
    try {
      // On a slow machine, a running endpoint can briefly be reported dead, so the test waits for states rather than
      // individual events.
      const dead = new Set<string>();
      checker.onDead((id) => dead.add(id));
      checker.onAlive((id) => dead.delete(id));
      checker.add('one', first.local);
      checker.add('other', other.local);
      await until(() => checker.stats.echoesReceived >= 10);
      await first.stop();
      await until('only the stopped one is dead', () => [...dead].join() === 'one' || [...dead].join(), 15_000);
      const again = await LivenessEndpoint.start(first.local);
      await until('both are alive', () => (dead.size === 0 && checker.stats.alive === 2) || [...dead].join(), 15_000);
      await again.stop();
    } finally {
      await checker.shutdown();
      await other.stop();
    }
  });

  it("accept echoes from clusterfunk's endpoint", { timeout: 20_000 }, async () => {
    const theirs = await clusterfunkEndpoint();
    const checker = new LivenessChecker({ intervalMs: 20, retries: 100 });
    try {
      const dead: string[] = [];
      checker.onDead((id) => dead.push(id));
      checker.add('theirs', `127.0.0.1:${theirs.port}`);
      await until(() => checker.stats.echoesReceived >= 20);
      assert.deepEqual(dead, []);
      assert.equal(checker.stats.dropped, 0);
    } finally {
      await checker.shutdown();
      await theirs.stop();
    }
  });

  it("respond to clusterfunk's checker, which sends two bytes from a connected socket", {
    timeout: 20_000,
  }, async () => {
    const ours = await LivenessEndpoint.start('127.0.0.1:0');
    const theirs = createSocket('udp4');
    try {
      theirs.connect(ours.local.port, ours.local.host);
      await once(theirs, 'connect');
      theirs.send('Yo');
      const [answer] = await once(theirs, 'message');
      assert.equal(String(answer), 'Yo');
    } finally {
      theirs.close();
      await ours.stop();
    }
  });

  it('treat an unresolvable host name as an unresponsive peer', { timeout: 20_000 }, async () => {
    const checker = new LivenessChecker({ intervalMs: 20 });
    try {
      const dead = nextOf((listener) => checker.onDead(listener));
      checker.add('ghost', 'no-such-host.invalid:7949');
      assert.equal(await dead, 'ghost');
      checker.remove('ghost');
      assert.equal(checker.stats.watched, 0);
    } finally {
      await checker.shutdown();
    }
  });

  it('reject invalid settings and addresses with a descriptive error', async () => {
    assert.throws(() => new LivenessChecker({ intervalMs: 1, retries: 0 }), /intervalMs is 1.*retries is 0/);
    const checker = new LivenessChecker();
    const saying = (text: string) => (error: unknown) =>
      error instanceof LivenessSettingsError && error.message.includes(text);
    assert.throws(
      () => checker.add('n2', 'nonsense'),
      saying('n2: the address to check must be host:port, not "nonsense"'),
    );
    assert.throws(() => checker.add('n2', { host: '127.0.0.1', port: 0 }), saying('"port":0'));
    await checker.shutdown();
    await checker.shutdown();
    await assert.rejects(LivenessEndpoint.start('localhost:0'), saying('must be an IP address and a port'));
    const held = await LivenessEndpoint.start('127.0.0.1:0');
    await assert.rejects(
      LivenessEndpoint.start(held.local),
      saying(`cannot listen for liveness checks at 127.0.0.1:${held.local.port}`),
    );
    await held.stop();
    await held.stop();
  });
});
