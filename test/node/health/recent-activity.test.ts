import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Service } from '../../../src/model/health/health-report.ts';
import { type Boot, nextBoot } from '../../../src/model/ids.ts';
import type { Member } from '../../../src/model/gossip/member.ts';
import type { NodeEvent } from '../../../src/model/node/node-event.ts';
import type { NodeStats } from '../../../src/model/node/node-stats.ts';
import type { ShardMap } from '../../../src/model/shards/shard-map.ts';
import { RecentActivity } from '../../../src/node/health/recent-activity.ts';
import { fakeView } from '../../fake-node-handle.ts';
import { zeroStats } from '../../fake-node-stats.ts';

const VIEW = fakeView({ id: 'n1', leader: 'n1' });
const ZERO = zeroStats();

function syncs(syncCount: number, syncMsSum: number): Partial<NodeStats> {
  return { storage: ZERO.storage && { ...ZERO.storage, syncCount, syncMsSum } };
}

function routed(delivered: number, reason: string, count: number): Partial<NodeStats> {
  const requests = [{ service: 's', destination: 'n2', method: 'GET', count: delivered }];
  return { routing: { ...ZERO.routing, requests, refusals: [{ service: 's', reason, count }] } };
}

function gossip(kind: 'memberFailed' | 'memberLeft'): NodeEvent {
  return { kind, member: { name: 'n3' } as Member };
}

/** Shows the leader a map with each of n3's boot IDs in turn, and returns whether it then reports n3. */
function isFlappingAfter(steps: readonly (number | NodeEvent)[], holdsLease = true): boolean {
  const activity = new RecentActivity();
  for (const [at, step] of steps.entries()) {
    if (typeof step !== 'number') activity.failures.onEvent(step, at);
    else {
      const shardMap = { owners: [{ node: 'n3', boot: step }] } as unknown as ShardMap;
      activity.observe({ ...VIEW, holdsLease, shardMap }, ZERO, at);
    }
  }
  return activity.failures.flapping(steps.length).includes('n3');
}

describe('recent activity', () => {
  const cases: readonly [string, totalsAt: (sample: number) => Partial<NodeStats>, reported?: string][] = [
    ['syncs of 1.5 s', (at) => syncs(at, at * 1_500), 'slowDisk'],
    ['one long sync', (at) => syncs(at, at + 9_000)],
    [
      'slow commits',
      (at) => ({ kv: { ...ZERO.kv, commitSeconds: { buckets: [], sum: at, count: at } } }),
      'slowWrites',
    ],
    ['a tenth of routed requests failing', (at) => routed(at * 90, 'unreachable', at * 10), 'routingErrors'],
    ['a hundredth of them failing', (at) => routed(at * 99, 'unreachable', at)],
    ['a burst of failures', (at) => routed(at, 'broken', Math.min(at, 3) * 500)],
    ['oversized requests', (at) => ({ kv: { ...ZERO.kv, refused: at } })],
    ['a few failures on a quiet node', (at) => routed(0, 'broken', Math.floor(at / 10))],
    ['redirects', (at) => routed(0, 'moved', at)],
    ['failing store requests', (at) => ({ kv: { ...ZERO.kv, proposed: at, unavailable: at } }), 'storeErrors'],
  ];
  for (const [name, totalsAt, reported] of cases)
    it(`${reported ? 'reports' : 'ignores'} ${name}`, () => {
      const activity = new RecentActivity();
      const observe = (sample: number, now: number): string[] =>
        Object.entries(activity.observe(VIEW, { ...ZERO, ...totalsAt(sample) }, now)).flatMap(([field, nodes]) =>
          nodes.map(() => field),
        );
      const seen = Array.from({ length: 30 }, (_, at) => observe(at + 1, at * 3_000));
      assert.deepEqual([...new Set(seen.flat())], reported ? [reported] : []);
      assert.deepEqual(observe(30, 400_000), []);
    });

  it('does not report the requests that failed before a leader was elected', () => {
    const activity = new RecentActivity();
    for (let at = 1; at <= 40; at++) {
      const stats = { ...ZERO, kv: { ...ZERO.kv, unavailable: Math.min(at, 31) } };
      const view = at <= 30 ? { ...VIEW, leader: undefined } : VIEW;
      assert.deepEqual(activity.observe(view, stats, at * 1_000).storeErrors, []);
    }
  });

  it('leaves failing requests to the report of a blocked port, only if that is the Raft port of the leader', () => {
    const reportWithBlocked = (node: string, service: Service, holdsLease = false): readonly string[] | undefined => {
      const follower = { ...fakeView({ id: 'n3', leader: 'n1' }), holdsLease };
      const activity = new RecentActivity();
      const failing = (at: number): NodeStats => ({ ...ZERO, kv: { ...ZERO.kv, forwarded: at, unavailable: at } });
      const blocked = [{ node, service, port: 7947 }];
      const reports = Array.from({ length: 30 }, (_, at) =>
        activity.observe(follower, failing(at), at * 3_000, blocked),
      );
      return reports.at(-1)?.storeErrors;
    };
    assert.deepEqual(reportWithBlocked('n1', 'raft'), []);
    assert.deepEqual(reportWithBlocked('n1', 'raft', true), ['n3']);
    assert.deepEqual(reportWithBlocked('n2', 'raft'), ['n3']);
    assert.deepEqual(reportWithBlocked('n1', 'http'), ['n3']);
  });

  it('reports a node for its fourth failure in ten minutes', () => {
    const activity = new RecentActivity();
    const reports = [0, 1, 2, 3, 20].map((minute) => {
      activity.failures.onEvent(gossip('memberFailed'), minute * 60_000);
      return activity.observe(VIEW, ZERO, minute * 60_000).flapping;
    });
    assert.deepEqual(reports, [[], [], [], ['n3'], []]);
  });

  it('counts a crash that gossip misses, and counts each crash once', () => {
    const failed = gossip('memberFailed');
    assert.equal(isFlappingAfter([1, 2, 3, 4, 5]), true);
    assert.equal(isFlappingAfter([1, failed, 2, 2, 3, failed, 3, 4]), false);
    assert.equal(isFlappingAfter([1, failed, 2, 2, 3, failed, 3, 4, 5]), true);
  });

  it('counts no failure for a graceful restart, a newly attached application, or a replayed map', () => {
    const boots = [1, 2, 3, 4, 5, 6];
    assert.equal(isFlappingAfter(boots.flatMap((boot) => [boot, gossip('memberLeft'), boot])), false);
    const attached = [1 as Boot];
    while (attached.length < 6) attached.push(nextBoot(attached.at(-1) as Boot, true));
    assert.equal(isFlappingAfter(attached), false);
    assert.equal(isFlappingAfter(boots, false), false);
  });
});
