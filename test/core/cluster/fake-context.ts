/** Creates contexts for testing individual components. */
import { SeededRandom } from '../../../src/base/random.ts';
import type { PeerSender } from '../../../src/core/cluster/base-context.ts';
import type { ClusterContext } from '../../../src/core/cluster/context.ts';
import type { NodeStateInput } from '../../../src/core/cluster/health/node-state.ts';
import type { OwnMember } from '../../../src/core/cluster/own-member.ts';
import { Replica } from '../../../src/core/cluster/replica/replica.ts';
import { DEFAULT_RAFT_CONFIG } from '../../../src/core/raft/config.ts';
import { type ClusterId, NO_INDEX, type RequestId } from '../../../src/model/ids.ts';
import { type Timing, TIMING_PROFILES } from '../../../src/model/cluster/timing.ts';

/** Any part of a type. The compiler checks each member that is given against the real one, at every depth. */
export type Stub<Real> = Real extends (...args: infer Args) => infer Result
  ? (...args: Args) => Stub<Result>
  : Real extends string | number | boolean | Uint8Array | ReadonlyMap<unknown, unknown> | ReadonlySet<unknown>
    ? Real
    : Real | { readonly [Member in keyof Real]?: Stub<Real[Member]> };

/** Passes off a stub as the real thing. Code that uses a member which the stub lacks fails with a TypeError. */
export function stub<Real>(parts: Stub<NoInfer<Real>>): Real {
  return parts as Real;
}

const TIMING: Timing = { ...TIMING_PROFILES.fast, clockDrift: 0.02 };

/** Replaces `OwnMember.timing` with the default timing, which never changes. */
export const FIXED_TIMING: Stub<OwnMember['timing']> = {
  adopt: () => undefined,
  raftInput: { kind: 'timing', timing: TIMING, index: NO_INDEX },
};

/** The locations of a node that knows nothing but the other nodes' IDs. */
export const NO_LOCATIONS: NodeStateInput['locations'] = {
  awaitedBy: () => [],
  describe: (node) => node,
  management: undefined,
  hostNameOf: () => undefined,
};

/** A router that sends nothing. */
export const SILENT_ROUTER: PeerSender = {
  send: () => undefined,
  sendToNode: () => undefined,
  onResponse: () => undefined,
  periodicMode: () => undefined,
};

export function fakeContext(parts: Stub<ClusterContext>): ClusterContext {
  let lastRequestId = 0;
  return stub<ClusterContext>({
    random: new SeededRandom(1),
    router: SILENT_ROUTER,
    nextRequestId: () => {
      lastRequestId -= 1;
      return lastRequestId as RequestId;
    },
    timing: TIMING,
    startCheck: { isReplaying: false },
    boundary: { own: { status: { mode: 'ranked', origin: '' } }, ignored: [], isDisplaced: false },
    locations: NO_LOCATIONS,
    ...parts,
  });
}

/** Creates a replica that reports to `ownMember`. */
export function createReplica(
  clusterId: ClusterId,
  ownMember: Stub<OwnMember> = {},
  others: Stub<ClusterContext> = {},
): Replica {
  const listener: Stub<OwnMember> = {
    onRaftEvent: () => undefined,
    onRaftReply: () => undefined,
    onCommand: () => undefined,
    onApplied: () => undefined,
    onSnapshot: () => undefined,
    shardingDriver: {
      sharding: { image: () => new Uint8Array() },
      relay: { onPoll: () => undefined },
      renewThrough: () => undefined,
    },
    timing: FIXED_TIMING,
    kv: { wantedResults: () => 'none' },
    features: { reads: 0, mayFollow: () => true, isWithheld: () => false },
    ...ownMember,
  };
  const replica = new Replica(fakeContext({ config: { raft: DEFAULT_RAFT_CONFIG }, ownMember: listener, ...others }));
  replica.clusterId = clusterId;
  return replica;
}
