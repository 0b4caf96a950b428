/**
 * Repeatedly acquires and releases a lock, and fails if another process holds it at the same time. Its arguments are
 * `<path> <rounds> <name>`, and it prints how many times it acquired the lock.
 */
import { mkdirSync, rmdirSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { DirectoryLock } from '../../../../src/io/storage/directory-lock.ts';
import { testRandom } from '../../../e2e/support/test-random.ts';

const [path = '', rounds = '0', name = ''] = process.argv.slice(2);
const random = testRandom(name);
let taken = 0;
while (taken < Number(rounds)) {
  const lock = await DirectoryLock.take(path);
  if (lock !== undefined) {
    mkdirSync(`${path}-inside`);
    await sleep(2);
    rmdirSync(`${path}-inside`);
    lock.release();
    taken += 1;
  }
  await sleep(random.next() * 5);
}
console.log(taken);
