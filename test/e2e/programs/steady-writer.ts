/** Writes numbered keys through the given nodes for at most ten minutes, and prints each acknowledged one. */
import { setTimeout as sleep } from 'node:timers/promises';
import { connectKv, readCredential } from '../../../src/client.ts';

const [endpoints = '', credential] = process.argv.slice(2);
const kv = await connectKv(endpoints.split(','), credential ? { credentials: readCredential(credential) } : {});
for (let number = 0; performance.now() < 600_000; number++) {
  await kv.put(`written/${number}`, 'x').then(
    () => console.log(`written/${number}`),
    (error: unknown) => console.log(`failed: ${String(error)}`),
  );
  await sleep(200);
}
await kv.close();
