/** Tests the order and the retries of background writes. */
import assert from 'node:assert/strict';
import { it, type TestContext } from 'node:test';
import { setImmediate as nextIteration } from 'node:timers/promises';
import { StateWriter } from '../../../src/io/storage/state-writer.ts';

function setUp(t: TestContext) {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const disk = { isFull: true, attempts: 0, saved: [] as string[], errors: [] as unknown[] };
  const writer = new StateWriter<string>(
    (value) => {
      disk.attempts += 1;
      if (disk.isFull) return Promise.reject(new Error('ENOSPC'));
      disk.saved.push(value);
      return Promise.resolve();
    },
    (error) => disk.errors.push(error),
  );
  const advance = async (seconds: number): Promise<void> => {
    for (let step = 0; step < seconds * 4; step += 1) {
      t.mock.timers.tick(250);
      await nextIteration();
    }
  };
  return { disk, writer, advance };
}

it('backs off, reports a failure once, and saves within 10 s of a recovery', async (t) => {
  const { disk, writer, advance } = setUp(t);
  writer.save('a');
  await advance(60);
  assert.equal(disk.attempts, 11);
  assert.equal(disk.errors.length, 1);
  disk.isFull = false;
  await advance(10);
  assert.deepEqual(disk.saved, ['a']);
});

it('never retries a value that has been replaced or saved', async (t) => {
  const { disk, writer, advance } = setUp(t);
  writer.save('a');
  await advance(1);
  disk.isFull = false;
  writer.save('b');
  await advance(60);
  await writer.close();
  assert.deepEqual(disk.saved, ['b']);
});

it('saves while closing, without waiting for the next retry', async (t) => {
  const { disk, writer, advance } = setUp(t);
  writer.save('a');
  await advance(1);
  disk.isFull = false;
  await writer.close();
  assert.deepEqual(disk.saved, ['a']);
});

it('reports a failure while closing, and then stops retrying', async (t) => {
  const { disk, writer, advance } = setUp(t);
  writer.save('a');
  await advance(1);
  await writer.close();
  assert.equal(disk.errors.length, 2);
  disk.isFull = false;
  await advance(60);
  assert.deepEqual(disk.saved, []);
});

it('saves a value that arrives during a write after that write', async () => {
  const steps: string[] = [];
  const writer: StateWriter<string> = new StateWriter(async (value) => {
    steps.push(`start ${value}`);
    if (value === 'a') writer.save('b');
    await nextIteration();
    steps.push(`end ${value}`);
  }, assert.ifError);
  writer.save('a');
  await writer.close();
  assert.deepEqual(steps, ['start a', 'end a', 'start b', 'end b']);
});
