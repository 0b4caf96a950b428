import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { abortable, withTimeLimit } from '../../src/api/abortable.ts';

describe('an abortable call', () => {
  it('settles with the result of its work, and removes its abort listener', async () => {
    const controller = new AbortController();
    const abandoned: string[] = [];
    const begin = (resolve: (value: string) => void): (() => void) => {
      resolve('done');
      return () => abandoned.push('at once');
    };
    assert.equal(await abortable(controller.signal, begin), 'done');
    const late = abortable<string>(controller.signal, (resolve) => {
      setImmediate(resolve, 'done later');
      return () => abandoned.push('later');
    });
    assert.equal(await late, 'done later');
    controller.abort();
    assert.deepEqual(abandoned, []);
  });

  it('rejects with the signal’s reason, and abandons the work', async () => {
    const controller = new AbortController();
    let isAbandoned = false;
    const call = abortable(controller.signal, () => () => {
      isAbandoned = true;
    });
    controller.abort(new Error('changed my mind'));
    await assert.rejects(call, /changed my mind/);
    assert.equal(isAbandoned, true);
    const unused = (): never => assert.fail('aborted before it began');
    await assert.rejects(abortable(controller.signal, unused), /changed my mind/);
  });

  it('rejects with the error that its start function throws', async () => {
    const begin = (): never => {
      throw new Error('it is closed');
    };
    await assert.rejects(abortable(undefined, begin), /it is closed/);
  });
});

describe('a time limit', () => {
  it('passes on the result of work that finishes in time, and rejects if the limit expires first', async () => {
    const late = (): Error => new Error('too late');
    assert.equal(await withTimeLimit(Promise.resolve(7), 60_000, late), 7);
    await assert.rejects(withTimeLimit(Promise.reject(new Error('failed')), 60_000, late), /failed/);
    await assert.rejects(withTimeLimit(new Promise(() => undefined), 1, late), /too late/);
  });
});
