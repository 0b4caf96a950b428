/** Tests the warnings for options that do not exist, which only TypeScript would otherwise catch. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { FunkNode } from '../../src/index.ts';
import { FakeWorld } from './fake-world.ts';

it('warns once about each unknown option, names the likely one, and still performs the call', async (t) => {
  await using world = new FakeWorld();
  const { shared } = world.start();
  const { mock } = t.mock.method(process, 'emitWarning', () => undefined);
  const nothing = (): void => undefined;
  shared.schedule('s', '@daily', nothing, { tz: 'Asia/Tokyo' } as object);
  const queue = shared.queue('q', { attempts: 3, unset: undefined } as object);
  for (const text of '12') await queue.put(text, { delay: 60_000, jobId: 'a', priority: 1 } as object);
  assert.equal((await shared.lock('a', { timeout: 500 } as object)).held(), true);
  class Hooks {
    readonly cache = new Map();
    readonly onAcquire = nothing;
  }
  for (const hooks of [{ onAquire: nothing } as object, new Hooks()])
    await new FunkNode({ interface: '127.0.0.1', inMemory: true }, hooks).stop();
  assert.deepEqual(
    mock.calls.map((call) => String(call.arguments[0]).replace(' is unknown and has no effect', '')),
    [
      'options.tz; did you mean timezone?',
      'options.attempts; did you mean maxAttempts?',
      'options.delay; did you mean delayMs?',
      'options.jobId; did you mean id?',
      'options.priority; the options are id, delayMs',
      'options.timeout; did you mean timeoutMs?',
      'hooks.onAquire; did you mean onAcquire?',
    ],
  );
});
