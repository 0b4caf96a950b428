/** Makes an `admin` call on each of the given nodes for eight seconds, and fails at the first error. */
import { setTimeout as sleep } from 'node:timers/promises';
import { connectManagement, readCredential } from '../../../src/client.ts';

const [file = '', ...addresses] = process.argv.slice(2);
const credentials = readCredential(file);
const clients = await Promise.all(addresses.map((address) => connectManagement(address, { credentials })));
console.log('connected');
const endAt = performance.now() + 8_000;
await Promise.all(
  clients.map(async (client) => {
    for (; performance.now() < endAt; await sleep(50)) await client.audit();
    client.close();
  }),
);
