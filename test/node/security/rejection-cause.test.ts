import assert from 'node:assert/strict';
import { after, it } from 'node:test';
import type { StoreAccess } from '../../../src/api/store-access.ts';
import { resolveNodeConfig } from '../../../src/config/node-config.ts';
import type { CurrentIdentity } from '../../../src/io/tls/current-identity.ts';
import type { Endpoint } from '../../../src/model/endpoint.ts';
import type { NodeId } from '../../../src/model/ids.ts';
import { CaFollower } from '../../../src/node/security/ca-follower.ts';
import type { NodeSecurity } from '../../../src/node/security/open-security.ts';
import { findRejectionCause } from '../../../src/node/security/rejection-cause.ts';
import { UserAccess } from '../../../src/servers/access/user-access.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import { TestAuthority } from '../../io/tls/test-authority.ts';
import { RecordingLogger, serve, type ServedNode } from '../../servers/management/cluster-of-two.ts';
import { FakeAuthStore } from '../../servers/management/fake-auth-store.ts';
import { until } from '../../support/until.ts';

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

/**
 * Returns the rejections that a node with an expired certificate reports after one diagnosis. `meanwhile` runs while
 * the diagnosis is in progress.
 */
async function rejectionsOfExpiredNode(meanwhile: (identity: CurrentIdentity) => void): Promise<string> {
  const identity = ours.node('n2', 'voter', { lifetimeMs: -1_000 });
  const store: StoreAccess = new FakeAuthStore();
  let reads = 0;
  // The node diagnoses the problem between its second and third failed reads.
  store.submit = (_request, answered) => {
    reads += 1;
    if (reads === 2) setImmediate(() => meanwhile(identity));
    if (reads <= 2) answered({ kind: 'refused', code: 'NO_LEADER', reason: 'no leader' });
  };
  const rejections: (string | undefined)[] = [];
  using _follower = new CaFollower({
    security: { identity } as NodeSecurity,
    renewal: { renew: () => Promise.resolve(true) },
    handle: new FakeNodeHandle(fakeView({ id: 'n2' })),
    store,
    peers: [await nodeWith(ours.node('n1'))],
    gossipKeys: undefined,
    config: () => resolveNodeConfig({ interface: '127.0.0.1' }),
    logger: new RecordingLogger(),
    onRefused: (reason) => rejections.push(reason),
    now: () => 0,
  });
  await until(() => reads > 2);
  return rejections.join('\n');
}

it('a node ignores the rejection of a certificate that it has since renewed', async () => {
  const [kept, renewed] = await Promise.all([
    rejectionsOfExpiredNode(() => undefined),
    rejectionsOfExpiredNode((identity) => identity.replace(ours.node('n2').material)),
  ]);
  assert.match(kept, /rejected this node: the certificate has expired/);
  assert.equal(renewed, '');
});
