/** Tests which timing a node with default options adopts. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { ClusterTiming } from '../../../../src/core/cluster/timing/cluster-timing.ts';
import { TIMING_PROFILES } from '../../../../src/model/cluster/timing.ts';
import { DEFAULT_TIMING } from '../../../../src/model/cluster/timing-steps.ts';
import { fakeContext } from '../fake-context.ts';

it('O-24: assumes the same lease as older nodes if the creation entry has no timing', () => {
  const { leaseMs, ...raft } = DEFAULT_TIMING;
  const step = (): void => undefined;
  const timing = new ClusterTiming(
    fakeContext({
      config: { raft, sharding: { leaseMs, clockDrift: 0.02 }, isTimingAdaptive: true },
      ownMember: {
        records: { read: () => 0 },
        replica: { state: { creation: undefined, timing: undefined }, step },
        shardingDriver: { step },
      },
    }),
  );
  assert.equal(timing.current.leaseMs, leaseMs);
  timing.adopt(0, [], {});
  assert.deepEqual(timing.current, { ...TIMING_PROFILES.fast, clockDrift: 0.02 });
});
