import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SeededRandom } from '../../../src/base/random.ts';
import { chooseNetwork } from '../../../src/servers/discovery/network-choice.ts';
import { Schedule } from '../../../src/servers/discovery/schedule.ts';

/** Each node lists its subnets, starting with the one that it is on. Returns the subnets that they choose at once. */
function choices(nodes: readonly (readonly number[])[], isRemote = true): number[] {
  return nodes.map((own, self) => {
    const address = (subnet = 0): string => `10.0.${subnet}.${self + 1}`;
    const sightings = nodes.flatMap((subnets, other) =>
      subnets
        .filter((subnet) => other !== self && own.includes(subnet))
        .map((subnet) => ({
          nodeId: `n${other}`,
          network: address(subnet),
          isResident: subnet === subnets[0],
          isRemote,
        })),
    );
    const chooser = { nodeId: `n${self}`, current: address(own[0]), alternatives: own.slice(1).map(address) };
    return Number(chooseNetwork(chooser, sightings).split('.')[2]);
  });
}

describe('nodes with several networks', () => {
  it('agree on one, wherever they start', () => {
    const starts = (own: number): number[][] => [
      [own, 9, 10],
      [own, 10, 9],
      [9, 10, own],
      [10, own, 9],
    ];
    for (const a of starts(1))
      for (const b of starts(2))
        for (const c of [...starts(3), [9], [10]]) assert.equal(new Set(choices([a, b, c])).size, 1, `${a} ${b} ${c}`);
  });

  it('stay where they have already met', () => {
    assert.deepEqual(
      choices([
        [2, 1],
        [2, 1],
      ]),
      [2, 2],
    );
  });

  it('stay if they are alone, or all on one machine', () => {
    assert.deepEqual(choices([[2, 1]]), [2]);
    const apart = [
      [2, 1],
      [3, 1],
    ];
    assert.deepEqual(choices(apart, false), [2, 3]);
    assert.deepEqual(choices(apart, true), [1, 1]);
  });
});

it('a node without peers queries at least every 4 s', () => {
  const schedule = new Schedule(new SeededRandom(1), 0);
  let last = 0;
  for (let now = 0; now < 120_000; now += 50) {
    if (schedule.takeQuery(now, true)) last = now;
    assert.ok(now - last <= 4_000, `no query from ${last} to ${now} ms`);
  }
});
