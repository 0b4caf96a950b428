/** Tests the order of the steps of `shutDown`, with a real server and a fake node. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { ServerResponse } from 'node:http';
import { describe, it, type TestContext } from 'node:test';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { type NodeHost, type NodePart, provideHost } from '../../../src/api/node-host.ts';
import { until } from '../../support/until.ts';
import { type HttpNode, httpPair } from './http-rig.ts';
import { headerOf } from './raw-http.ts';

const LONG_GRACE = { drainMs: 0, graceMs: 120_000 };
/** Timers fire in order, so a shutdown that did not wait has taken its next step by then, even on a slow machine. */
const SETTLE_MS = 50;

interface BusyNode extends HttpNode {
  readonly response: ServerResponse;
  /** The body that the client receives, or its error. */
  readonly received: Promise<string>;
  readonly hasStopped: () => boolean;
}

/** Starts a node with one request in progress. The request has no shard, so no release would wait for it. */
async function startBusyNode(t: TestContext, onStop?: (parts: Set<NodePart>) => Promise<void>): Promise<BusyNode> {
  const ignore = (): undefined => undefined;
  const { owner } = await httpPair(t, (routing) => routing.handler(ignore, ignore));
  const parts = new Set<NodePart>();
  const stop = t.mock.fn(async () => onStop?.(parts));
  provideHost(Object.assign(owner.router.node, { stop }), { parts } as NodeHost);
  const received = fetch(owner.url)
    .then((one) => one.text())
    .catch(String);
  const [, response] = (await once(owner.server, 'request')) as [unknown, ServerResponse];
  return { ...owner, response, received, hasStopped: () => stop.mock.callCount() > 0 };
}

describe('shutDown', () => {
  it('keeps the node running for drainMs, even without requests', async (t) => {
    const { routing, server, response, received, hasStopped } = await startBusyNode(t);
    response.end();
    await received;
    const settled = sleep(SETTLE_MS);
    const shutdown = routing.shutDown(server, { ...LONG_GRACE, drainMs: 4 * SETTLE_MS });
    await settled;
    assert.deepEqual([hasStopped(), server.listening], [false, true]);
    await shutdown;
    assert.equal(hasStopped(), true);
  });

  it('serves new requests until the node stops, and asks their clients to reconnect', async (t) => {
    const { routing, server, response, raw } = await startBusyNode(t);
    assert.equal(routing.isShuttingDown, false);
    const shutdown = routing.shutDown(server, LONG_GRACE);
    assert.equal(routing.isShuttingDown, true);
    server.once('request', (_request, late) => late.end());
    const reply = await raw('GET / HTTP/1.1');
    response.end();
    await shutdown;
    assert.deepEqual([reply.status, headerOf(reply, 'connection')], [200, 'close']);
  });

  it('stops the node once a request has responded, and closes its connection once it has finished', async (t) => {
    const { routing, server, response, received, hasStopped } = await startBusyNode(t);
    const shutdown = routing.shutDown(server, LONG_GRACE);
    await sleep(SETTLE_MS);
    assert.equal(hasStopped(), false);
    response.write('first ');
    await until(hasStopped);
    await sleep(SETTLE_MS);
    response.end('last');
    assert.equal(await received, 'first last');
    await shutdown;
    assert.equal(server.listening, false);
  });

  it('keeps the node in the cluster for a request that arrived while its shards were moving', async (t) => {
    const steps: string[] = [];
    const { routing, server, response, raw } = await startBusyNode(t, async (parts) => {
      const reply = raw('GET / HTTP/1.1');
      const [, late] = (await once(server, 'request')) as [unknown, ServerResponse];
      const released = Promise.all([...parts].map(async (part) => await part.finishRequests?.())).then(() =>
        steps.push('released'),
      );
      await nextTurn();
      steps.push('responded');
      late.end();
      await Promise.all([released, reply]);
    });
    response.end();
    await routing.shutDown(server, LONG_GRACE);
    assert.deepEqual(steps, ['responded', 'released']);
  });

  it('cuts off a request that outlasts graceMs, and reports it', async (t) => {
    const { routing, server, received, hasStopped, errors } = await startBusyNode(t);
    await routing.shutDown(server, { drainMs: 0, graceMs: 10 });
    assert.equal(hasStopped(), true);
    assert.match(await received, /fetch failed/);
    assert.match(errors.join(), /did not finish within graceMs \(10\): 1/);
  });
});
