/** Tests that no kind of open request makes a node miss the deadline of a release, and that no other is closed. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { describe, it } from 'node:test';
import { status } from '@grpc/grpc-js';
import { HttpRouting } from '../../src/routing.ts';
import { startCluster } from '../../src/testing.ts';
import { WORDS, WordClient, WordServer } from '../routing/server/grpc-rig.ts';
import { until } from '../support/until.ts';

const STREAMS = ['events', 'gRPC stream', 'upgrade'];
const HANDLERS = ['fetch handler', 'gRPC call', 'long poll'];
/** The requests that are closed, by what `onRelease` does. */
const CLOSED = {
  'calls whenIdle': [...STREAMS, ...HANDLERS, 'fetch body'],
  'waits for a stream itself': [...STREAMS, 'fetch body'],
  'does not wait': [],
  'abandons whenIdle': [],
};

describe('requests that outlast a release', { concurrency: true, timeout: 120_000 }, () => {
  for (const [hook, expected] of Object.entries(CLOSED))
    it(`are closed only as needed, and the node keeps its other shard, if the hook ${hook}`, async (t) => {
      const losses: string[] = [];
      const errors: string[] = [];
      const streamEnds: Promise<unknown>[] = [];
      const signals: (AbortSignal | undefined)[] = [];
      const acquired: { shard: number; state: string; hasEnded: boolean | undefined }[] = [];
      const cluster = await startCluster({
        size: 1,
        nodeOptions: { shards: 2, shardHash: 'murmur3', releaseTimeout: '5s' },
        setup: ({ id }) => ({
          onLost: ({ reason }) => void losses.push(reason),
          onRelease: async (shards, _deadline, { handOver }) => {
            if (hook === 'abandons whenIdle') void words.router.whenIdle(shards);
            if (hook === 'calls whenIdle') await words.router.whenIdle(shards);
            if (hook === 'waits for a stream itself') for (const shard of shards) await streamEnds[shard];
            for (const shard of shards) handOver(shard, Buffer.from('saved'));
          },
          onAcquire: async ({ shards }) => {
            if (id === 'node-0') return;
            for (const { shard, state = [] } of shards)
              acquired.push({ shard, state: String(Buffer.from(state)), hasEnded: signals[shard]?.aborted });
          },
        }),
      });
      const a = cluster.nodes[0] ?? assert.fail();
      const words: WordServer = new WordServer('a', a, {
        waitMsMax: 60_000,
        onError: (error, operation) => errors.push(`${operation}: ${error}`),
      });
      const routing = new HttpRouting(words.router);
      const closed: string[][] = [[], []];
      const canceled: number[] = [];
      let started = 0;
      const shardOf = ({ url = '' }: { readonly url?: string | undefined }): number => Number(url.at(-1));
      const server = createServer(
        routing.handler(shardOf, ({ url }, response) => {
          started += 1;
          if (url?.startsWith('/events')) response.write('data: 1\n\n');
        }),
      );
      server.on(
        'upgrade',
        routing.upgrade(shardOf, (_request, socket) => {
          started += 1;
          socket.on('end', () => socket.destroy()).resume();
        }),
      );
      const finish: (() => void)[] = [];
      const fetchHandler = routing.fetch(shardOf, (request) => {
        started += 1;
        if (request.url.includes('poll')) return new Promise((resolve) => finish.push(() => resolve(new Response())));
        return new Response(new ReadableStream({ cancel: () => void canceled.push(shardOf(request)) }));
      });
      words.handlers.say = (_call, respond) => {
        started += 1;
        finish.push(() => respond(new Error('late')));
      };
      words.handlers.recite = (call) => {
        started += 1;
        streamEnds[call.request.shard] = once(call, 'cancelled');
        call.on('cancelled', () => canceled.push(call.request.shard));
      };
      await Promise.all([words.listen(), once(server.listen(0, '127.0.0.1'), 'listening')]);
      const client = new WordClient(words);
      for (const [shard, names] of closed.entries()) {
        const open = (name: string, path: string, headers = ''): void => {
          const socket = connect((server.address() as AddressInfo).port, '127.0.0.1').resume();
          socket
            .on('close', () => names.push(name))
            .write(`GET /${path}/${shard} HTTP/1.1\r\nHost: a\r\n${headers}\r\n`);
          finish.push(() => socket.destroy());
        };
        open('events', 'events');
        open('long poll', 'poll');
        open('upgrade', 'room', 'Connection: Upgrade\r\nUpgrade: websocket\r\n');
        void fetchHandler(new Request(`http://a/poll/${shard}`)).then(
          (response) => response.status === 502 && names.push('fetch handler'),
        );
        fetchHandler(new Request(`http://a/${shard}`))
          .then((response) => response.text())
          .catch(() => names.push('fetch body'));
        void client
          .say(shard, '', { timeoutMs: 120_000 })
          .then(({ error }) => error?.code === status.UNAVAILABLE && names.push('gRPC call'));
        const { path, requestSerialize, responseDeserialize } = WORDS.Recite;
        client.client
          .makeServerStreamRequest(path, requestSerialize, responseDeserialize, { shard, text: '' })
          .on('error', (error) => /^14 .*outlasted/u.test(error.message) && names.push('gRPC stream'));
      }
      await until(() => started === 14);

      signals.push(a.owns(0)?.signal, a.owns(1)?.signal);
      t.after(async () => {
        for (const each of finish) each();
        client.close();
        words.close();
        server.close();
        await cluster.stop();
      });
      const adding = cluster.add();
      // If an assertion fails first, stopping the cluster rejects this promise.
      adding.catch(() => undefined);
      await until('a shard to move', () => acquired.length + losses.length > 0, 60_000);
      const shard = acquired[0]?.shard ?? assert.fail(`lost all shards: ${losses}`);
      assert.deepEqual({ losses, acquired }, { losses: [], acquired: [{ shard, state: 'saved', hasEnded: true }] });
      await adding;
      await cluster.advance(5_000);
      const names = expected.toSorted().join();
      await until(names, () => closed[shard]?.sort().join() === names || String(closed[shard]), 20_000);
      const cancelable = expected.filter((name) => name === 'gRPC stream' || name === 'fetch body');
      assert.deepEqual([closed[1 - shard], canceled], [[], cancelable.map(() => shard)]);
      assert.equal(errors.length, expected.length);
      for (const error of errors) assert.match(error, new RegExp(`^serving .* for shard ${shard}: .*outlasted`, 'u'));
    });
});
