/** Tests the warning about keys that were written without the recipes' namespace. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { coordination } from '../../src/recipes.ts';
import { startCluster } from '../../src/testing.ts';

it('warns once for each followed prefix that has keys only outside the namespace', async (t) => {
  const warn = t.mock.method(process, 'emitWarning', () => undefined);
  await using cluster = await startCluster({ size: 1 });
  const { kv } = cluster.leader;
  await using shared = coordination(cluster.leader, { namespace: 'shop' });
  for (const key of ['synced/a', 'observed/a', 'both/a', 'shop/both/a']) await kv.put(key, '');

  for (const prefix of ['synced/', 'synced/', 'later/', 'both/', 'filled/', 'empty/', 'sh']) await shared.sync(prefix);
  await shared.observe('observed/').next();
  await shared.track('observed').next();
  (await shared.sync('closed/')).close();
  await kv.put('shop/filled/a', '');
  await cluster.advance(100);
  for (const key of ['later/a', 'later/b', 'filled/a', 'closed/a']) await kv.put(key, '');
  await cluster.advance(100);

  assert.deepEqual(
    warn.mock.calls.map(({ arguments: [text] }) => String(text).split('.')[0]),
    ['synced/', 'observed/', 'later/'].map(
      (name) => `no key starts with "shop/${name}", but some start with "${name}"`,
    ),
  );
});
