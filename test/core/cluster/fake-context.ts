/** Creates a context for testing individual components. Components that the test does not provide are no-op stubs. */
import { SeededRandom } from '../../../src/base/random.ts';
import type { ClusterContext } from '../../../src/core/cluster/context.ts';
import type { OwnMember } from '../../../src/core/cluster/own-member.ts';
import { Replica } from '../../../src/core/cluster/replica/replica.ts';
import { DEFAULT_RAFT_CONFIG } from '../../../src/core/raft/config.ts';
import { type ClusterId, NO_INDEX } from '../../../src/model/ids.ts';
import { type Timing, TIMING_PROFILES } from '../../../src/model/timing.ts';

const TIMING: Timing = { ...TIMING_PROFILES.fast, clockDrift: 0.02 };

/** Replaces `OwnMember.timing` with the default timing, which never changes. */
export const FIXED_TIMING: object = {
  adopt: () => undefined,
  raftInput: { kind: 'timing', timing: TIMING, index: NO_INDEX },
};

/** A router that sends nothing. */
const SILENT_ROUTER: object = {
  send: () => undefined,
  sendToNode: () => undefined,
  onAnswer: () => undefined,
  periodicMode: () => undefined,
};

export function fakeContext(parts: { readonly [Part in keyof ClusterContext]?: object }): ClusterContext {
  let lastRequestId = 0;
  const context = {
    random: new SeededRandom(1),
    router: SILENT_ROUTER,
    nextRequestId: () => {
      lastRequestId -= 1;
      return lastRequestId;
    },
    timing: TIMING,
    startCheck: { isReplaying: false },
    boundary: { status: { mode: 'ranked', origin: '' } },
    ...parts,
  };
  return context as unknown as ClusterContext;
}

/** Creates a replica that reports to `membership`. */
export function createReplica(
  clusterId: ClusterId,
  ownMember: { readonly [Part in keyof OwnMember]?: object } = {},
  others: { readonly [Part in keyof ClusterContext]?: object } = {},
): Replica {
  const listener = {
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
    quietHeartbeats: { sendGrant: () => undefined },
    kv: { wantedResults: () => 'none' },
    features: { readsFor: () => 0, mayFollow: () => true, isWithheld: () => false, isKeptOut: () => false },
    ...ownMember,
  };
  const replica = new Replica(fakeContext({ config: { raft: DEFAULT_RAFT_CONFIG }, ownMember: listener, ...others }));
  replica.clusterId = clusterId;
  return replica;
}
