/**
 * Tests the Raft information that the sharding core receives, and which nodes may renew a lease. See O-13, O-16 and
 * O-22 in docs/internals/ownership.md.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SeededRandom } from '../../../../src/base/random.ts';
import type { OwnMember } from '../../../../src/core/cluster/own-member.ts';
import { ShardingDriver } from '../../../../src/core/cluster/shards/sharding-driver.ts';
import { Replica } from '../../../../src/core/cluster/replica/replica.ts';
import type { Boot, ClusterId, LogIndex, MemberId, NodeId, Term } from '../../../../src/model/ids.ts';
import { EMPTY_CONFIGURATION, EMPTY_RECOVERED_LOG, type RecoveredLog } from '../../../../src/model/cluster/log.ts';
import { DEFAULT_RAFT_CONFIG } from '../../../../src/core/raft/config.ts';
import { shardingConfig } from '../../../../src/core/sharding/config.ts';
import type { ShardingEffect, ShardingInput } from '../../../../src/core/sharding/messages.ts';
import { Sharding } from '../../../../src/core/sharding/sharding.ts';
import { encodeLeaseMessage } from '../../../../src/wire/sharding/lease.ts';
import { fakeContext, FIXED_TIMING, type Stub } from '../fake-context.ts';

const SELF = 'a@0123456789abcdef' as MemberId;
const BOOT = 7 as Boot;
const CLUSTER = 'AAAAAAAAAAAAAAAAAAAAAA' as ClusterId;

class RecordingSharding extends Sharding {
  readonly told: ShardingInput[] = [];

  override step(input: ShardingInput, now: number, effects: ShardingEffect[]): void {
    this.told.push(input);
    super.step(input, now, effects);
  }
}

function rig(): {
  readonly replica: Replica;
  readonly shardingDriver: ShardingDriver;
  readonly sharding: RecordingSharding;
} {
  const random = new SeededRandom(1);
  const identity = { node: 'a' as NodeId, boot: BOOT };
  const sharding = new RecordingSharding(shardingConfig({ shardCount: 4 }), identity, random, 0);
  const config = {
    nodeId: identity.node,
    clusterName: 'test',
    raft: DEFAULT_RAFT_CONFIG,
    sharding: { leaseMs: 900, clockDrift: 0.02 },
    hasReleaseHook: false,
    hasAcquireHook: false,
  };
  const ownMember: Stub<OwnMember> = {
    self: SELF,
    features: { isWithheld: () => false },
    timing: FIXED_TIMING,
    watches: { flush: () => undefined },
    kv: { wantedResults: () => 'none', isLogSettled: false },
    onRaftEvent: (...event: Parameters<OwnMember['onRaftEvent']>) => shardingDriver.onRaftEvent(...event),
    onRaftReply: () => undefined,
    onCommand: (...[entry, applied, now, effects]: Parameters<OwnMember['onCommand']>) => {
      if (applied.kind === 'shard') shardingDriver.onShardCommand(entry, applied.bytes, now, effects);
    },
    onApplied: (...applied: Parameters<OwnMember['onApplied']>) => shardingDriver.onApplied(...applied),
    onSnapshot: (...[index, image, now, effects]: Parameters<OwnMember['onSnapshot']>) =>
      shardingDriver.step({ kind: 'imageInstalled', index, image }, now, effects),
  };
  const peers = { peer: () => undefined, traits: () => new Map(), shardCandidates: () => [] };
  const context = fakeContext({ config, random, ownMember, peers });
  const replica = new Replica(context);
  replica.clusterId = CLUSTER;
  const shardingDriver = new ShardingDriver(context, sharding);
  Object.assign(ownMember, { replica, shardingDriver });
  return { replica, shardingDriver, sharding };
}

/** Returns a log whose only configuration is in its snapshot. */
function compacted(replica: Replica, sharding: Sharding): RecoveredLog {
  const configuration = { ...EMPTY_CONFIGURATION, voters: [SELF] };
  const lastLog = { term: 3 as Term, index: 40 as LogIndex };
  const meta = { clusterId: CLUSTER, lastLog, configuration, configurationIndex: 1 as LogIndex };
  const bytes = replica.state.image(sharding.image());
  return { ...EMPTY_RECOVERED_LOG, hardState: { term: 3 as Term, vote: null }, snapshot: { meta, bytes } };
}

/** Opens the log, and completes disk writes until the sole voter is the leader and is ready. */
function lead({ replica, shardingDriver, sharding }: ReturnType<typeof rig>): void {
  const effects: Parameters<Replica['open']>[3] = [];
  replica.open(SELF, compacted(replica, sharding), 0, effects);
  for (let now = 0; now < 200; now += 10) {
    for (const effect of effects.splice(0))
      if (effect.kind === 'persist') replica.step({ kind: 'persisted', batchSeq: effect.batch.batchSeq }, now, effects);
    replica.tick(now, effects);
    shardingDriver.tick(now, effects);
  }
  assert.equal(replica.raft?.isReady, true);
}

describe('the sharding core', () => {
  it('learns which nodes vote, even if the configuration came from a snapshot on disk', () => {
    const all = rig();
    lead(all);
    const told = all.sharding.told.filter((input) => input.kind === 'votersChanged');
    assert.deepEqual(told.at(-1)?.nodes, ['a']);
  });

  it('O-22: learns again whether the log is settled each time the node becomes leader', () => {
    const { shardingDriver, sharding } = rig();
    const effects: Parameters<ShardingDriver['tick']>[1] = [];
    shardingDriver.step({ kind: 'logSettled', settled: true }, 0, effects);
    const election = { electedAt: 1, priorLeaseHolder: undefined, noopIndex: 1 as LogIndex };
    shardingDriver.onRaftEvent({ kind: 'becameLeader', term: 1 as Term, ...election }, 1, effects);
    shardingDriver.onRaftEvent({ kind: 'steppedDown', term: 1 as Term, reason: '' }, 2, effects);
    shardingDriver.step({ kind: 'logSettled', settled: true }, 2, effects);
    sharding.told.length = 0;
    shardingDriver.onRaftEvent({ kind: 'becameLeader', term: 2 as Term, ...election }, 3, effects);
    const told = sharding.told.filter((input) => input.kind === 'logSettled');
    assert.equal(told.length, 1);
  });
});

describe('a lease renewal', () => {
  const renew = encodeLeaseMessage({
    kind: 'renew',
    node: 'b' as NodeId,
    boot: 9 as Boot,
    seq: 1,
    appliedIndex: 40 as LogIndex,
    releasedVersion: 0 as LogIndex,
    wantsShards: true,
    respondedTerm: 0 as Term,
    respondedSeq: 0,
  });

  function received(from: string, relayFor: string | undefined): number {
    const all = rig();
    lead(all);
    all.sharding.told.length = 0;
    const message = { bytes: renew, relayFor: relayFor as NodeId | undefined };
    all.shardingDriver.onLeaseFrame(from as MemberId, message, 200, []);
    return all.sharding.told.filter((input) => input.kind === 'received').length;
  }

  it('is accepted from the lease holder', () => {
    assert.equal(received('b@0123456789abcdef', undefined), 1);
  });

  it('O-16: is accepted from a Raft member that relays it', () => {
    assert.equal(received(SELF, 'b'), 1);
  });

  it('O-16: is rejected from any other node', () => {
    assert.equal(received('c@0123456789abcdef', undefined), 0);
    assert.equal(received('c@0123456789abcdef', 'b'), 0);
    assert.equal(received(SELF, 'c'), 0);
  });
});
