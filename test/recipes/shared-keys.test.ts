/** Tests the recipes for shared keys, including transactions, watches, ephemeral keys, counters and queues. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { Transaction } from '../../src/recipes.ts';
import type { KeyChange } from '../../src/recipes/follow.ts';
import { budget } from '../budget.ts';
import { FakeWorld, settled, TTL_MS } from './fake-world.ts';

describe('transactions', () => {
  it('lose no write and apply none twice, even when responses are lost', async () => {
    await using world = new FakeWorld();
    const processes = [world.start(), world.start(), world.start()];
    const ids: number[] = [];
    const counting = processes.map(async ({ shared, connection }) => {
      for (let count = 0; count < 10; count++) {
        connection.answersLost = count % 3;
        ids.push(await shared.counter('ids').add());
      }
    });
    await world.pass(10_000);
    await Promise.all(counting);
    assert.deepEqual(
      ids.sort((a, b) => a - b),
      Array.from({ length: 30 }, (_, at) => at + 1),
    );
    assert.equal(await processes[0]?.shared.counter('ids').get(), 30);
  });

  for (const [options, left] of [
    [{}, '100'],
    [{ readOwnWrites: true }, '100'],
    [{ readOwnWrites: false }, '130'],
  ] as const)
    it(`leave ${left} after subtracting 30 from 100 and adding 30, with ${JSON.stringify(options)}`, async () => {
      await using world = new FakeWorld();
      const { shared } = world.start();
      await shared.transaction((tx) => tx.put('balance', '100'));
      await shared.transaction(async (tx) => {
        for (const step of [-30, 30]) tx.put('balance', `${Number((await tx.get('balance'))?.text) + step}`);
      }, options);
      assert.equal((await shared.transaction((tx) => tx.get('balance')))?.text, left);
    });

  it('behave like a map, for any sequence of reads and writes', async () => {
    const step = fc.tuple(fc.constantFrom('get', 'put', 'delete'), fc.constantFrom('a', 'b', 'a/b'), fc.string());
    const property = fc.property(fc.array(fc.array(step), { maxLength: 4 }), async (transactions) => {
      await using world = new FakeWorld();
      const { shared } = world.start();
      const expected = new Map<string, string>();
      for (const steps of transactions)
        await shared.transaction(async (tx) => {
          for (const [kind, key, value] of steps) {
            if (kind === 'get') assert.equal((await tx.get(key))?.text, expected.get(key));
            else tx[kind](key, value);
            if (kind === 'put') expected.set(key, value);
            if (kind === 'delete') expected.delete(key);
          }
        });
      const stored = (await shared.sync('')).entries().map(({ keyText, text }) => [keyText, text] as const);
      assert.deepEqual(new Map(stored), expected);
    });
    await fc.assert(property, { numRuns: budget({ quick: 30, full: 300, long: 3_000 }) });
  });

  it('cannot be used once their function has returned, thrown or been repeated', async () => {
    await using world = new FakeWorld();
    const { shared } = world.start();
    const ended: Transaction[] = [];
    await assert.rejects(shared.transaction((tx) => ended.push(tx) && assert.fail('no')));
    await shared.transaction(async (tx) => {
      tx.put('x', `${(await tx.get('x'))?.text}!`);
      if (ended.push(tx) === 2) await shared.transaction((other) => other.put('x', 'other'));
    });
    assert.equal(ended.length, 3);
    const error = { code: 'FUNK_TRANSACTION_ENDED', message: /\("x"\) was called after/ };
    for (const tx of ended) {
      assert.throws(() => tx.put('x', 'late'), error);
      assert.throws(() => tx.delete('x'), error);
      await assert.rejects(tx.get('x'), error);
    }
    assert.equal((await shared.transaction((tx) => tx.get('x')))?.text, 'other!');
  });

  it('return keys that they accept, and see their own deletions and empty values', async () => {
    await using world = new FakeWorld();
    const { shared } = world.start();
    await shared.transaction((tx) => tx.put('a/b', '1'));
    const [deleted, empty] = await shared.transaction(async (tx) => {
      tx.delete((await tx.get('a/b'))?.keyText ?? assert.fail());
      tx.put('a/c', '');
      return [await tx.get('a/b'), await tx.get('a/c')];
    });
    assert.deepEqual([deleted, empty?.keyText, empty?.text], [undefined, 'a/c', '']);
    assert.equal(await shared.transaction((tx) => tx.get('a/b')), undefined);
  });

  it('read from one revision if a write lands between concurrent reads', async (t) => {
    await using world = new FakeWorld();
    const { shared, connection } = world.start();
    const writer = world.start();
    const write = (value: string): Promise<void> =>
      writer.shared.transaction((tx) => {
        for (const key of ['x', 'y']) tx.put(key, value);
      });
    await write('old');
    const read = connection.read.bind(connection);
    let reads = 0;
    t.mock.method(connection, 'read', async (...args: Parameters<typeof read>) => {
      if (++reads === 2) await write('new');
      return await read(...args);
    });
    const [x, y] = await shared.transaction((tx) => Promise.all([tx.get('x'), tx.get('y')]));
    assert.deepEqual([x?.text, y?.text], ['old', 'old']);
  });

  it('write several keys, and only while the given lock is held', async () => {
    await using world = new FakeWorld();
    const { shared } = world.start();
    const lock = await shared.lock('a');
    await shared.transaction(
      (tx) => {
        tx.put('x', '1');
        tx.put('y', '2');
      },
      { holding: lock },
    );
    const sum = await shared.transaction(async (tx) => {
      const x = await tx.get('x');
      const y = await tx.get('y');
      tx.delete('x');
      return `${x?.text}${y?.text}${(await tx.get('z'))?.text}`;
    });
    assert.equal(sum, '12undefined');
    world.store.endLease([...world.store.leases.keys()][0] ?? '');
    await assert.rejects(
      shared.transaction((tx) => tx.put('y', 'late'), { holding: lock }),
      { code: 'FUNK_LOST' },
    );
    assert.equal(await shared.transaction(async (tx) => (await tx.get('y'))?.text), '2');
  });
});

describe('observe and sync', () => {
  it("omit the recipes' own keys, unless the prefix asks for them", async () => {
    await using world = new FakeWorld();
    const { shared } = world.start();
    const early = await shared.sync('');
    shared.schedule('a', '* * * * *', () => assert.fail(), { maxAttempts: 1, onError: () => undefined });
    shared.singleton('a', () => undefined);
    await Promise.all([
      ...[shared.lock('a'), shared.readLock('b'), shared.semaphore('a', 2), shared.lead('a'), shared.barrier('a', 1)],
      ...[shared.once('a', () => ''), shared.counter('a').add(), shared.queue('a').put(''), shared.announce('a', '')],
      shared.ephemeral('.env/a', ''),
    ]);
    await world.pass(61_000, 1_000);
    for (const mirror of [early, await shared.sync('')])
      assert.deepEqual(
        mirror.entries().map(({ keyText }) => keyText),
        ['.env/a'],
      );
    assert.equal((await shared.sync('.lock/')).entries().length, 1);
  });

  it('report all keys and then every change in order, and signal when changes were missed', async () => {
    await using world = new FakeWorld();
    const writer = world.start();
    const reader = world.start();
    const put = (key: string, value: string): Promise<void> => writer.shared.transaction((tx) => tx.put(key, value));
    await put('c/a', '1');
    const copy = await reader.shared.sync('c/');
    const changes = reader.shared.observe('c/');
    const told: string[] = [];
    const next = async (): Promise<void> => {
      const { value } = await changes.next();
      told.push(shown(value as KeyChange));
    };
    await next();
    await put('c/b', '2');
    await put('d', '3');
    await writer.shared.transaction((tx) => tx.delete('c/a'));
    await next();
    await next();
    assert.deepEqual(told, ['list c/a=1', 'put c/b=2', 'delete c/a']);
    assert.deepEqual([copy.get('c/a'), copy.get('c/b')?.text], [undefined, '2']);
    reader.connection.isCut = true;
    await put('c/b', '4');
    world.store.compact();
    reader.connection.mend();
    for (let count = 0; count < 2; count++) await next();
    assert.deepEqual(told.slice(3), ['compacted', 'list c/b=4']);
    await settled();
    assert.equal(copy.get('c/b')?.text, '4');
    await reader.shared.close();
    assert.deepEqual(await changes.next(), { done: true, value: undefined });
  });
});

describe('ephemeral keys and services', () => {
  it('are restored with the latest value after a loss, and report both events', async () => {
    await using world = new FakeWorld();
    const { shared, connection } = world.start();
    const told: string[] = [];
    const key = await shared.ephemeral('w', 'idle', {
      onLost: ({ code }) => told.push(code),
      onRestored: () => told.push('restored'),
    });
    await key.set('busy');
    const copy = await world.start().shared.sync('w');
    assert.equal(copy.get('w')?.text, 'busy');
    connection.isCut = true;
    await world.pass(TTL_MS + 1_000);
    assert.equal(copy.get('w'), undefined);
    await key.set('newest');
    connection.mend();
    await world.pass(2_000);
    assert.equal(copy.get('w')?.text, 'newest');
    assert.deepEqual(told, ['FUNK_LOST', 'restored']);
    await assert.rejects(shared.ephemeral('w', 'another', { timeoutMs: 0 }), { code: 'FUNK_TIMED_OUT' });
    await key.release();
    await settled();
    assert.equal(copy.get('w'), undefined);
  });

  it('show which instances are present, and which one is the leader', async () => {
    await using world = new FakeWorld();
    const a = world.start();
    const b = world.start();
    const c = world.start();
    await a.shared.announce('search', 'a:1');
    await b.shared.announce('search', 'b:1');
    const first = await a.shared.lead('shop', { value: 'a' });
    const second = b.shared.lead('shop', { value: 'b' });
    const instances = c.shared.track('search');
    const leaders = c.shared.leaders('shop');
    const texts = async (): Promise<(string | undefined)[]> => [
      ((await instances.next()).value ?? []).map(({ text }) => text).join(),
      (await leaders.next()).value?.text,
    ];
    assert.deepEqual(await texts(), ['a:1,b:1', 'a']);
    a.connection.isCut = true;
    const later = texts();
    await world.pass(TTL_MS + 1_000);
    assert.deepEqual(await later, ['b:1', 'b']);
    assert.ok((await second).token > first.token);
    assert.equal(first.held(), false);
  });
});

describe('queue', () => {
  it('delivers each item to one consumer, and to another if that consumer fails before finishing', async () => {
    await using world = new FakeWorld();
    const a = world.start();
    const b = world.start();
    const mine = a.shared.queue('q');
    const theirs = b.shared.queue('q');
    for (const text of ['1', '2', '3']) await mine.put(text);
    const first = await mine.take();
    const second = await theirs.take();
    assert.deepEqual([first.text, second.text], ['1', '2']);
    await second.done();
    a.connection.isCut = true;
    await world.pass(TTL_MS + 1_000);
    a.connection.mend();
    const seen: string[] = [];
    for await (const item of theirs) {
      seen.push(item.text);
      assert.ok(item.token > first.token);
      if (seen.length === 2) {
        await item.done();
        break;
      }
    }
    assert.deepEqual(seen, ['1', '3']);
    await assert.rejects(first.done(), { code: 'FUNK_LOST' });
    await assert.rejects(theirs.take({ timeoutMs: 0 }), { code: 'FUNK_TIMED_OUT' });
    const waiting = theirs.take();
    await settled();
    await mine.put('4');
    assert.equal((await waiting).text, '4');
  });
});

describe('barriers and health checks', () => {
  it('release all participants only when enough have arrived', async () => {
    await using world = new FakeWorld();
    const processes = [world.start(), world.start(), world.start()];
    await assert.rejects(
      processes[0]?.shared.barrier('b', 3, { timeoutMs: 0 }) as Promise<void>,
      /1 of 3 participants arrived/,
    );
    let through = 0;
    const come = (at: number): Promise<void> | undefined =>
      processes[at]?.shared.barrier('b', 3).then(() => {
        through += 1;
      });
    const early = [come(0), come(1)];
    await world.pass(1_000);
    assert.equal(through, 0);
    await Promise.all([...early, come(2)]);
    await processes[1]?.shared.barrier('b', 3);
  });

  it('end without waiting for the next check if the loop closes the instance', async () => {
    await using world = new FakeWorld();
    const { shared } = world.start();
    const states = shared.health();
    await states.next();
    await shared.close();
    const next = states.next();
    await world.pass(100);
    assert.deepEqual(await Promise.race([next, Promise.resolve('waiting')]), { done: true, value: undefined });
  });

  it('report when the store becomes unavailable and when it recovers', async () => {
    await using world = new FakeWorld();
    const { shared, connection } = world.start();
    const states: string[] = [];
    const watching = (async () => {
      for await (const { state, reason } of shared.health()) states.push(`${state} ${reason}`);
    })();
    await world.pass(1_000);
    connection.isCut = true;
    await world.pass(20_000);
    connection.mend();
    await world.pass(20_000);
    assert.deepEqual(states, ['healthy ', 'unhealthy no response: cut off by the test', 'healthy ']);
    await shared.close();
    await watching;
    await assert.rejects(shared.lock('a'), { code: 'FUNK_COORDINATION_CLOSED' });
  });
});

function shown(change: KeyChange): string {
  switch (change.kind) {
    case 'list':
      return `list ${change.entries.map(({ keyText, text }) => `${keyText}=${text}`).join()}`;
    case 'put':
      return `put ${change.entry.keyText}=${change.entry.text}`;
    case 'delete':
      return `delete ${change.keyText}`;
    default:
      return change.kind;
  }
}
