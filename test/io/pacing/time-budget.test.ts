/** Tests that work for clients is spread over iterations of the event loop, fairly and without losing any. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, Socket } from 'node:net';
import { it, type TestContext } from 'node:test';
import { connect as connectTls, createSecureContext } from 'node:tls';
import { PacedInput } from '../../../src/io/grpc/paced-input.ts';
import { JobQueues } from '../../../src/io/pacing/job-queues.ts';
import { exemptFromThrottle } from '../../../src/io/pacing/read-throttle.ts';
import { WorkLane, noteInput } from '../../../src/io/pacing/time-budget.ts';
import { TcpListener } from '../../../src/io/transport/tcp-listener.ts';
import { until } from '../../support/until.ts';
import { rootTls } from '../tls/secured-data.ts';
import { TestAuthority } from '../tls/test-authority.ts';
import { SlowWork } from './slow-work.ts';

const LOOPBACK = { host: '127.0.0.1', port: 0 };
/** This is longer than any budget, so a longer gap would not change how the work is paced. */
const CLOCK_STEP_MS_MAX = 10;

/**
 * Disables the listener's deadlines for the first byte, the handshake and the wait in between. The clients share its
 * thread, and on a busy machine, they would be dropped for being slow.
 */
function disableDeadlines({ mock }: TestContext): void {
  const expired = setTimeout(() => undefined);
  mock.method(globalThis, 'setTimeout', () => expired);
  mock.method(Socket.prototype, 'setTimeout', () => undefined);
  const realNow = performance.now.bind(performance);
  let readAt = realNow();
  let now = readAt;
  mock.method(performance, 'now', () => {
    const elapsedMs = realNow() - readAt;
    readAt += elapsedMs;
    now += Math.min(elapsedMs, CLOCK_STEP_MS_MAX);
    return now;
  });
}

it('keeps the order of one connection, and lets other connections and lanes overtake it', async () => {
  const work = new SlowWork();
  const calls = new JobQueues();
  const done: (number | string)[] = [];
  const busy = {};
  const job = (name: number | string) => (): void => {
    work.perform();
    done.push(name);
  };
  const numbers = Array.from({ length: 60 }, (_, at) => at);
  for (const at of numbers) calls.run(busy, job(at));
  calls.run({}, job('connection'));
  new JobQueues().run({}, job('lane'));
  await until(() => done.length === 62);
  assert.deepEqual(done.filter(Number.isInteger), numbers);
  assert(done.indexOf('connection') < 10 && done.indexOf('lane') < 10, done.join());
  assert(work.longestRun <= 8, `${work.longestRun} jobs ran together`);
});

it('counts the work that follows an awaited turn', async () => {
  const work = new SlowWork();
  const queues = new JobQueues();
  await Promise.all(Array.from({ length: 40 }, () => queues.turn({}).then(() => work.perform())));
  assert(work.longestRun <= 8, `${work.longestRun} jobs ran together`);
});

it('gives a client with small packets as many bytes per turn as one with large packets', async () => {
  const lane = new WorkLane();
  lane.add({ step: () => undefined });
  const received = { large: 0, small: 0 };
  let largeBefore = 0;
  const inputFor = (name: keyof typeof received): PacedInput =>
    new PacedInput(lane, {
      process: ({ length }) => {
        received[name] += length;
        if (name === 'small') largeBefore = received.large;
      },
      updateReading: () => undefined,
    });
  const large = inputFor('large');
  const small = inputFor('small');
  large.add(Buffer.alloc(200_000));
  for (let packet = 0; packet < 100; packet++) small.add(Buffer.alloc(40));
  assert.deepEqual([large.isFull, small.isFull], [true, false]);
  await until(() => received.large === 200_000 && received.small === 4_000);
  assert.deepEqual([largeBefore, large.isFull], [4_096, false]);
});

for (const isSecured of [false, true])
  it(`reads 100 ${isSecured ? 'TLS' : 'plain'} connections a few at a time, but an exempt one at once`, async (test) => {
    disableDeadlines(test);
    const authority = new TestAuthority();
    const handshakes = new SlowWork();
    const reads = new SlowWork();
    const accepted: Socket[] = [];
    const order: string[] = [];
    const listener = new TcpListener({
      tls: { identity: isSecured ? authority.node('n1', 'voter') : undefined, protocols: [] },
      accept: (socket) => {
        handshakes.perform();
        accepted.push(socket.on('error', () => undefined));
        socket.on('data', (bytes: Buffer) => {
          noteInput();
          reads.perform();
          order.push(String(bytes));
        });
      },
    });
    const root = rootTls(authority);
    const tls = { ...root, secureContext: createSecureContext(root) };
    await listener.listen(LOOPBACK);
    const opened = Array.from({ length: 100 }, () => connect({ ...listener.local, noDelay: true }));
    test.after(async () => {
      listener.destroyAll();
      await listener.close();
    });
    await Promise.all(opened.map((socket) => once(socket, 'connect')));
    await until(() => listener.accepted === 100);
    const clients = opened.map((socket) => (isSecured ? connectTls({ ...tls, socket }) : socket));
    for (const client of clients) client.on('error', () => undefined).resume();
    await until(() => accepted.length === 100);
    if (isSecured) assert(handshakes.longestRun <= 25, `${handshakes.longestRun} handshakes ended together`);

    exemptFromThrottle(accepted.find(({ remotePort }) => remotePort === clients[50]?.localPort));
    for (const [at, client] of clients.entries()) client.write(String(at));
    await until(() => order.length === 100);
    assert.equal(new Set(order).size, 100);
    assert(reads.longestRun <= 25, `${reads.longestRun} connections were read together`);
    assert(order.indexOf('50') <= 25, order.join());
  });
