import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeId } from '../../../src/model/ids.ts';
import { TAG_EP_MANAGEMENT, TAG_EP_SERF } from '../../../src/model/tags.ts';
import { LeaderForwarder } from '../../../src/servers/management/leader-forwarder.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';

test('a command is not forwarded to a remote leader whose management endpoint listens only on loopback', async () => {
  const view = fakeView({ id: 'n2', leader: 'n1' });
  const tags = new Map([
    [TAG_EP_MANAGEMENT, 'localhost:2381'],
    [TAG_EP_SERF, '10.0.0.1:7946'],
  ]);
  const members = view.members.map((member) => (member.name === 'n1' ? { ...member, tags } : member));
  const endpoints = new Map([[TAG_EP_SERF, { host: '10.0.0.2', port: 7946 }]]);
  const handle = new FakeNodeHandle({ ...view, members, endpoints });
  using forwarder = new LeaderForwarder(handle);
  const call = { hops: 0, deadline: Number.POSITIVE_INFINITY, signal: AbortSignal.timeout(60_000) };
  const sent = forwarder.forward(call as never, 'n1' as NodeId, undefined as never, {});
  await assert.rejects(sent, /localhost:2381 is only reachable from its own machine: run the command there/);
});
