/** Tests the node loop, including how a turn handles an exception and what happens after a stop. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Cluster } from '../../src/core/cluster/cluster.ts';
import type { ClusterInput, ClusterOutcome } from '../../src/core/cluster/messages.ts';
import type { ClusterId, NodeId } from '../../src/model/ids.ts';
import { EMPTY_RECOVERED_LOG } from '../../src/model/cluster/log.ts';
import type { NodeEvent } from '../../src/model/node/node-event.ts';
import { resolveNodeConfig } from '../../src/config/node-config.ts';
import { toClusterConfig } from '../../src/config/cluster-config.ts';
import { openMemoryStorage } from '../../src/io/storage/memory-log.ts';
import { NodeLoop, type Performer } from '../../src/node/node-loop.ts';
import { SystemClock } from '../../src/io/system-clock.ts';
import { SystemRandom } from '../../src/io/system-random.ts';
import { ContainedFailures } from '../../src/model/node/contained-failures.ts';
import type { Logger } from '../../src/model/ports/logger.ts';
import { until } from '../support/until.ts';

interface Rig {
  /** The texts of logged internal errors. */
  readonly logged: string[];
  readonly loop: NodeLoop;
  readonly clock: SystemClock;
  readonly stops: { readonly reason: string; readonly exitCode: number }[];
  readonly performed: string[];
}

/** Creates a test rig in which effects of the kind `failing` throw. */
function rig(failing?: string): Rig {
  const clock = new SystemClock();
  const identity = openMemoryStorage({ nodeId: 'a' as NodeId });
  const start = {
    startedAt: clock.monotonic(),
    startedWallMs: clock.wall(),
    hasReleaseHook: false,
    hasAcquireHook: false,
    startsLoading: false,
  };
  const gossip = { host: '127.0.0.1', port: 7946 };
  const config = toClusterConfig(resolveNodeConfig({ bootstrap: true, inMemory: true }), identity, gossip, start);
  const cluster = new Cluster(config, EMPTY_RECOVERED_LOG, undefined, new SystemRandom());
  const stops: Rig['stops'] = [];
  const performed: string[] = [];
  const performer: Performer = {
    perform: (effect) => {
      if (effect.kind === failing) throw new TypeError('a planted mistake');
      if (effect.kind !== 'stop') {
        performed.push(effect.kind);
        return;
      }
      stops.push(effect);
      loop.stop(effect.reason, effect.exitCode);
    },
  };
  const logged: string[] = [];
  const logger: Logger = { log: (_level, _event, { text }) => logged.push(String(text)), child: () => logger };
  const loop = new NodeLoop(cluster, clock, performer, new ContainedFailures(logger, () => 0));
  return { loop, clock, stops, performed, logged };
}

async function turns(count = 3): Promise<void> {
  for (let i = 0; i < count; i++) await new Promise((resolve) => setImmediate(resolve));
}

/** An input that the core never requested from the disk, so it triggers an assertion. */
const IMPOSSIBLE: ClusterInput = { kind: 'identified', clusterId: 'AAAAAAAAAAAAAAAAAAAAAA' as ClusterId };
const START: ClusterInput = { kind: 'start', tags: new Map(), endpoints: new Map() };

describe('the node loop', () => {
  for (const deadline of [0, Number.NEGATIVE_INFINITY])
    it(`is not late for the deadline ${deadline}, which had passed before the turn`, async (t) => {
      const { loop, clock } = rig();
      const turn = t.mock.method(Cluster.prototype, 'turn', () => Number.POSITIVE_INFINITY);
      turn.mock.mockImplementationOnce(() => deadline);
      const startedAt = clock.monotonic();
      loop.post(START);
      await until(() => turn.mock.callCount() > 1);
      const [latenessMs = assert.fail('the timer has not fired')] = clock.takeLateness();
      assert.ok(latenessMs <= clock.monotonic() - startedAt, `${latenessMs} ms`);
    });

  it('stops with 70 when a turn violates an invariant, and responds to pending requests', async () => {
    const { loop, stops } = rig();
    const answers: ClusterOutcome[] = [];
    const events: NodeEvent[] = [];
    loop.subscribe((event) => events.push(event));
    loop.post(START);
    await turns();
    loop.post(IMPOSSIBLE);
    loop.request({ kind: 'drain' }, (outcome) => answers.push(outcome));
    await turns();
    assert.equal(stops.length, 1);
    assert.equal(stops[0]?.exitCode, 70);
    assert.match(stops[0]?.reason ?? '', /InvariantError/);
    assert.equal(loop.isStopped, true);
    assert.deepEqual(
      answers.map((outcome) => outcome.kind === 'refused' && outcome.code),
      ['STOPPED'],
    );
    assert.equal(events.at(-1)?.kind, 'stopped');
  });

  it('keeps running when a request’s callback or a send throws', async () => {
    const { loop, stops, logged } = rig('openStream');
    loop.post(START);
    await turns();
    loop.request({ kind: 'join', addresses: [{ host: '127.0.0.1', port: 1 }] }, () => undefined);
    loop.request({ kind: 'undrain' }, () => {
      throw new TypeError('a broken callback');
    });
    await turns();
    assert.deepEqual(stops, []);
    loop.stop('over', 0);
    assert.deepEqual(logged.toSorted(), [
      'answering a request failed: TypeError: a broken callback',
      'openStream failed: TypeError: a planted mistake',
    ]);
  });

  it('stops with 1, not 70, when the runtime fails to perform a write', async () => {
    const { loop, stops } = rig('identify');
    loop.post(START);
    await turns();
    loop.stop('over', 0);
    assert.deepEqual(
      stops.map(({ exitCode }) => exitCode),
      [1],
    );
  });

  it('performs none of a turn’s remaining effects after it has stopped', async () => {
    const { loop, stops, performed } = rig();
    loop.post(START);
    await turns();
    performed.length = 0;
    loop.post({ kind: 'persistFailed', reason: 'EIO' });
    loop.post({
      kind: 'request',
      requestId: 7 as never,
      request: { kind: 'join', addresses: [{ host: '127.0.0.1', port: 1 }] },
    });
    await turns();
    assert.equal(stops[0]?.exitCode, 74);
    assert.deepEqual(performed, []);
  });

  it('continues when a subscriber throws, notifies the other subscribers, and reports the error as uncaught', async () => {
    const { loop, stops } = rig();
    const heard: NodeEvent[] = [];
    const unsubscribe = loop.subscribe(() => {
      throw new Error('the subscriber is broken');
    });
    loop.subscribe((event) => heard.push(event));
    const listeners = process.rawListeners('uncaughtException') as ((error: Error) => void)[];
    process.removeAllListeners('uncaughtException');
    const uncaught: string[] = [];
    const note = (error: Error): void => {
      uncaught.push(error.message);
    };
    process.on('uncaughtException', note);
    try {
      loop.post(START);
      await turns(6);
      unsubscribe();
    } finally {
      process.off('uncaughtException', note);
      for (const listener of listeners) process.on('uncaughtException', listener);
    }
    assert.ok(heard.length > 0);
    assert.equal(uncaught.length, heard.length);
    assert.equal(uncaught[0], 'the subscriber is broken');
    assert.deepEqual(stops, []);
    loop.stop('over', 0);
  });
});
