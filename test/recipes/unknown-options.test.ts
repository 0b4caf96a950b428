/** Tests that an option that does not exist is rejected, which only TypeScript would otherwise do. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { FakeWorld } from './fake-world.ts';

it('rejects an unknown option every time, names the likely one, and does not perform the call', async () => {
  await using world = new FakeWorld();
  const { shared } = world.start();
  const queue = shared.queue('q', { unset: undefined } as object);
  const cases: readonly (readonly [() => unknown, string])[] = [
    [
      () => shared.schedule('s', '@daily', () => undefined, { tz: 'Asia/Tokyo' } as object),
      'tz is unknown; did you mean timezone?',
    ],
    [() => shared.queue('q', { attempts: 3 } as object), 'attempts is unknown; did you mean maxAttempts?'],
    [() => queue.put('a', { delay: 60_000 } as object), 'delay is unknown; did you mean delayMs?'],
    [() => queue.put('a', { jobId: 'a' } as object), 'jobId is unknown; did you mean id?'],
    [() => queue.put('a', { priority: 1 } as object), 'priority is unknown; the options are id, delayMs'],
    [() => shared.lock('a', { timeout: 500 } as object), 'timeout is unknown; did you mean timeoutMs?'],
  ];
  for (const [call, message] of [...cases, ...cases])
    await assert.rejects(async () => await call(), { code: 'FUNK_INVALID_ARGUMENT', message: `options.${message}` });
  assert.deepEqual(new Set(Object.values(await queue.counts())), new Set([0]));
});
