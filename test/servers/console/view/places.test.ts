/** Who has a lock, and who waits, by keys of the store. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { roomsIn } from '../../../../src/servers/console/view/places.ts';

/** In the order of their creation. */
function standingsOf(...keys: readonly string[]): readonly string[] {
  const leased = keys.map((key, at) => ({ key, createRevision: at + 2, lease: key.endsWith('last') ? '0' : '255' }));
  return roomsIn(leased.reverse()).map(
    ({ kind, name, places }) => `${kind} ${name}: ${places.map(({ standing }) => standing).join()}`,
  );
}

describe('who has a lock', () => {
  it('is the one who came first, and others wait', () => {
    assert.deepEqual(standingsOf('jobs/.lock/a%2Fb/2-1', 'jobs/.lock/a%2Fb/3-1', 'jobs/.election/m/2-2', 'jobs/x'), [
      'lock a/b: has,waits',
      'election m: has',
    ]);
  });

  it('may be several readers, but none behind a writer', () => {
    const [read, write] = ['s/.read-write-lock/c/read/', 's/.read-write-lock/c/write/'];
    assert.deepEqual(standingsOf(`${read}1-1`, `${read}2-1`, `${write}3-1`, `${read}4-1`), [
      'read-write-lock c: has,has,waits,waits',
    ]);
    assert.deepEqual(standingsOf(`${write}1-1`, `${read}2-1`), ['read-write-lock c: has,waits']);
  });

  it('is not known of a semaphore, whose permits only its users count', () => {
    assert.deepEqual(standingsOf('s/.semaphore/m/1-1', 's/.semaphore/m/2-1'), ['semaphore m: has,perhaps']);
  });

  it('is told of planned jobs between their runs, and of locks of etcd clients', () => {
    assert.deepEqual(standingsOf('s/.schedule/r/last', 'deploy/ff', 'deploy/fe'), ['schedule r: ', 'etcd deploy: has']);
    assert.deepEqual(standingsOf('s/.schedule/r/last', 's/.schedule/r/running'), ['schedule r: has']);
  });
});
