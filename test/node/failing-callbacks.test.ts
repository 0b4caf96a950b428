/**
 * Tests that an embedded node contains the failures of the application's hooks. The test runner fails a test in which
 * an uncaught exception or an unhandled rejection occurs.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { FunkNode, type Logger, type NodeOptions } from '../../src/index.ts';
import { SyncCalls } from '../../src/node/thread/sync-calls.ts';
import { startCluster } from '../../src/testing.ts';
import { tempDir } from '../support/temp-dir.ts';
import { until } from '../support/until.ts';

const OPTIONS: NodeOptions = { clusterName: `failing-${process.pid}`, interface: '127.0.0.1', bootstrap: true };

function throwUnprintable(): never {
  throw Object.create(null);
}

describe('an embedded node', { timeout: 120_000 }, () => {
  for (const thread of ['own', 'caller'] as const)
    it(`retries an onAcquire hook that throws an unprintable value (thread: ${thread})`, async () => {
      const errors: unknown[] = [];
      const logger: Logger = {
        log: (_level, event, { text }) => void (event === 'acquire' && errors.push(text)),
        child: () => logger,
      };
      const onAcquire = async (): Promise<void> => (errors.length === 0 ? throwUnprintable() : undefined);
      await using node = new FunkNode({ ...OPTIONS, inMemory: true, thread }, { logger, onAcquire });
      await node.start();
      await node.ready();
      assert.equal(errors[0], '{}');
    });

  it('emits a warning if onLost throws or rejects', async (t) => {
    const warned = t.mock.method(process, 'emitWarning', () => undefined);
    const hooks: (() => unknown)[] = [
      (): never => assert.fail('thrown'),
      async (): Promise<never> => assert.fail('rejected'),
    ];
    const cluster = await startCluster({ setup: () => ({ onLost: hooks.shift() ?? (() => undefined) }) });
    t.after(() => cluster.stop());
    for (const node of cluster.nodes.slice(0, 2)) await cluster.partition(node);
    await nextTurn();
    const warnings = warned.mock.calls.map((call) => String(call.arguments[0])).join('\n');
    assert.match(warnings, /onLost failed: .*thrown/);
    assert.match(warnings, /onLost failed: .*rejected/);
  });

  it('emits a warning if the logger throws or rejects', async (t) => {
    const warned = t.mock.method(process, 'emitWarning', () => undefined);
    let lines = 0;
    const log = (): unknown => (lines++ === 0 ? assert.fail('thrown') : Promise.reject(new Error('rejected')));
    const logger: Logger = { log, child: () => logger };
    await using node = new FunkNode({ ...OPTIONS, inMemory: true, thread: 'caller' }, { logger });
    await node.start();
    // Each reload writes at least one line.
    await node.reload();
    await node.reload();
    await until(() => warned.mock.calls.some((call) => /logger failed: .*rejected/.test(String(call.arguments[0]))));
    assert.ok(warned.mock.calls.some((call) => /logger failed: .*thrown/.test(String(call.arguments[0]))));
  });

  it('reports a failed start only to its caller if ready() was aborted', async () => {
    const node = new FunkNode({ ...OPTIONS, inMemory: true });
    await node.stop();
    const starting = node.start();
    await assert.rejects(node.ready({ signal: AbortSignal.abort() }), { name: 'AbortError' });
    await assert.rejects(starting, { code: 'FUNK_NOT_RUNNING' });
    await nextTurn();
  });

  it('still appears secured while its thread is not responding', async (t) => {
    process.env['XDG_CONFIG_HOME'] = tempDir('failing-callbacks');
    await using node = new FunkNode({ ...OPTIONS, dataDir: tempDir('failing-callbacks'), secure: true });
    await node.start();
    const timedOut = t.mock.method(SyncCalls.prototype, 'call', () => undefined);
    const certificate = node.tls?.cert;
    timedOut.mock.restore();
    assert.match(certificate ?? '', /BEGIN CERTIFICATE/);
    assert.equal(certificate, node.tls?.cert);
  });
});
