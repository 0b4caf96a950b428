/**
 * Tests when and in which order an application's shard hooks are called, and how late or failed results are handled.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { LogIndex, NodeId, ShardId, Boot } from '../../../src/model/ids.ts';
import type { NodeEvent } from '../../../src/model/node/node-event.ts';
import type { ShardState } from '../../../src/model/shards/shard-map.ts';
import { Ownerships } from '../../../src/node/ownership/ownerships.ts';
import { ShardHookCalls } from '../../../src/node/ownership/shard-hook-calls.ts';
import {
  HandOverRefusedError,
  HookOverError,
  type ShardAcquisition,
  type ShardHooks,
  type ShardRelease,
} from '../../../src/model/ports/shard-hooks.ts';
import { hookCalls } from '../../../src/node/library/shard-hooks.ts';

const at = (value: number): LogIndex => value as LogIndex;
const ids = (...shards: number[]): ShardId[] => shards as ShardId[];
const B = { node: 'b' as NodeId, boot: 2 as Boot };

function releasing(version: number, ...shards: number[]): NodeEvent {
  const epochs = shards.map(() => at(5));
  return {
    kind: 'shardsReleasing',
    layout: { shardCount: 100 },
    shards: ids(...shards),
    epochs,
    to: shards.map(() => B),
    version: at(version),
    deadline: 400,
  };
}

function started(epoch: number, shards: number[], isResumed = false): NodeEvent {
  return {
    kind: 'shardsStarted',
    layout: { shardCount: 100 },
    shards: ids(...shards),
    epoch: at(epoch),
    from: shards.map(() => undefined),
    isResumed,
  };
}

/** Waits for all pending work to finish. */
const settled = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

function rig(hooks: ShardHooks) {
  const told: string[] = [];
  const states: ShardState[] = [];
  const calls = new ShardHookCalls(
    hookCalls(hooks, new Ownerships()),
    {
      now: () => 0,
      releaseFailed: () => undefined,
      released: (version, given) => {
        told.push(`released ${version}`);
        states.push(...given);
      },
      acquired: (shards, epoch) => told.push(`acquired ${shards.join()} in ${epoch}`),
      takeState: (shard, epoch) => Buffer.from(`${shard} in ${epoch}`),
    },
    { log: (_level, event) => told.push(`error in ${event}`), child: () => assert.fail('no rooms here') },
  );
  return { calls, told, states };
}

/** Returns a promise that the test resolves manually. */
function gate(): { readonly open: () => void; readonly opened: Promise<void> } {
  let open = (): void => undefined;
  const opened = new Promise<void>((resolve) => {
    open = resolve;
  });
  return { open: () => open(), opened };
}

describe('the release hook', () => {
  it('O-5: receives the shards, their tokens, their next owners and the deadline, and notifies the node when it is done', async () => {
    const seen: ShardRelease[] = [];
    const { calls, told } = rig({
      onRelease: async (shards, deadlineMs, release) => {
        assert.deepEqual([shards, deadlineMs], [ids(1, 2), 400]);
        seen.push(release);
      },
    });
    calls.onEvent(releasing(7, 1, 2));
    await settled();
    assert.deepEqual(seen[0]?.shards[1], { shard: 2, shardCount: 100, epoch: 5, to: B });
    assert.deepEqual(told, ['released 7']);
  });

  it('acknowledges nothing if it rejects or throws', async () => {
    const { calls, told } = rig({
      onRelease: async () => {
        throw new Error('no');
      },
    });
    calls.onEvent(releasing(7, 1));
    await settled();
    assert.deepEqual(told, ['error in release']);
  });

  it('hands over the latest state, and rejects state that is too large or for a shard that is not being released', async () => {
    const { calls, states } = rig({
      onRelease: async (_shards, _deadline, release) => {
        const [one, two] = ids(1, 2) as [ShardId, ShardId];
        release.handOver(one, Buffer.from('older'));
        release.handOver(one, Buffer.from('newer'));
        assert.throws(() => release.handOver(two, new Uint8Array(1)), HandOverRefusedError);
        assert.throws(() => release.handOver(one, new Uint8Array(1024 * 1024 + 1)), HandOverRefusedError);
      },
    });
    calls.onEvent(releasing(7, 1));
    await settled();
    assert.deepEqual(
      states.map(({ shard, bytes }) => [shard, Buffer.from(bytes).toString()]),
      [[1, 'newer']],
    );
  });

  it('O-6: receives the reason for a cancellation through its signal', async () => {
    const reasons: unknown[] = [];
    const { calls } = rig({
      onRelease: async (_shards, _deadline, { signal }) =>
        await new Promise((resolve) => {
          signal.addEventListener('abort', () => {
            reasons.push(signal.reason instanceof HookOverError ? signal.reason.reason : signal.reason);
            resolve();
          });
        }),
    });
    calls.onEvent(releasing(7, 1));
    calls.onEvent({ kind: 'shardsReleaseOver', version: at(7), reason: 'resumed' });
    calls.onEvent(releasing(8, 1));
    calls.close();
    await settled();
    assert.deepEqual(reasons, ['resumed', 'stopped']);
  });
});

describe('the acquire hook', () => {
  it('O-7: receives the token and the handed-over state, and notifies the node that the shards can be served', async () => {
    const seen: ShardAcquisition[] = [];
    const { calls, told } = rig({ onAcquire: async (acquisition) => void seen.push(acquisition) });
    calls.onEvent(started(9, [1, 2]));
    await settled();
    const [first] = seen;
    assert.deepEqual([first?.epoch, first?.isResumed, first?.shards.length], [9, false, 2]);
    assert.equal(Buffer.from(first?.shards[1]?.state ?? []).toString(), '2 in 9');
    assert.deepEqual(told, ['acquired 1,2 in 9']);
  });

  it('runs after a release of the same shard has settled, but concurrently with a release of another', async () => {
    const { open, opened } = gate();
    const order: string[] = [];
    const { calls } = rig({
      onRelease: async () => {
        await opened;
        order.push('released');
      },
      onAcquire: async ({ shards }) => void order.push(`takes ${shards.map(({ shard }) => shard).join()}`),
    });
    calls.onEvent(releasing(7, 1));
    calls.onEvent({ kind: 'shardsReleaseOver', version: at(7), reason: 'resumed' });
    calls.onEvent(started(5, [1], true));
    calls.onEvent(started(9, [2]));
    await settled();
    assert.deepEqual(order, ['takes 2']);
    open();
    await settled();
    assert.deepEqual(order, ['takes 2', 'released', 'takes 1']);
  });

  it('does not serve shards that are lost while it runs, and its signal is aborted if all of them are lost', async () => {
    const { open, opened } = gate();
    const signals: AbortSignal[] = [];
    const { calls, told } = rig({
      onAcquire: async ({ signal }) => {
        signals.push(signal);
        await opened;
      },
    });
    calls.onEvent(started(9, [1, 2]));
    calls.onEvent(started(10, [3]));
    calls.onEvent(releasing(11, 1, 3));
    assert.deepEqual(
      signals.map(({ aborted }) => aborted),
      [false, true],
    );
    open();
    await settled();
    assert.deepEqual(told, ['acquired 2 in 9', 'released 11']);
  });

  it('is retried after 1 s, 2 s and so on when it fails, for the shards that are still assigned', async (t) => {
    t.mock.timers.enable({ apis: ['setTimeout'] });
    const asked: string[] = [];
    const { calls, told } = rig({
      onAcquire: async ({ shards }) => {
        asked.push(shards.map(({ shard }) => shard).join());
        if (asked.length < 3) throw new Error('the store does not answer');
      },
    });
    calls.onEvent(started(9, [1, 2]));
    await settled();
    t.mock.timers.tick(999);
    await settled();
    assert.deepEqual(asked, ['1,2']);
    calls.onEvent(releasing(11, 1));
    await settled();
    t.mock.timers.tick(1);
    await settled();
    t.mock.timers.tick(2_000);
    await settled();
    assert.deepEqual(asked, ['1,2', '2', '2']);
    assert.deepEqual(told, ['error in acquire', 'released 11', 'error in acquire', 'acquired 2 in 9']);
  });

  it('is not retried after the node has stopped', async (t) => {
    t.mock.timers.enable({ apis: ['setTimeout'] });
    let asked = 0;
    const { calls } = rig({
      onAcquire: async () => {
        asked += 1;
        throw new Error('no');
      },
    });
    calls.onEvent(started(9, [1]));
    await settled();
    calls.onEvent({ kind: 'stopped', reason: '', exitCode: 0 });
    t.mock.timers.tick(60_000);
    await settled();
    assert.equal(asked, 1);
  });
});

describe('overlapping calls', () => {
  const never = (): Promise<void> => gate().opened;
  const texts = (states: readonly ShardState[]): string[] => states.map(({ bytes }) => Buffer.from(bytes).toString());

  it('a hook that hangs delays only its own shards, and no release once they are lost', async () => {
    const { calls, told } = rig({
      onAcquire: async () => undefined,
      onRelease: async (_shards, _deadline, { version }) => (version === 7 ? await never() : undefined),
    });
    calls.onEvent(releasing(7, 1));
    calls.onEvent({ kind: 'shardsReleaseOver', version: at(7), reason: 'lost' });
    calls.onEvent(releasing(8, 1, 2));
    calls.onEvent(started(9, [1, 2]));
    await settled();
    assert.deepEqual(told, ['released 8', 'acquired 2 in 9']);
  });

  it('the old set does not wait for the new one', async () => {
    const { calls, told } = rig({
      preparesForResize: true,
      onAcquire: async ({ isNext }) => (isNext ? await never() : undefined),
    });
    calls.onEvent({ ...started(9, [1, 101]), layout: { shardCount: 100, nextShardCount: 7 } } as NodeEvent);
    await settled();
    assert.deepEqual(told, ['acquired 1 in 9']);
  });

  it('an application cannot replace state that it has never loaded', async () => {
    const { calls, states } = rig({
      onAcquire: async () => assert.fail('the database is down'),
      onRelease: async ([shard], _deadline, { handOver }) => handOver(shard as ShardId, Buffer.from('empty')),
    });
    calls.onEvent(started(5, [1]));
    await settled();
    calls.onEvent(releasing(7, 1));
    await settled();
    calls.close();
    assert.deepEqual(texts(states), ['1 in 5']);
  });

  it('with servesBeforeAcquired, state from before a shard was served again is dropped', async () => {
    const { open, opened } = gate();
    const { calls, states } = rig({
      servesBeforeAcquired: true,
      onAcquire: async () => undefined,
      onRelease: async (shards, _deadline, { version, handOver }) => {
        if (version === 7) for (const shard of shards) handOver(shard, Buffer.from(`old ${shard}`));
        await opened;
      },
    });
    calls.onEvent(releasing(7, 1, 2));
    calls.onEvent(started(5, [1], true));
    calls.onEvent(releasing(8, 1, 2));
    open();
    await settled();
    assert.deepEqual(new Set(texts(states)), new Set(['old 2']));
  });

  it('with servesBeforeAcquired, a shard that is loaded after its release is released again', async () => {
    const { open, opened } = gate();
    const loaded = new Set<number>();
    const { calls } = rig({
      servesBeforeAcquired: true,
      onAcquire: async ({ shards }) => {
        await opened;
        for (const { shard } of shards) loaded.add(shard);
      },
      onRelease: async ([shard = -1]) => void loaded.delete(shard),
    });
    calls.onEvent(started(5, [1, 2]));
    calls.onEvent(releasing(7, 1));
    await settled();
    open();
    await settled();
    assert.deepEqual([...loaded], [2]);
  });
});
