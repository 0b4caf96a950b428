import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { NodeView } from '../../../src/model/node/node-view.ts';
import { ProtectedMode } from '../../../src/servers/access/protected-mode.ts';
import { permissionForMethod } from '../../../src/servers/management/method-permissions.ts';
import { isPublic, type Peer } from '../../../src/model/security/access.ts';
import { fakeView } from '../../fake-node-handle.ts';
import { RecordingLogger } from '../management/cluster-of-two.ts';

const NEIGHBOR: Peer = { address: '10.0.0.9:5', identity: undefined };

function createMode(): { mode: ProtectedMode; node: { now: number; isTrusted: boolean; view: NodeView } } {
  const node = { now: 0, isTrusted: false, view: { ...fakeView({ id: 'n1' }), leader: undefined, members: [] } };
  const handle = { now: () => node.now, view: () => node.view };
  return { mode: new ProtectedMode({ includes: () => node.isTrusted }, handle, new RecordingLogger()), node };
}

describe('protected mode', () => {
  it('refuses a method that has no policy', () => {
    assert(!isPublic(permissionForMethod('/funk.v1.Node/New') ?? assert.fail()));
  });

  it('does not apply to a caller with a certificate, while a cluster is being secured', () => {
    const { mode } = createMode();
    assert(mode.restricts(NEIGHBOR));
    assert(!mode.restricts({ ...NEIGHBOR, identity: { kind: 'user', domain: 'd', user: 'root' } }));
  });

  it('lets clients retry while a node that has just started knows no members', () => {
    const { mode, node } = createMode();
    assert.equal(mode.refusal(NEIGHBOR).kind, 'unverified');
    node.view = { ...node.view, leader: node.view.id };
    assert.equal(mode.refusal(NEIGHBOR).kind, 'untrusted');
    node.view = { ...node.view, leader: undefined };
    node.now = 30_000;
    assert.equal(mode.refusal(NEIGHBOR).kind, 'untrusted');
  });

  it("waits for gossip about a new member, but only for an address's first call", async () => {
    const { mode, node } = createMode();
    const first = mode.waitForGossip(NEIGHBOR);
    setTimeout(() => {
      node.isTrusted = true;
    }, 60);
    await first;
    assert(!mode.restricts(NEIGHBOR));
    assert.equal(mode.waitForGossip({ ...NEIGHBOR, address: '10.0.0.9:6' }), first);
  });
});
