/** Checks with real processes that a repeating alarm's unhandled rejections are reported, and kill no node. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { freePort } from '../../support/ports.ts';
import { until } from '../../support/until.ts';
import { Shop } from './support/shop-cluster.ts';
import { HOSTS } from '../support/shop-processes.ts';

/** The keys of `Webhook` in `programs/shop-node.ts`. */
const PATTERNS = ['private', 'fetch', 'forEach', 'inTurn', 'decorated', 'bound', 'string'];
const RINGS = 7;

for (const security of ['plain', 'secured'])
  it(`three processes survive and report each error that an alarm leaves unhandled (${security})`, async () => {
    await using shop = new Shop(undefined, security === 'secured');
    await shop.form();
    // Nothing listens there.
    const url = `http://127.0.0.1:${await freePort()}`;
    const listDead = (): string[] => HOSTS.filter((id) => !shop.process(id).isRunning);
    const countReports = (key: string): number =>
      shop.output.match(new RegExp(`^onError: code that onAlarm of Webhook/${key} started: .*(webhook|fetch)`, 'gm'))
        ?.length ?? 0;
    for (const key of PATTERNS) await shop.ask('n1', 'call', 'Webhook', key, 'start', { url, ringsLeft: RINGS });
    await until('each error has been reported', () => {
      assert.deepEqual(listDead(), []);
      return PATTERNS.every((key) => countReports(key) >= RINGS) || PATTERNS.map(countReports).join();
    });
    for (const id of HOSTS) await shop.ask(id, 'call', 'Wallet', id, 'add', 1);
  });
