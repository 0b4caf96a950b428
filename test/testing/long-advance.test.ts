/** Tests `advance` with more time than a test cluster can simulate. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { type Entities, Entity, entities } from '../../src/entities.ts';
import { coordination } from '../../src/recipes.ts';
import { startCluster } from '../../src/testing.ts';

const HOUR_MS = 3_600_000;

class Reminder extends Entity {
  state = { from: 0, everyHours: 0, hours: [] as number[] };
  start(everyHours: number): void {
    this.state = { from: this.now, everyHours, hours: [] };
    this.setAlarm(everyHours * HOUR_MS);
  }
  onAlarm(): void {
    this.state.hours.push(Math.floor((this.now - this.state.from) / HOUR_MS));
    this.setAlarm(this.state.everyHours * HOUR_MS);
  }
  hours(): number[] {
    return this.state.hours;
  }
}

it('a long advance fires each alarm at its time, and moves no shard', async () => {
  const apps: Entities[] = [];
  await using cluster = await startCluster({ setup: (node) => void apps.push(entities(node, { Reminder })) });
  const reminder = (hours: number) => (apps[0] as Entities).get(Reminder, `every ${hours}`);
  for (const hours of [5, 24]) await reminder(hours).start(hours);
  const version = cluster.leader.view().shardMap?.version;
  await cluster.advance(22 * HOUR_MS);
  assert.deepEqual([await reminder(5).hours(), await reminder(24).hours()], [[5, 10, 15, 20], []]);
  await cluster.advance(2 * HOUR_MS);
  assert.deepEqual(await reminder(24).hours(), [24]);
  assert.equal(cluster.leader.view().shardMap?.version, version);
  await cluster.restart(cluster.nodes[2] ?? assert.fail());
  await cluster.advance(25 * HOUR_MS);
  assert.deepEqual(await reminder(24).hours(), [24, 48]);
});

it('a long advance runs schedules, delayed items and retries in order, and keeps locks', async () => {
  await using cluster = await startCluster();
  const shared = coordination(cluster.leader, { namespace: 'shop' });
  const lock = await shared.lock('kept');
  const seen = [] as string[];
  shared.schedule('report', '0 */6 * * *', () => void seen.push('report'), { timezone: 'UTC' });
  const queue = shared.queue('mail', { retryDelayMs: 3 * HOUR_MS, onError: () => undefined });
  queue.work(({ attempt }) => {
    seen.push(`attempt ${attempt}`);
    if (attempt < 3) throw new Error('try again');
  });
  await queue.put('hello', { delayMs: 7 * HOUR_MS });
  await cluster.advance(24 * HOUR_MS);
  assert.deepEqual(seen, ['report', 'attempt 1', 'attempt 2', 'report', 'attempt 3', 'report', 'report']);
  assert.equal(lock.held(), true);
  await cluster.trigger('report');
  assert.equal(seen.length, 8);
});
