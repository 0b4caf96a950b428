/** Calls, limits and alarms of entities, without faults. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Entity, entities } from '../../../src/entities.ts';
import { FunkNode } from '../../../src/index.ts';
import { startEntities } from '../entity-cluster.ts';
import { gate } from '../gate.ts';

class Counter extends Entity {
  state = { count: 0, note: '' as unknown };
  async add(amount: number): Promise<number> {
    const { count } = this.state;
    await new Promise(setImmediate);
    this.state.count = count + amount;
    if (amount < 0) throw Object.assign(new RangeError('negative amount'), { amount });
    return this.state.count;
  }
  read(): number {
    return this.state.count;
  }
  above(count: number): number {
    this.waitFor(this.state.count > count, { continueOnTimeout: true });
    return this.state.count;
  }
  note(note: unknown): unknown {
    this.state.note = note === 'a function' ? () => 1 : note;
    return [this.key, note];
  }
  remove(): void {
    this.destroy();
  }
}

const keysIn = async (node: FunkNode | undefined): Promise<string[]> =>
  (await (node as FunkNode).kv.range({ prefix: 'funknode/' })).kvs.map(({ keyText }) => keyText);

describe('entity calls', () => {
  it('run one at a time, from any node, and roll back when they throw', async (t) => {
    const { cluster, on, awayFrom } = await startEntities(t, { Counter });
    const calls = cluster.nodes.flatMap((node) => [1, 2, 3, 4].map(() => on(node).get(Counter, 'a').add(1)));
    assert.deepEqual(new Set(await Promise.all(calls)), new Set(calls.map((_, at) => at + 1)));
    const counter = on(awayFrom('a')).get(Counter, 'a');
    await assert.rejects(counter.add(-5), { name: 'RangeError', amount: -5, stack: /Counter\.add/ });
    await assert.rejects(counter.note('a function'), { code: 'FUNK_UNSUPPORTED_VALUE', message: /state\["note"\]/ });
    assert.equal(await counter.read(), 12);
    assert.equal(cluster.nodes.filter((node) => on(node).stats().live === 1).length, 1);
    const key = 'ü/\n\t"\' 🙂';
    const note = new Map([[1n, new Date(5)]]);
    assert.deepEqual(await on(cluster.leader).get(Counter, key).note(note), [key, note]);
  });

  it('write nothing unless they change something, and leave nothing once the entity is destroyed', async (t) => {
    const { cluster, on } = await startEntities(t, { Counter }, { size: 1 });
    const app = on(cluster.leader);
    const counter = app.get(Counter, 'a');
    assert.equal(await counter.read(), 0);
    assert.deepEqual(await keysIn(cluster.leader), []);
    await counter.add(1);
    await counter.add(0);
    assert.equal(app.stats().saves, 1);
    await counter.remove();
    assert.equal(await counter.read(), 0);
    await cluster.advance(145_000);
    assert.deepEqual(await keysIn(cluster.leader), []);
  });

  it('wait for a condition without blocking other calls, and continue before their deadline', async (t) => {
    const { cluster, on, awayFrom } = await startEntities(t, { Counter });
    const counter = on(awayFrom('a')).get(Counter, 'a');
    const one = counter.above(1);
    const never = counter.above(100);
    await counter.add(1);
    await counter.add(1);
    assert.equal(await one, 2);
    await cluster.kill(cluster.ownerOf('a'));
    await cluster.advance(10_000);
    assert.equal(await never, 2);
  });

  it('let a waiting call see a change before the queued calls overwrite it', async (t) => {
    const { cluster, on } = await startEntities(t, { Counter }, { size: 1 });
    const counter = on(cluster.leader).get(Counter, 'a');
    assert.deepEqual(await Promise.all([counter.above(0), counter.add(1), counter.add(1)]), [1, 1, 2]);
  });

  it('keep what onActivate has changed when the first call fails', async (t) => {
    class Upgraded extends Counter {
      onActivate(): void {
        if (this.alarm === undefined) this.setAlarm(100);
      }
      onAlarm(): void {
        this.state.count = 7;
      }
    }
    const { cluster, on } = await startEntities(t, { Upgraded }, { size: 1 });
    const upgraded = on(cluster.leader).get(Upgraded, 'a');
    await assert.rejects(upgraded.add(-1), RangeError);
    assert.equal(await upgraded.above(0), 7);
  });

  it('carry their deadline and can be aborted', async (t) => {
    const reasons: unknown[] = [];
    class Slow extends Entity {
      state = 0;
      async untilAborted(): Promise<void> {
        const { signal } = this;
        await new Promise((resolve) => signal.addEventListener('abort', resolve));
        reasons.push(signal.reason.code);
      }
      async hang(): Promise<void> {
        this.state = 5;
        await new Promise(() => undefined);
      }
      bump(): number {
        return ++this.state;
      }
    }
    const { cluster, on, awayFrom, errors } = await startEntities(t, { Slow });
    const app = on(awayFrom('a'));
    await assert.rejects(app.get(Slow, 'a', { timeoutMs: 50 }).untilAborted(), { code: 'FUNK_OUTCOME_UNKNOWN' });
    assert.equal(await app.get(Slow, 'a').bump(), 1);
    assert.deepEqual(reasons, ['FUNK_TIMED_OUT']);
    const controller = new AbortController();
    const hung = app.get(Slow, 'a', { timeoutMs: 100, signal: controller.signal }).hang();
    const expired = assert.rejects(app.get(Slow, 'a', { timeoutMs: 500 }).bump(), { code: 'FUNK_OUTCOME_UNKNOWN' });
    const next = app.get(Slow, 'a', { timeoutMs: 20_000 }).bump();
    controller.abort(new Error('enough'));
    await assert.rejects(hung, /enough/);
    await cluster.advance(10_200);
    await expired;
    assert.equal(await next, 2);
    assert.match(errors.join(), /hang of Slow\/a was abandoned/);
  });

  it('fail in a cycle, whether one call or several form it', async (t) => {
    const both = gate();
    let started = 0;
    class Link extends Entity {
      async visit([next, ...rest]: string[]): Promise<string> {
        return next === undefined ? this.key : await this.entities.get(Link, next).visit(rest);
      }
      async meet(other: string): Promise<string> {
        if (++started === 3) both.open();
        await both.opened;
        return await this.visit([other]);
      }
    }
    const { cluster, on } = await startEntities(t, { Link });
    const app = on(cluster.leader);
    assert.equal(await app.get(Link, 'a').visit(['b', 'c']), 'c');
    for (const path of [['a'], ['b', 'c', 'a']])
      await assert.rejects(app.get(Link, 'a').visit(path), { code: 'FUNK_CALL_CYCLE', message: /Link\/a/ });
    const ring = await Promise.allSettled(
      ['ab', 'bc', 'ca'].map(([from, to]) => app.get(Link, `${from}`).meet(`${to}`)),
    );
    const codes = ring.flatMap((one) => (one.status === 'rejected' ? [one.reason.code] : []));
    assert.deepEqual(new Set(codes), new Set(['FUNK_CALL_CYCLE']));
    const deep = Array.from({ length: 40 }, (_, at) => `k${at}`);
    await assert.rejects(app.get(Link, 'a').visit(deep), { code: 'FUNK_TOO_LARGE' });
  });

  it('respect the limits, and evict idle entities', async (t) => {
    const held = gate();
    const events: string[] = [];
    class Tracked extends Counter {
      onActivate(): void {
        events.push(`+${this.key}`);
      }
      onDeactivate(): void {
        events.push(`-${this.key}`);
      }
      async block(): Promise<void> {
        await held.opened;
      }
    }
    const limits = { size: 1, entitiesMax: 2, mailboxMax: 2, stateBytesMax: 100, idleMs: 2_000 };
    const { cluster, on } = await startEntities(t, { Tracked }, limits);
    const get = (key: string) => on(cluster.leader).get(Tracked, key);
    for (const key of ['a', 'b', 'a', 'c']) await get(key).add(1);
    assert.deepEqual(events, ['+a', '+b', '-b', '+c']);
    const blocked = [get('a').block(), get('a').read(), get('c').block()];
    await assert.rejects(get('a').read(), { code: 'FUNK_BUSY', message: /mailboxMax/ });
    await assert.rejects(get('b').read(), { code: 'FUNK_BUSY', message: /entitiesMax/ });
    held.open();
    await Promise.all(blocked);
    await assert.rejects(get('a').note('x'.repeat(100)), { code: 'FUNK_TOO_LARGE', message: /stateBytesMax/ });
    await assert.rejects(get('a').note('x'.repeat(2 ** 20)), { code: 'FUNK_TOO_LARGE', message: /arguments/ });
    await cluster.advance(2_500);
    assert.equal(on(cluster.leader).stats().live, 0);
    assert.deepEqual([await get('a').read(), await get('b').read()], [2, 1]);
  });

  it('reach only the methods of the class', async (t) => {
    const { cluster, on } = await startEntities(t, { Counter }, { size: 1 });
    const counter = (await Promise.resolve(on(cluster.leader).get(Counter, 'a'))) as object;
    for (const method of ['missing', 'destroy', 'onAlarm', 'state', '__proto__', 'hasOwnProperty'])
      await assert.rejects(Reflect.get(counter, method)(), { code: 'FUNK_UNKNOWN_METHOD' });
  });

  it('name an owner that hosts no entities, and end when entities are closed', async (t) => {
    const { cluster, on, awayFrom } = await startEntities(t, { Counter });
    const owner = on(cluster.ownerOf('a'));
    await owner.close();
    await cluster.advance(1_000);
    const call = on(awayFrom('a')).get(Counter, 'a', { timeoutMs: 30 }).read();
    await assert.rejects(call, { code: 'FUNK_TIMED_OUT', message: /does not host entities/ });
    await assert.rejects(owner.get(Counter, 'a').read(), { code: 'FUNK_STOPPED' });
  });

  it('reject invalid arguments by name', () => {
    const node = new FunkNode({ interface: '127.0.0.1' });
    const app = entities(node, { Counter });
    const cases: readonly (readonly [() => unknown, RegExp])[] = [
      [() => entities({} as FunkNode, { Counter }), /^node/],
      [() => entities(node, [Counter] as never), /^classes/],
      [() => entities(node, { 'a/b': Counter }), /^classes/],
      [() => entities(node, { Counter, Again: Counter }), /^classes/],
      [() => entities(node, { Map: Map as never }), /subclass of Entity/],
      [() => entities(node, { Counter }, { idleMS: 1 } as never), /options\.idleMS/],
      [() => entities(node, { Counter }, { postgres: '' }), /options\.postgres/],
      [() => entities(node, { Counter }, { stateBytesMax: 2 ** 21 }), /options\.stateBytesMax/],
      [() => app.get(Entity, 'a'), /Counter/],
      [() => app.get(Counter, 'a', { timeoutMs: -1 }), /timeoutMs/],
      ...['', '\0', '\ud800', 'é'.repeat(257), 7].map(
        (key) => [() => app.get(Counter, key as string), /^key/] as const,
      ),
    ];
    for (const [call, message] of cases) assert.throws(call, { code: 'FUNK_INVALID_ARGUMENT', message });
  });
});

describe('entity alarms', () => {
  it('fire once, after evictions and restarts of all nodes, and are retried when they throw', async (t) => {
    let failures = 2;
    class Timer extends Entity {
      state = { rings: 0 };
      set(when: number | Date | undefined): Date | undefined {
        this.setAlarm(when);
        if (typeof when === 'number') assert.equal(this.alarm?.getTime(), this.now + when);
        assert.throws(() => this.waitFor((() => false) as never), { code: 'FUNK_INVALID_ARGUMENT' });
        return this.alarm;
      }
      onAlarm(): void {
        this.state.rings += 1;
        if (this.key === 'flaky' && failures-- > 0) throw new Error('not yet');
        if (this.key === 'twice' && this.state.rings === 1) this.setAlarm(100);
      }
      rings(): number {
        return this.state.rings;
      }
    }
    const { cluster, on, errors } = await startEntities(t, { Timer }, { idleMs: 500 });
    const get = (key: string) => on(cluster.leader).get(Timer, key);
    const keys = ['near', 'far', 'flaky', 'twice', 'canceled', 'later'];
    const rings = () => Promise.all(keys.map((key) => get(key).rings()));
    const setAt = Number(await get('later').set(3_600_000)) - 3_600_000;
    for (const key of keys) assert.ok((await get(key).set(key === 'near' ? 200 : 25_000)) instanceof Date);
    await get('canceled').set(undefined);
    await get('later').set(3_600_000);
    await assert.rejects(get('near').set(Date.now()), { code: 'FUNK_INVALID_ARGUMENT' });
    await cluster.advance(300);
    assert.deepEqual(await rings(), [1, 0, 0, 0, 0, 0]);
    for (const node of cluster.nodes) await cluster.restart(node);
    await cluster.advance(29_000);
    assert.equal(
      cluster.nodes.reduce((sum, node) => sum + on(node).stats().alarms, 0),
      4,
    );
    assert.deepEqual(await rings(), [1, 1, 1, 2, 0, 0]);
    assert.deepEqual(errors, new Array(2).fill('the alarm of Timer/flaky: Error: not yet'));
    // Each row is due once more, to drop its results, but not within the next minutes.
    const dueTimes = (await keysIn(cluster.leader)).flatMap((key) => /\/due\/(\d+)/.exec(key)?.[1] ?? []).map(Number);
    assert.equal(dueTimes.length, keys.length);
    assert.ok(Math.min(...dueTimes) > setAt + 300_000);
  });
});
