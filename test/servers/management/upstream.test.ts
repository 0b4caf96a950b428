/** Tests how a non-member searches for a voter. The probes are intercepted, so no connection is opened. */
import assert from 'node:assert/strict';
import { it, type TestContext } from 'node:test';
import { Client } from '@grpc/grpc-js';
import { Upstream } from '../../../src/servers/management/non-member/upstream.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import { fakeClock } from './fake-clock.ts';

interface Probe {
  readonly name: string;
  readonly deadline: number;
  /** A string is the text of an error. */
  readonly respond: (status?: object | string) => void;
}

function searching(t: TestContext, voters: number) {
  const pass = fakeClock(t);
  const members = Array.from({ length: voters }, (_, at) => ({
    name: `n${at + 1}`,
    management: { host: '127.0.0.1', port: at + 1 },
    tags: { 'ep.serf': '127.0.0.1:7946' },
  }));
  const handle = new FakeNodeHandle(fakeView({ id: 'web', members }));
  const nameOf = (client: Client): string => `n${client.getChannel().getTarget().split(':').at(-1)}`;
  const probes: Probe[] = [];
  t.mock.method(Client.prototype, 'makeUnaryRequest', function (this: Client, ...args: unknown[]) {
    const [options, callback] = args.slice(-2) as [{ deadline: Date }, (error: unknown, response?: object) => void];
    const name = nameOf(this);
    const healthy = { nodeId: name, clusterId: handle.view().clusterId, leaderId: 'n1' };
    const respond: Probe['respond'] = (status) =>
      typeof status === 'string'
        ? callback({ details: status })
        : callback(null, { status: { ...healthy, ...status } });
    probes.push({ name, deadline: Number(options.deadline), respond });
    return { cancel: () => undefined };
  });
  const close = t.mock.method(Client.prototype, 'close');
  const closed = (): string[] => close.mock.calls.map((call) => nameOf(call.this as Client));
  const upstream = new Upstream(handle, undefined);
  /** Starts a search, and returns a function that reports its outcome once `ms` have passed. */
  const find = (): ((ms?: number) => Promise<string>) => {
    let outcome = 'searching';
    void upstream
      .find()
      .then(({ name }) => name, String)
      .then((text) => (outcome = text));
    return (ms) => pass(ms).then(() => outcome);
  };
  return { upstream, probes, closed, find, pass };
}

it('a search tries another voter every 250 ms, up to seven, and ends with the first late response', async (t) => {
  const { probes, closed, find } = searching(t, 9);
  const after = find();
  for (let count = 1; count <= 7; count++) {
    assert.deepEqual([await after(249), probes.length], ['searching', count]);
    await after(1);
  }
  assert.deepEqual(
    probes.map(({ deadline }) => deadline),
    [3_000, 3_250, 3_500, 3_750, 4_000, 4_250, 4_500],
  );
  probes[2]?.respond();
  assert.equal(await after(), probes[2]?.name);
  assert.deepEqual(
    closed(),
    probes.toSpliced(2, 1).map(({ name }) => name),
  );
});

it('a search settles for a voter without a leader only after it has tried the others', async (t) => {
  const { probes, find, pass } = searching(t, 3);
  const after = find();
  for (const status of ['refused', { leaderId: '' }, { leaderId: '' }]) {
    assert.equal(await after(), 'searching');
    probes.at(-1)?.respond(status);
  }
  assert.equal(await after(), probes[1]?.name);
  await pass(500);
  const next = find();
  for (const status of [{ leaderId: '' }, {}]) {
    await next();
    probes.at(-1)?.respond(status);
  }
  assert.deepEqual([await next(), probes.length], [probes[4]?.name, 5]);
});

it('a voter is checked again after 500 ms or a failed call, and disconnected after 10 s without use', async (t) => {
  const { upstream, probes, closed, find, pass } = searching(t, 7);
  const findResponding = async (): Promise<string> => {
    const after = find();
    probes.at(-1)?.respond();
    return await after();
  };
  const name = await findResponding();
  const first = await upstream.find();
  await pass(499);
  assert.deepEqual([await findResponding(), probes.length], [name, 1]);
  await pass(1);
  for (let count = 2; count <= 5; count++) {
    assert.deepEqual([await findResponding(), probes.length], [name, count]);
    upstream.forget(first);
    assert.deepEqual([await findResponding(), probes.length], [name, count], 'an earlier failure changes nothing');
    await pass(9_999);
  }
  assert.deepEqual(closed(), []);
  await pass(1);
  assert.deepEqual(closed(), [name]);
  await findResponding();
  upstream.forget(await upstream.find());
  await findResponding();
  assert.equal(probes.length, 7);
});

it('a search rejects a non-member or a node of another cluster, and its failure is reused for 500 ms', async (t) => {
  const { probes, find, pass } = searching(t, 1);
  const stranger = 'the node at its address is not a member of this cluster';
  for (const [status, cause] of [
    [{ kind: 'non-member' }, stranger],
    [{ clusterId: 'B'.repeat(22) }, stranger],
    ['connection refused', 'connection refused'],
  ] as const) {
    const after = find();
    probes.pop()?.respond(status);
    const outcome = await after(499);
    assert.ok(outcome.endsWith(`this non-member cannot reach a voter (n1: ${cause})`), outcome);
    assert.deepEqual([await find()(), probes], [outcome, []]);
    await pass(1);
  }
});

it('stopping closes the connections, and ends a search without trying further voters', async (t) => {
  const { upstream, probes, closed, find } = searching(t, 3);
  const after = find();
  upstream[Symbol.dispose]();
  assert.deepEqual(closed(), [probes[0]?.name]);
  probes[0]?.respond('closed');
  assert.deepEqual([await after(), probes.length], ['StoppedError: the management server is stopping', 1]);
});
