/** Tests which calls wait, and which are refused, when the time budget for clients is used up. */
import assert from 'node:assert/strict';
import { EventEmitter } from 'node:events';
import { it, type TestContext } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Metadata, type ServerInterceptingCallInterface, type StatusObject, status } from '@grpc/grpc-js';
import { ReadThrottle } from '../../../src/io/pacing/read-throttle.ts';
import { hasTime } from '../../../src/io/pacing/time-budget.ts';
import { CallCounts } from '../../../src/servers/management/call-counts.ts';
import { PacedCalls } from '../../../src/servers/management/paced-calls.ts';
import { recordFailures } from '../../fake-failures.ts';
import { until } from '../../support/until.ts';

type Listener = Parameters<ServerInterceptingCallInterface['start']>[0];
const OWNS = 'funk.v1.Node/Owns';
const CHECK = 'grpc.health.v1.Health/Check';
const EXCHANGE = 'funk.v1.Kv/Exchange';
const OWN = 'funk.v1.Ownership/Own';
const NO_METADATA = new Metadata();

/** Returns a port that has no time left in this iteration of the event loop. */
async function busyPort(t: TestContext) {
  await nextTurn();
  hasTime();
  let later = performance.now() + 3;
  const clock = t.mock.method(performance, 'now', () => later);
  const counts = new CallCounts();
  const { report, reported } = recordFailures();
  const { interceptor } = new PacedCalls(counts, report);
  const events: string[] = [];
  const call = (session: EventEmitter, method: string, name: string, metadata = NO_METADATA) => {
    let network: Listener | undefined;
    const isStream = method === EXCHANGE || method === OWN;
    const raw = {
      stream: { session },
      getAuthContext: () => ({}),
      getPeer: () => '127.0.0.1:5',
      start: (listener: Listener) => (network = listener),
      sendMessage: () => events.push(`${name} responded`),
      sendStatus: ({ code }: StatusObject) => events.push(`${name} ${status[code]}`),
    };
    const definition = { path: `/${method}`, requestStream: isStream, responseStream: isStream };
    const paced = interceptor(definition as never, raw as never);
    const run = (): void => void (name === 'bug' ? assert.fail(name) : events.push(`${name} ran`));
    const ignore = (): void => undefined;
    paced.start({
      onReceiveMetadata: ignore,
      onReceiveMessage: isStream ? run : ignore,
      onReceiveHalfClose: run,
      onCancel: () => events.push(`${name} canceled`),
    });
    network?.onReceiveMetadata(metadata);
    network?.onReceiveMessage({});
    if (!isStream) network?.onReceiveHalfClose();
    return {
      respond: () => paced.sendMessage({}, ignore),
      send: () => network?.onReceiveMessage({}),
      cancel: () => network?.onCancel(),
    };
  };
  const drain = async (last: string): Promise<void> => {
    clock.mock.restore();
    await until(() => events.includes(last));
  };
  const counted = (): string[] => counts.rows().map(({ method, code, count }) => `${count} ${method} ${code}`);
  return { call, events, drain, counted, reported, spend: (ms: number) => (later += ms) };
}

it('an attached application never waits, and other connections take turns', async (t) => {
  const { call, events, drain } = await busyPort(t);
  const [busy, light] = [new EventEmitter(), new EventEmitter()];
  call(busy, OWNS, 'first').respond();
  call(busy, EXCHANGE, 'second');
  call(light, OWNS, 'light');
  call(busy, OWN, 'application').respond();
  assert.deepEqual(events.splice(0), ['application ran', 'application responded']);
  await drain('second ran');
  await until(() => events.includes('first responded'));
  assert.deepEqual(
    events.filter((event) => event.endsWith('ran')),
    ['first ran', 'light ran', 'second ran'],
  );
});

it('a call that is canceled while it waits does not run, and a bug fails only its own call', async (t) => {
  const { call, events, drain, counted, reported } = await busyPort(t);
  const session = new EventEmitter();
  call(session, OWNS, 'unary').cancel();
  call(session, EXCHANGE, 'stream').cancel();
  call(session, OWNS, 'bug');
  call(session, OWNS, 'last');
  await drain('last ran');
  assert.deepEqual(events, ['unary canceled', 'stream canceled', 'bug INTERNAL', 'last ran']);
  assert.deepEqual([counted(), reported.map(({ operation }) => operation)], [[`1 ${OWNS} CANCELLED`], [OWNS]]);
});

it('with 5,000 requests and responses waiting, only the unary calls of waiting connections are refused', async (t) => {
  const { call, events, drain, counted } = await busyPort(t);
  const [busy, light] = [new EventEmitter(), new EventEmitter()];
  const answered = call(busy, OWNS, 'many');
  for (let i = 0; i < 4_998; i++) answered.respond();
  call(busy, EXCHANGE, 'stream').respond();
  call(busy, OWNS, 'refused');
  call(busy, EXCHANGE, 'another stream');
  call(busy, CHECK, 'probe');
  const newClient = new Metadata();
  newClient.set('funk-cluster-id', '');
  call(busy, CHECK, 'new client', newClient);
  call(light, OWNS, 'light');
  assert.deepEqual(events, ['refused RESOURCE_EXHAUSTED', 'new client RESOURCE_EXHAUSTED']);
  assert.deepEqual(counted(), [`1 ${OWNS} RESOURCE_EXHAUSTED`, `1 ${CHECK} RESOURCE_EXHAUSTED`]);
  await drain('another stream ran');
  await until(() => events.length === 5_006);
  assert.deepEqual(events.filter((event) => event.endsWith('ran')).sort(), [
    'another stream ran',
    'light ran',
    'many ran',
    'probe ran',
    'stream ran',
  ]);
});

/** Returns the sessions of a port with ten connections, and the positions of those that are not being read. */
function throttledSessions(t: TestContext) {
  const throttle = new ReadThrottle(false);
  const held = new Set<number>();
  const sessions = Array.from({ length: 10 }, (_, at) => {
    const _handle = { readStart: () => held.delete(at), readStop: () => held.add(at) };
    const socket = Object.assign(new EventEmitter(), { _handle });
    throttle.add(socket as never);
    t.after(() => socket.emit('close'));
    return Object.assign(new EventEmitter(), { socket });
  });
  return { session: (at: number) => sessions[at] as EventEmitter, held: () => [...held].sort((a, b) => a - b) };
}

for (const input of ['call', 'message', 'cancellation', 'ping', 'goaway'] as const)
  it(`after 8 ms of input, a ${input} stops the reading of all but health probes and applications`, async (t) => {
    const { call, drain, spend } = await busyPort(t);
    const { session, held } = throttledSessions(t);
    call(session(0), CHECK, 'probe');
    call(session(1), CHECK, 'former probe');
    const stream = call(session(1), EXCHANGE, 'stream');
    call(session(2), OWN, 'application').respond();
    call(session(3), OWN, 'not attached');
    call(session(4), OWNS, 'last');
    assert.deepEqual(held(), []);
    spend(6);
    if (input === 'call') call(session(5), OWN, 'new');
    else if (input === 'message') stream.send();
    else if (input === 'cancellation') stream.cancel();
    else session(1).emit(input);
    assert.deepEqual(held(), [1, 3, 4, 5, 6, 7, 8, 9]);
    await drain('last ran');
  });
