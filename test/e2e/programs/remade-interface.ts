/**
 * Recreates network interfaces under running nodes. In each round, the interface of a lone node is recreated and a
 * second node starts. Then both interfaces are recreated and a third node starts. The program runs in the bridge's
 * namespace (network-namespaces.ts), and its arguments are the namespace prefix, `ipv4` or `ipv6`, and the number of
 * rounds.
 *
 * It prints, as JSON, the milliseconds from each start until all nodes formed one cluster, and fails if that takes too
 * long.
 */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { addressOf, addressOf6, remakeInterface, namespaceOf, useIPv6Alone } from '../support/network-namespaces.ts';
import { freshClusterName, type NodeProcess, Scratch, settled } from '../support/node-process.ts';

const [prefix = '', family = '', rounds = '1'] = process.argv.slice(2);
/** The timeout for discovery. It excludes the program's startup, which is slow on a busy machine. */
const FOUND_MS = 60_000;
const tookMs: number[] = [];

for (let round = 0; round < Number(rounds); round++) {
  await using scratch = new Scratch();
  const cluster = freshClusterName();
  const start = (at: number): NodeProcess =>
    scratch.start({
      id: `n${at}`,
      cluster,
      interface: family === 'ipv6' ? addressOf6(at) : addressOf(at),
      netns: namespaceOf(prefix, at),
    });
  const remake = (at: number): void => {
    remakeInterface(prefix, at);
    if (family === 'ipv6') useIPv6Alone(prefix, at);
  };
  for (const at of [1, 2, 3]) remake(at);
  const nodes = [start(1)];
  await settled(nodes);
  for (const at of [2, 3]) {
    for (let other = 1; other < at; other++) remake(other);
    const node = start(at);
    nodes.push(node);
    const { at: startedAt } = await node.waitFor('started', ({ event }) => event === 'started');
    while (!(await areOne(nodes))) {
      assert.ok(
        performance.now() - startedAt < FOUND_MS,
        `no cluster of all:\n${nodes.map(({ output }) => output).join('\n')}`,
      );
      await sleep(100);
    }
    tookMs.push(Math.round(performance.now() - startedAt));
    // A node is briefly dead while it has no interface. This test does not check the consequences of that.
    process.stderr.write(`round ${round}: ${at} nodes after ${tookMs.at(-1)} ms\n`);
  }
}
process.stdout.write(JSON.stringify(tookMs));

/** Returns whether all nodes have the same cluster ID and list each other as members. */
async function areOne(nodes: readonly NodeProcess[]): Promise<boolean> {
  const pictures = await Promise.all(
    nodes.map(async (node) => {
      const client = await node.client();
      const [{ status }, { members: known }] = await Promise.all([client.status(), client.members()]);
      return { clusterId: status?.clusterId, known: known.length };
    }),
  ).catch(() => []);
  const [first] = pictures;
  return (
    first?.clusterId !== undefined &&
    first.clusterId !== '' &&
    pictures.every(({ clusterId, known }) => clusterId === first.clusterId && known === nodes.length)
  );
}
