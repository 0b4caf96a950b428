/** Tests `/healthz` with `--healthz-lease`, which fails when the node has had no lease for the configured time. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { LeaseWatch } from '../../../src/servers/metrics/lease-watch.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';

describe('a node without a lease', () => {
  it('is unhealthy after the configured time but not after a brief loss, and recovers with a new lease', () => {
    const handle = new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' }));
    const watch = new LeaseWatch(handle, 60_000);
    handle.monotonicMs += 100_000;
    assert.equal(watch.isLost, false);
    handle.change({ holdsLease: false });
    handle.emit({ kind: 'leaseLost' });
    handle.monotonicMs += 59_999;
    assert.equal(watch.isLost, false);
    handle.monotonicMs += 1;
    assert.equal(watch.isLost, true);
    handle.change({ holdsLease: true });
    assert.equal(watch.isLost, false);
    watch.close();
  });

  it('is unhealthy if it never got one, unless its role gets no lease or there is no limit', () => {
    const handle = new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' }));
    handle.change({ holdsLease: false });
    const watch = new LeaseWatch(handle, 1_000);
    const unlimited = new LeaseWatch(handle, 0);
    handle.monotonicMs += 1_000;
    assert.deepEqual([watch.isLost, unlimited.isLost], [true, false]);
    handle.change({ kind: 'non-member' });
    assert.equal(watch.isLost, false);
  });
});
