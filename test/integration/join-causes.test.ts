/**
 * Tests that a node that is given a wrong join address explains what is wrong with it. An operator who creates a
 * cluster because of a typo would end up with two.
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { type AddressInfo, createServer } from 'node:net';
import { after, before, describe, it } from 'node:test';
import { FunkNode, type NodeOptions } from '../../src/index.ts';
import { formatEndpoint } from '../../src/model/endpoint.ts';

const ALPHA = `alpha-${process.pid}`;
const SEALED = `sealed-${process.pid}`;
const key = (): string => randomBytes(32).toString('base64');

describe('a node that fails to join', { concurrency: true }, () => {
  const nodes: FunkNode[] = [];
  let alpha: FunkNode;
  let sealed: FunkNode;
  let undecided: FunkNode;

  async function start(options: NodeOptions): Promise<FunkNode> {
    const node = new FunkNode({
      interface: '127.0.0.1',
      inMemory: true,
      thread: 'caller',
      serfEndpoint: ':0',
      ...options,
    });
    nodes.push(node);
    await node.start();
    return node;
  }

  /**
   * Starts a node with the given join options, waits until the targets have had time to respond, and returns what the
   * node reports that it is waiting for.
   */
  async function adviceOf(options: NodeOptions): Promise<string> {
    const node = await start(options);
    const until = performance.now() + 60_000;
    const isEarly = / no response yet| connection closed without a response/;
    while (node.view().waiting === undefined || isEarly.test(node.view().waiting?.advice ?? '')) {
      assert.ok(performance.now() < until, 'it never said what it waits for');
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
    return node.view().waiting?.advice ?? '';
  }

  function at(node: FunkNode, endpoint: string): string {
    const found = node.view().endpoints.get(endpoint);
    assert.ok(found !== undefined, endpoint);
    return formatEndpoint(found);
  }

  before(async () => {
    alpha = await start({ clusterName: ALPHA, bootstrap: true });
    sealed = await start({ clusterName: SEALED, bootstrap: true, encrypt: key() });
    undecided = await start({ clusterName: `none-${process.pid}`, join: '127.0.0.1:1' });
  });

  after(async () => {
    await Promise.all(nodes.map((node) => node.stop()));
  });

  it('reports that nothing is listening at the address', async () => {
    const server = createServer().listen(0, '127.0.0.1');
    await new Promise((resolve) => server.once('listening', resolve));
    const nowhere = `127.0.0.1:${(server.address() as AddressInfo).port}`;
    await new Promise((resolve) => server.close(resolve));
    const advice = await adviceOf({ clusterName: ALPHA, join: nowhere });
    assert.equal(advice, `no cluster was found through --join; ${nowhere}: connection refused`);
  });

  it('reports which port it was given instead of the gossip port', async () => {
    const ports = [at(alpha, 'ep.raft'), at(alpha, 'ep.clusterfunk.management'), at(alpha, 'ep.http')];
    const advice = await adviceOf({ clusterName: ALPHA, join: ports });
    for (const [index, name] of ['Raft', 'management', 'HTTP'].entries())
      assert.ok(
        advice.includes(`${ports[index]}: that is a funknode ${name} port; the default gossip port is 7946`),
        advice,
      );
    assert.doesNotMatch(advice, /bootstrap/);
  });

  it('reports that the address belongs to another cluster', async () => {
    const address = at(alpha, 'ep.serf');
    const advice = await adviceOf({ clusterName: 'beta', join: address });
    assert.equal(
      advice,
      `no cluster was found through --join; ${address}: it belongs to cluster "${ALPHA}", not "beta"`,
    );
  });

  it('reports that the gossip keys differ, or that it has no key', async () => {
    const address = at(sealed, 'ep.serf');
    const join = { clusterName: SEALED, join: address };
    const [other, none] = await Promise.all([adviceOf({ ...join, encrypt: key() }), adviceOf(join)]);
    assert.equal(other, `no cluster was found through --join; ${address}: the secrets or gossip keys differ`);
    assert.match(
      none,
      /: the peer encrypts gossip, but this node has no secret or key: to join a secured cluster, set its secret or use --token$/,
    );
  });

  it('reports a host name that does not resolve', async () => {
    const advice = await adviceOf({ clusterName: ALPHA, join: 'nowhere.invalid' });
    assert.match(advice, /^no cluster was found through --join; nowhere\.invalid: .*\((?:ENOTFOUND|EAI_AGAIN)\)$/);
  });

  it('suggests creating a cluster when every listed node has responded and none belongs to one', async () => {
    const { clusterName } = undecided.view();
    const advice = await adviceOf({ clusterName, join: at(undecided, 'ep.serf') });
    assert.match(
      advice,
      /^none of the nodes that responded belongs to a cluster: if there was one, start its voters with their data; .* pass --bootstrap to one node$/,
    );
  });
});
