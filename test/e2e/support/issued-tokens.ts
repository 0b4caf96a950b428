/**
 * Collects the fencing tokens that a running cluster issues, for tests that compare a restored cluster with the
 * original.
 */
import assert from 'node:assert/strict';
import { coordination } from '../../../src/recipes.ts';
import type { NodeProcess } from './node-process.ts';

export interface IssuedTokens {
  readonly lock: number;
  readonly epochs: readonly number[];
}

/** Acquires and releases a lock, and reads the epochs of all shards. */
export async function issueTokens(node: NodeProcess): Promise<IssuedTokens> {
  const shared = coordination(await node.endpoint('ep.client'), { namespace: 'tokens' });
  try {
    const { token } = await shared.lock('door');
    const { map } = await (await node.client()).shardMap();
    return { lock: Number(token), epochs: (map?.epochs ?? []).map(Number) };
  } finally {
    await shared.close();
  }
}

export function assertAbove(later: IssuedTokens, earlier: IssuedTokens): void {
  assert.ok(later.lock > earlier.lock, `lock token ${later.lock} after ${earlier.lock}`);
  assert.ok(later.epochs.length > 0 && earlier.epochs.length > 0);
  const lowest = Math.min(...later.epochs);
  const highest = Math.max(...earlier.epochs);
  assert.ok(lowest > highest, `shard epoch ${lowest} after ${highest}`);
}
