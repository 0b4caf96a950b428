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

  it('prefer other machines, then more nodes, then the lowest resident ID, then IPv4 and the lowest subnet', () => {
    const chooser = { nodeId: 'm', current: '10.0.1.5', alternatives: ['fd00::5', '1::5', '10.0.10.5', '10.0.9.5'] };
    const seen = (nodeId: string, network: string, isResident: boolean, isRemote = true) => ({
      nodeId,
      network,
      isResident,
      isRemote,
    });
    const local = ['a', 'b'].map((id) => seen(id, '10.0.1.5', true, false));
    assert.equal(chooseNetwork(chooser, [...local, seen('z', 'fd00::5', false)]), 'fd00::5');
    assert.equal(chooseNetwork(chooser, [seen('z', '10.0.9.5', true, false)]), '10.0.9.5');
    assert.equal(chooseNetwork(chooser, [seen('b', '10.0.9.5', true), seen('a', 'fd00::5', true)]), 'fd00::5');
    assert.equal(chooseNetwork(chooser, [seen('z', '10.0.1.5', false), seen('z', 'fd00::5', true)]), '10.0.1.5');
    assert.equal(
      chooseNetwork(
        chooser,
        chooser.alternatives.map((network) => seen('a', network, false)),
      ),
      '10.0.9.5',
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
