/** Rolls an order-and-wallet service between two versions, while a web tier on a non-member keeps calling it. */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { budget } from '../../../budget.ts';
import { until } from '../../../support/until.ts';
import type { Shop } from './shop-cluster.ts';
import { HOSTS } from '../../support/shop-processes.ts';

/** Two deploys are a rollback and an upgrade. */
const DEPLOYS = budget({ full: 2, long: 10 });

/** Checks that no call fails, no money is lost and every alarm fires. */
export async function checkDeploys(t: TestContext, shop: Shop): Promise<void> {
  await shop.form({ version: 2 });
  await shop.start('web', { node: { role: 'non-member' }, postgres: undefined });
  await shop.ask('web', 'call', 'Wallet', 'shop', 'balance');
  await shop.ask('web', 'startLoad');
  for (let deploy = 1; deploy <= DEPLOYS; deploy++)
    for (const id of HOSTS) {
      await shop.stop(id);
      await shop.start(id, { version: deploy % 2 === 0 ? 2 : 1 });
      await shop.settled();
    }
  const { failures, paid, declined, reminders, balances, idleMsMax } = await shop.ask('web', 'stopLoad');
  t.diagnostic(`${paid} paid, ${reminders.length} alarms, slowest idle call ${idleMsMax.toFixed(0)} ms`);
  assert.deepEqual(failures.slice(0, 10), []);
  assert.ok(paid > 100 && declined > 0 && reminders.length > 10);
  assert.deepEqual([await shop.ask('web', 'call', 'Wallet', 'shop', 'balance'), balances], [paid, declined - paid]);
  await until('every alarm has fired', () => {
    const lines = new Set(shop.output.split('\n'));
    return reminders.every((key) => lines.has(`reminded ${key}`));
  });
  for (const key of reminders) assert.equal(await shop.ask('web', 'call', 'Order', key, 'reminders'), 1);
}
