/** Tests the attempt numbers after a claim whose response never arrives. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { OutcomeUnknownError } from '../../../src/api/handle-errors.ts';
import { decodeText } from '../../../src/recipes/store/store.ts';
import type { FakeClient } from '../fake-store.ts';
import { FakeWorld, settled, TTL_MS } from '../fake-world.ts';

/** Cuts the connection at the next claim, before or after the store has applied it. */
function cutAtClaim(connection: FakeClient, isApplied: boolean): void {
  const { txn } = connection;
  connection.txn = async (transaction, limitMs) => {
    const isClaim = transaction.success.some((one) => one.kind === 'put' && decodeText(one.key).includes('/taken/'));
    if (!isClaim) return await txn.call(connection, transaction, limitMs);
    connection.txn = txn;
    if (isApplied) await connection.txn(transaction, limitMs);
    connection.isCut = true;
    throw new OutcomeUnknownError('no response: dropped by the test');
  };
}

/** Returns the connection of a consumer that is cut off while it claims the only item, and that then gives up. */
async function startDoubtfulClaim(world: FakeWorld, isApplied: boolean): Promise<FakeClient> {
  const { shared, connection } = world.start();
  const queue = shared.queue('q', { onError: () => undefined });
  await queue.put('1');
  cutAtClaim(connection, isApplied);
  const stop = new AbortController();
  const taking = assert.rejects(queue.take({ signal: stop.signal }));
  await settled();
  stop.abort();
  await world.pass(TTL_MS + 1_000);
  await taking;
  assert.equal(connection.isCut, true);
  return connection;
}

describe('a claim with an unknown outcome', () => {
  it("does not undo another consumer's attempt", async () => {
    await using world = new FakeWorld();
    const doubtful = await startDoubtfulClaim(world, false);
    const other = world.start();
    assert.equal((await other.shared.queue('q', { onError: () => undefined }).take()).attempt, 1);
    other.connection.isCut = true;
    await world.pass(TTL_MS + 1_000);
    doubtful.mend();
    await world.pass(TTL_MS);
    assert.equal((await world.start().shared.queue('q').take()).attempt, 2);
  });

  it('is not counted if it has taken effect', async () => {
    await using world = new FakeWorld();
    (await startDoubtfulClaim(world, true)).mend();
    await world.pass(TTL_MS);
    assert.equal((await world.start().shared.queue('q').take()).attempt, 1);
  });
});
