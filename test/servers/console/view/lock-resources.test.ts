/** Tests how lock holders and waiters are derived from the keys in the store. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { findResources } from '../../../../src/servers/console/view/lock-resources.ts';

/** The keys are given in creation order. */
function standingsOf(...keys: readonly string[]): readonly string[] {
  const leased = keys.map((key, at) => ({ key, createRevision: at + 2, lease: key.endsWith('last') ? '0' : '255' }));
  return findResources(leased.reverse()).map(
    ({ kind, name, places }) => `${kind} ${name}: ${places.map(({ standing }) => standing).join()}`,
  );
}

describe('a lock holder', () => {
  it('is the first to arrive, while the others wait', () => {
    assert.deepEqual(standingsOf('jobs/.lock/a%2Fb/2-1', 'jobs/.lock/a%2Fb/3-1', 'jobs/.election/m/2-2', 'jobs/x'), [
      'lock a/b: has,waits',
      'election m: has',
    ]);
  });

  it('can be one of several readers, but not a reader that is queued behind a writer', () => {
    const read = 's/.read-write-lock/c/read/';
    const write = 's/.read-write-lock/c/write/';
    assert.deepEqual(standingsOf(`${read}1-1`, `${read}2-1`, `${write}3-1`, `${read}4-1`), [
      'read-write-lock c: has,has,waits,waits',
    ]);
    assert.deepEqual(standingsOf(`${write}1-1`, `${read}2-1`), ['read-write-lock c: has,waits']);
  });

  it('is uncertain for a semaphore, because only its users know the number of permits', () => {
    assert.deepEqual(standingsOf('s/.semaphore/m/1-1', 's/.semaphore/m/2-1'), ['semaphore m: has,perhaps']);
  });

  it('is also reported for scheduled jobs, even between runs, and for locks of etcd clients', () => {
    assert.deepEqual(standingsOf('s/.schedule/r/last', 'deploy/ff', 'deploy/fe'), ['schedule r: ', 'etcd deploy: has']);
    assert.deepEqual(standingsOf('s/.schedule/r/last', 's/.schedule/r/running'), ['schedule r: has']);
  });
});
