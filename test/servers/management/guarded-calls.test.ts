/** Tests what a call may do while its node does not know the users yet, or when they change during the call. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Metadata, type ServerInterceptingCallInterface, type StatusObject, status } from '@grpc/grpc-js';
import { type AccessControl, OPEN_ACCESS } from '../../../src/api/access/access-control.ts';
import { EMPTY_BYTES, utf8 } from '../../../src/base/bytes.ts';
import type { Refusal } from '../../../src/model/security/access.ts';
import type { KvRequest } from '../../../src/model/kv/kv.ts';
import { callKv } from '../../../src/servers/management/guarded-kv.ts';
import { createAuthInterceptor } from '../../../src/servers/management/method-permissions.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import { certified } from '../access/users.ts';

const UNREADY: Refusal = { kind: 'unready', reason: 'no leader yet' };
const FORBIDDEN: Refusal = { kind: 'forbidden', reason: 'not for ann' };
type Decision = Refusal | undefined;

/** Returns access control that decides `state.now`, and records its waits and audit entries in `events`. */
function deciding(state: { now: Decision }, events: string[]): AccessControl {
  return {
    ...OPEN_ACCESS,
    isEnforced: true,
    refusal: () => state.now,
    settle: async () => void events.push('settled'),
    record: (_caller, method) => void events.push(`audited ${method}`),
  };
}

describe('a management call', () => {
  /** `before` is the decision when the headers arrive, and `after` the one when the request does. */
  async function eventsOf(
    method: string,
    before: Decision,
    after: Decision | Error,
    wait?: (cancel: () => void) => void,
  ) {
    const events: string[] = [];
    const state = { now: before };
    const access = deciding(state, events);
    let network: Parameters<ServerInterceptingCallInterface['start']>[0] | undefined;
    const call = {
      start: (listener: typeof network) => (network = listener),
      sendStatus: ({ code }: StatusObject) => events.push(status[code]),
    };
    const report = (_error: unknown, operation: string): void => void events.push(`bug in ${operation}`);
    const definition = { path: `/funk.v1.${method}`, requestStream: method === 'Kv/Exchange' };
    createAuthInterceptor(
      access,
      () => certified('ann'),
      report,
    )(definition as never, call as never).start({
      onReceiveMetadata: () => events.push('admitted'),
      onReceiveMessage: () => undefined,
      onReceiveHalfClose: () => events.push('ran'),
      onCancel: () => undefined,
    });
    network?.onReceiveMetadata(new Metadata());
    await nextTurn();
    if (!events.includes('admitted')) return events;
    if (after instanceof Error) access.refusal = () => assert.fail(after);
    else state.now = after;
    wait?.(() => network?.onCancel());
    network?.onReceiveHalfClose();
    await nextTurn();
    return events;
  }

  it('is allowed on a node that has not heard from a leader, unless it is for keys', async (t) => {
    t.mock.method(performance, 'now', () => 1_000);
    assert.deepEqual(await eventsOf('Node/GetStatus', UNREADY, UNREADY), ['settled', 'admitted', 'ran']);
    assert.deepEqual(await eventsOf('Kv/Put', UNREADY, UNREADY), ['settled', 'audited funk.v1.Kv/Put', 'UNAVAILABLE']);
  });

  it('does not run if it is canceled while it is being checked', async (t) => {
    let now = 1_000;
    t.mock.method(performance, 'now', () => now);
    const events = await eventsOf('Node/Owns', undefined, undefined, (cancel) => {
      now += 250;
      queueMicrotask(cancel);
    });
    assert.deepEqual(events, ['admitted']);
  });

  it('is audited if it is privileged, even though it is allowed at once', async () => {
    assert.deepEqual(await eventsOf('Node/StepDown', undefined, undefined), [
      'audited funk.v1.Node/StepDown',
      'admitted',
      'ran',
    ]);
  });

  it('is checked again when its request arrives, through a leader if that took 250 ms', async (t) => {
    let now = 1_000;
    t.mock.method(performance, 'now', () => now);
    const after = (ms: number, decision: Decision | Error, method = 'Node/Owns'): Promise<string[]> =>
      eventsOf(method, undefined, decision, () => (now += ms));
    assert.deepEqual(await after(249, FORBIDDEN), ['admitted', 'PERMISSION_DENIED']);
    assert.deepEqual(await after(250, FORBIDDEN), ['admitted', 'settled', 'PERMISSION_DENIED']);
    assert.deepEqual(await after(250, undefined), ['admitted', 'ran']);
    assert.deepEqual(await after(250, FORBIDDEN, 'Kv/Exchange'), ['admitted', 'ran']);
    assert.deepEqual(await after(250, new Error()), ['admitted', 'bug in authorizing funk.v1.Node/Owns', 'INTERNAL']);
  });
});

describe('a key-value request', () => {
  const query = { key: utf8('a'), rangeEnd: EMPTY_BYTES };
  const read = (consistency: string): KvRequest => ({ kind: 'read', query, consistency }) as KvRequest;

  /** `before` is the decision when the request arrives, and `after` the one when the store has responded. */
  async function eventsOf(request: KvRequest, before: Decision, after: Decision): Promise<string[]> {
    const events: string[] = [];
    const state = { now: before };
    const lists = { listOf: () => undefined, release: () => void events.push('released') };
    const handle = new FakeNodeHandle(fakeView({ id: 'n1' }));
    handle.answers.kv = () => {
      state.now = after;
      return { kind: 'done', revision: 2, result: { kind: 'range', kvs: [], more: false, count: 0 }, lists };
    };
    const done = callKv({ handle, access: deciding(state, events) }, certified('ann'), request, {});
    const outcome = await done.then(
      () => 'done',
      ({ message }: Error) => message,
    );
    return [...events, outcome];
  }

  it('on a node that has not heard from a leader succeeds only as a stale read, which never waits', async () => {
    const audited = 'audited funk.v1.Kv/Range';
    assert.deepEqual(await eventsOf(read('stale'), UNREADY, UNREADY), ['done']);
    assert.deepEqual(await eventsOf(read('stale'), FORBIDDEN, FORBIDDEN), [audited, 'not for ann']);
    assert.deepEqual(await eventsOf(read('linearizable'), UNREADY, UNREADY), ['settled', audited, 'no leader yet']);
  });

  it('withholds and releases the result of a read whose permission was revoked meanwhile', async () => {
    assert.deepEqual(await eventsOf(read('linearizable'), undefined, FORBIDDEN), ['released', 'not for ann']);
  });

  it('that took effect before its permission was revoked says so, and withholds the previous value', async () => {
    const state: { now: Decision } = { now: undefined };
    const handle = new FakeNodeHandle(fakeView({ id: 'n1' }));
    handle.answers.kv = () => {
      state.now = FORBIDDEN;
      return {
        kind: 'done',
        revision: 7,
        result: { kind: 'put', prev: { key: utf8('a'), value: utf8('1') } },
      } as never;
    };
    const put = { kind: 'mutate', mutation: { kind: 'put', key: utf8('a'), value: utf8('2') } } as KvRequest;
    await assert.rejects(callKv({ handle, access: deciding(state, []) }, certified('ann'), put, {}), {
      message: 'the request took effect at or before revision 7, but its result is withheld: not for ann',
    });
  });

  it('for a session is audited under its own method if it is refused', async () => {
    for (const [request, method] of [
      [{ kind: 'openSession' }, 'OpenSession'],
      [{ kind: 'closeSession', session: 1 }, 'CloseSession'],
    ] as const)
      assert.deepEqual(await eventsOf(request, FORBIDDEN, FORBIDDEN), [
        'settled',
        `audited funk.v1.Kv/${method}`,
        'not for ann',
      ]);
  });
});
