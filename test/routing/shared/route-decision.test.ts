import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { Endpoint } from '../../../src/model/endpoint.ts';
import type { LogIndex, NodeId } from '../../../src/model/ids.ts';
import { decideRoute, type RouteFacts, type RouteInput } from '../../../src/routing/shared/route-decision.ts';
import { fakeShardMap } from '../../fake-node-handle.ts';

/** Returns the state of a router on `self` whose map has the given version and assigns the only shard to `owner`. */
function routerAt(self: string, owner: string, version: number, ports: Readonly<Record<string, number>>): RouteFacts {
  const endpointOf = (node: NodeId): Endpoint | undefined =>
    ports[node] === undefined ? undefined : { host: '10.0.0.1', port: ports[node] };
  const map = { ...fakeShardMap([owner], 1), version: version as LogIndex };
  return { self: self as NodeId, map, owns: () => undefined, endpointOf, hopsMax: 3 };
}

function question(hops: number, map?: number): RouteInput {
  return { shardOf: () => 0, hops, map: map as LogIndex | undefined, wantsRedirect: false };
}

it('follows a shard that moves repeatedly, but rejects a request that is in a loop', () => {
  const ports = { n1: 1, n2: 2 };
  for (let hops = 0; hops < 8; hops++) {
    const [self, owner] = hops % 2 === 0 ? ['n1', 'n2'] : ['n2', 'n1'];
    const decision = decideRoute(
      routerAt(self, owner, 10 + hops, ports),
      question(hops, hops === 0 ? undefined : 9 + hops),
    );
    assert.equal(decision.kind, 'away', `after ${hops} routers`);
  }
  for (const asked of [question(3, 10), question(3), question(Number.POSITIVE_INFINITY, 9)])
    assert.equal(decideRoute(routerAt('n1', 'n2', 10, ports), asked).kind, 'refuse');
});

it("does not forward to itself when it has taken over the owner's port", () => {
  const decision = decideRoute(routerAt('n1', 'n2', 10, { n1: 1, n2: 1 }), question(0));
  assert.deepEqual([decision.kind, 'reason' in decision && decision.reason], ['wait', 'no-endpoint']);
});
