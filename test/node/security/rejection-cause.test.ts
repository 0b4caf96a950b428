import assert from 'node:assert/strict';
import { after, it } from 'node:test';
import type { CurrentIdentity } from '../../../src/io/tls/current-identity.ts';
import type { Endpoint } from '../../../src/model/endpoint.ts';
import type { NodeId } from '../../../src/model/ids.ts';
import { findRejectionCause } from '../../../src/node/security/rejection-cause.ts';
import { UserAccess } from '../../../src/servers/access/user-access.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import { TestAuthority } from '../../io/tls/test-authority.ts';
import { serve, type ServedNode } from '../../servers/management/cluster-of-two.ts';
import { FakeAuthStore } from '../../servers/management/fake-auth-store.ts';

const ours = new TestAuthority();
const served: ServedNode[] = [];
after(() => Promise.all(served.map(({ server }) => server.close())));

async function nodeWith(identity: CurrentIdentity): Promise<Endpoint> {
  const store = new FakeAuthStore();
  const access = new UserAccess({ store, followsStore: true, isSecured: true, wall: Date.now });
  const node = await serve(new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' })), { store, identity, access });
  served.push(node);
  return node.server.endpoint;
}

it('a rejected node learns whether it was removed or the CA was rotated while it was away', async () => {
  const { material } = ours.node('n2');
  const why = (at: Endpoint): Promise<string | undefined> =>
    findRejectionCause([at], material, new AbortController().signal);
  const present = ours.node('n1');
  const at = await nodeWith(present);
  assert.equal(await why(at), undefined);
  present.shutOut([{ node: 'n2' as NodeId, before: 2, by: 'ann' }]);
  assert.match((await why(at)) ?? '', /n2 was removed from the cluster by ann: stop it/);
  const later = new TestAuthority(ours.domain);
  assert.match((await why(await nodeWith(later.node('n1')))) ?? '', /rotated its CA .* start it once with a --token/);
  assert.equal(await why(await nodeWith(new TestAuthority().node('n1'))), undefined);
});
