/** Tests how the direct path to an embedded node reports outages and unknown outcomes, with a scripted node. */
import assert from 'node:assert/strict';
import { it, type TestContext } from 'node:test';
import type { ClusterId } from '../../../src/model/ids.ts';
import type { StoreResponse } from '../../../src/model/kv/store-request.ts';
import type { NodeEvent } from '../../../src/model/node/node-event.ts';
import type { Timers } from '../../../src/model/ports/timers.ts';
import { NodeStore } from '../../../src/recipes/store/node-store.ts';
import type { StoreNode } from '../../../src/recipes/store/node-watches.ts';
import { putting, reading, REVOKE_MS } from '../../../src/recipes/store/store.ts';

const DONE = {
  kind: 'done',
  revision: 5,
  result: { kind: 'txn', succeeded: true, results: [], kvs: [] },
} as StoreResponse;
const NO_LEADER: StoreResponse = { kind: 'refused', code: 'NO_LEADER', reason: 'there is no leader' };
const UNKNOWN: StoreResponse = { kind: 'unknown', reason: 'the leader has changed' };
const FULL: StoreResponse = { kind: 'refused', code: 'STORAGE_FULL', reason: 'the quota is reached' };
const WRITE = { kind: 'txn', compares: [], success: [putting('a', Buffer.of())], failure: [] } as const;

/** A node that gives the responses in `script` in order, and repeats the last one. For undefined, it stays silent. */
function setUp(t: TestContext, script: (StoreResponse | undefined)[]) {
  t.mock.timers.enable({ apis: ['setTimeout', 'Date'] });
  const after: Timers['after'] = (ms, callback) => {
    const timer = setTimeout(callback, ms);
    return { cancel: () => clearTimeout(timer), keepAlive: () => undefined };
  };
  const world = {
    script,
    cluster: 'first' as ClusterId,
    onEvent: (_event: NodeEvent): void => undefined,
    pass: async (ms: number): Promise<void> => {
      for (let left = ms; left > 0; left -= 50) {
        await new Promise(setImmediate);
        t.mock.timers.tick(50);
      }
    },
  };
  const node: StoreNode = {
    subscribe: (listener) => {
      world.onEvent = listener;
      return () => undefined;
    },
    store: {
      submit: (_request, onResponse) => {
        const response = world.script.length > 1 ? world.script.shift() : world.script[0];
        if (response !== undefined) queueMicrotask(() => onResponse(response, world.cluster));
        return () => undefined;
      },
      watch: () => ({ close: () => undefined }),
    },
  };
  return { world, store: new NodeStore(() => node, { now: () => Date.now(), after, soon: (run) => after(0, run) }) };
}

for (const [name, script, expected] of [
  ['a refusal for lack of a leader is no repetition', [NO_LEADER, DONE], /^false$/],
  ['a write after an unknown outcome is a repetition', [UNKNOWN, NO_LEADER, DONE], /^true$/],
  ['a write that was never accepted is unreachable', [NO_LEADER], /^FUNK_UNREACHABLE .*there is no leader/],
  ['a write that may have been accepted has an unknown outcome', [UNKNOWN, NO_LEADER], /^FUNK_OUTCOME_UNKNOWN/],
  ['so has a write whose retry is refused', [UNKNOWN, FULL], /^FUNK_OUTCOME_UNKNOWN .*retry was refused/],
  ['so has a write to a silent node', [undefined], /^FUNK_OUTCOME_UNKNOWN .*timed out/],
  ['a full store refuses', [FULL], /^FUNK_STORE_REFUSED .*database space exceeded: the quota is reached/],
] as const)
  it(name, async (t) => {
    const { world, store } = setUp(t, [...script]);
    let outcome = 'pending';
    store.txn(WRITE).then(
      ({ isRepeated }) => (outcome = String(isRepeated)),
      ({ code, message }) => (outcome = `${code} ${message}`),
    );
    await world.pass(10_500);
    assert.match(outcome, expected);
  });

it('a watch survives an election, reports a long outage, and ends when the store is back', async (t) => {
  const { world, store } = setUp(t, [NO_LEADER, NO_LEADER, DONE]);
  const seen: string[] = [];
  const request = { ...reading('a'), startRevision: 1, prevKv: false };
  store.watch(request, ({ kind }) => seen.push(kind), { onOutage: () => seen.push('outage') });
  const loseLeader = async (ms: number): Promise<void> => {
    await world.pass(100);
    world.onEvent({ kind: 'leaderLost' } as NodeEvent);
    await world.pass(ms);
  };
  await loseLeader(15_000);
  assert.equal(seen.length, 0);
  world.script = [NO_LEADER];
  await loseLeader(25_000);
  assert.ok(store.silence().ms > 20_000);
  world.script = [DONE];
  await world.pass(5_000);
  assert.deepEqual(seen, ['outage', 'outage', 'reconnected']);
});

it('a response from another cluster ends the session and the watches first', async (t) => {
  const { world, store } = setUp(t, [DONE]);
  const seen: string[] = [];
  store.onReplaced = () => seen.push('replaced');
  await store.txn(WRITE);
  store.watch({ ...reading('a'), startRevision: 1, prevKv: false }, ({ kind }) => seen.push(kind));
  world.cluster = 'second' as ClusterId;
  await store.txn(WRITE).then(() => seen.push('response'));
  await world.pass(1_000);
  assert.deepEqual(seen, ['replaced', 'response', 'reconnected']);
});

it('a watch that is added during an outage reports it, and one that the store has not reached starts over', async (t) => {
  const { world, store } = setUp(t, [DONE]);
  const seen: string[] = [];
  const watch = (startRevision: number): unknown =>
    store.watch({ ...reading('a'), startRevision, prevKv: false }, ({ kind }) => seen.push(kind), {
      onOutage: () => seen.push('outage'),
    });
  watch(7);
  await world.pass(1_000);
  assert.deepEqual(seen.splice(0), ['reconnected']);
  world.script = [NO_LEADER];
  world.onEvent({ kind: 'leaderLost' } as NodeEvent);
  await world.pass(1_000);
  watch(6);
  await world.pass(11_000);
  assert.deepEqual(seen, ['outage']);
});

it('a call has its whole limit, and uses its last retry', async (t) => {
  const { world, store } = setUp(t, [undefined]);
  store.txn(WRITE).catch(() => undefined);
  await world.pass(50);
  const outcomes: string[] = [];
  store.read(reading('a'), 100).catch(() => outcomes.push('expired'));
  await world.pass(50);
  await new Promise(setImmediate);
  assert.equal(outcomes.length, 0);
  world.script = [...Array.from({ length: 5 }, () => NO_LEADER), DONE];
  void store.revoke('1', REVOKE_MS).then(() => outcomes.push('revoked'));
  await world.pass(2_000);
  assert.deepEqual(outcomes, ['expired', 'revoked']);
});
