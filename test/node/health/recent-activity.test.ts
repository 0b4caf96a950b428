import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Service } from '../../../src/model/health/health-report.ts';
import type { NodeStats } from '../../../src/model/node-stats.ts';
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
      activity.onFailure('n3', minute * 60_000);
      return activity.observe(VIEW, ZERO, minute * 60_000).flapping;
    });
    assert.deepEqual(reports, [[], [], [], ['n3'], []]);
  });
});
