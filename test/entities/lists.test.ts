/** Tests that lists of entities are complete, although one response holds only 1,000. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { readEntityPages } from '../../src/api/entity-pages.ts';
import { Entity } from '../../src/entities.ts';
import { startEntities } from './entity-cluster.ts';

class Bell extends Entity {
  state = {};
  set(atMs: number): void {
    this.setAlarm(new Date(atMs));
  }
  onAlarm(): void {
    throw new Error('broken');
  }
}

const keysOf = (list: readonly { readonly key: string }[]): string[] => list.map(({ key }) => key);

it('list and failingAlarms return every entity, on a host and on a node that only calls', async (t) => {
  const { cluster, on } = await startEntities(t, { Bell }, { size: 1 });
  const keys = Array.from({ length: 1_100 }, (_, at) => `bell-${at}`).sort();
  // Many alarms are due at the same time, so a page ends among them.
  await Promise.all(
    keys.map((key, at) =>
      on(cluster.leader)
        .get(Bell, key)
        .set(at < 50 ? 0 : 7),
    ),
  );
  await cluster.advance(500);
  for (const app of [on(cluster.leader), on(await cluster.add({ role: 'non-member' }))]) {
    assert.deepEqual(keysOf(await app.list(Bell)), keys);
    assert.deepEqual(keysOf(await app.list(Bell, { after: keys[9] as string, limit: 1_001 })), keys.slice(10, 1_011));
    assert.deepEqual(keysOf(await app.list(Bell, { after: keys[99] as string })), keys.slice(100));
    assert.deepEqual(keysOf(await app.failingAlarms()), keys);
  }
});

it('a list that an older node cannot continue is an error', async () => {
  const readPage = async (_after: string, limit: number) => ({ records: new Array(limit).fill({}) });
  await assert.rejects(readEntityPages(readPage, {}), /at least 1000 entries.*upgrade every node/);
});
