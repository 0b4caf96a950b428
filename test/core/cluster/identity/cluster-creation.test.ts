/** Tests which node creates a cluster, and when. See raft.md 9.5. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  ClusterCreation,
  type CreationInput,
  type CreationMode,
} from '../../../../src/core/cluster/identity/cluster-creation.ts';
import type { NodeId } from '../../../../src/model/ids.ts';

const ZEROCONF: CreationMode = { isZeroconf: true, isBootstrap: false, expect: 0 };
const NEVER: CreationMode = { isZeroconf: false, isBootstrap: false, expect: 0 };

function nodes(...names: string[]): NodeId[] {
  return names as NodeId[];
}

describe('a new cluster', () => {
  it('is created immediately with --bootstrap', () => {
    const creation = new ClusterCreation({ ...NEVER, isBootstrap: true });
    const facts = { self: 'b' as NodeId, undecided: nodes('a', 'b'), hasSearchResponse: false };
    assert.equal(creation.evaluate(facts, 0), true);
  });

  it('is created by the node with the smallest ID once discovery has finished and the set of nodes is stable', () => {
    const first = new ClusterCreation(ZEROCONF);
    const second = new ClusterCreation(ZEROCONF);
    const undecided = nodes('b', 'a');
    assert.equal(first.evaluate({ self: 'a' as NodeId, undecided, hasSearchResponse: false }, 0), false);
    assert.equal(first.evaluate({ self: 'a' as NodeId, undecided, hasSearchResponse: false }, 5_000), false);
    assert.equal(first.evaluate({ self: 'a' as NodeId, undecided, hasSearchResponse: true }, 5_001), true);
    assert.equal(second.evaluate({ self: 'b' as NodeId, undecided, hasSearchResponse: true }, 0), false);
    assert.equal(second.evaluate({ self: 'b' as NodeId, undecided, hasSearchResponse: true }, 1_000), false);
  });

  it('needs the declared number of nodes and a finished search with --zeroconf', () => {
    const creation = new ClusterCreation({ ...ZEROCONF, expect: 3 });
    const decide = (undecided: NodeId[], hasSearchResponse: boolean, now: number): boolean =>
      creation.evaluate({ self: 'a' as NodeId, undecided, hasSearchResponse }, now);
    for (const now of [0, 3_600_000]) assert.equal(decide(nodes('a', 'b'), true, now), false);
    for (const now of [3_600_000, 3_700_000]) assert.equal(decide(nodes('a', 'b', 'c'), false, now), false);
    assert.equal(decide(nodes('a', 'b', 'c'), true, 3_700_000), true);
  });

  it('is delayed again when another node appears', () => {
    const creation = new ClusterCreation(ZEROCONF);
    const self = 'a' as NodeId;
    creation.evaluate({ self, undecided: nodes('a'), hasSearchResponse: true }, 0);
    assert.equal(creation.evaluate({ self, undecided: nodes('a', 'b'), hasSearchResponse: true }, 400), false);
    assert.equal(creation.evaluate({ self, undecided: nodes('a', 'b'), hasSearchResponse: true }, 800), false);
    assert.equal(creation.evaluate({ self, undecided: nodes('a', 'b'), hasSearchResponse: true }, 900), true);
  });

  it('is created by the node with the next ID if the first has not done so within three seconds', () => {
    const creation = new ClusterCreation(ZEROCONF);
    const facts = { self: 'b' as NodeId, undecided: nodes('a', 'b'), hasSearchResponse: true };
    assert.equal(creation.evaluate(facts, 0), false);
    assert.equal(creation.evaluate(facts, 3_400), false);
    assert.equal(creation.evaluate(facts, 3_500), true);
  });

  it('waits for the number of nodes in --bootstrap-expect, but not for discovery', () => {
    const creation = new ClusterCreation({ ...NEVER, expect: 3 });
    const self = 'a' as NodeId;
    assert.equal(creation.evaluate({ self, undecided: nodes('a', 'b'), hasSearchResponse: false }, 60_000), false);
    const facts = { self, undecided: nodes('a', 'b', 'c'), hasSearchResponse: false };
    assert.equal(creation.evaluate(facts, 60_001), false, 'another node may already be creating it');
    assert.equal(creation.evaluate(facts, 60_501), true);
  });

  it('waits much longer for a node that is known to be allowed to create it', () => {
    const creation = new ClusterCreation({ ...NEVER, isZeroconf: true });
    const facts = { self: 'b' as NodeId, undecided: nodes('a', 'b'), eligible: nodes('a'), hasSearchResponse: true };
    assert.deepEqual(
      [0, 30_000, 33_500].map((now) => creation.evaluate(facts, now)),
      [false, false, true],
    );
  });

  it('gives the first node more time to create it with --bootstrap-expect', () => {
    const creation = new ClusterCreation({ ...NEVER, expect: 2 });
    const facts = { self: 'b' as NodeId, undecided: nodes('a', 'b'), hasSearchResponse: false };
    assert.equal(creation.evaluate(facts, 0), false);
    assert.equal(creation.evaluate(facts, 9_900), false, 'its machine may be busy');
    assert.equal(creation.evaluate(facts, 10_500), true);
  });

  it('requires a majority of the founders, and is created immediately by the smallest ID if all are present', () => {
    const mode = { ...NEVER, initialNodes: nodes('a', 'b', 'c') };
    const creation = new ClusterCreation(mode);
    const facts = (...undecided: string[]): CreationInput => ({
      self: 'b' as NodeId,
      undecided: nodes(...undecided),
      hasSearchResponse: false,
    });
    assert.equal(creation.mayCreate, true);
    assert.equal(creation.evaluate(facts('b', 'x', 'y'), 0), false);
    assert.equal(creation.evaluate(facts('b', 'x', 'y'), 60_000), false, 'others do not count');
    assert.equal(creation.evaluate(facts('c', 'b'), 60_000), false);
    assert.equal(creation.evaluate(facts('c', 'b'), 61_400), false, 'the third may come yet');
    assert.equal(creation.evaluate(facts('c', 'b'), 61_500), true);
    assert.equal(creation.evaluate(facts('c', 'b', 'a'), 70_000), false, 'it is for a to do');
    const first = new ClusterCreation(mode);
    assert.equal(first.evaluate({ ...facts('c', 'b', 'a'), self: 'a' as NodeId }, 0), true);
    const other = new ClusterCreation(mode);
    assert.equal(other.evaluate({ ...facts('a', 'b', 'c', 'x'), self: 'x' as NodeId }, 60_000), false);
  });

  it('is never created with --join alone', () => {
    const creation = new ClusterCreation(NEVER);
    assert.equal(creation.mayCreate, false);
    assert.equal(
      creation.evaluate({ self: 'a' as NodeId, undecided: nodes('a'), hasSearchResponse: true }, 60_000),
      false,
    );
  });
});
