/**
 * Writes numbered keys through the given hosts for at most ten minutes, with `connectKv` and with a recipe, and prints
 * each acknowledged one.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { connectKv, readCredential } from '../../../src/client.ts';
import { coordination } from '../../../src/recipes.ts';

const [list = '', credential] = process.argv.slice(2);
const hosts = list.split(',');
const options = credential ? { credentials: readCredential(credential) } : {};
const kv = connectKv(hosts, options);
const shared = coordination({ endpoints: hosts.map((host) => `${host}:2379`), ...options }, { namespace: 'written' });

async function writeSteadily(client: string, put: (key: string) => Promise<unknown>): Promise<void> {
  for (let number = 0; performance.now() < 600_000; number++) {
    await put(`${client}/${number}`).then(
      () => console.log(`written/${client}/${number}`),
      (error: unknown) => console.log(`failed: ${String(error)}`),
    );
    await sleep(200);
  }
}

await Promise.all([
  writeSteadily('kv', (key) => kv.put(`written/${key}`, 'x')),
  writeSteadily('recipe', (key) => shared.transaction((tx) => tx.put(key, 'x'))),
]);
await Promise.all([kv.close(), shared.close()]);
