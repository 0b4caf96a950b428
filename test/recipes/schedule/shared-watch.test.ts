/** Tests the watch that the schedules of one process share. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { utf8 } from '../../../src/base/bytes.ts';
import { putting } from '../../../src/recipes/store/store.ts';
import { FakeWorld } from '../fake-world.ts';

const YEARLY = '0 0 1 6 *';
const NAMES = Array.from({ length: 50 }, (_, at) => `report/${at}`);

/** Requests another run, which an idle schedule can only learn of through the watch. */
function requestRun({ store }: FakeWorld, name: string): void {
  store.apply([putting(`test/.schedule/${encodeURIComponent(name)}/retry/2029-06-01T00:00:00.000Z`, utf8(''))]);
}

describe('idle schedules', () => {
  it('share one watch, which wakes only the one that has changed, and ends with the last', async () => {
    await using world = new FakeWorld();
    const { shared } = world.start();
    const ran: string[] = [];
    const schedules = NAMES.map((name) => shared.schedule(name, YEARLY, () => void ran.push(name)));
    await world.pass(11_000, 1_000);
    assert.equal(world.store.watches.size, 1);
    world.store.requests = 0;
    requestRun(world, 'report/7');
    await world.pass(100);
    assert.deepEqual(ran, ['report/7']);
    assert.ok(world.store.requests <= 12, `${world.store.requests} requests`);
    await Promise.all(schedules.map((schedule) => schedule.close()));
    assert.equal(world.store.watches.size, 0);
  });

  it('notice a restore that a new schedule reads before the watch has reported it', async (t) => {
    await using world = new FakeWorld();
    const { shared } = world.start();
    const restore = world.store.backup();
    for (const name of NAMES) world.store.apply([putting(name, utf8(''))]);
    const ran: string[] = [];
    shared.schedule('old', YEARLY, () => void ran.push('old'));
    await world.pass(100);
    t.mock.method(world.store, 'reconnect', () => undefined);
    restore();
    shared.schedule('new', YEARLY, () => undefined);
    await world.pass(100);
    requestRun(world, 'old');
    await world.pass(100);
    assert.deepEqual(ran, ['old']);
  });
});
