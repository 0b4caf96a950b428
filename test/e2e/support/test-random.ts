/** Random choices for tests with real processes. A replay makes the same choices, although their timing varies. */
import { createHash } from 'node:crypto';
import { type Random, SeededRandom } from '../../../src/base/random.ts';
import { TEST_SEED } from '../../budget.ts';

/** Returns a generator that depends only on the run's seed and on `stream`, which distinguishes its users. */
export function testRandom(stream: string): Random {
  return new SeededRandom(createHash('sha256').update(`${TEST_SEED} ${stream}`).digest().readUInt32BE());
}
