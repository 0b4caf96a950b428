/**
 * Tests that a node can still be discovered by a later node after its network interface has been deleted and recreated.
 */
import { describe, it, type TestContext } from 'node:test';
import { fileURLToPath } from 'node:url';
import { budget } from '../../budget.ts';
import { runProgram } from '../../peers/peer.ts';
import { Namespaces, skipWithoutNamespaces } from '../support/network-namespaces.ts';
import { distribution } from '../support/node-process.ts';

const PROGRAM = fileURLToPath(new URL('../programs/remade-interface.js', import.meta.url));

async function remake(t: TestContext, family: 'ipv4' | 'ipv6', rounds: number): Promise<void> {
  using namespaces = new Namespaces(3);
  const words = [process.execPath, '--enable-source-maps', PROGRAM, namespaces.prefix, family, String(rounds)];
  const text = await runProgram('ip', ['netns', 'exec', namespaces.middle, ...words], 60_000 + rounds * 120_000);
  t.diagnostic(`a node started meanwhile to one cluster of all: ${distribution(JSON.parse(text) as number[])}`);
}

describe('an interface that is deleted and recreated', { skip: skipWithoutNamespaces() }, () => {
  it('does not split the cluster, even when nodes start in the meantime', async (t) =>
    remake(t, 'ipv4', budget({ full: 1, long: 20 })));

  it('does not split a cluster of IPv6-only hosts', async (t) => remake(t, 'ipv6', budget({ full: 1, long: 5 })));
});
