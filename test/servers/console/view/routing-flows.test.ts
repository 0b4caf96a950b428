/** Tests request rates, wait times and errors by destination. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { flowsBetween, type RoutingSample } from '../../../../src/servers/console/view/routing-flows.ts';
import { DestinationProblems } from '../../../../src/model/workloads/destination-problems.ts';
import { RoutingTally } from '../../../../src/node/routing-tally.ts';

function sampleOf(at: number, count: number, errors: number): RoutingSample {
  const troubles = new DestinationProblems();
  troubles.add({ service: 'shop', destination: 'n2', errors });
  const requests = ['GET', 'POST'].map((method) => ({ service: 'shop', destination: 'n1', method, count }));
  return { at, stats: { ...new RoutingTally().stats(), requests, troubles: troubles.rows() } };
}

describe('flows of routed requests', () => {
  it('list a failing destination first, even if no request has reached it', () => {
    const flows = flowsBetween(sampleOf(0, 10, 1), sampleOf(2_000, 30, 7));
    assert.deepEqual(
      flows.map(({ destination, perSecond, errorsPerSecond }) => [destination, perSecond, errorsPerSecond]),
      [
        ['n2', 0, 3],
        ['n1', 20, 0],
      ],
    );
  });

  it('have no rate for the first sample or across a restart', () => {
    for (const before of [undefined, sampleOf(0, 99, 0)])
      assert.equal(flowsBetween(before, sampleOf(2_000, 30, 0))[0]?.perSecond, undefined);
  });

  it('are counted in a bounded number of rows, with accurate totals', () => {
    const troubles = new DestinationProblems();
    for (let at = 0; at < 3_000; at++) troubles.add({ service: 'shop', destination: `n${at}`, errors: 1 });
    assert.deepEqual([troubles.rows().length, troubles.rows().at(-1)?.errors], [1_001, 2_000]);
  });
});
