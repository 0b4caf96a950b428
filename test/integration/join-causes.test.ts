/** A node that is told a wrong address says what is wrong with it: whoever creates a cluster because of a typing error has two. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { type AddressInfo, createServer } from 'node:net';
import { after, before, describe, it } from 'node:test';
import { FunkNode, type NodeOptions } from '../../src/index.ts';
import { formatEndpoint } from '../../src/model/endpoint.ts';

const ALPHA = `alpha-${process.pid}`;
const SEALED = `sealed-${process.pid}`;
const key = (): string => randomBytes(32).toString('base64');

describe('a node that joins in vain', { concurrency: true }, () => {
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

  /** What a node says it waits for when it has been told to join there, and whoever is there has had the time to answer. */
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

  it('says that nobody listens there', async () => {
    const server = createServer().listen(0, '127.0.0.1');
    await new Promise((resolve) => server.once('listening', resolve));
    const nowhere = `127.0.0.1:${(server.address() as AddressInfo).port}`;
    await new Promise((resolve) => server.close(resolve));
    const advice = await adviceOf({ clusterName: ALPHA, join: nowhere });
    assert.equal(advice, `no cluster was found through --join; ${nowhere}: connection refused`);
  });

  it('says of which port it was told instead of that of gossip', async () => {
    const ports = [at(alpha, 'ep.raft'), at(alpha, 'ep.clusterfunk.management'), at(alpha, 'ep.http')];
    const advice = await adviceOf({ clusterName: ALPHA, join: ports });
    for (const [index, name] of ['Raft', 'management', 'HTTP'].entries())
      assert.ok(
        advice.includes(`${ports[index]}: that is the ${name} port of a funknode; the default gossip port is 7946`),
        advice,
      );
    assert.doesNotMatch(advice, /bootstrap/);
  });

  it('says that another cluster is there', async () => {
    const address = at(alpha, 'ep.serf');
    const advice = await adviceOf({ clusterName: 'beta', join: address });
    assert.equal(
      advice,
      `no cluster was found through --join; ${address}: it belongs to cluster "${ALPHA}", not "beta"`,
    );
  });

  it('says that the gossip keys differ, or that it has none', async () => {
    const address = at(sealed, 'ep.serf');
    const join = { clusterName: SEALED, join: address };
    const [other, none] = await Promise.all([adviceOf({ ...join, encrypt: key() }), adviceOf(join)]);
    assert.equal(other, `no cluster was found through --join; ${address}: the gossip keys differ`);
    assert.match(none, /: it encrypts gossip, but this node has no key: use --token to join a secured cluster$/);
  });

  it('says that a name is none', async () => {
    const advice = await adviceOf({ clusterName: ALPHA, join: 'nowhere.invalid' });
    assert.match(advice, /^no cluster was found through --join; nowhere\.invalid: .*\((?:ENOTFOUND|EAI_AGAIN)\)$/);
  });

  it('advises to found a cluster when everybody who was named has answered, and has none', async () => {
    const { clusterName } = undecided.view();
    const advice = await adviceOf({ clusterName, join: at(undecided, 'ep.serf') });
    assert.match(
      advice,
      /^none of the nodes that responded belongs to a cluster: if there was one, start its voters with their data; .* pass --bootstrap to one node$/,
    );
  });
});
