/** Tests that a node outlives a few seconds in which other code in its process holds all the file descriptors. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { addressOf, namespaceOf, Namespaces, skipWithoutNamespaces } from '../support/network-namespaces.ts';
import { freshClusterName, Scratch } from '../support/node-process.ts';

const PRELOAD: string = new URL('../programs/descriptor-shortage.js', import.meta.url).href;

/** The node that runs short has no vote, because a voter stops if it cannot open a file that Raft needs. */
async function survivesShortage(address: string, inside: readonly string[]): Promise<void> {
  await using scratch = new Scratch();
  const common = { cluster: freshClusterName(), interface: address };
  const voter = scratch.start({ ...common, id: 'n1', args: ['--bootstrap'], wrap: inside });
  const node = scratch.start({
    ...common,
    id: 'n2',
    args: ['--non-voting', '--push-pull-interval=500ms', `--join=${await voter.endpoint('ep.serf')}`],
    wrap: [...inside, 'sh', '-c', 'ulimit -n 256 && node=$1 && shift && exec "$node" --expose-gc "$@"', 'sh'],
    env: { NODE_OPTIONS: `--import=${PRELOAD}` },
  });
  await node.operationalUnder({ owners: 2 });
  node.signal('SIGURG');
  const { fields } = await node.waitFor('the end of the shortage', ({ event }) => event === 'shortageEnded');
  assert.equal(fields['cause'], 'EMFILE');
  node.signal('SIGTERM');
  assert.equal((await node.ended).code, 0, node.output);
  assert.doesNotMatch(node.output, /"level":"error"/);
}

describe('a node that is briefly out of file descriptors', () => {
  it('keeps running on loopback', () => survivesShortage('127.0.0.1', []));

  it('keeps running on a LAN, where it watches its address', { skip: skipWithoutNamespaces() }, async () => {
    using namespaces = new Namespaces(1);
    await survivesShortage(addressOf(1), ['ip', 'netns', 'exec', namespaceOf(namespaces.prefix, 1)]);
  });
});
