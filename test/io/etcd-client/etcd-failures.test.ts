import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { status } from '@grpc/grpc-js';
import { classifyError } from '../../../src/io/etcd-client/etcd-failures.ts';
import { EtcdStore } from '../../../src/recipes/store/etcd-store.ts';
import { reading } from '../../../src/recipes/store/store.ts';
import { FakeEtcdMember } from './fake-etcd-member.ts';

const UNIMPLEMENTED = { code: status.UNIMPLEMENTED, details: 'unknown service etcdserverpb.KV' };

describe('errors of calls to etcd', () => {
  it('are classified by whether another member may succeed and whether the request may have been executed', () => {
    for (const [code, details, isRefused, isDoubtful] of [
      [status.UNAVAILABLE, 'No connection established. Last error: Error: connect ECONNREFUSED', false, false],
      [status.UNAVAILABLE, 'etcdserver: request timed out', false, true],
      [status.DEADLINE_EXCEEDED, 'Deadline exceeded after 3s', false, true],
      [status.CANCELLED, 'Cancelled on client', false, true],
      [status.UNKNOWN, 'context deadline exceeded', false, true],
      [status.INTERNAL, 'Received RST_STREAM with code 2', false, true],
      [status.UNIMPLEMENTED, UNIMPLEMENTED.details, false, false],
      [status.FAILED_PRECONDITION, 'etcdserver: rpc not supported for learner', false, false],
      [status.RESOURCE_EXHAUSTED, 'etcdserver: too many requests', false, false],
      [status.RESOURCE_EXHAUSTED, 'etcdserver: mvcc: database space exceeded', true, false],
      [status.PERMISSION_DENIED, 'etcdserver: permission denied', true, false],
    ] as const) {
      const failure = classifyError({ code, details });
      assert.deepEqual([failure.isRefused, failure.isDoubtful ?? false], [isRefused, isDoubtful], details);
    }
    assert.equal(classifyError(null).isDoubtful, true);
  });

  it('report the system error of a failed connection without the text that gRPC adds', () => {
    const details = 'No connection established. Last error: Error: connect ECONNREFUSED. Resolution note: none';
    assert.equal(classifyError({ code: status.UNAVAILABLE, details }).reason, 'connect ECONNREFUSED');
  });

  it('make the recipes skip an endpoint that is not an etcd, and give up if there is no other', async (t) => {
    await using one = await FakeEtcdMember.start(1);
    await using other = await FakeEtcdMember.start(1);
    const store = new EtcdStore(() => ({ endpoints: [one.url, other.url] }));
    t.after(() => store.close());
    // The order of the endpoints is random, but the second read starts with the one that served the first.
    for (const broken of [one, other]) {
      broken.refusal = UNIMPLEMENTED;
      assert.equal((await store.read(reading('a'))).revision, 5);
      broken.refusal = undefined;
    }
    for (const member of [one, other]) member.refusal = UNIMPLEMENTED;
    await assert.rejects(store.read(reading('a')), { code: 'FUNK_STORE_REFUSED', message: /etcdserverpb\.KV/ });
  });
});
