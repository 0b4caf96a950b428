/**
 * Tests that nodes started with only `funknode --zeroconf` always form one cluster while their machines' networks come
 * up, change and go down.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { freshClusterName, type LogLine, type NodeProcess, Scratch } from '../support/node-process.ts';
import { addressOf, namespaceOf, Namespaces, skipWithoutNamespaces } from '../support/network-namespaces.ts';

/**
 * The timeout from a network change until all nodes share one shard map. This takes a few seconds on a machine that is
 * not busy with other tests.
 */
const CONVERGENCE_TIMEOUT_MS = 60_000;

function startIn(namespaces: Namespaces, scratch: Scratch, cluster: string, at: number): NodeProcess {
  return scratch.start({ id: `n${at}`, cluster, interface: null, netns: namespaceOf(namespaces.prefix, at) });
}

function created(nodes: readonly NodeProcess[]): number {
  return nodes.flatMap(({ lines }) => lines.filter(({ event }) => event === 'clusterFounded')).length;
}

/** Returns the log lines about the node's addresses. */
function networkLines({ lines }: NodeProcess): readonly unknown[] {
  return lines.filter(({ event }) => event === 'network').map(({ fields }) => fields['text']);
}

const says =
  (pattern: RegExp) =>
  (line: LogLine): boolean =>
    line.event === 'network' && pattern.test(String(line.fields['text']));

describe('a machine whose network changes', { skip: skipWithoutNamespaces() }, () => {
  it('joins when it gets its address late and also has a container bridge, and the cluster survives address changes', async () => {
    using namespaces = new Namespaces(3, 'bare');
    await using scratch = new Scratch();
    const cluster = freshClusterName();
    for (const at of [1, 2]) namespaces.plug(at, addressOf(at));
    namespaces.plug(3);
    const nodes = [1, 2, 3].map((at) => startIn(namespaces, scratch, cluster, at));
    const [first, second, third] = nodes as [NodeProcess, NodeProcess, NodeProcess];
    await third.waitFor('a wait', says(/^eth0 has .*: this node will start as soon as an address is available/));
    await first.operationalUnder({ owners: 2 });
    namespaces.readdress(3, undefined, addressOf(3));
    await Promise.all(nodes.map((node) => node.operationalUnder({ owners: 3, ms: CONVERGENCE_TIMEOUT_MS })));
    assert.equal(created(nodes), 1);

    // Until all nodes are voters, the others have no majority without the first node.
    const areVoters = ({ event, fields }: LogLine): boolean =>
      event === 'configurationChanged' && (fields['voters'] as readonly string[]).length === 3;
    await Promise.all(nodes.map((node) => node.waitFor('three voters', areVoters, CONVERGENCE_TIMEOUT_MS)));

    const from = nodes.map(({ lines }) => lines.length);
    namespaces.readdress(2, addressOf(2), addressOf(22));
    await second.waitFor(
      'the move',
      says(/^eth0 has the address 10\.91\.0\.22 instead of 10\.91\.0\.2: /),
      CONVERGENCE_TIMEOUT_MS,
    );
    const hasMoved = ({ event, fields }: LogLine): boolean =>
      event === 'endpointChanged' && fields['msg'] === 'member n2 has moved to 10.91.0.22:7946';
    await third.waitFor('the move of another', hasMoved, CONVERGENCE_TIMEOUT_MS, from[2]);
    namespaces.unplug(1);
    await first.waitFor('the loss', says(/^the interface eth0 is disconnected, /), CONVERGENCE_TIMEOUT_MS);
    const isWait = ({ event, fields }: LogLine): boolean =>
      event === 'waiting' && /; the interface eth0 is disconnected, /.test(String(fields['msg']));
    await first.waitFor('a wait that names the cause', isWait, CONVERGENCE_TIMEOUT_MS, from[0]);
    await third.waitFor(
      'a map without it',
      ({ event, fields }) => event === 'shardMapChanged' && fields['owners'] === 2,
      CONVERGENCE_TIMEOUT_MS,
      from[2],
    );
    namespaces.plug(1, addressOf(1));
    await third.operationalUnder({ owners: 3, from: third.lines.length, ms: CONVERGENCE_TIMEOUT_MS });
    await first.waitFor('the return', says(/again$/), CONVERGENCE_TIMEOUT_MS);
    assert.equal(created(nodes), 1);
    assert.equal(networkLines(first).length, 2, 'a line for each thing that happened');
  });

  it('joins the others when its interface comes up after it created a cluster on loopback, even with only IPv6', async () => {
    using namespaces = new Namespaces(2, 'bare');
    await using scratch = new Scratch();
    const cluster = freshClusterName();
    namespaces.plug(1, 'fd00:91::1');
    const [first, second] = [1, 2].map((at) => startIn(namespaces, scratch, cluster, at)) as [NodeProcess, NodeProcess];
    await Promise.all([first, second].map((node) => node.operationalUnder({ owners: 1 })));
    assert.match(await second.endpoint('ep.serf'), /^127\.0\.0\.1:/);
    const from = second.lines.length;
    namespaces.plug(2, 'fd00:91::2');
    await Promise.all([first, second].map((node) => node.operationalUnder({ owners: 2, ms: CONVERGENCE_TIMEOUT_MS })));
    await second.waitFor(
      'the move',
      says(/^eth0 has the address fd00:91::2: this node has switched to that address$/),
      CONVERGENCE_TIMEOUT_MS,
      from,
    );

    const onLoopback = {
      interface: '127.0.0.1',
      args: ['--join', 'fd00:91::1'],
      netns: namespaceOf(namespaces.prefix, 2),
    };
    const stranger = scratch.start({ ...onLoopback, id: 'n3', cluster });
    const isRefusal = ({ event, fields }: LogLine): boolean =>
      event === 'waiting' && /127\.0\.0\.1, which other machines cannot reach/.test(String(fields['msg']));
    await stranger.waitFor('why it joins nobody', isRefusal, CONVERGENCE_TIMEOUT_MS);
    const isTold = first.lines.some(({ fields }) => fields['member'] === 'n3');
    assert.equal(isTold, false, 'nobody is told of an address that is its own');
  });
});
