/** Tests the limits on the recipes' names and expressions. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { coordination } from '../../src/recipes.ts';
import { FakeWorld } from './fake-world.ts';

const LONGEST = 'é'.repeat(2_048);
const job = (): void => undefined;

it('a name can have 4,096 bytes, and a cron expression 1,024', async () => {
  await using world = new FakeWorld();
  const { shared } = world.start();
  await (await shared.lock(LONGEST)).release();
  await shared.queue(LONGEST).put('job');
  shared.schedule(LONGEST, '* * * * *'.padEnd(1_024), job);
  assert.throws(() => shared.schedule('a', '* * * * *'.padEnd(1_025), job), /at most 1024 bytes/);
  for (const name of [`${LONGEST}x`, 'x'.repeat(1_000_000)]) {
    const calls = [
      () => coordination('127.0.0.1:1', { namespace: name }),
      ...(['lock', 'readLock', 'writeLock', 'lead', 'leaders', 'track', 'counter', 'queue'] as const).map(
        (method) => () => shared[method](name),
      ),
      () => shared.semaphore(name, 1),
      () => shared.barrier(name, 1),
      () => shared.once(name, job),
      () => shared.singleton(name, job),
      () => shared.schedule(name, '@daily', job),
      () => shared.announce(name, ''),
    ];
    for (const call of calls)
      await assert.rejects(async () => call(), { message: /^\S+ must be text of at most 4096 bytes, not .{43}$/ });
  }
  for (const method of ['sync', 'deleteSchedule'] as const)
    await assert.rejects(shared[method]('x'.repeat(2_000_000)), /at most 1572864 bytes/);
  // An earlier version may have stored it.
  await shared.deleteSchedule('x'.repeat(20_000));
});
