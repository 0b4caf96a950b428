/** Tests zone-aware clients, which prefer nodes in their own zone and use other nodes depending on load. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { NearestNode } from '../../../src/routing/client/nearest-node.ts';
import { OwnerCache, type Target } from '../../../src/routing/client/owner-cache.ts';
import { fakeShardMap } from '../../fake-node-handle.ts';
import { FakeSource } from './fake-source.ts';

function cacheFor(zone: string, zones: Readonly<Record<string, string>>): { cache: OwnerCache; source: FakeSource } {
  const source = new FakeSource();
  const tags = Object.entries(zones).map(([node, name], at) => [node, { 'ep.web': `10.0.0.${at + 1}:80`, zone: name }]);
  source.showNodes(Object.fromEntries(tags) as Record<string, Record<string, string>>);
  return { cache: new OwnerCache(source, 'web', zone), source };
}

function chosenBy(cache: OwnerCache): Target {
  const target = cache.choose(undefined);
  assert.ok('node' in target);
  return target;
}

describe('a client in a zone', () => {
  it('spreads requests over the nodes in its zone, and uses no others while they are lightly loaded', () => {
    const { cache } = cacheFor('a', { n1: 'a', n2: 'a', n3: 'b' });
    const asked = Array.from({ length: 100 }, () => chosenBy(cache).node);
    assert.deepEqual([...new Set(asked)].sort(), ['n1', 'n2']);
    assert.equal(asked.filter((node) => node === 'n1').length, 50);
  });

  it('gives equal nodes equal shares, for any layout of zones and any size of batch', () => {
    for (const layout of ['aab', 'aba', 'aabbbbb', 'baaab', 'abcabcab', 'aaa', 'aaaa', 'bbc'])
      for (const batch of [1, 2, 3, 4]) {
        const { cache } = cacheFor('a', Object.fromEntries(layout.split('').map((zone, at) => [`n${at}`, zone])));
        const chosen = Array.from({ length: 120 / batch }).flatMap(() => {
          const requests = Array.from({ length: batch }, () => {
            const target = chosenBy(cache);
            return { node: target.node, end: cache.begin(target) };
          });
          for (const { end } of requests) end();
          return requests;
        });
        const equal = layout.split('').flatMap((zone, at) => (zone === 'a' || !layout.includes('a') ? `n${at}` : []));
        const counts = equal.map((name) => chosen.filter(({ node }) => node === name).length);
        assert.deepEqual(counts, Array(equal.length).fill(120 / equal.length), `${layout} in batches of ${batch}`);
      }
  });

  it('divides the share of a busy or unresponsive node equally', () => {
    const nodes = ['busy', 'unresponsive', 'n1', 'n2'].map((node) => ({ node, isNear: true }));
    const nearest = new NearestNode();
    nearest.begin('busy');
    nearest.deprioritize('unresponsive', 0);
    const chosen = Array.from({ length: 100 }, () => nearest.choose(nodes, 0)?.node);
    for (const name of ['n1', 'n2']) assert.equal(chosen.filter((node) => node === name).length, 50);
  });

  it('spills over to other zones under heavy load, and returns afterwards', () => {
    const { cache } = cacheFor('a', { n1: 'a', n2: 'b' });
    const underWay = Array.from({ length: 100 }, () => {
      const target = chosenBy(cache);
      return { node: target.node, end: cache.begin(target) };
    });
    const away = underWay.filter(({ node }) => node === 'n2').length;
    assert.ok(underWay.slice(0, 8).every(({ node }) => node === 'n1'));
    assert.ok(away >= 25 && away <= 35, `${away} of 100 went to the other zone`);
    for (const { end } of underWay) end();
    assert.equal(chosenBy(cache).node, 'n1');
  });

  it('avoids an unresponsive node, and uses any node if its zone has none', () => {
    const { cache, source } = cacheFor('a', { n1: 'a', n2: 'b', n3: 'c' });
    cache.deprioritizeTarget(chosenBy(cache));
    assert.notEqual(chosenBy(cache).node, 'n1');
    source.showNodes({ n2: { 'ep.web': '10.0.0.2:80', zone: 'b' } });
    assert.equal(chosenBy(cache).node, 'n2');
    cache.deprioritizeTarget(chosenBy(cache));
    assert.equal(chosenBy(cache).node, 'n2');
  });

  it('sends a request with a key to the owner, regardless of zone', () => {
    const { cache, source } = cacheFor('a', { n1: 'a', n2: 'b' });
    source.show({ shardMap: fakeShardMap(['n1', 'n2'], 12) });
    const target = cache.choose(() => 1);
    assert.ok('node' in target);
    assert.equal(target.node, 'n2');
  });

  it('retries an unresponsive node after five seconds', () => {
    const nearest = new NearestNode();
    const nodes = [
      { node: 'n1', isNear: true },
      { node: 'n2', isNear: false },
    ];
    nearest.deprioritize('n1', 1_000);
    assert.equal(nearest.choose(nodes, 5_999)?.node, 'n2');
    assert.equal(nearest.choose(nodes, 6_000)?.node, 'n1');
    assert.equal(nearest.choose([], 6_000), undefined);
  });
});
