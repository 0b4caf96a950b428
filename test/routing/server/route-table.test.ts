/** Tests that a table which starts from a view agrees with the events that update it. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { currentEndpoints } from '../../../src/model/gossip/endpoint-table.ts';
import type { NodeId } from '../../../src/model/ids.ts';
import { TAG_EP_SERF } from '../../../src/model/gossip/tags.ts';
import { RouteTable } from '../../../src/routing/server/route-table.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';

it('the endpoints of a member are known until it is gone, because it may refute a leave', () => {
  const statuses = ['alive', 'leaving', 'left', 'failed'] as const;
  const view = fakeView({ id: 'alive', members: statuses.map((status) => ({ name: status, status })) });
  const ignore = (): void => undefined;
  const events = { changed: ignore, gone: ignore, leaving: ignore, stopped: ignore };
  using table = new RouteTable(new FakeNodeHandle(view), TAG_EP_SERF, events);
  const routed = statuses.filter((name) => table.endpointOf(name as NodeId) !== undefined);
  const streamed = new Set(currentEndpoints(view.members).map(({ node }) => node));
  assert.deepEqual(routed, ['alive', 'leaving']);
  assert.deepEqual([...streamed], routed);
});
