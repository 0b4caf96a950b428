/** Tests what the library waits for, for how long, and what it reports on a timeout. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import dns from 'node:dns';
import { getEventListeners, on } from 'node:events';
import { describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { connectKv, connectManagement } from '../../src/client.ts';
import { FunkNode, formatEndpoint, type NodeOptions, NotReadyError, StoppedError } from '../../src/index.ts';
import { KvClient } from '../../src/api/kv/kv-client.ts';

let clusters = 0;

function options(more: NodeOptions = {}): NodeOptions {
  clusters += 1;
  return { clusterName: `patience-${process.pid}-${clusters}`, interface: '127.0.0.1', inMemory: true, ...more };
}

async function took(call: Promise<unknown>): Promise<{ readonly code: string; readonly ms: number }> {
  const from = performance.now();
  const code = await call.then(
    () => 'done',
    (error: { readonly code?: string }) => error.code ?? String(error),
  );
  return { code, ms: performance.now() - from };
}

describe('waiting for a node', { timeout: 120_000 }, () => {
  it('resolves when the node is ready and has acquired its shards', async () => {
    let isTaken = false;
    const onAcquire = async (): Promise<void> => {
      await new Promise((resolve) => setTimeout(resolve, 300));
      isTaken = true;
    };
    await using node = new FunkNode(options({ bootstrap: true, raftProfile: 'steady' }), { onAcquire });
    await assert.rejects(node.ready(), { code: 'FUNK_NOT_RUNNING' });
    void node.start();
    await node.ready({ timeoutMs: 60_000 });
    assert.deepEqual([isTaken, node.state, node.owns(4711)?.shard], [true, 'Operational', 4711]);
    assert.equal(node.ownerOf('cart-17'), node.id);
  });

  it('reports a long wait as a process warning when there is no logger', async () => {
    await using node = new FunkNode(options({ bootstrapExpect: 3 }));
    await node.start();
    const controller = new AbortController();
    const waiting = node.ready({ signal: controller.signal });
    for await (const [warning] of on(process, 'warning') as AsyncIterable<[Error]>) {
      if (warning.name !== 'FunknodeWarning') continue;
      assert.match(warning.message, /^ready\(\) has been waiting for 5s: the node is Joining; 2 more nodes are needed/);
      break;
    }
    controller.abort();
    await assert.rejects(waiting, { name: 'AbortError' });
  });

  it('reports what is missing on a timeout, and is canceled by the signal or by stopping the node', async () => {
    await using node = new FunkNode(options({ bootstrapExpect: 3 }));
    await node.start();
    await assert.rejects(node.ready({ timeoutMs: 4_000 }), (error: Error) => {
      assert.ok(error instanceof NotReadyError);
      assert.match(error.message, /not ready after 4s: the node is Joining; 2 more nodes are needed: 1 of 3 expected/);
      return true;
    });
    const reason = new Error('enough');
    await assert.rejects(node.ready({ signal: AbortSignal.abort(reason) }), reason);
    const controller = new AbortController();
    const aborted = node.ready({ signal: controller.signal });
    const stopped = node.ready();
    controller.abort(reason);
    await assert.rejects(aborted, reason);
    await Promise.all([assert.rejects(stopped, StoppedError), node.stop()]);
  });
});

describe('a key-value client', { timeout: 120_000 }, () => {
  it('honors its timeouts even if nothing responds', async () => {
    const silent = new KvClient(() => new Promise(() => undefined));
    const calls = [silent.put('a', '1', { timeoutMs: 300 }), silent.delete('a', { timeoutMs: 600 })];
    for (const { code, ms } of await Promise.all(calls.map(took))) {
      assert.equal(code, 'FUNK_NO_LEADER');
      assert.ok(ms < 5_000, `${ms} ms`);
    }
    const controller = new AbortController();
    const aborted = silent.put('a', '1', { signal: controller.signal });
    controller.abort(new Error('enough'));
    await assert.rejects(aborted, /enough/);
  });

  it('leaves no listeners on a signal that outlives its calls', async () => {
    await using node = new FunkNode(options({ bootstrap: true }));
    await node.start();
    await node.ready();
    const management = formatEndpoint(node.view().endpoints.get('ep.clusterfunk.management') ?? { host: '', port: 0 });
    await using outside = connectKv(management);
    const { signal } = new AbortController();
    for (const kv of [outside, node.kv])
      for (let i = 0; i < 20; i++) {
        await kv.put('a', `${i}`, { signal });
        assert.equal((await kv.get('a', { signal }))?.text, `${i}`);
      }
    assert.equal(getEventListeners(signal, 'abort').length, 0);

    const funkctl = fileURLToPath(new URL('../../cmd/funkctl/main.js', import.meta.url));
    const { stdout } = await promisify(execFile)(process.execPath, [
      funkctl,
      '--endpoint',
      management,
      'owner',
      'cart-17',
    ]);
    assert.match(stdout, new RegExp(`Owner: +${node.id}\\n`));
  });
});

it('treats dns, unix, ipv4 and cluster as ordinary host names', async (t) => {
  t.mock.method(dns.promises, 'lookup', async () => [{ address: '127.0.0.1', family: 4 }]);
  await using node = new FunkNode(options({ bootstrap: true }));
  await node.start();
  const { port } = node.view().endpoints.get('ep.clusterfunk.management') ?? { port: 0 };
  for (const host of ['dns', 'unix', 'ipv4', 'cluster']) {
    using client = await connectManagement({ host, port });
    assert.equal((await client.status()).status.nodeId, node.id);
  }
});
