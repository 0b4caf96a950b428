/** Tests how a batch finds the write whose comparison has failed. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { created, deleting } from '../../../src/recipes/store/store.ts';
import { type PendingWrite, sendBatch, type Writer } from '../../../src/recipes/store/write-batches.ts';

/** Sends 33 writes, of which the last is contended. Returns those that failed, and the number of transactions. */
async function send(failing: number): Promise<{ readonly failed: number[]; readonly transactions: number }> {
  const failed: number[] = [];
  let transactions = 0;
  const writer: Writer = {
    send: async ({ compares }) => {
      transactions += 1;
      return { succeeded: compares.every(({ operand }) => operand !== failing), revision: 1, results: [] };
    },
  };
  const members = Array.from({ length: 33 }, (_, order): PendingWrite => {
    const key = `key-${order}`;
    const write = { compares: [created(key, order)], operations: [deleting(key)], isContended: order === 32 };
    const resolve: PendingWrite['resolve'] = ({ succeeded }) => void (succeeded || failed.push(order));
    return { isWrite: true, key, bytes: 0, write, writer, caller: undefined, order, resolve, reject: assert.ifError };
  });
  await sendBatch(members, { calls: members, received: () => undefined, release: () => undefined });
  return { failed, transactions };
}

it('a lost claim costs its batch one more transaction for the other writes, and one for itself', async () => {
  assert.deepEqual(await send(32), { failed: [32], transactions: 3 });
});

it('any other failure also belongs to a single write', async () => {
  for (const failing of [0, 17, 31]) assert.deepEqual((await send(failing)).failed, [failing]);
});
