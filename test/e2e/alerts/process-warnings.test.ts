/** Tests that an application without a logger learns of open ports and of a cluster that has yielded. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { it } from 'node:test';
import { PeerProcess, runProgram } from '../../peers/peer.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { until } from '../../support/until.ts';
import { addressOf, namespaceOf, Namespaces, skipWithoutNamespaces } from '../support/network-namespaces.ts';
import { APPLICATION, PACKAGE } from './support/monitored-cluster.ts';

it('embedded nodes warn once about their open ports and about yielding', {
  skip: skipWithoutNamespaces(),
}, async () => {
  using namespaces = new Namespaces(2);
  const nodeIn = (at: number): string[] => ['netns', 'exec', namespaceOf(namespaces.prefix, at), process.execPath];
  const funkctl = (at: number, ...words: string[]): Promise<true | string> => {
    const command = [join(PACKAGE, 'dist/cmd/funkctl/start.js'), '--endpoint', `${addressOf(at)}:7948`, ...words];
    return runProgram('ip', [...nodeIn(at), ...command]).then(() => true, String);
  };
  const nodes = [1, 2].map((at) => {
    const options = { bootstrap: true, interface: addressOf(at), dataDir: tempDir('warnings') };
    const thread = at === 1 ? { thread: 'caller' } : {};
    return new PeerProcess('ip', [...nodeIn(at), APPLICATION, PACKAGE, JSON.stringify({ ...options, ...thread })]);
  });
  for (const at of [1, 2]) await until('the cluster has data', () => funkctl(at, 'kv', 'put', 'a', '1'));
  await until('the clusters meet', () => funkctl(2, 'join', `${addressOf(1)}:7946`));
  const counts = (pattern: RegExp): number[] =>
    nodes.map(({ lines }) => lines.filter((line) => pattern.test(line)).length);
  const yielded = /FunknodeWarning: .*so this cluster, \S+ has stopped/;
  await until('a warning', () => counts(yielded).includes(1) || nodes.map(({ output }) => output).join(), 60_000);
  await Promise.all(nodes.map((node) => node.stop('SIGTERM')));
  assert.deepEqual(counts(yielded).sort(), [0, 1]);
  assert.deepEqual(counts(/FunknodeWarning: anyone who can reach these ports/), [1, 1]);
});
