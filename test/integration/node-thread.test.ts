/**
 * Tests that a node in its own thread behaves like one in the application's thread, and survives situations that the
 * latter would not.
 */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { filter, firstValueFrom, take, toArray } from 'rxjs';
import {
  type AcquiredShard,
  ConfigError,
  FunkNode,
  type FunkNodeHooks,
  formatEndpoint,
  JoinFailedError,
  type NodeEvent,
  type NodeOptions,
  NodeThreadError,
  NotRunningError,
  type Ownership,
  RefusedError,
  resolveNodeConfig,
  type ShardId,
  StoppedError,
  TagsTooLargeError,
  UnknownNodeError,
} from '../../src/index.ts';
import { Peers } from '../../src/core/cluster/peers/peers.ts';
import { ThreadNode } from '../../src/node/thread/thread-node.ts';
import { ShardRouter } from '../../src/routing.ts';
import { tempDir } from '../support/temp-dir.ts';
import { until } from '../support/until.ts';

const WAIT_TIMEOUT_MS = 60_000;
let clusters = 0;

function options(more: NodeOptions = {}): NodeOptions {
  clusters += 1;
  const clusterName = `thread-${process.pid}-${clusters}`;
  return { clusterName, interface: '127.0.0.1', inMemory: true, nodeId: 'a', bootstrap: true, ...more };
}

async function operational(more: NodeOptions = {}, hooks: FunkNodeHooks = {}): Promise<FunkNode> {
  const node = new FunkNode(options(more), hooks);
  await node.start();
  await firstValueFrom(node.streams.states.pipe(filter((state) => state === 'Operational')));
  return node;
}

/** Waits for an ownership, because a stall on a busy machine suspends even the only voter's lease. */
async function ownershipOf(node: FunkNode, shard: number): Promise<NonNullable<ReturnType<FunkNode['owns']>>> {
  let ownership: ReturnType<FunkNode['owns']>;
  await until(() => {
    ownership = node.owns(shard);
    return ownership !== undefined;
  });
  return ownership ?? assert.fail();
}

/** Blocks this thread to simulate a busy application. */
function blockFor(ms: number): void {
  const end = performance.now() + ms;
  while (performance.now() < end);
}

for (const thread of ['own', 'caller'] as const) {
  describe(`a node with thread: '${thread}'`, { timeout: 4 * WAIT_TIMEOUT_MS }, () => {
    it('exposes its state, accepts calls, emits events, and closes', async () => {
      const node = await operational({ thread });
      const events: NodeEvent[] = [];
      const end = node.subscribe((event) => events.push(event));
      assert.deepEqual([node.id, node.state, node.role, node.leader], ['a', 'Operational', 'Leader', 'a']);
      assert.equal(node.shards.count, 10_000);
      assert.equal(node.shards.ownerOf(17), 'a');
      const epoch = node.view().shardMap?.epochs[17];
      assert.deepEqual(await ownershipOf(node, 17), { shard: 17, epoch });
      assert.equal(node.owns(10_000), undefined);
      assert.ok(Math.abs(node.now() - (node.view().members[0]?.lastHeard ?? node.now())) < WAIT_TIMEOUT_MS);

      await node.setTags({ zone: 'x' });
      assert.equal(node.members[0]?.tags.get('zone'), 'x');
      await node.setEndpoint('shop', { host: '127.0.0.1', port: 8080 });
      assert.deepEqual([...node.endpoints('shop')], [['a', { host: '127.0.0.1', port: 8080 }]]);
      const stats = node.handle.stats();
      assert.equal(stats.swim.membersAlive, 1);
      assert.equal(stats.sharding.shardsOwned, 10_000);
      assert.deepEqual(stats.swim.roundTrips.count, 0);
      assert.deepEqual(node.handle.confirmShardMap(node.id, 1), { success: false, currentIndex: 4 });
      const backup = await node.handle.backup();
      assert.deepEqual([backup.takenBy, backup.shardCount], ['a', 10_000]);

      await until(() => events.some(({ kind }) => kind === 'endpointChanged'));
      end();
      await node.stop();
      assert.deepEqual([node.state, node.owns(17), node.view().holdsLease], ['Stopping', undefined, false]);
      await assert.rejects(node.setTags({ zone: 'y' }), StoppedError);
      await node.stop();
    });

    it('rejects invalid calls with the same errors in either thread', async () => {
      await using node = await operational({ thread });
      await assert.rejects(node.setTags({ big: 'x'.repeat(200_000) }), TagsTooLargeError);
      await assert.rejects(node.handle.addNode('nobody' as never), (error: UnknownNodeError) => {
        assert.ok(error instanceof UnknownNodeError);
        return error.code === 'FUNK_UNKNOWN_NODE' && error.node === 'nobody';
      });
      // Nothing listens on port 9 (discard) on a machine without inetd.
      await assert.rejects(node.handle.join([{ host: '127.0.0.1', port: 9 }]), JoinFailedError);
      await assert.rejects(node.gossip.userEvent('big', 'x'.repeat(600)), RefusedError);
      const aborted = AbortSignal.abort(new Error('changed my mind'));
      await assert.rejects(node.handle.drain({ signal: aborted }), /changed my mind/);
      const controller = new AbortController();
      const slow = node.gossip.query('slow', '', { timeoutMs: 60_000, signal: controller.signal });
      const asked = slow.next();
      setImmediate(() => controller.abort(new Error('too slow')));
      await assert.rejects(asked, /too slow/);
    });

    it('reports why it failed to start, and leaves nothing open', async () => {
      await assert.rejects(new FunkNode(options({ thread, bootstrap: false })).start(), (error: ConfigError) => {
        assert.ok(error instanceof ConfigError);
        assert.match(error.problems[0] ?? '', /no option specifies a cluster/);
        return error.exitCode === 78;
      });
      const taken = createServer().listen(0, '127.0.0.1');
      await once(taken, 'listening');
      const address = taken.address();
      assert.ok(typeof address === 'object' && address !== null);
      const node = new FunkNode(options({ thread, raftEndpoint: `127.0.0.1:${address.port}` }));
      await assert.rejects(node.start(), (error: Error & { code?: unknown; exitCode?: unknown; cause?: unknown }) => {
        assert.match(error.message, /raft-endpoint 127\.0\.0\.1:\d+: the port is already in use/);
        assert.equal((error.cause as { code?: unknown }).code, 'EADDRINUSE');
        return error.code === 'FUNK_ENDPOINT_UNUSABLE' && error.exitCode === 78;
      });
      await node.stop();
      assert.equal(node.state, 'Invalid');
      taken.close();
    });

    it('can be stopped while it is starting, and cannot be started after a stop', async () => {
      const node = new FunkNode(options({ thread }));
      const started = node.start();
      await node.stop();
      await started.catch((error: unknown) => assert.ok(error instanceof NotRunningError, String(error)));
      const late = new FunkNode(options({ thread }));
      await late.stop();
      await assert.rejects(late.start(), NotRunningError);
    });

    it('keeps its data on disk, and locks its directory', async () => {
      const dataDir = tempDir('thread');
      const node = await operational({ thread, inMemory: false, dataDir });
      assert.equal(node.dataDir, dataDir);
      const { clusterId, clusterName, stamp } = node.view();
      const second = new FunkNode(options({ thread, inMemory: false, dataDir, nodeId: 'a' }));
      await assert.rejects(second.start(), { code: 'FUNK_DIRECTORY_LOCKED' });
      await node.stop();
      const again = new FunkNode(options({ thread, inMemory: false, dataDir, clusterName }));
      await again.start();
      assert.deepEqual([again.view().clusterId, again.view().stamp], [clusterId, stamp]);
      await again.stop();
    });

    it('delivers user events and queries, and returns the responses', async () => {
      await using node = await operational({ thread });
      const heard = firstValueFrom(node.streams.userEvents);
      const read = node.gossip.userEvents().next();
      const end = node.gossip.onQuery((query) => void query.respond(`${query.name} of ${query.source}`));
      await node.gossip.userEvent('deploy', 'v2');
      assert.equal(Buffer.from((await heard).payload).toString(), 'v2');
      assert.equal((await read).value?.name, 'deploy');
      const answers: string[] = [];
      const query = node.gossip.query('load', '', { timeoutMs: 3_000, wantsAck: true });
      for (;;) {
        const { done, value } = await query.next();
        if (done === true) {
          assert.deepEqual(value, { acks: 1, responses: 1 });
          break;
        }
        answers.push(value.kind === 'ack' ? 'ack' : Buffer.from(value.payload).toString());
      }
      assert.deepEqual(answers.sort(), ['ack', 'load of a']);
      end();
    });

    it('calls the application before it releases shards, and waits for it', async () => {
      const asked: { readonly shards: number; readonly leftMs: number; readonly owned: boolean }[] = [];
      const lines: string[] = [];
      let release: () => void = () => undefined;
      const released = new Promise<void>((resolve) => {
        release = resolve;
      });
      const a = await operational(
        { thread, ackTimeout: '30s' },
        {
          onRelease: async (shards: readonly ShardId[], deadlineMs) => {
            const owned = shards.some((shard) => a.owns(shard) !== undefined);
            asked.push({ shards: shards.length, leftMs: deadlineMs - a.now(), owned });
            await released;
          },
          logger: { log: (_level, event) => lines.push(event), child: (room) => componentLogger(lines, room) },
        },
      );
      const gossip = a.view().endpoints.get('ep.serf');
      assert.ok(gossip !== undefined);
      const { clusterName } = a;
      const b = new FunkNode(
        options({ thread, clusterName, nodeId: 'b', bootstrap: false, join: formatEndpoint(gossip) }),
      );
      await b.start();
      await until(() => asked.length > 0);
      assert.deepEqual([asked[0]?.shards, asked[0]?.owned], [5_000, false]);
      const { leftMs } = asked[0] ?? { leftMs: 0 };
      assert.ok(leftMs > 1_000 && leftMs <= 30_000, `${leftMs} ms were left`);
      const mine = (node: FunkNode): number =>
        Array.from({ length: 10_000 }, (_, shard) => node.owns(shard)).filter((owned) => owned !== undefined).length;
      await until(() => mine(a) === 5_000);
      assert.equal(mine(b), 0);
      release();
      await until(() => mine(b) === 5_000);
      await Promise.all([a.stop(), b.stop()]);
    });

    it('aborts the signals and calls onLost when it loses its majority', async () => {
      const losses: string[] = [];
      const a = await operational({ thread, shards: 4 }, { onLost: ({ reason }) => void losses.push(reason) });
      const join = formatEndpoint(a.view().endpoints.get('ep.serf') ?? assert.fail());
      const { clusterName } = a;
      const b = new FunkNode(options({ thread, clusterName, nodeId: 'b', bootstrap: false, role: 'non-voter', join }), {
        onLost: ({ reason, shards }) => void losses.push(`b ${reason} ${shards.length}`),
      });
      const signals = await Promise.all([0, 1, 2, 3].map(async (shard) => (await ownershipOf(a, shard)).signal));
      await b.start();
      const owned = (): Ownership[] => [0, 1, 2, 3].flatMap((shard) => b.owns(shard) ?? []);
      await until(() => owned().length === 2);
      const moved = owned();
      assert.ok(moved.every(({ shard }) => signals[shard]?.aborted));
      await a.stop();
      await until(() => moved.every(({ signal }) => signal.aborted) && owned().length === 0);
      assert.deepEqual(
        moved.map(({ signal }) => signal.reason.reason),
        ['leaseLost', 'leaseLost'],
      );
      assert.ok(losses.some((loss) => loss.startsWith('b leaseLost')));
      await b.stop();
    });

    it('lets a routed request outlast the ack timeout without a hook, and keeps its lease', async () => {
      const a = await operational({ thread, shards: 2, raftProfile: 'steady' });
      using router = new ShardRouter(a, { service: 'slow' });
      const ask = { method: 'GET', bytes: 0, until: router.waitUntil(), signal: new AbortController().signal };
      const served = await router.place({ ...ask, shardOf: () => 1, hops: 0, map: undefined, wantsRedirect: false });
      assert.ok(served.kind === 'here');
      const join = formatEndpoint(a.view().endpoints.get('ep.serf') ?? assert.fail());
      const { clusterName } = a;
      const b = new FunkNode(options({ thread, clusterName, nodeId: 'b', bootstrap: false, role: 'non-voter', join }));
      await b.start();
      const ownedWhenReady = b.ready().then(() => b.owns(1)?.shard);
      await until(() => a.owns(1) === undefined && a.state === 'Operational');
      assert.deepEqual([served.ownership.signal.aborted, a.owns(0)?.shard, b.owns(1)], [false, 0, undefined]);
      served.end();
      assert.equal(await ownedWhenReady, 1);
      assert.deepEqual(
        [served.ownership.signal.reason.reason, a.handle.stats().sharding.acknowledgementsOverdue],
        ['released', 0],
      );
      await b.stop();
      await a.stop();
    });

    it('passes hand-over data to the next application, and serves the shards that it has acquired', async () => {
      const given: string[] = [];
      const a = await operational(
        { thread, ackTimeout: '30s' },
        {
          onRelease: async (_shards, _deadlineMs, release) => {
            for (const { shard, epoch, to } of release.shards)
              release.handOver(shard, Buffer.from(`${shard} was served in ${epoch}, goes to ${to?.node}`));
            given.push(String(release.shards.length));
          },
        },
      );
      const gossip = a.view().endpoints.get('ep.serf');
      assert.ok(gossip !== undefined);
      const { epoch } = await ownershipOf(a, 17);
      const { clusterName } = a;
      const join = formatEndpoint(gossip);
      const taken = new Map<ShardId, AcquiredShard>();
      let ready: () => void = () => undefined;
      const loaded = new Promise<void>((resolve) => {
        ready = resolve;
      });
      const b = new FunkNode(options({ thread, clusterName, nodeId: 'b', bootstrap: false, join }), {
        onAcquire: async ({ shards, isResumed }) => {
          assert.equal(isResumed, false);
          for (const one of shards) taken.set(one.shard, one);
          await loaded;
        },
      });
      await b.start();
      await until(() => taken.size === 5_000);
      assert.deepEqual(given, ['5000']);
      for (const { shard, from, state } of taken.values()) {
        assert.deepEqual([from?.node, from?.epoch], ['a', epoch]);
        assert.equal(Buffer.from(state ?? []).toString(), `${shard} was served in ${epoch}, goes to b`);
      }
      const first = [...taken.keys()][0] as ShardId;
      assert.deepEqual([a.owns(first), b.owns(first)], [undefined, undefined], 'nobody serves what b still loads');
      assert.equal(b.handle.stats().sharding.shardsLoading, 5_000);
      ready();
      await until(() => b.owns(first) !== undefined);
      await Promise.all([a.stop(), b.stop()]);
    });

    it('retries when an application fails to acquire a shard', async () => {
      let asked = 0;
      const node = await operational(
        { thread },
        {
          onAcquire: async () => {
            asked += 1;
            if (asked === 1) throw new Error('the store does not answer');
          },
        },
      );
      assert.equal(node.owns(17), undefined);
      await until(() => node.owns(17) !== undefined);
      assert.equal(asked, 2);
      await node.stop();
    });
  });
}

function componentLogger(lines: string[], room: string): NonNullable<FunkNodeHooks['logger']> {
  return {
    log: (_level, event) => lines.push(`${room} ${event}`),
    child: (more) => componentLogger(lines, `${room}/${more}`),
  };
}

describe('a node in its own thread', { timeout: 4 * WAIT_TIMEOUT_MS }, () => {
  it('is the library’s default', () => {
    assert.equal(resolveNodeConfig({}).thread, undefined);
    assert.throws(() => resolveNodeConfig({ thread: 'mine' as never }), /"mine" is not own or caller/);
  });

  it('keeps its lease while the application is busy, and reports up-to-date state during the block', async () => {
    await using a = await operational({ lease: '900ms' });
    const { epoch } = await ownershipOf(a, 17);
    // On a busy machine, a healthy node can lose its lease, but rarely several times in a row.
    for (let attempt = 1; ; attempt++) {
      const before = a.handle.stats().loop.turns;
      const answers = new Set<number | undefined>();
      const end = performance.now() + 2_500;
      while (performance.now() < end) answers.add(a.owns(17)?.epoch);
      // Nothing was awaited, so these values are read synchronously.
      assert.ok(a.handle.stats().loop.turns > before);
      if ((answers.has(undefined) || !a.view().holdsLease) && attempt < 5) continue;
      assert.deepEqual([a.state, a.view().holdsLease], ['Operational', true]);
      assert.deepEqual([...answers], [epoch]);
      return;
    }
  });

  it('never emits a state on a stream that is older than its view', async () => {
    const node = new FunkNode(options());
    const states: string[] = [];
    await node.start();
    // The events from the cluster's creation are queued in this thread until the block ends. The streams start from the
    // view after the block.
    blockFor(1_000);
    const first = firstValueFrom(node.streams.states.pipe(take(1), toArray()));
    node.streams.states.subscribe((state) => states.push(state));
    await until(() => states.includes('Operational'));
    assert.deepEqual(await first, states.slice(0, 1));
    assert.deepEqual(states, [...new Set(states)]);
    await node.stop();
  });

  it('emits the events that occur between a view and the first use of the streams', async () => {
    await using node = new FunkNode(options());
    await node.start();
    await node.ready();
    assert.equal(node.members[0]?.tags.has('zone'), false);
    const tagged = node.setTags({ zone: 'x' });
    blockFor(500);
    const kinds: string[] = [];
    node.streams.events.subscribe(({ kind }) => kinds.push(kind));
    await tagged;
    await until(() => kinds.includes('memberUpdated'));
  });

  it('does not release shards that a busy application may still be working on', async () => {
    const a = await operational({ nodeId: 'a' });
    const gossip = a.view().endpoints.get('ep.serf');
    assert.ok(gossip !== undefined);
    const { clusterName } = a;
    // Start a second application that is not busy.
    const join = formatEndpoint(gossip);
    const code = `
      import { FunkNode } from ${JSON.stringify(new URL('../../src/index.js', import.meta.url).href)};
      const node = new FunkNode({ clusterName: '${clusterName}', interface: '127.0.0.1', inMemory: true, nodeId: 'b', join: '${join}' });
      await node.start();
      const mine = () => Array.from({ length: 10000 }, (_, shard) => shard).filter((shard) => node.owns(shard) !== undefined);
      while (mine().length === 0) await new Promise((resolve) => setTimeout(resolve, 1));
      console.log(JSON.stringify({ at: node.now(), shard: mine()[0] }));
      process.stdin.once('data', async () => {
        await node.stop();
        process.exit();
      });
    `;
    const b = spawn(process.execPath, ['--input-type=module', '-e', code], { stdio: ['pipe', 'pipe', 'inherit'] });
    let out = '';
    b.stdout.on('data', (bytes: Buffer) => {
      out += bytes.toString();
    });
    // From the moment that b appears, this thread does nothing but check ownership. If its node released the shards, b
    // would serve them immediately.
    await until(() => a.members.length === 2);
    let servedLast = 0;
    const shards = Array.from({ length: 10_000 }, (_, shard) => shard);
    let served = shards;
    const end = a.now() + 4_000;
    while (a.now() < end) {
      const now = shards.filter((shard) => a.owns(shard) !== undefined);
      if (now.length < served.length && served.length === 10_000) servedLast = a.now();
      served = now;
    }
    await until(() => out.includes('\n'));
    const { at, shard } = JSON.parse(out) as { at: number; shard: number };
    // Both processes read CLOCK_MONOTONIC on the same machine.
    if (servedLast > 0) assert.ok(at > servedLast, `b served shard ${shard} at ${at}, a until ${servedLast}`);
    await until(() => shards.filter((each) => a.owns(each) !== undefined).length === 5_000);
    b.stdin.write('stop\n');
    await once(b, 'exit');
    await a.stop();
  });

  it('lets the process exit after it stops, and when the application calls process.exit', async () => {
    const index = new URL('../../src/index.js', import.meta.url).href;
    const program = (ending: string): string => `
      import { FunkNode } from ${JSON.stringify(index)};
      const node = new FunkNode(${JSON.stringify(options())});
      await node.start();
      ${ending}
    `;
    for (const ending of ['await node.stop();', 'process.exit(0);']) {
      const child = spawn(process.execPath, ['--input-type=module', '-e', program(ending)], { stdio: 'inherit' });
      assert.deepEqual(await once(child, 'exit'), [0, null], ending);
    }
  });

  it('reports that it has stopped when its thread crashes, and serves no more shards', async () => {
    const told: NodeEvent[] = [];
    const config = resolveNodeConfig(options());
    const body = new URL('./programs/breaking-node-worker.js', import.meta.url);
    const node = new ThreadNode(config, { onEvent: (event) => told.push(event) }, { file: body });
    await node.start();
    const handle = node.handle;
    assert.ok(handle !== undefined);
    await until(() => handle.owns(17 as ShardId) !== undefined);
    const query = handle.gossip({
      kind: 'query',
      query: 1,
      parameters: { name: 'q', payload: new Uint8Array(), timeoutMs: 60_000 },
    });
    // The worker crashes when it sees this tag.
    handle.setTags(new Map([['break', 'now']])).catch((error: unknown) => assert.ok(error instanceof StoppedError));
    await assert.rejects(query, StoppedError);
    const last = told.at(-1);
    assert.ok(last?.kind === 'stopped' && last.exitCode === 1, JSON.stringify(last));
    assert.match(last.reason, /the node's thread .* failed: broken as asked/);
    assert.deepEqual([handle.owns(17 as ShardId), handle.view().holdsLease], [undefined, false]);
    const { state, role, leader } = handle.view();
    assert.deepEqual([state, role, leader], ['Stopping', 'Unknown', undefined]);
    assert.partialDeepStrictEqual(told.at(-2), { kind: 'stateChanged', to: 'Stopping' });
    await node.stop();
  });

  it('reports a failed turn and closes, in either thread', async (t) => {
    const ended = async (node: ThreadNode | FunkNode, told: readonly NodeEvent[]): Promise<void> => {
      const { handle } = node;
      assert.ok(handle !== undefined);
      // No argument can crash the core, so this call triggers a planted bug.
      handle.discovered({ gossip: [], searched: false });
      await until(() => told.at(-1)?.kind === 'stopped');
      const last = told.at(-1);
      assert.ok(last?.kind === 'stopped' && last.exitCode === 70);
      assert.match(last.reason, /the node loop failed: TypeError: a planted mistake/);
      assert.equal(handle.owns(17 as ShardId), undefined);
      await node.stop();
      await assert.rejects(handle.drain(), StoppedError);
    };
    const told: NodeEvent[] = [];
    const body = new URL('./programs/breaking-node-worker.js', import.meta.url);
    const own = new ThreadNode(resolveNodeConfig(options()), { onEvent: (event) => told.push(event) }, { file: body });
    await own.start();
    await ended(own, told);
    t.mock.method(Peers.prototype, 'onDiscovered', () => {
      throw new TypeError('a planted mistake');
    });
    const exitCodes: number[] = [];
    const caller = await operational({ thread: 'caller' }, { onFailure: ({ exitCode }) => exitCodes.push(exitCode) });
    const heard: NodeEvent[] = [];
    caller.subscribe((event) => heard.push(event));
    await ended(caller, heard);
    assert.deepEqual(exitCodes, [70]);
  });

  it('names the module that its thread cannot load', async () => {
    const body = new URL('./nowhere/node-worker.js', import.meta.url);
    const node = new ThreadNode(resolveNodeConfig(options()), { onEvent: () => undefined }, { file: body });
    await assert.rejects(node.start(), (error: NodeThreadError) => {
      assert.ok(error instanceof NodeThreadError);
      assert.match(error.message, /nowhere\/node-worker\.js\) failed: Cannot find module/);
      return error.exitCode === 70;
    });
    await node.stop();
    assert.ok(fileURLToPath(body).endsWith('node-worker.js'));
  });

  it('names the setting that cannot be passed to a thread', async () => {
    const config = { ...resolveNodeConfig(options()), tags: new Map([['odd', (() => 'x') as unknown as string]]) };
    const node = new FunkNode(config);
    await assert.rejects(node.start(), (error: ConfigError) => {
      assert.ok(error instanceof ConfigError);
      return /^tags: .*only plain data/.test(error.message);
    });
    await node.stop();
  });
});
