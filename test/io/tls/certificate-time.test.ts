import assert from 'node:assert/strict';
import { it } from 'node:test';
import { certificateTime } from '../../../src/io/tls/certificate-time.ts';
import { getStatus } from '../../../src/servers/management/handlers/status.ts';
import type { HandlerContext } from '../../../src/servers/management/rpc.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import { TestAuthority } from './test-authority.ts';

const DAY_MS = 86_400_000;
const ours = new TestAuthority();

it('a certificate is overdue when less than a quarter of its validity period is left', () => {
  const now = Date.UTC(2030, 0, 1);
  // The certificate is backdated by one day, so it is valid for 100 days in total.
  const { material } = ours.node('n1', 'voter', { now, lifetimeMs: 99 * DAY_MS });
  assert.deepEqual(certificateTime(material, now), {
    endsAt: now + 99 * DAY_MS,
    leftMs: 99 * DAY_MS,
    lifetimeMs: 100 * DAY_MS,
    isOverdue: false,
    expiringCa: '',
  });
  assert.equal(certificateTime(material, now + 73 * DAY_MS).isOverdue, false);
  assert.equal(certificateTime(material, now + 75 * DAY_MS).isOverdue, true);
  assert.deepEqual(certificateTime(material, now + 100 * DAY_MS).leftMs, -DAY_MS);
});

it('the status of a secured node reports how long its certificate remains valid', async () => {
  const call = {
    request: { probe: false, nodeId: '' },
    caller: { address: '', identity: undefined, token: undefined },
    hops: 0,
    deadline: 0,
    signal: new AbortController().signal,
  };
  const handle = new FakeNodeHandle(fakeView({ id: 'n1' }));
  const statusWith = async (identity?: unknown): Promise<object | null | undefined> =>
    (await getStatus({ handle, identity } as unknown as HandlerContext, call)).status;
  const { certificateEndsInMs: left, certificateIsOverdue } = (await statusWith(ours.node('n1'))) as Record<
    string,
    number
  >;
  assert.ok(Number(left) > 89 * DAY_MS && Number(left) <= 90 * DAY_MS && !certificateIsOverdue);
  assert.ok(!('certificateEndsInMs' in ((await statusWith()) ?? {})));
});
