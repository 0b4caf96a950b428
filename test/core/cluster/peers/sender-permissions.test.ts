import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { checkSenderPermission } from '../../../../src/core/cluster/peers/sender-permissions.ts';
import type { LogIndex, MemberId, NodeId } from '../../../../src/model/ids.ts';
import type { NodeKind } from '../../../../src/model/node/node-state.ts';
import { encodeKvItem, type KvItem } from '../../../../src/wire/kv/batch.ts';
import type { ForwardedKvRequest } from '../../../../src/wire/kv/request.ts';
import type { PeerMessage } from '../../../../src/wire/peer/peer-message.ts';

const N2 = 'n2' as NodeId;
const VOTE: PeerMessage = { kind: 'raft', bytes: new Uint8Array() };
const LEASE: PeerMessage = { kind: 'lease', bytes: new Uint8Array(), relayFor: undefined };
const FOLLOW: PeerMessage = { kind: 'follow', appliedIndex: 1 as LogIndex, reads: 1 };

function reason(role: NodeKind, message: PeerMessage, nodeId: NodeId | undefined = N2): string | undefined {
  const frame = {
    clusterId: undefined,
    from: 'n2@0000000000000002' as MemberId,
    to: 'n1@0000000000000001' as MemberId,
  };
  return checkSenderPermission({ ...frame, message }, { role, nodeId });
}

describe("a node's certificate", () => {
  it('limits the messages that it may send by role', () => {
    const lesser = "the sender's certificate is for a less privileged role";
    const reasons = (role: NodeKind): unknown[] => [VOTE, LEASE, FOLLOW].map((message) => reason(role, message));
    assert.deepEqual(reasons('voter'), [undefined, undefined, undefined]);
    assert.deepEqual(reasons('non-voter'), [lesser, undefined, undefined]);
    assert.deepEqual(reasons('non-member'), [lesser, lesser, lesser]);
  });

  it('grants key access to shard-owning roles, and lets a non-member read the users to authenticate callers', () => {
    const asks = (request: ForwardedKvRequest): PeerMessage => ({
      kind: 'kvRequests',
      hops: 0,
      requests: [{ id: 1, request }],
    });
    const put = asks({ kind: 'item', item: encodeKvItem({ kind: 'compact', revision: 5 }) });
    const leases = asks({ kind: 'listLeases' });
    const users = asks({ kind: 'readAuth' });
    const allowed = (role: NodeKind): unknown[] => [put, leases, users].map((one) => reason(role, one) === undefined);
    assert.deepEqual(allowed('non-voter'), [true, true, true]);
    assert.deepEqual(allowed('non-member'), [false, false, true]);
  });

  it('allows only voters to change users, because a node could then act as any user', () => {
    const asked = (item: KvItem): PeerMessage => {
      const request = { kind: 'item', item: encodeKvItem(item) } as const;
      return { kind: 'kvRequests', hops: 1, requests: [{ id: 1, request }] };
    };
    const change = asked({ kind: 'auth', change: { kind: 'grantRole', user: 'eve', role: 'root' } });
    const compact = asked({ kind: 'compact', revision: 5 });
    assert.deepEqual([reason('voter', change), reason('non-voter', compact)], [undefined, undefined]);
    for (const role of ['non-voter', 'non-member'] as const)
      assert.match(String(reason(role, change)), /less privileged role/);
  });

  it("allows messages only in the node's own name, except for those that voters relay", () => {
    assert.match(String(reason('voter', FOLLOW, 'n3' as NodeId)), /another node/);
    assert.equal(reason('voter', { ...LEASE, relayFor: 'n3' as NodeId }), undefined);
    assert.match(String(reason('non-voter', { ...LEASE, relayFor: 'n3' as NodeId })), /less privileged role/);
  });

  it("does not restrict the sender's name if it contains no node ID", () => {
    assert.equal(
      checkSenderPermission(
        {
          clusterId: undefined,
          from: 'n2@0000000000000002' as MemberId,
          to: 'n1@0000000000000001' as MemberId,
          message: VOTE,
        },
        { role: 'voter', nodeId: undefined },
      ),
      undefined,
    );
  });
});
