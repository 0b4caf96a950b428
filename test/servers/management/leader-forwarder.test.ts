/** Tests when a call is forwarded to another node, and what its caller learns if that fails. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Metadata, type ServiceError, status } from '@grpc/grpc-js';
import { NotLeaderError, RefusedError } from '../../../src/api/handle-errors.ts';
import { loadProtos } from '../../../src/api/management/protos.ts';
import { connectManagement } from '../../../src/client.ts';
import type { NodeId, Term } from '../../../src/model/ids.ts';
import { getStatus } from '../../../src/servers/management/handlers/status.ts';
import { LeaderForwarder, toForwardingError } from '../../../src/servers/management/leader-forwarder.ts';
import type { HandlerContext } from '../../../src/servers/management/rpc.ts';
import type { UnaryCall } from '../../../src/servers/management/unary-call.ts';
import { FakeNodeHandle, fakeMember, fakeView } from '../../fake-node-handle.ts';
import { until } from '../../support/until.ts';
import { bearer } from '../access/users.ts';
import { clusterOfTwo } from './cluster-of-two.ts';

const [N1, N2] = ['n1', 'n2'] as [NodeId, NodeId];
const { GetStatus } = loadProtos().node;
const CALL: UnaryCall<object> = {
  request: {},
  caller: bearer(undefined),
  hops: 0,
  deadline: Number.POSITIVE_INFINITY,
  signal: new AbortController().signal,
};

/** Forwards a call to n1 as the leader, and then by name. Returns the node that responded, or the error. */
async function forwardBoth(forwarder: LeaderForwarder, call = CALL): Promise<string[]> {
  const results = await Promise.allSettled([
    forwarder.forward(call, N1, GetStatus, {}),
    forwarder.forwardTo(call, { node: N1, boundMs: 60_000 }, GetStatus, {}),
  ]);
  return results.map((one) => (one.status === 'fulfilled' ? `${one.value.status?.nodeId}` : String(one.reason)));
}

describe('a forwarded call', () => {
  it('goes to a loopback endpoint only if that node is on the same machine', async () => {
    await using cluster = await clusterOfTwo();
    const { leader, follower } = cluster;
    using forwarder = new LeaderForwarder(follower.handle);
    const gossipingOn = (host: string, tag = 'ep.clusterfunk.management'): Promise<string[]> => {
      const tags = { [tag]: leader.address, 'ep.serf': host };
      follower.handle.change({ members: [fakeMember({ name: 'n1', tags })] });
      return forwardBoth(forwarder);
    };
    for (const host of ['10.0.0.1:7946', '127.0.0.1:7946', '']) assert.deepEqual(await gossipingOn(host), ['n1', 'n1']);
    assert.deepEqual(await gossipingOn('10.0.0.1:7946', 'ep.management'), ['n1', 'n1']);
    for (const result of await gossipingOn('10.0.0.9:7946'))
      assert.match(result, new RegExp(`${leader.address} is only reachable from its own machine: run the command`));
    for (const result of await gossipingOn('', 'ep.other')) assert.match(result, /does not publish a management/);
  });

  it("for another node's status is refused while many are pending", async () => {
    const response = Promise.withResolvers<object>();
    const forwarder = { forwardTo: () => response.promise };
    const context = { handle: new FakeNodeHandle(fakeView({ id: N1 })), forwarder } as unknown as HandlerContext;
    const call = async (): Promise<unknown> =>
      await getStatus(context, { ...CALL, request: { nodeId: 'other', probe: false } });
    const pending = Array.from({ length: 64 }, call);
    await assert.rejects(call(), { code: 'FUNK_BUSY' });
    response.resolve({});
    await Promise.all(pending);
    await call();
  });

  it('is not sent a second time, after its caller has left, or by a node that is stopping', async () => {
    await using cluster = await clusterOfTwo();
    const forwarder = new LeaderForwarder(cluster.follower.handle);
    const [toLeader, byName] = await forwardBoth(forwarder, { ...CALL, hops: 1 });
    assert.match(`${toLeader} ${byName}`, /^NotLeaderError: .* UnknownNodeError: .*already been forwarded once/);
    const caller = new AbortController();
    const abandoned = forwardBoth(forwarder, { ...CALL, signal: caller.signal });
    caller.abort(new Error('gone'));
    assert.deepEqual(await abandoned, ['Error: gone', 'Error: gone']);
    await assert.rejects(forwarder.forward(CALL, N2, GetStatus, {}), NotLeaderError);
    await assert.rejects(forwarder.forward(CALL, 'n9' as NodeId, GetStatus, {}), /is not a known member/);
    forwarder[Symbol.dispose]();
    for (const result of await forwardBoth(forwarder)) assert.match(result, /the management server is stopping/);
    assert.deepEqual([forwarder.forwarded, cluster.leader.server.stats().requests], [0, []]);
  });

  it('shares one connection to the leader until that node stops leading', async () => {
    await using cluster = await clusterOfTwo();
    const { leader, follower } = cluster;
    using forwarder = new LeaderForwarder(follower.handle);
    const closed = (): Promise<void> => until(() => leader.server.stats().connections === 0);
    const term = 4 as Term;
    for (const [before, event] of [{ kind: 'leaderLost' }, { kind: 'leaderChanged', leader: N2, term }].entries()) {
      await forwarder.forward(CALL, N1, GetStatus, {});
      follower.handle.emit({ kind: 'leaderChanged', leader: N1, term });
      follower.handle.emit({ kind: 'leaseGained' });
      await forwarder.forward(CALL, N1, GetStatus, {});
      assert.equal(leader.server.stats().connectionsAccepted, before + 1);
      follower.handle.emit(event as never);
      await closed();
    }
    await forwarder.forwardTo(CALL, { node: N1, boundMs: 60_000 }, GetStatus, {});
    await closed();
    assert.equal(forwarder.forwarded, 5);
  });

  it("follows a deposed leader's hint only if that names another node", async () => {
    await using cluster = await clusterOfTwo();
    const { leader, follower } = cluster;
    follower.handle.change({ role: 'Leader' });
    using client = await connectManagement(follower.address);
    const refusal = Object.assign(new RefusedError('not now'), { leader: N1 });
    for (const error of [new NotLeaderError(undefined), new NotLeaderError(N2), refusal]) {
      follower.handle.answers.removeNode = () => Promise.reject(error);
      await assert.rejects(client.removeNode('n3'), { reason: error.code, message: error.message });
    }
    assert.deepEqual(leader.handle.calls, []);
  });

  it('has an unknown outcome only if the other node has not responded', () => {
    const converted = (code: status, funkCode?: string): string => {
      const metadata = new Metadata();
      if (funkCode !== undefined) metadata.set('funk-code', funkCode);
      return toForwardingError({ code, details: 'why', metadata } as ServiceError).constructor.name;
    };
    const codes = [status.CANCELLED, status.DEADLINE_EXCEEDED, status.UNAVAILABLE, status.UNIMPLEMENTED];
    assert.deepEqual(
      [...codes.map((code) => converted(code)), converted(status.UNAVAILABLE, 'FUNK_STOPPED')],
      ['CallerGoneError', 'OutcomeUnknownError', 'OutcomeUnknownError', 'ForwardedRefusal', 'ForwardedRefusal'],
    );
  });
});
