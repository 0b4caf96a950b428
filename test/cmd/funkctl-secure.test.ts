// Command: npm run test:real
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { FakeNodeHandle, fakeView } from '../fake-node-handle.ts';
import { serve } from '../servers/management/cluster-of-two.ts';
import { run } from './funkctl-program.ts';

it('funkctl secure waits longer than the usual 10 s for a node that has missed a gossip message', async (t) => {
  const securing = { notReady: undefined, finish: () => sleep(11_000) };
  const { server, address } = await serve(new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' })), { securing });
  t.after(() => server.close());
  const { code, out, err } = await run(['-e', address, 'secure']);
  assert.equal(code, 0, err);
  assert.match(out, /^The cluster is secured/);
});
