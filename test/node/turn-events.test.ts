/** Tests what a turn reports about maps and configurations that were replaced within the same turn. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ClusterEffect } from '../../src/core/cluster/messages.ts';
import type { NodeId } from '../../src/model/ids.ts';
import { withoutReplaced } from '../../src/node/node-loop.ts';

function voters(...ids: string[]): ClusterEffect {
  return { kind: 'notify', event: { kind: 'configurationChanged', voters: ids as NodeId[], learners: [] } };
}

const GAINED: ClusterEffect = { kind: 'notify', event: { kind: 'leaseGained' } };
const LOST: ClusterEffect = { kind: 'notify', event: { kind: 'leaseLost' } };

describe('the events of one turn', () => {
  it('include only the last configuration, in its original position', () => {
    const last = voters('b');
    assert.deepEqual(withoutReplaced([voters('a'), GAINED, voters('a', 'b'), last, LOST]), [GAINED, last, LOST]);
  });

  it('include every other event, even if it occurs twice', () => {
    const effects = [GAINED, LOST, GAINED, LOST];
    assert.deepEqual(withoutReplaced(effects), effects);
  });
});
