/** Errors of an unexpected shape, and work that arrives late, must not end the process. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { trace } from '@opentelemetry/api';
import { NodeTracerProvider } from '@opentelemetry/sdk-trace-node';
import { hostOf } from '../../../src/api/node-host.ts';
import { Entity, entities } from '../../../src/entities.ts';
import { currentRun } from '../../../src/entities/hosting/method-run.ts';
import type { EntityRuntime } from '../../../src/entities/runtime.ts';
import { startEntities } from '../entity-cluster.ts';
import { gate } from '../gate.ts';

const fail = (): never => assert.fail('this cannot be read');
const revoked = Proxy.revocable({}, {});
revoked.revoke();
const ODD_VALUES: readonly unknown[] = [
  undefined,
  null,
  Symbol('odd'),
  Object.create(null),
  revoked.proxy,
  Object.assign(new Error('odd code'), { code: Object.create(null) }),
  Object.assign(new Error('odd name'), { name: Object.create(null) }),
  Object.defineProperty(new Error(), 'message', { get: fail }),
  Object.defineProperty({}, 'code', { get: fail }),
];

class Counter extends Entity {
  state = 0;
  add(): number {
    return ++this.state;
  }
}

describe('entities', () => {
  it('fail a call once, whatever its method throws', async (t) => {
    let runs = 0;
    class Thrower extends Counter {
      raise(at: number): void {
        runs += 1;
        throw ODD_VALUES[at];
      }
    }
    const { cluster, on } = await startEntities(t, { Thrower }, { size: 2 });
    for (const node of cluster.nodes)
      for (const at of ODD_VALUES.keys()) {
        const thrower = on(node).get(Thrower, 'a', { timeoutMs: 2_000 });
        // The error waits for the first call's save.
        await Promise.all([thrower.add(), assert.rejects(thrower.raise(at), (error) => error instanceof Error)]);
      }
    assert.equal(runs, 2 * ODD_VALUES.length);
  });

  it('reject an aborted call with any reason, although the tracer throws', async (t) => {
    const processor = { onStart: () => undefined, onEnd: fail, forceFlush: async () => {}, shutdown: async () => {} };
    const { cluster, on, errors } = await startEntities(t, { Counter }, { size: 1 });
    trace.setGlobalTracerProvider(new NodeTracerProvider({ spanProcessors: [processor] }));
    t.after(() => trace.disable());
    for (const reason of ODD_VALUES.slice(1)) {
      const controller = new AbortController();
      const call = on(cluster.leader).get(Counter, 'a', controller).add();
      controller.abort(reason);
      assert.equal(await call.catch((error: unknown) => error === reason), true);
    }
    assert.equal(await on(cluster.leader).get(Counter, 'b').add(), 1);
    assert.match(errors.join(), /tracing the call to add of Counter\/b/);
  });

  it('continue if onError throws or rejects', async (t) => {
    let rings = 0;
    class Bell extends Entity {
      arm(): void {
        this.setAlarm(0);
      }
      onAlarm(): void {
        if (++rings < 3) throw Object.create(null);
      }
    }
    const onError = (): unknown => (rings === 1 ? fail() : Promise.reject(revoked.proxy));
    t.mock.method(process, 'emitWarning', () => undefined);
    const { cluster, on } = await startEntities(t, { Bell }, { size: 1, onError });
    await on(cluster.leader).get(Bell, 'a').arm();
    await cluster.advance(4_000);
    assert.equal(rings, 3);
  });

  it("attribute a listener of this.signal to its method, so that the listener's rejections are contained", async (t) => {
    const reached = gate();
    const aborted = gate();
    let name: string | undefined;
    class Listener extends Entity {
      async listen(): Promise<void> {
        this.signal.addEventListener('abort', () => {
          name ??= currentRun()?.name ?? 'no method';
          aborted.open();
        });
        reached.open();
        await aborted.opened;
      }
    }
    const { cluster, on, awayFrom } = await startEntities(t, { Listener });
    const call = on(awayFrom('a')).get(Listener, 'a').listen();
    await reached.opened;
    await cluster.partition(cluster.ownerOf('a'));
    await call;
    assert.equal(name, 'listen of Listener/a');
  });

  it('retry if opening a connection throws', async (t) => {
    const { on, awayFrom } = await startEntities(t, { Counter }, { size: 2 });
    const { network } = hostOf(awayFrom('a')).entityServices.get('entities') as EntityRuntime;
    const connect = t.mock.method(network, 'connect', fail, { times: 3 });
    assert.deepEqual([await on(awayFrom('a')).get(Counter, 'a').add(), connect.mock.callCount()], [1, 3]);
  });

  for (const event of ['its deadline', 'close'])
    it(`do not start a method whose entity is activated only after ${event}`, async (t) => {
      const reached = gate();
      const resumed = gate();
      let runs = 0;
      class Slow extends Entity {
        async onActivate(): Promise<void> {
          reached.open();
          await resumed.opened;
        }
        run(): void {
          runs += 1;
        }
      }
      const { cluster } = await startEntities(t, { Slow }, { size: 1 });
      const app = entities(cluster.leader, { Slow });
      const call = assert.rejects(app.get(Slow, 'a', { timeoutMs: 1_000 }).run());
      await reached.opened;
      await (event === 'close' ? app.close() : cluster.advance(2_000));
      resumed.open();
      await Promise.all([call, cluster.advance(100)]);
      assert.equal(runs, 0);
    });
});
