/**
 * Tests a five-node network that is partitioned 2|3 and then heals. The minority stops serving, the majority serves all
 * shards, and the nodes then form one cluster again without operator action.
 */
import { describe, it, type TestContext } from 'node:test';
import { fileURLToPath } from 'node:url';
import { budget } from '../../budget.ts';
import { runProgram } from '../../peers/peer.ts';
import { Namespaces, skipWithoutNamespaces } from '../support/network-namespaces.ts';
import { distribution } from '../support/node-process.ts';

const PROGRAM = fileURLToPath(new URL('../programs/repeated-splits.js', import.meta.url));

interface Measured {
  readonly minorityStopped: readonly number[];
  readonly majorityServes: readonly number[];
  readonly healed: readonly number[];
  readonly answers: number;
}

async function splits(test: TestContext, way: 'zeroconf' | 'join', rounds: number, lastsMs: number): Promise<void> {
  using namespaces = new Namespaces(5);
  const inside = ['netns', 'exec', namespaces.middle, process.execPath, '--enable-source-maps', PROGRAM];
  const words = [namespaces.prefix, way, String(rounds), String(lastsMs)];
  const text = await runProgram('ip', [...inside, ...words], 90_000 + rounds * (lastsMs + 60_000));
  const measured = JSON.parse(text) as Measured;
  test.diagnostic(`split to minority not Operational: ${distribution(measured.minorityStopped)}`);
  test.diagnostic(`split to majority Operational: ${distribution(measured.majorityServes)}`);
  test.diagnostic(`healed to all five Operational: ${distribution(measured.healed)}; ${measured.answers} answers`);
}

describe('a five-node network that is partitioned 2|3', { skip: skipWithoutNamespaces() }, () => {
  it('is one cluster again after it heals, with join addresses and the leader on either side', async (t) =>
    splits(t, 'join', budget({ full: 2, long: 8 }), 2_000));

  it('is one cluster again after it heals, with multicast discovery', async (t) =>
    splits(t, 'zeroconf', budget({ full: 1, long: 8 }), 2_000));

  it(
    'is one cluster again after a partition that lasts until gossip has given up',
    { skip: budget({ full: true, long: false }) && 'runs in the long soak' },
    async (t) => splits(t, 'zeroconf', 2, 60_000),
  );
});
